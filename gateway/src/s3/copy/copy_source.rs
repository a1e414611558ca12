//! The source of a copy: the object in `x-amz-copy-source`, with the copy's conditions on it.
//!
//! The header can name a version of the object; otherwise the current one is copied.

use crate::auth::action::{GET_OBJECT, GET_OBJECT_VERSION, versioned};
use crate::checksum::background::BackgroundHasher;
use crate::checksum::digest::{BodyDigests, BodyHasher, Md5Use};
use crate::error_details::invalid_argument;
use crate::fair::Meter;
use crate::s3::call::{Call, MAX_BODY_LENGTH};
use crate::s3::gate::{Access, Object, Permit};
use crate::s3::protocol::condition::ReadConditions;
use crate::s3::protocol::customer_key::{CustomerKey, SOURCE_KEY};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::headers::timestamp;
use crate::s3::protocol::request::{Request, bucket_name, malformed, object_key};
use crate::s3::protocol::version::parse_version;
use client::{Download, GetError, ObjectHead, Upload};
use futures::StreamExt;
use messages::metadata::LookupRange;
use s3s::dto::CopySource as Named;
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use types::BucketName;
use types::attributes::{Checksum, ChecksumAlgorithm, ChecksumKind};
use types::size::ByteCount;

/// The header with the source, and its condition key.
pub(crate) const COPY_SOURCE: &str = "x-amz-copy-source";

/// The source as a request names it.
pub(crate) struct SourceName {
    bucket: BucketName,
    object: Object,
}

/// An object that may be copied, and the conditions on it.
pub(crate) struct CopySourceObject {
    pub(crate) permit: Permit<Object>,
    conditions: ReadConditions,
    customer: Option<CustomerKey>,
}

impl SourceName {
    /// Reads the header. A plus in it is a space, as on S3: s5cmd relies on that.
    pub(crate) fn of(request: &Request) -> S3Result<Self> {
        let header = request
            .header(COPY_SOURCE)?
            .unwrap_or_default()
            .replace('+', "%20");
        let named = Named::parse(&header).map_err(|_| malformed(COPY_SOURCE))?;
        let Named::Bucket {
            bucket,
            key,
            version_id,
        } = named
        else {
            return Err(s3_error!(
                NotImplemented,
                "There are no access points to copy from."
            ));
        };
        let version = parse_version(version_id.as_deref())?;
        if key.is_empty() {
            return Err(invalid_argument(
                COPY_SOURCE,
                "Invalid copy source object key",
            ));
        }
        Ok(Self {
            bucket: bucket_name(bucket.into())?,
            object: Object {
                key: object_key(key.into())?,
                version,
            },
        })
    }

    /// The source as policies see it.
    pub(crate) fn path(&self) -> String {
        format!("{}/{}", self.bucket, self.object.key.as_str())
    }

    /// Decides whether it may be read.
    pub(crate) async fn permit(self, call: &Call) -> S3Result<CopySourceObject> {
        let request = &call.request;
        let owner = request.header("x-amz-source-expected-bucket-owner")?;
        let bucket = call
            .gate
            .source_bucket(&self.bucket, self.object.key.as_str(), owner)
            .await?;
        let action = versioned(GET_OBJECT, GET_OBJECT_VERSION, self.object.version);
        Ok(CopySourceObject {
            conditions: ReadConditions::of_source(request)?,
            permit: call
                .gate
                .permit(&bucket, Access::new(action, self.object))
                .await?,
            customer: CustomerKey::of(&SOURCE_KEY, request)?,
        })
    }
}

impl CopySourceObject {
    /// An object without a condition.
    pub(crate) fn plain(permit: Permit<Object>) -> Self {
        Self {
            permit,
            conditions: ReadConditions::default(),
            customer: None,
        }
    }

    /// The version to copy.
    ///
    /// # Errors
    /// It is missing, or a condition does not hold. The code is `PreconditionFailed` even where a read gets
    /// `NotModified`.
    pub(crate) async fn look_up(&self) -> S3Result<ObjectHead> {
        let head = self
            .permit
            .head(LookupRange::Nothing)
            .await
            .map_err(|error| self.read_error(error))?;
        CustomerKey::check(self.customer.as_ref(), head.attributes.encryption.as_ref())?;
        let modified = timestamp(head.modified);
        self.conditions
            .check(&head.attributes.etag, &modified)
            .map_err(|_| S3Error::new(S3ErrorCode::PreconditionFailed))?;
        Ok(head)
    }

    /// Bytes of the version in `head`. `None`: the request means another one by now.
    ///
    /// # Errors
    /// They cannot be read.
    pub(crate) async fn read(
        &self,
        head: &ObjectHead,
        wanted: LookupRange,
    ) -> S3Result<Option<Download>> {
        let customer = self.customer.as_ref().map(CustomerKey::secret);
        let download = self
            .permit
            .get(wanted, customer)
            .await
            .map_err(|error| self.read_error(error))?;
        Ok((download.head.version == head.version).then_some(download))
    }

    fn read_error(&self, error: GetError) -> S3Error {
        match error {
            GetError::DeleteMarker { .. } if self.permit.version().is_some() => s3_error!(
                InvalidRequest,
                "The source of a copy request may not specifically refer to a delete marker by version id."
            ),
            error => error.to_s3(),
        }
    }
}

/// Checks the length of a copy.
///
/// # Errors
/// It is longer than one copy may be.
pub(crate) fn check_copy_length(length: ByteCount) -> S3Result<()> {
    if length.get() <= MAX_BODY_LENGTH {
        return Ok(());
    }
    Err(s3_error!(
        InvalidRequest,
        "The specified copy source is larger than the maximum allowable size for a copy source: {MAX_BODY_LENGTH}"
    ))
}

/// Copies bytes by value: reads `download`, and writes it to `upload` under a new data key. Returns the checksum `wanted`,
/// and the MD5 if it is needed.
///
/// One piece is copied at a time. So only what the download reads ahead and what the upload has not sent yet is in
/// memory, both inside the data path's budget. The bytes are compared with the checksums with which they were stored
/// (`known`), so a copy never makes damaged data look valid.
///
/// # Errors
/// The download or the upload fails, or a checksum in `known` differs. On an error the upload is dropped, which
/// abandons it.
pub(crate) async fn copy_stream(
    meter: &Meter,
    mut download: Download,
    mut upload: Upload,
    wanted: &[ChecksumAlgorithm],
    known: &[Checksum],
    md5: Md5Use,
) -> S3Result<(Upload, BodyDigests)> {
    let whole = |sum: &&Checksum| sum.kind == ChecksumKind::FullObject;
    let known: Vec<&Checksum> = known.iter().filter(whole).collect();
    let mut algorithms = wanted.to_vec();
    algorithms.extend(known.iter().map(|sum| sum.algorithm));
    let hasher = BodyHasher::new(&algorithms);
    let mut hasher = BackgroundHasher::new(match md5 {
        Md5Use::Computed => hasher,
        Md5Use::OnlyDeclared => hasher.without_md5(),
    });
    while let Some(bytes) = download.body.next().await {
        let bytes = bytes.map_err(ToS3::to_s3)?;
        meter.pace_copy(bytes.len()).await;
        hasher.update(bytes.clone()).await;
        upload.write(bytes).await.map_err(ToS3::to_s3)?;
        upload.hold_back();
    }
    let mut digests = hasher.finish().await;
    if known
        .iter()
        .any(|known| digests.of(known.algorithm) != *known)
    {
        tracing::error!(version = %download.head.version, "the source of a copy does not match its stored checksum");
        return Err(S3ErrorCode::InternalError.into());
    }
    digests
        .checksums
        .retain(|sum| wanted.contains(&sum.algorithm));
    Ok((upload, digests))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A plus in the header is a space, and an encoded plus is a plus.
    /// Method: a table of headers of real clients.
    #[test]
    fn a_plus_is_a_space() {
        for (header, expected) in [
            ("bucket/a+b", "a b"),
            ("/bucket/a%20b", "a b"),
            ("bucket/a%2Bb+c", "a+b c"),
            ("bucket/%C3%BC/x", "ü/x"),
        ] {
            let source = SourceName::of(&Request::example("/", &[(COPY_SOURCE, header)]));
            assert_eq!(
                source.expect("a source").path(),
                format!("bucket/{expected}")
            );
        }
    }
}
