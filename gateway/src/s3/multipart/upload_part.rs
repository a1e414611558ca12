//! UploadPart and ListParts.
//!
//! A part has a checksum of the algorithm that its upload has chosen, computed here if the client sends none. Another
//! checksum that the client sends is verified and stored, too: the client may name it again when it completes the
//! upload.

use super::uploads::{checksum_names, initiator_and_owner};
use crate::auth::action::{LIST_MULTIPART_UPLOAD_PARTS, PUT_OBJECT};
use crate::checksum;
use crate::checksum::multipart::{ChecksumChoice, DEFAULT_CHOICE};
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Change};
use crate::s3::object::body::{DeclaredBody, ReceivedBody};
use crate::s3::object::new_encryption::NewEncryption;
use crate::s3::protocol::checksum_fields::write_part_checksums;
use crate::s3::protocol::declarations::SOURCE_STAMP;
use crate::s3::protocol::document::{NAMESPACE, XmlWriter};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::headers::timestamp;
use crate::s3::protocol::paging::page_limit;
use crate::s3::protocol::part_number::{parse_part_marker, requested_part};
use crate::s3::protocol::response::{self, Response, WithHeaders, ok};
use crate::xml;
use http::header::ETAG;
use messages::metadata::UploadedPart;
use s3s::dto::{ETag, ListPartsOutput, Part as ShownPart};
use s3s::xml::{SerResult, SerializeContent};
use s3s::{S3ErrorCode, S3Result, s3_error};
use types::attributes::{ChecksumAlgorithm, MarkCheck};

pub(crate) async fn upload(call: &Call, mut payload: Payload) -> S3Result<Response> {
    let declared = DeclaredBody::of(call.request.headers(), &payload)?;
    let number = requested_part(&call.request)?;
    let change = Change::default().creating(false);
    let permit = call
        .permit(Access::new(PUT_OBJECT, call.upload()?).writing(&change))
        .await?;
    let upload = permit.upload().await?;
    check_algorithm(upload.checksum, declared.declared_algorithm())?;
    let (required, _) = upload.checksum.unwrap_or(DEFAULT_CHOICE);
    let shown = declared.declared_algorithm().unwrap_or(required);
    let encryption =
        NewEncryption::of_part(call, &permit, upload.attributes.encryption.as_ref()).await?;

    let part = permit
        .put_part(number, upload.attributes.storage_class, declared.length)
        .await
        .map_err(ToS3::to_s3)?;
    let for_marks = permit.bucket().checksums_for_marks(&MarkCheck::OF_PARTS);
    let also = [&[required][..], for_marks].concat();
    let received = declared.receive(
        part.bound_to(encryption.binding()),
        &mut payload,
        &also,
        encryption.md5(),
    );
    let ReceivedBody {
        upload: part,
        digests,
        length,
    } = received.await?;
    let etag = encryption.part_etag(&digests, (upload.id, number), length, digests.of(required));
    let mut response = ok().with(ETAG, Some(format!("\"{etag}\"")));
    let headers = response.headers_mut();
    encryption.insert_headers(headers);
    checksum::insert_headers(std::slice::from_ref(digests.of(shown)), 0, headers);
    headers.remove("x-amz-checksum-type");
    let mut kept = digests.checksums;
    // A checksum that neither the upload, the client nor the bucket's marks need is not stored.
    kept.retain(|sum| also.contains(&sum.algorithm) || sum.algorithm == shown);
    permit
        .commit_part(part, etag, kept)
        .await
        .map_err(ToS3::to_s3)?;
    Ok(response)
}

/// Checks the algorithm of a part's checksum: it is that of the upload. If the upload has chosen none, any will do.
fn check_algorithm(
    chosen: Option<ChecksumChoice>,
    sent: Option<ChecksumAlgorithm>,
) -> S3Result<()> {
    match (chosen, sent) {
        (Some((chosen, _)), Some(sent)) if chosen != sent => Err(s3_error!(
            InvalidRequest,
            "Checksum Type mismatch occurred, expected checksum Type: {}, actual checksum Type: {}",
            checksum::name(chosen).to_ascii_lowercase(),
            checksum::name(sent).to_ascii_lowercase()
        )),
        _ => Ok(()),
    }
}

pub(crate) async fn list(call: &Call) -> S3Result<Response> {
    let limit = page_limit(call.request.parsed_parameter("max-parts")?, "max-parts")?;
    let after = parse_part_marker(call.request.parsed_parameter("part-number-marker")?)?;
    let permit = call
        .permit(Access::new(LIST_MULTIPART_UPLOAD_PARTS, call.upload()?))
        .await?;
    let page = permit
        .parts(after, limit.unsigned_abs())
        .await
        .map_err(ToS3::to_s3)?;
    let upload = page.upload.ok_or(S3ErrorCode::NoSuchUpload)?;
    let (initiator, owner) = initiator_and_owner(&permit, &upload).await?;
    let (checksum_algorithm, checksum_type) = checksum_names(upload.checksum);
    let last = page.parts.last().map_or(after, |part| part.number);
    let listed = response::xml_with(|xml| {
        xml.element_with_ns("ListPartsResult", NAMESPACE, |xml| {
            let before_parts = ListPartsOutput {
                bucket: Some(permit.bucket().name.to_string()),
                key: Some(xml::mask_control_characters(upload.key.into())),
                initiator: Some(initiator),
                owner: Some(owner),
                checksum_algorithm,
                checksum_type,
                max_parts: Some(limit),
                part_number_marker: i32::try_from(after).ok(),
                next_part_number_marker: i32::try_from(last).ok(),
                is_truncated: Some(page.truncated),
                ..Default::default()
            };
            before_parts.serialize_content(xml)?;
            for part in page.parts {
                xml.element("Part", |xml| write_part(xml, part))?;
            }
            xml.content("StorageClass", upload.attributes.storage_class.name())?;
            xml.content("UploadId", &upload.id.to_string())
        })
    })?;
    // By this an interrupted import tells its own upload from those of other programs.
    Ok(listed.with(SOURCE_STAMP, upload.attributes.source_stamp))
}

fn write_part(xml: &mut XmlWriter<'_>, part: UploadedPart) -> SerResult {
    let shown = ShownPart {
        part_number: i32::try_from(part.number).ok(),
        size: i64::try_from(part.length.get()).ok(),
        last_modified: Some(timestamp(part.modified)),
        e_tag: Some(ETag::Strong(part.etag)),
        ..Default::default()
    };
    write_part_checksums(xml, &part.checksums)?;
    shown.serialize_content(xml)
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::attributes::ChecksumKind;

    /// A checksum must have the algorithm that the upload has chosen. If it has chosen none, any algorithm is accepted.
    /// Method: a table of chosen and sent algorithms.
    #[test]
    fn checksums_have_the_chosen_algorithm() {
        let sha = ChecksumAlgorithm::Sha256;
        let asked = Some((sha, ChecksumKind::Composite));
        for (asked, sent, good) in [
            (None, None, true),
            (None, Some(ChecksumAlgorithm::Crc32), true),
            (asked, None, true),
            (asked, Some(sha), true),
            (asked, Some(ChecksumAlgorithm::Crc32), false),
        ] {
            assert_eq!(
                check_algorithm(asked, sent).is_ok(),
                good,
                "{asked:?} {sent:?}"
            );
        }
    }
}
