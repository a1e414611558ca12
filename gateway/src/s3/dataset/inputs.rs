//! The inputs of a new data set version: those that its author states, those that runs have noted, and copies.
//!
//! A stated input must be readable. Nothing that a run has noted stops the naming of a version.

use crate::auth::action::{GET_OBJECT, LIST_BUCKET, PUT_BUCKET_VERSIONING};
use crate::error_details::invalid_argument;
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Listing, Object, Permit, SeenBucket, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::request::{bucket_name, object_key};
use crate::s3::protocol::response::{Response, no_content};
use futures::{StreamExt, stream};
use messages::metadata::{
    DatasetDescription, DatasetIdentity, Declaration, Input, LINEAGE_LEVEL, LookupRange,
    MAX_INPUTS, MAX_RUN_RECORDS,
};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::ObjectKey;

const MAX_RECORD_BYTES: u64 = 64 << 10;
const CONCURRENT_READS: usize = 32;

/// What the Python package writes beside a checkpoint or a model.
#[derive(Deserialize)]
struct RunRecord {
    inputs: Vec<String>,
    #[serde(default)]
    unversioned: bool,
}

/// `POST /BUCKET?dataset&input[&prefix=…]`, by an import of a version. That version may be in another cluster, so it is
/// not checked, and this takes the right to name versions.
pub(crate) async fn note(call: &Call, payload: Payload) -> S3Result<Response> {
    let prefix = call.request.text("prefix")?;
    let permit = call
        .permit(Access::new(PUT_BUCKET_VERSIONING, Whole))
        .await?;
    let input = serde_json::from_slice(&call.document(payload).await?.bytes).map_err(|_| {
        s3_error!(
            InvalidRequest,
            "The body is an input, as a manifest has it."
        )
    })?;
    permit
        .note_input(prefix.map(object_key).transpose()?, input)
        .await?;
    Ok(no_content())
}

/// A version as an input.
pub(super) async fn input_of(version: &Permit<Listing>, how: Declaration) -> S3Result<Input> {
    let Some(identity) = version.bucket().dataset_identity() else {
        let name = &version.bucket().name;
        let message = format!("{name} is no data set version. Name one of it first.");
        return Err(invalid_argument("from", message));
    };
    let description = version.description().await.map_err(ToS3::to_s3)?;
    let digest = Some(description.digest(identity));
    Ok(Input {
        identity,
        digest,
        how,
    })
}

/// Adds the versions in `from`, and what the records of runs below the prefix say.
pub(super) async fn declare(
    call: &Call,
    permit: &Permit<Whole>,
    (prefix, from): (Option<&ObjectKey>, Vec<String>),
    description: &mut DatasetDescription,
) -> S3Result<()> {
    if !permit.has_feature_level(LINEAGE_LEVEL).await? {
        return match from.is_empty() {
            true => Ok(()),
            false => Err(s3_error!(
                NotImplemented,
                "Inputs need feature level {LINEAGE_LEVEL}."
            )),
        };
    }
    description.declared_by = Some(permit.requester().display_name());
    let from = BTreeSet::from_iter(from);
    if from.len() > MAX_INPUTS {
        return Err(s3_error!(
            EntityTooLarge,
            "A version has at most {MAX_INPUTS} inputs."
        ));
    }
    for name in from {
        description.inputs.push(stated(call, name).await?);
    }
    let mut noted = read_records(call, permit, prefix, description).await?;
    for input in &description.inputs {
        noted.remove(&input.identity);
    }
    let room = MAX_INPUTS - description.inputs.len();
    description.incomplete |= noted.len() > room;
    let noted = Vec::from_iter(noted.into_iter().take(room));
    if noted.is_empty() {
        return Ok(());
    }
    let readable = permit.identified(noted.clone()).await?.versions.into_iter();
    let digests =
        BTreeMap::from_iter(readable.filter_map(|it| it.version.dataset_identity().zip(it.digest)));
    description
        .inputs
        .extend(noted.into_iter().map(|identity| Input {
            identity,
            digest: digests.get(&identity).copied(),
            how: Declaration::Run,
        }));
    Ok(())
}

async fn stated(call: &Call, name: String) -> S3Result<Input> {
    let name = bucket_name(name)?;
    let about_input = |mut error: S3Error| {
        match error.code() {
            S3ErrorCode::NoSuchBucket => error.set_message(format!("There is no version {name}.")),
            S3ErrorCode::AccessDenied => error.set_message(format!("You may not list {name}.")),
            _ => {}
        }
        error
    };
    let version = call
        .gate
        .source_bucket(&name, "", None)
        .await
        .map_err(about_input)?;
    let access = Access::new(LIST_BUCKET, Listing::default());
    let permit = call
        .gate
        .permit_item(&version, access)
        .await
        .map_err(about_input)?;
    input_of(&permit, Declaration::Stated).await
}

async fn read_records(
    call: &Call,
    permit: &Permit<Whole>,
    prefix: Option<&ObjectKey>,
    description: &mut DatasetDescription,
) -> S3Result<BTreeSet<DatasetIdentity>> {
    let (bucket, keys) = (call.bucket().await?, permit.run_records(prefix).await?);
    description.incomplete |= keys.len() > MAX_RUN_RECORDS;
    call.gate.meter().count_items(keys.len());
    let records = stream::iter(keys).map(|key| read_record(call, &bucket, key));
    let (mut records, mut noted) = (records.buffer_unordered(CONCURRENT_READS), BTreeSet::new());
    while let Some(record) = records.next().await {
        match record {
            Ok(record) => {
                description.unversioned |= record.unversioned;
                for identity in record.inputs {
                    let identity = identity.parse::<DatasetIdentity>();
                    description.incomplete |= identity.is_err();
                    noted.extend(identity);
                }
            }
            // Its checkpoint was removed meanwhile.
            Err(error) if *error.code() == S3ErrorCode::NoSuchKey => {}
            Err(error) if error.status_code().is_some_and(|it| it.is_client_error()) => {
                description.incomplete = true;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(noted)
}

async fn read_record(call: &Call, bucket: &Arc<SeenBucket>, key: ObjectKey) -> S3Result<RunRecord> {
    let malformed = || S3Error::from(S3ErrorCode::InvalidRequest);
    let access = Access::new(GET_OBJECT, Object::current(key));
    let permit = call.gate.permit_item(bucket, access).await?;
    let mut download = permit
        .get(LookupRange::All, None)
        .await
        .map_err(ToS3::to_s3)?;
    if download.head.length.get() > MAX_RECORD_BYTES {
        return Err(malformed());
    }
    let mut bytes = Vec::new();
    while let Some(piece) = download.body.next().await {
        bytes.extend_from_slice(&piece.map_err(ToS3::to_s3)?);
    }
    serde_json::from_slice(&bytes).map_err(|_| malformed())
}
