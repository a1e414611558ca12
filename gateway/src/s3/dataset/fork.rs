//! Copies a version of a data set into a bucket, a page at a time.
//!
//! Each object is copied as by CopyObject, with the same permissions. Large ones share their data with the version.

use super::inputs::input_of;
use crate::auth::action::{GET_OBJECT, PUT_OBJECT};
use crate::s3::call::Call;
use crate::s3::copy::copy_object::copy_to_bucket;
use crate::s3::copy::copy_source::CopySourceObject;
use crate::s3::gate::{Access, ForkedInput, Listing, Object, Permit, SeenBucket};
use crate::s3::protocol::error::{ERASED, RECORD_ERASED, ToS3};
use crate::s3::protocol::response::{self, Response};
use futures::{StreamExt, stream};
use messages::metadata::{Declaration, LINEAGE_LEVEL, ListEntry};
use s3s::S3Result;
use serde_json::json;
use std::sync::Arc;
use tokio::sync::OnceCell;
use types::{BucketName, ObjectKey};

/// Objects that are copied for one answer.
const PAGE: u32 = 500;
/// Objects that are copied at the same time. Their commits share syncs of the log.
const CONCURRENT_COPIES: usize = 32;

/// Copies the objects behind a key. The answer says how many there were, how many erased records it has left out, and
/// where to go on.
pub(super) async fn copy_page(
    call: &Call,
    names: &Permit<Listing>,
    version: &Arc<SeenBucket>,
    target: &BucketName,
) -> S3Result<Response> {
    let target = call.gate.bucket(target, "", None).await?;
    call.gate.check_possible(&target, PUT_OBJECT, None).await?;
    let page = names
        .objects(call.request.text("after")?, PAGE)
        .await
        .map_err(ToS3::to_s3)?;
    let keys: Vec<ObjectKey> = page.entries.into_iter().filter_map(key).collect();
    call.gate.meter().count_items(keys.len());
    let fork = match names.has_feature_level(LINEAGE_LEVEL).await? {
        true => Some(ForkedInput {
            prefix: common_folder(&keys),
            input: input_of(names, Declaration::Copied).await?,
            noted: OnceCell::new(),
        }),
        false => None,
    };
    let next = keys.last().filter(|_| page.truncated).cloned();
    let copies = stream::iter(keys).map(|key| async {
        let source = call
            .gate
            .permit_item(version, Access::new(GET_OBJECT, Object::current(key)))
            .await?;
        match copy_to_bucket(
            call,
            &CopySourceObject::plain(source),
            &target,
            fork.as_ref(),
        )
        .await
        {
            Err(error) if [ERASED, RECORD_ERASED].contains(&error.code().as_str()) => Ok(0),
            copied => copied.map(|()| 1),
        }
    });
    // Every copy ends, also if another one fails, so that the audit has the outcome of each.
    let copies: Vec<S3Result<usize>> = copies.buffer_unordered(CONCURRENT_COPIES).collect().await;
    let all = copies.len();
    let copied: usize = copies.into_iter().sum::<S3Result<_>>()?;
    Ok(response::json(
        &json!({ "copied": copied, "erased": all - copied, "next": next.as_ref().map(ObjectKey::as_str) }),
    ))
}

/// The innermost folder that has all of these sorted keys.
fn common_folder(keys: &[ObjectKey]) -> Option<ObjectKey> {
    let (first, last) = (keys.first()?.as_str(), keys.last()?.as_str());
    let mut folders = first.rmatch_indices('/').map(|(at, _)| &first[..=at]);
    folders
        .find(|it| last.starts_with(it))?
        .to_owned()
        .try_into()
        .ok()
}

fn key(entry: ListEntry) -> Option<ObjectKey> {
    match entry {
        ListEntry::Object { key, .. } => Some(key),
        ListEntry::CommonPrefix(_) => None,
    }
}
