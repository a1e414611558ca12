//! PutObject, and the receiving of bodies, which UploadPart shares.
//!
//! Everything that can be refused is refused before the first byte of the body is read. The body is read once: its
//! bytes go to the disks, and at the same time into the checksums. The object becomes visible only after the whole body
//! was read and every declared length and checksum was right. A body that is cut short, too long or changed leaves
//! nothing behind.

use super::expiration::ExpiringObject;
use super::lock::{self, LockHeaders};
use super::{condition, tagging};
use crate::auth::action::PUT_OBJECT;
use crate::checksum::background::BackgroundHasher;
use crate::checksum::digest::{BodyDigests, BodyHasher, Md5Use};
use crate::checksum::{self, DeclaredChecksum, Trailers, content_md5};
use crate::events::object_events::{ObjectChange, ObjectState};
use crate::http::chunk_framing::ChunkFormat;
use crate::s3::encryption::new_object::NewEncryption;
use crate::s3::error::ToS3;
use crate::s3::version::version_text;
use crate::s3::{Adapter, acquire_permit, error, headers, object_key};
use client::Upload;
use futures::StreamExt;
use http::HeaderMap;
use s3s::dto::{PutObjectInput, PutObjectOutput, StreamingBlob};
use s3s::{S3Error, S3ErrorCode, S3Request, S3Response, S3Result, s3_error};
use tokio::sync::SemaphorePermit;
use types::attributes::ChecksumAlgorithm;
use types::size::{ByteCount, GIB};
use types::wire::metadata::ObjectLock;

/// The largest object of one PUT, and the largest part, as on S3.
pub(in crate::s3) const MAX_BODY_LENGTH: u64 = 5 * GIB;

pub(in crate::s3) async fn put(
    adapter: &Adapter,
    request: S3Request<PutObjectInput>,
) -> S3Result<S3Response<PutObjectOutput>> {
    let mut input = request.input;
    let condition =
        condition::write_condition(input.if_match.as_ref(), input.if_none_match.as_ref());
    let tags = tagging::parse_header(input.tagging.as_deref())?;
    let lock = LockHeaders::from(&input).parse()?;
    let (declared, event) = match request.extensions.get() {
        Some(range) => (DeclaredBody::within(&request.headers, *range)?, "Post"),
        None => {
            let declared = DeclaredBody::of(&request.headers, input.content_length)?;
            (declared, "Put")
        }
    };
    if lock != ObjectLock::default() && !declared.has_checksum() {
        return Err(s3_error!(
            InvalidRequest,
            "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters"
        ));
    }
    let mut attributes = headers::attributes(&mut input)?;
    let key = object_key(input.key)?;
    let bucket = adapter
        .bucket(
            &request.extensions,
            PUT_OBJECT.on(key.as_str()),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    let encryption =
        NewEncryption::of_object(adapter, &request.headers, &request.extensions, &bucket).await?;
    lock::check_new(adapter, &request.extensions, (&bucket, &key), lock).await?;
    let access = adapter.new_object_access(&request.extensions, &bucket, key.as_str());
    access.await?.add_to(&mut attributes);
    condition::precheck(adapter, &bucket, &key, &condition).await?;
    let context = request.extensions.get();
    let events = adapter.object_events(context, &bucket, &key).await?;
    let _permit = signed_stream_permit(adapter, &request.headers).await?;

    let expiring = ExpiringObject::new(&bucket, &key, &tags);
    let upload = adapter
        .client
        .put(&bucket, key, declared.length)
        .await
        .map_err(ToS3::to_s3)?
        .bound_to(encryption.binding());
    let received = declared
        .receive(
            upload,
            input.body,
            Trailers::of(request.trailing_headers, &request.extensions),
            None,
            encryption.md5(),
        )
        .await?;
    let ReceivedBody {
        mut upload,
        digests,
        length,
    } = received;
    upload.set_lock(lock);

    attributes.etag = encryption.etag(&digests);
    attributes.encryption.clone_from(&encryption.stored);
    attributes.checksums = digests.checksums;
    let mut response = HeaderMap::new();
    checksum::insert_headers(&attributes.checksums, 0, &mut response);
    encryption.insert_headers_of_new(&mut response);
    let etag = attributes.etag.clone();
    let finished = upload.finish(attributes, tags, condition).await;
    let stored = finished.map_err(condition::commit_error)?;
    let version = stored.name_in(&bucket);
    let state = ObjectState {
        length: length.get(),
        etag: &etag,
        version,
    };
    events.report(ObjectChange::Created(event, state)).await?;
    if let Some(object) = expiring {
        let written = (length, stored.modified);
        object
            .insert_header(adapter, &bucket, written, &mut response)
            .await;
    }
    let output = PutObjectOutput {
        e_tag: Some(s3s::dto::ETag::Strong(etag)),
        version_id: version.map(version_text),
        ..Default::default()
    };
    Ok(S3Response::with_headers(output, response))
}

/// An extension of a request: the lengths that its body may have, which has no declared length. The file of a form is
/// such a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::s3) struct LengthRange {
    pub(in crate::s3) min: ByteCount,
    pub(in crate::s3) max: ByteCount,
}

/// What a request says about its body.
pub(in crate::s3) struct DeclaredBody {
    checksum: DeclaredChecksum,
    md5: Option<[u8; 16]>,
    /// From `Content-Length` or `x-amz-decoded-content-length`.
    pub(in crate::s3) length: Option<ByteCount>,
    /// Only the declared length, if there is one.
    allowed: LengthRange,
}

/// A body that matches its declaration, with the upload that has its bytes.
pub(in crate::s3) struct ReceivedBody {
    pub(in crate::s3) upload: Upload,
    pub(in crate::s3) digests: BodyDigests,
    pub(in crate::s3) length: ByteCount,
}

impl DeclaredBody {
    /// Reads the headers of a request. `length` is the one that s3s has found.
    ///
    /// # Errors
    /// The length is missing or too large, or a checksum is malformed.
    pub(in crate::s3) fn of(headers: &HeaderMap, length: Option<i64>) -> S3Result<Self> {
        let checksum = DeclaredChecksum::from_headers(headers)?;
        let md5 = content_md5::from_header(headers)?;
        let length = check_length(length)?;
        Ok(Self {
            checksum,
            md5,
            length: Some(length),
            allowed: LengthRange {
                min: length,
                max: length,
            },
        })
    }

    /// Reads the headers of a request whose body may have any length in a range.
    ///
    /// # Errors
    /// A checksum is malformed.
    fn within(headers: &HeaderMap, allowed: LengthRange) -> S3Result<Self> {
        Ok(Self {
            checksum: DeclaredChecksum::from_headers(headers)?,
            md5: content_md5::from_header(headers)?,
            length: None,
            allowed,
        })
    }

    /// Whether the client sends an MD5 or another checksum.
    fn has_checksum(&self) -> bool {
        self.md5.is_some() || self.checksum.declared_algorithm().is_some()
    }

    /// The algorithm of the checksum that the client sends.
    pub(in crate::s3) fn declared_algorithm(&self) -> Option<ChecksumAlgorithm> {
        self.checksum.declared_algorithm()
    }

    /// Reads the body into `upload`, and compares it with its declaration. Computes the MD5 if it is needed, the declared
    /// checksum (CRC-64/NVME if there is none), and `also`. On an error the upload is dropped, which abandons it.
    ///
    /// # Errors
    /// The length or a checksum differs, or the body or a disk fails.
    pub(in crate::s3) async fn receive(
        self,
        mut upload: Upload,
        body: Option<StreamingBlob>,
        trailers: Trailers,
        also: Option<ChecksumAlgorithm>,
        md5: Md5Use,
    ) -> S3Result<ReceivedBody> {
        let algorithm = self.checksum.algorithm();
        let mut algorithms = vec![algorithm];
        algorithms.extend(also);
        let mut hasher = BodyHasher::new(&algorithms);
        if md5 == Md5Use::OnlyDeclared && self.md5.is_none() {
            hasher = hasher.without_md5();
        }
        let mut hasher = BackgroundHasher::new(hasher);
        let mut received = ByteCount::ZERO;
        let mut body = body.unwrap_or_else(|| StreamingBlob::from_bytes(bytes::Bytes::new()));
        while let Some(bytes) = body.next().await {
            let bytes = bytes.map_err(error::body_error)?;
            received = received + ByteCount::of(&bytes);
            if received > self.allowed.max {
                return Err(self.wrong_length(S3ErrorCode::EntityTooLarge));
            }
            hasher.update(bytes.clone()).await;
            upload.write(bytes).await.map_err(ToS3::to_s3)?;
        }
        if received < self.allowed.min {
            return Err(self.wrong_length(S3ErrorCode::EntityTooSmall));
        }
        let digests = hasher.finish().await;
        content_md5::verify(self.md5, digests.md5)?;
        self.checksum.verify(digests.of(algorithm), trailers)?;
        Ok(ReceivedBody {
            upload,
            digests,
            length: received,
        })
    }

    /// The error for a body that leaves its range, or `IncompleteBody` if it had declared its length.
    fn wrong_length(&self, outside: S3ErrorCode) -> S3Error {
        match self.length {
            Some(_) => S3ErrorCode::IncompleteBody.into(),
            None => outside.into(),
        }
    }
}

fn check_length(declared: Option<i64>) -> S3Result<ByteCount> {
    let declared = declared.ok_or(S3ErrorCode::MissingContentLength)?;
    match u64::try_from(declared) {
        Ok(length) if length > MAX_BODY_LENGTH => Err(S3ErrorCode::EntityTooLarge.into()),
        Ok(length) => Ok(ByteCount::new(length)),
        Err(_) => Err(S3ErrorCode::InvalidArgument.into()),
    }
}

/// A permit for an upload with signed chunks: s3s holds each chunk in memory until its signature is checked.
pub(in crate::s3) async fn signed_stream_permit<'a>(
    adapter: &'a Adapter,
    headers: &HeaderMap,
) -> S3Result<Option<SemaphorePermit<'a>>> {
    if ChunkFormat::from_headers(headers) != Some(ChunkFormat::Signed) {
        return Ok(None);
    }
    acquire_permit(&adapter.signed_streams).await.map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A body without a length, or longer than one PUT may have, is refused before it is read.
    /// Method: a table around the limit.
    #[test]
    fn lengths_are_bounded() {
        let bound = i64::try_from(MAX_BODY_LENGTH).expect("fits");
        for (declared, expected) in [
            (Some(0), Ok(0)),
            (Some(bound), Ok(MAX_BODY_LENGTH)),
            (Some(bound + 1), Err("EntityTooLarge")),
            (Some(i64::MAX), Err("EntityTooLarge")),
            (Some(-1), Err("InvalidArgument")),
            (None, Err("MissingContentLength")),
        ] {
            let told = check_length(declared).map(ByteCount::get);
            let told = told.map_err(|error| error.code().as_str().to_owned());
            assert_eq!(told, expected.map_err(str::to_owned), "{declared:?}");
        }
    }
}
