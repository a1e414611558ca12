//! UploadPartCopy: bytes of an object become a part of an upload, by reference if the cluster can share them, otherwise
//! by value.
//!
//! A copy by reference does not read the bytes. So their MD5 is known only for a whole object that was uploaded in one
//! piece. The ETag of any other part is a hash of 32 digits over the version and the range. A checksum, too, is known
//! only for a whole object. If the upload requires one for other bytes, they are copied by value.

use super::copy_source::{
    COPY_SOURCE, CopySourceObject, SourceName, check_copy_length, copy_stream,
};
use crate::auth::action::PUT_OBJECT;
use crate::checksum;
use crate::checksum::multipart::DEFAULT_CHOICE;
use crate::error_details::invalid_argument;
use crate::s3::call::{Call, MAX_ATTEMPTS, take_turn};
use crate::s3::gate::{Access, Change, OpenUpload, Permit};
use crate::s3::object::new_encryption::NewEncryption;
use crate::s3::protocol::checksum_fields::write_part_checksums;
use crate::s3::protocol::error::{self, ToS3};
use crate::s3::protocol::headers::timestamp;
use crate::s3::protocol::part_number::requested_part;
use crate::s3::protocol::response::{Response, WithHeaders, xml_with};
use crate::s3::protocol::version_headers::version_text;
use client::{ObjectHead, PutError};
use messages::metadata::{LookupRange, Upload, WallTime};
use s3s::crypto::{Checksum as _, Sha256};
use s3s::dto::{ETag, TimestampFormat};
use s3s::{S3ErrorCode, S3Result};
use types::attributes::{Checksum, ChecksumAlgorithm, ChecksumKind, MarkCheck};
use types::encryption::ObjectEncryption;
use types::size::{ByteCount, ByteOffset};

/// The part to be written.
struct PartTarget {
    permit: Permit<OpenUpload>,
    upload: Upload,
    encryption: NewEncryption,
    number: u32,
}

/// The part that was written.
struct CopiedPart {
    modified: WallTime,
    etag: String,
    checksums: Vec<Checksum>,
}

pub(crate) async fn copy(call: &Call) -> S3Result<Response> {
    let request = &call.request;
    checksum::refuse_checksum(request.headers())?;
    let source = SourceName::of(request)?;
    let range = request
        .header("x-amz-copy-source-range")?
        .map(parse_range)
        .transpose()?;
    let number = requested_part(request)?;
    let change = Change::default()
        .with(COPY_SOURCE, Some(source.path()))
        .creating(false);
    let permit = call
        .permit(Access::new(PUT_OBJECT, call.upload()?).writing(&change))
        .await?;
    let source = source.permit(call).await?;
    let upload = permit.upload().await?;
    let encryption =
        NewEncryption::of_part(call, &permit, upload.attributes.encryption.as_ref()).await?;
    encryption.announce(call);
    let target = PartTarget {
        permit,
        upload,
        encryption,
        number,
    };
    for _ in 0..MAX_ATTEMPTS {
        let head = source.look_up().await?;
        let (first, length) = resolve_range(range, head.length)?;
        check_copy_length(length)?;
        if let Some(part) = target
            .copy_from(call, &source, &head, first, length)
            .await?
        {
            let response = copy_part_output(part)?;
            return Ok(response.with("x-amz-copy-source-version-id", head.name.map(version_text)));
        }
    }
    Err(S3ErrorCode::OperationAborted.into())
}

/// Reads `x-amz-copy-source-range`: the positions of the first and the last byte.
fn parse_range(text: &str) -> S3Result<(u64, u64)> {
    let number = |text: &str| {
        let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse().ok().filter(|_| digits)
    };
    let range = text.strip_prefix("bytes=");
    let ends = range.and_then(|range| range.split_once('-'));
    let ends = ends.and_then(|(first, last)| number(first).zip(number(last)));
    ends.filter(|(first, last)| first <= last).ok_or_else(|| {
        invalid_argument(
            "x-amz-copy-source-range",
            "The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the zero-based offsets of the first and last bytes to copy",
        )
    })
}

/// The position and length of a range in an object of `length` bytes. Unlike that of a GET, it must lie inside the
/// object.
fn resolve_range(
    range: Option<(u64, u64)>,
    length: ByteCount,
) -> S3Result<(ByteOffset, ByteCount)> {
    match range {
        None => Ok((ByteOffset::ZERO, length)),
        Some((first, last)) if last < length.get() => {
            Ok((ByteOffset::new(first), ByteCount::new(last - first + 1)))
        }
        Some(_) => Err(error::range_not_satisfiable(length)),
    }
}

impl PartTarget {
    /// Copies bytes of the version in `head`. `None`: the request means another one by now.
    async fn copy_from(
        &self,
        call: &Call,
        source: &CopySourceObject,
        head: &ObjectHead,
        first: ByteOffset,
        length: ByteCount,
    ) -> S3Result<Option<CopiedPart>> {
        let Self {
            upload, encryption, ..
        } = self;
        let (wanted, _) = upload.checksum.unwrap_or(DEFAULT_CHOICE);
        let whole = length == head.length;
        let known = full_object_checksum(head, wanted).filter(|_| whole);
        let from = head.attributes.encryption.as_ref();
        let can_share = ObjectEncryption::can_share(from, encryption.stored.as_ref());
        if can_share && (known.is_some() || upload.checksum.is_none()) {
            let checksums: Vec<Checksum> = known.cloned().into_iter().collect();
            let etag = etag(head, first, length);
            let copied = self.permit.copy_part(
                self.number,
                (&source.permit, head),
                (first, length),
                etag.clone(),
                checksums.clone(),
            );
            match copied.await {
                Ok(modified) => {
                    return Ok(Some(CopiedPart {
                        modified,
                        etag,
                        checksums,
                    }));
                }
                Err(PutError::SourceChanged) if source.permit.version().is_none() => {
                    return Ok(None);
                }
                // The version that the request names is gone, or may not be shared.
                Err(PutError::SourceChanged | PutError::NotShareable) => {}
                Err(error) => return Err(error.to_s3()),
            }
        }
        self.by_value(call, wanted, source, head, first, length)
            .await
    }

    async fn by_value(
        &self,
        call: &Call,
        wanted: ChecksumAlgorithm,
        source: &CopySourceObject,
        head: &ObjectHead,
        first: ByteOffset,
        length: ByteCount,
    ) -> S3Result<Option<CopiedPart>> {
        let _turn = take_turn(&call.resources.copies).await?;
        let encryption = &self.encryption;
        let whole = length == head.length;
        let range = match whole {
            true => LookupRange::All,
            false => LookupRange::Range(first, length),
        };
        let Some(download) = source.read(head, range).await? else {
            return Ok(None);
        };
        let part = self
            .permit
            .put_copied_part(
                self.number,
                self.upload.attributes.storage_class,
                (&source.permit, head),
                length,
            )
            .await
            .map_err(ToS3::to_s3)?
            .bound_to(encryption.binding());
        let known: &[Checksum] = match whole {
            true => &head.attributes.checksums,
            false => &[],
        };
        let md5 = encryption.md5();
        let for_marks = self
            .permit
            .bucket()
            .checksums_for_marks(&MarkCheck::OF_PARTS);
        let all = [&[wanted][..], for_marks].concat();
        let (part, digests) =
            copy_stream(call.gate.meter(), download, part, &all, known, md5).await?;
        let id = (self.upload.id, self.number);
        let etag = encryption.part_etag(&digests, id, length, digests.of(wanted));
        let modified = self
            .permit
            .commit_part(part, etag.clone(), digests.checksums.clone())
            .await
            .map_err(ToS3::to_s3)?;
        Ok(Some(CopiedPart {
            modified,
            etag,
            checksums: digests.checksums,
        }))
    }
}

/// The checksum of this algorithm over all bytes of an object.
fn full_object_checksum(head: &ObjectHead, algorithm: ChecksumAlgorithm) -> Option<&Checksum> {
    let mut sums = head.attributes.checksums.iter();
    sums.find(|sum| sum.algorithm == algorithm && sum.kind == ChecksumKind::FullObject)
}

/// The ETag of a part that is copied by reference.
fn etag(head: &ObjectHead, first: ByteOffset, length: ByteCount) -> String {
    let etag = &head.attributes.etag;
    let is_md5 = etag.len() == 32 && head.parts == 0;
    if is_md5 && length == head.length {
        return etag.clone();
    }
    let mut hash = Sha256::new();
    hash.update(head.version.as_bytes());
    hash.update(&first.get().to_be_bytes());
    hash.update(&length.get().to_be_bytes());
    hex::encode(&hash.finalize()[..16])
}

fn copy_part_output(part: CopiedPart) -> S3Result<Response> {
    let modified = timestamp(part.modified);
    xml_with(|xml| {
        xml.element("CopyPartResult", |xml| {
            write_part_checksums(xml, &part.checksums)?;
            xml.content("ETag", &ETag::Strong(part.etag))?;
            xml.timestamp("LastModified", &modified, TimestampFormat::DateTime)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{Attributes, VersionId};

    /// A range has a single form, and lies inside the object.
    /// Method: forms that S3 refuses, and ranges of an object of ten bytes.
    #[test]
    fn ranges_are_strict() {
        for (text, expected) in [
            ("bytes=0-9", Ok((0, 10))),
            ("bytes=9-9", Ok((9, 1))),
            ("bytes=0-10", Err("InvalidRange")),
            ("bytes=10-10", Err("InvalidRange")),
            ("bytes=0-18446744073709551615", Err("InvalidRange")),
            ("bytes=0-18446744073709551616", Err("InvalidArgument")),
            ("bytes=5-2", Err("InvalidArgument")),
            ("0-2", Err("InvalidArgument")),
            ("bytes=0", Err("InvalidArgument")),
            ("bytes=hello-world", Err("InvalidArgument")),
            ("bytes=0-bar", Err("InvalidArgument")),
            ("bytes=hello-", Err("InvalidArgument")),
            ("bytes=0-2,3-5", Err("InvalidArgument")),
            ("bytes=-5", Err("InvalidArgument")),
            ("bytes=5-", Err("InvalidArgument")),
            ("bytes=+1-2", Err("InvalidArgument")),
            ("bytes= 1-2", Err("InvalidArgument")),
        ] {
            let parsed =
                parse_range(text).and_then(|range| resolve_range(Some(range), ByteCount::new(10)));
            let parsed = parsed.map(|(first, length)| (first.get(), length.get()));
            let parsed = parsed.map_err(|error| error.code().as_str().to_owned());
            assert_eq!(parsed, expected.map_err(str::to_owned), "{text}");
        }
    }

    /// A part that is copied by reference has an ETag of 32 digits: that of the object if it is the MD5 of these bytes,
    /// otherwise one that differs between ranges and versions.
    /// Method: ranges of two versions, uploaded in one piece and in parts.
    #[test]
    fn unread_bytes_have_etags() {
        let md5 = "25f9e794323b453885f5181f1b624d0b";
        let head = |version, etag: &str, parts| ObjectHead {
            version: VersionId::new([version; 16]),
            length: ByteCount::new(10),
            modified: WallTime(0),
            attributes: Attributes {
                etag: etag.to_owned(),
                ..Attributes::default()
            },
            first: ByteOffset::ZERO,
            wanted: ByteCount::ZERO,
            parts,
            tags: 0,
            lock: Default::default(),
            name: None,
        };
        let of = |head: &ObjectHead, first, length| {
            etag(head, ByteOffset::new(first), ByteCount::new(length))
        };
        let plain = head(1, md5, 0);
        assert_eq!(of(&plain, 0, 10), md5);
        let others = [
            of(&plain, 0, 9),
            of(&plain, 1, 9),
            of(&head(2, md5, 0), 0, 9),
            of(&head(1, &format!("{md5}-2"), 2), 0, 10),
        ];
        for (at, etag) in others.iter().enumerate() {
            assert_eq!(etag.len(), 32);
            assert!(hex::decode(etag).is_ok() && !others[..at].contains(etag));
        }
    }
}
