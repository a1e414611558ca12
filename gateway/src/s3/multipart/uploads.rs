//! CreateMultipartUpload, AbortMultipartUpload and ListMultipartUploads.

use crate::auth::action::{ABORT_MULTIPART_UPLOAD, LIST_BUCKET_MULTIPART_UPLOADS};
use crate::auth::caller::Requester;
use crate::checksum;
use crate::checksum::multipart::{self, ChecksumChoice};
use crate::error_details::invalid_argument;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Permit, Target};
use crate::s3::object::expiration;
use crate::s3::object::new_object::{NewObject, RequestedObject};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::headers::timestamp;
use crate::s3::protocol::paging::{KeyEncoding, page_limit};
use crate::s3::protocol::response::{self, Response, WithHeaders, no_content};
use crate::xml;
use bytes::Bytes;
use messages::metadata::{Upload, UploadEntry, UploadPage};
use s3s::dto::{
    ChecksumAlgorithm, ChecksumType, CommonPrefix, CreateMultipartUploadOutput, Initiator,
    ListMultipartUploadsOutput, MultipartUpload, Owner, StorageClass,
};
use s3s::{S3ErrorCode, S3Result};
use types::VersionId;

/// The names of a checksum choice in responses.
pub(crate) fn checksum_names(
    choice: Option<ChecksumChoice>,
) -> (Option<ChecksumAlgorithm>, Option<ChecksumType>) {
    let algorithm = choice.map(|(algorithm, _)| checksum::name(algorithm));
    let kind = choice.map(|(_, kind)| checksum::kind_name(kind));
    (
        algorithm.map(ChecksumAlgorithm::from_static),
        kind.map(ChecksumType::from_static),
    )
}

/// Who has begun an upload, and who will own the object.
pub(crate) async fn initiator_and_owner(
    permit: &Permit<impl Target>,
    upload: &Upload,
) -> S3Result<(Initiator, Owner)> {
    let Owner { id, display_name } = permit.owner(Some(&upload.owner)).await?;
    let owner = permit.owner(upload.attributes.owner.as_deref()).await?;
    Ok((Initiator { id, display_name }, owner))
}

pub(crate) async fn create(call: &Call) -> S3Result<Response> {
    let request = &call.request;
    checksum::refuse_checksum(request.headers())?;
    let checksum = multipart::parse_choice(
        request.header("x-amz-checksum-algorithm")?,
        request.header("x-amz-checksum-type")?,
    )?;
    let mut requested = RequestedObject::of(request)?;
    requested.change = requested.change.creating(false);
    let NewObject {
        permit,
        mut attributes,
        change,
        encryption,
    } = requested.permit(call).await?;
    let Requester::User(initiator) = permit.requester() else {
        return Err(S3ErrorCode::AccessDenied.into());
    };
    let (abort_date, abort_rule) = expiration::abort_date(call, &permit).await.unzip();
    attributes.begun_with = change.to_kept();
    let upload = permit.begin_upload(
        initiator.id(),
        attributes,
        checksum,
        change.tags,
        change.lock,
    );
    let upload = upload.await.map_err(ToS3::to_s3)?;
    let mut response = response::xml(&CreateMultipartUploadOutput {
        bucket: Some(permit.bucket().name.to_string()),
        key: Some(xml::mask_control_characters(permit.key().clone().into())),
        upload_id: Some(upload.to_string()),
        ..Default::default()
    })?;
    encryption.insert_headers_of_new(response.headers_mut());
    Ok(response
        .with(
            "x-amz-checksum-algorithm",
            checksum.map(|(algorithm, _)| checksum::name(algorithm)),
        )
        .with(
            "x-amz-checksum-type",
            checksum.map(|(_, kind)| checksum::kind_name(kind)),
        )
        .with_date("x-amz-abort-date", abort_date.as_ref())
        .with("x-amz-abort-rule-id", abort_rule))
}

pub(crate) async fn abort(call: &Call) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(ABORT_MULTIPART_UPLOAD, call.upload()?))
        .await?;
    permit.abort().await.map_err(ToS3::to_s3)?;
    Ok(no_content())
}

pub(crate) async fn list(call: &Call) -> S3Result<Response> {
    let (request, listing) = (&call.request, call.listing("max-uploads")?);
    let encoding = KeyEncoding::of(request.parameter("encoding-type")?)?;
    let limit = page_limit(listing.max_keys, "max-uploads")?;
    let (after, upload_marker) = (
        request.text("key-marker")?,
        request.text("upload-id-marker")?,
    );
    let marker = parse_upload_marker(after.as_deref(), upload_marker.as_deref())?;
    let (after_upload, position) = marker.unzip();
    let permit = call
        .permit(Access::new(LIST_BUCKET_MULTIPART_UPLOADS, listing))
        .await?;
    let page = permit
        .uploads(
            after.clone(),
            after_upload,
            position.flatten(),
            limit.unsigned_abs(),
        )
        .await
        .map_err(ToS3::to_s3)?;
    let (next_key, next_upload) = next_markers(&page);
    let truncated = page.truncated;
    let mut uploads = Vec::new();
    let mut prefixes = Vec::new();
    for entry in page.entries {
        match entry {
            UploadEntry::CommonPrefix(prefix) => prefixes.push(CommonPrefix {
                prefix: Some(encoding.write(prefix)),
            }),
            UploadEntry::Upload(upload) => {
                let users = initiator_and_owner(&permit, &upload).await?;
                uploads.push(upload_entry(upload, encoding, users));
            }
        }
    }
    let listing = permit.target();
    response::xml(&ListMultipartUploadsOutput {
        bucket: Some(permit.bucket().name.to_string()),
        prefix: Some(encoding.write(listing.prefix.clone().unwrap_or_default())),
        delimiter: listing.delimiter.clone().map(|text| encoding.write(text)),
        key_marker: Some(encoding.write(after.unwrap_or_default())),
        upload_id_marker: Some(xml::mask_control_characters(
            upload_marker.unwrap_or_default(),
        )),
        max_uploads: Some(limit),
        encoding_type: encoding.name(),
        is_truncated: Some(truncated),
        next_key_marker: next_key.map(|key| encoding.write(key)),
        next_upload_id_marker: next_upload,
        uploads: Some(uploads),
        common_prefixes: Some(prefixes),
        ..Default::default()
    })
}

/// Reads `upload-id-marker`, which is ignored without a key marker, as on S3. It is the id of an upload, perhaps with a
/// `-` and the upload's [position](UploadPage::position) in hex.
fn parse_upload_marker(
    key: Option<&str>,
    marker: Option<&str>,
) -> S3Result<Option<(VersionId, Option<Bytes>)>> {
    let parse = |marker: &str| match marker.split_once('-') {
        Some((id, position)) => Some((
            VersionId::parse(id)?,
            Some(hex::decode(position).ok()?.into()),
        )),
        None => Some((VersionId::parse(marker)?, None)),
    };
    match marker {
        Some(marker) if !marker.is_empty() && key.is_some() => parse(marker)
            .map(Some)
            .ok_or_else(|| invalid_argument("upload-id-marker", "Invalid uploadId marker.")),
        _ => Ok(None),
    }
}

/// Where the next page begins.
fn next_markers(page: &UploadPage) -> (Option<String>, Option<String>) {
    match page.entries.last() {
        Some(UploadEntry::CommonPrefix(prefix)) if page.truncated => (Some(prefix.clone()), None),
        Some(UploadEntry::Upload(upload)) if page.truncated => {
            let marker = match &page.position {
                Some(position) => format!("{}-{}", upload.id, hex::encode(position)),
                None => upload.id.to_string(),
            };
            (Some(upload.key.as_str().to_owned()), Some(marker))
        }
        _ => (None, None),
    }
}

fn upload_entry(
    upload: Upload,
    encoding: KeyEncoding,
    (initiator, owner): (Initiator, Owner),
) -> MultipartUpload {
    let (checksum_algorithm, checksum_type) = checksum_names(upload.checksum);
    MultipartUpload {
        key: Some(encoding.write(upload.key.into())),
        upload_id: Some(upload.id.to_string()),
        initiated: Some(timestamp(upload.initiated)),
        initiator: Some(initiator),
        owner: Some(owner),
        storage_class: Some(StorageClass::from_static(
            upload.attributes.storage_class.name(),
        )),
        checksum_algorithm,
        checksum_type,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Markers are read, and ignored where S3 ignores them.
    /// Method: a table of keys and uploads.
    #[test]
    fn markers_are_read() {
        let id = VersionId::new([7; 16]);
        let text = id.to_string();
        for (key, upload, expected) in [
            (None, None, Ok(None)),
            (Some("k"), None, Ok(None)),
            (Some("k"), Some(""), Ok(None)),
            (Some("k"), Some(text.as_str()), Ok(Some((id, None)))),
            (
                Some("k"),
                Some(&format!("{id}-01ff")),
                Ok(Some((id, Some(vec![1, 255].into())))),
            ),
            (Some("k"), Some(&format!("{id}-x")), Err("InvalidArgument")),
            (None, Some("whatever"), Ok(None)),
            (Some("k"), Some("whatever"), Err("InvalidArgument")),
        ] {
            let parsed = parse_upload_marker(key, upload).map_err(|e| e.code().as_str().to_owned());
            assert_eq!(
                parsed,
                expected.map_err(str::to_owned),
                "{key:?} {upload:?}"
            );
        }
    }
}
