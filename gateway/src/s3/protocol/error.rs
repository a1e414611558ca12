//! Translates errors of this gateway into those of S3.
//!
//! ```text
//! gateway                                S3                          status
//! -------------------------------------  --------------------------  ------
//! SlowDown (memory, metadata, disks)     SlowDown                    503
//! Unavailable (too few shards)           ServiceUnavailable          503
//! OutcomeUnknown (of a commit)           ServiceUnavailable          503
//! Refused, Damaged                       InternalError               500
//! NoSuchBucket, NoSuchObject             NoSuchBucket, NoSuchKey     404
//! NoSuchVersion                          NoSuchVersion               404
//! DeleteMarker, if it is current         NoSuchKey                   404
//! DeleteMarker, if the client named it   MethodNotAllowed            405
//! ConditionFailed                        PreconditionFailed          412
//! NoSuchUpload                           NoSuchUpload                404
//! NoSuchPart                             InvalidPartNumber           416
//! QuotaExceeded                          QuotaExceeded               403
//! Full                                   StorageFull                 507
//! LevelTooLow, NoSuchCall                NotImplemented              501
//! Exists                                 BucketAlreadyOwnedByYou or
//!                                        BucketAlreadyExists         409
//! NotEmpty                               BucketNotEmpty              409
//! VersionLocked                          AccessDenied                403
//! TransferRefused                        TransferRefused             409
//! Erased                                 ObjectErased                410
//! RecordErased                           RecordErased                409
//! BucketNotLockable                      InvalidRequest              400
//! LockNeedsVersions                      InvalidBucketState          409
//! RangeNotSatisfiable                    InvalidRange                416
//! Key, of a customer (SSE-C)              InvalidRequest, AccessDenied 400, 403
//! Key, a named one (SSE-KMS)             KMS.NotFoundException, …    400
//! Length, a body cut short               IncompleteBody              400
//! the signed hash of a body differs      XAmzContentSHA256Mismatch   400
//! the signature of a chunk differs       SignatureDoesNotMatch       403
//! the head of a chunk is malformed       InvalidRequest              400
//! the last chunk is missing              IncompleteBody              400
//! a body is too large                    EntityTooLarge              400
//! a body arrives too slowly              RequestTimeout              400
//! ```
//!
//! Errors with status 500 and above are logged here with their causes, and the client gets only the code. Errors that
//! the client has caused are not logged.

use super::storage_class;
use super::version_headers::{deleted_error, marker_error};
use crate::error_details::{has_reason, with_header, with_reason};
use crate::http::body_error::BodyError;
use client::{BucketError, DeleteError, GetError, KeyRefusal, ListError, PutError};
use http::{HeaderValue, StatusCode, header};
use messages::metadata::{MetadataError, ObjectVersion, WallTime};
use messages::usage::ExceededQuota;
use s3s::{S3Error, S3ErrorCode, StdError, s3_error};
use std::borrow::Cow;
use std::error::Error;
use types::reason::Reason;
use types::size::ByteCount;

/// The message if a lock forbids a change.
const LOCKED: &str = "Access Denied because object protected by object lock.";

const BUCKET_CHANGED: &str = "BucketChanged";
/// The code for bytes that two operators have erased.
pub(crate) const ERASED: &str = "ObjectErased";
/// The code for a new object that matches the mark of an erased record.
pub(crate) const RECORD_ERASED: &str = "RecordErased";

/// Converts an error into one of S3.
pub(crate) trait ToS3: Sized {
    /// The error for the client. Logs the causes that the client does not see.
    fn to_s3(self) -> S3Error;

    /// The error for a client that has named this version of an object. `None`: it has named none.
    fn to_s3_for(self, named: Option<ObjectVersion>) -> S3Error {
        match self.delete_marker().filter(|_| named.is_some()) {
            Some((marker, created)) => marker_error(marker, created),
            None => self.to_s3(),
        }
    }

    /// The delete marker that was found instead of an object, and when it was created.
    fn delete_marker(&self) -> Option<(ObjectVersion, WallTime)> {
        None
    }
}

impl ToS3 for PutError {
    fn to_s3(self) -> S3Error {
        match self {
            Self::SlowDown(_) => log_and_hide(S3ErrorCode::SlowDown, &self),
            Self::NoSuchBucket => S3ErrorCode::NoSuchBucket.into(),
            Self::NoSuchObject => S3ErrorCode::NoSuchKey.into(),
            Self::NoSuchVersion => S3ErrorCode::NoSuchVersion.into(),
            Self::DeleteMarker { version, .. } => deleted_error(version),
            Self::ConditionFailed => S3ErrorCode::PreconditionFailed.into(),
            Self::NoSuchUpload => S3ErrorCode::NoSuchUpload.into(),
            Self::QuotaExceeded(exceeded) => quota_exceeded(exceeded),
            Self::OutcomeUnknown(_) => log_and_hide(S3ErrorCode::ServiceUnavailable, &self),
            Self::Full => storage_full(),
            Self::NoDisks(disks) => storage_class::no_disks(disks),
            Self::Length { .. } => S3ErrorCode::IncompleteBody.into(),
            Self::Refused(ref refused) => refusal(refused, &self),
            _ => log_and_hide(S3ErrorCode::InternalError, &self),
        }
    }

    fn delete_marker(&self) -> Option<(ObjectVersion, WallTime)> {
        match self {
            Self::DeleteMarker { version, modified } => Some((*version, *modified)),
            _ => None,
        }
    }
}

impl ToS3 for GetError {
    fn to_s3(self) -> S3Error {
        match self {
            Self::NoSuchBucket => S3ErrorCode::NoSuchBucket.into(),
            Self::NoSuchObject => S3ErrorCode::NoSuchKey.into(),
            Self::NoSuchVersion => S3ErrorCode::NoSuchVersion.into(),
            Self::DeleteMarker { version, .. } => deleted_error(version),
            Self::NoSuchPart { .. } => no_such_part(),
            Self::NoSuchUpload => S3ErrorCode::NoSuchUpload.into(),
            Self::Key(refusal) => refused_read(refusal),
            Self::RangeNotSatisfiable { length } => range_not_satisfiable(length),
            Self::SlowDown(_) => log_and_hide(S3ErrorCode::SlowDown, &self),
            Self::Refused(MetadataError::BucketChanged) => bucket_changed(),
            Self::Refused(MetadataError::Erased(number)) => custom_error(
                StatusCode::GONE,
                ERASED,
                format!("These bytes were erased for good, by destruction {number}."),
            ),
            Self::Unavailable { .. } => log_and_hide(S3ErrorCode::ServiceUnavailable, &self),
            _ => log_and_hide(S3ErrorCode::InternalError, &self),
        }
    }

    fn delete_marker(&self) -> Option<(ObjectVersion, WallTime)> {
        match self {
            Self::DeleteMarker { version, modified } => Some((*version, *modified)),
            _ => None,
        }
    }
}

impl ToS3 for DeleteError {
    fn to_s3(self) -> S3Error {
        match self {
            Self::NoSuchBucket => S3ErrorCode::NoSuchBucket.into(),
            Self::NoSuchObject => S3ErrorCode::NoSuchKey.into(),
            Self::ConditionFailed => S3ErrorCode::PreconditionFailed.into(),
            Self::SlowDown(_) => log_and_hide(S3ErrorCode::SlowDown, &self),
            Self::Refused(ref refused) => refusal(refused, &self),
            _ => log_and_hide(S3ErrorCode::InternalError, &self),
        }
    }
}

impl ToS3 for ListError {
    fn to_s3(self) -> S3Error {
        match self {
            Self::NoSuchBucket => S3ErrorCode::NoSuchBucket.into(),
            Self::SlowDown(_) => log_and_hide(S3ErrorCode::SlowDown, &self),
            _ => log_and_hide(S3ErrorCode::InternalError, &self),
        }
    }
}

impl ToS3 for BucketError {
    /// An existing name is answered as that of another user's bucket. `buckets::create` handles the caller's own
    /// buckets.
    fn to_s3(self) -> S3Error {
        match self {
            Self::NoSuchBucket => S3ErrorCode::NoSuchBucket.into(),
            Self::Exists { .. } => S3ErrorCode::BucketAlreadyExists.into(),
            Self::NotEmpty => S3ErrorCode::BucketNotEmpty.into(),
            Self::Refused(ref refused @ MetadataError::BucketHasDatasets) => {
                S3Error::with_message(S3ErrorCode::BucketNotEmpty, refused.to_string())
            }
            Self::Refused(ref refused @ MetadataError::TooManyDatasets(_)) => {
                S3Error::with_message(S3ErrorCode::TooManyBuckets, refused.to_string())
            }
            Self::Refused(ref refused @ MetadataError::NameReserved) => {
                S3Error::with_message(S3ErrorCode::InvalidBucketName, refused.to_string())
            }
            Self::SlowDown(_) => log_and_hide(S3ErrorCode::SlowDown, &self),
            Self::Refused(ref refused) => refusal(refused, &self),
            _ => log_and_hide(S3ErrorCode::InternalError, &self),
        }
    }
}

/// A quota would be exceeded. S3 has no code for this. Ceph and others use this one, with a status after which clients
/// do not retry. The message does not say how much is used, because the usage of a tenant includes objects at all
/// labels.
fn quota_exceeded(exceeded: ExceededQuota) -> S3Error {
    let message = format!("There is no room: {exceeded} would be exceeded.");
    custom_error(StatusCode::FORBIDDEN, "QuotaExceeded", message)
}

/// The disks have no room. S3 has no code for this. MinIO answers with the same status, which boto3 does not retry. So a
/// user sees the reason at once, and not after attempts that cannot succeed.
fn storage_full() -> S3Error {
    tracing::warn!("an upload was refused: the disks are full");
    let message = "The cluster is full: the disks for this bucket or storage class have no room. Delete objects, or ask its operator to add disks.";
    custom_error(StatusCode::INSUFFICIENT_STORAGE, "StorageFull", message)
}

/// The answer if the metadata servers have refused a request. `error` is what the operation made of that.
fn refusal(refused: &MetadataError, error: &(dyn Error + 'static)) -> S3Error {
    match refused {
        MetadataError::VersionLocked => {
            with_reason(s3_error!(AccessDenied, "{LOCKED}"), Reason::ObjectLocked)
        }
        MetadataError::BucketChanged => bucket_changed(),
        // An upgrade is not finished.
        MetadataError::LevelTooLow(_) | MetadataError::NoSuchCall => {
            S3Error::with_message(S3ErrorCode::NotImplemented, refused.to_string())
        }
        MetadataError::BucketNotLockable => not_lockable(),
        MetadataError::TransferRefused(why) => transfer_refused(why.clone()),
        MetadataError::RecordErased(found) => record_erased(found.is_certain),
        MetadataError::NoSuchNamedKey => refused_read(KeyRefusal::NoNamedKey),
        MetadataError::LockNeedsVersions => s3_error!(
            InvalidBucketState,
            "Object Lock needs versioning to be enabled on the bucket."
        ),
        _ => log_and_hide(S3ErrorCode::InternalError, error),
    }
}

/// The writer may have no right to read or list, so this does not name the destruction.
fn record_erased(is_certain: bool) -> S3Error {
    let message = match is_certain {
        true => {
            "This record was erased from the bucket, and is not stored again. To bring it back, use `strongroom dataset import --bring-back-erased`."
        }
        false => {
            "A record with this key and length was erased from the bucket, and the checksums of this upload cannot tell the two apart. Store the file with `strongroom dataset import`, which computes more checksums."
        }
    };
    custom_error(StatusCode::CONFLICT, RECORD_ERASED, message)
}

/// An error with a code that s3s does not know.
pub(crate) fn custom_error(
    status: StatusCode,
    code: &'static str,
    message: impl Into<Cow<'static, str>>,
) -> S3Error {
    let mut error = S3Error::with_message(S3ErrorCode::Custom(code.into()), message);
    error.set_status_code(status);
    error
}

/// A step of a transfer or an erasure is refused, or a write to a mirror.
pub(crate) fn transfer_refused(why: String) -> S3Error {
    custom_error(StatusCode::CONFLICT, "TransferRefused", why)
}

/// The answer if a bucket without object lock is asked for a lock.
pub(crate) fn not_lockable() -> S3Error {
    s3_error!(
        InvalidRequest,
        "Bucket is missing Object Lock Configuration"
    )
}

/// The object has no part with this number.
fn no_such_part() -> S3Error {
    custom_error(
        StatusCode::RANGE_NOT_SATISFIABLE,
        "InvalidPartNumber",
        "The requested partnumber is not satisfiable",
    )
}

/// The range lies outside the object. The response contains its length.
pub(crate) fn range_not_satisfiable(length: ByteCount) -> S3Error {
    let whole = HeaderValue::try_from(format!("bytes */{}", length.get()));
    with_header(
        s3_error!(InvalidRange),
        header::CONTENT_RANGE,
        whole.expect("digits"),
    )
}

/// The error for a body that could not be read to its end. The known cause is below the errors that each layer has
/// wrapped around it.
pub(crate) fn body_error(error: StdError) -> S3Error {
    let mut cause: Option<&(dyn Error + 'static)> = Some(error.as_ref());
    while let Some(this) = cause {
        if let Some(known) = this.downcast_ref() {
            return known_cause(*known);
        }
        cause = this.source();
    }
    S3ErrorCode::IncompleteBody.into()
}

fn known_cause(error: BodyError) -> S3Error {
    match error {
        BodyError::Stalled => S3ErrorCode::RequestTimeout.into(),
        BodyError::ChunkHead => s3_error!(
            InvalidRequest,
            "The head of a chunk is not its size and, where chunks are signed, its signature."
        ),
        BodyError::ChunkSignature => S3ErrorCode::SignatureDoesNotMatch.into(),
        BodyError::Incomplete => S3ErrorCode::IncompleteBody.into(),
        BodyError::Hash => custom_error(
            StatusCode::BAD_REQUEST,
            "XAmzContentSHA256Mismatch",
            "The provided 'x-amz-content-sha256' header does not match what was computed.",
        ),
    }
}

/// The answer for an object that cannot be read with the keys at hand.
pub(crate) fn refused_read(refusal: KeyRefusal) -> S3Error {
    match refusal {
        KeyRefusal::CustomerKeyMissing => s3_error!(
            InvalidRequest,
            "The object was stored using a form of Server Side Encryption. The correct parameters must be provided to retrieve the object."
        ),
        KeyRefusal::CustomerKeyWrong => S3ErrorCode::AccessDenied.into(),
        KeyRefusal::CustomerKeyNotNeeded => s3_error!(
            InvalidRequest,
            "The encryption parameters are not applicable to this object."
        ),
        KeyRefusal::NamedKeyDisabled => kms_error("KMS.DisabledException", "The key is disabled."),
        KeyRefusal::NamedKeyPendingRemoval => kms_error(
            "KMS.KMSInvalidStateException",
            "The key is pending deletion.",
        ),
        _ => kms_error("KMS.NotFoundException", "The key does not exist."),
    }
}

/// Whether an error refuses an access to an object for a reason that no metadata server has recorded, such as a condition
/// or a missing customer's key.
pub(crate) fn undoes_lookup(error: &S3Error) -> bool {
    use S3ErrorCode::{MethodNotAllowed, NoSuchKey, NoSuchUpload, NoSuchVersion};
    let is_missing = matches!(
        error.code(),
        NoSuchKey | NoSuchVersion | NoSuchUpload | MethodNotAllowed
    );
    let is_refused =
        |status: StatusCode| status.is_client_error() || status == StatusCode::NOT_MODIFIED;
    error.status_code().is_some_and(is_refused) && !is_missing && !is_of_lock(error)
}

/// Whether an error says that an object lock forbids a change.
pub(crate) fn is_of_lock(error: &S3Error) -> bool {
    has_reason(error, Reason::ObjectLocked)
}

/// Whether an access has failed because it was decided with an outdated bucket. It is decided again, so no client gets
/// this error.
pub(crate) fn is_bucket_changed(error: &S3Error) -> bool {
    error.code().as_str() == BUCKET_CHANGED
}

fn bucket_changed() -> S3Error {
    let message = "The bucket has changed during the request. Please try again.";
    custom_error(StatusCode::SERVICE_UNAVAILABLE, BUCKET_CHANGED, message)
}

/// Whether an error says that a named key cannot be used.
pub(crate) fn is_of_named_key(error: &S3Error) -> bool {
    error.code().as_str().starts_with("KMS.")
}

fn kms_error(code: &'static str, message: &'static str) -> S3Error {
    custom_error(StatusCode::BAD_REQUEST, code, message)
}

/// Returns `code` for the client, and logs the causes.
fn log_and_hide(code: S3ErrorCode, error: &(dyn Error + 'static)) -> S3Error {
    let mut causes = error.to_string();
    let mut cause = error.source();
    while let Some(this) = cause {
        causes.push_str(": ");
        causes.push_str(&this.to_string());
        cause = this.source();
    }
    tracing::warn!(answer = code.as_str(), causes, "a request failed");
    code.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::SlowDownCause;

    fn is(error: impl ToS3, code: &str, status: u16) {
        let answer = error.to_s3();
        assert_eq!(answer.code().as_str(), code);
        assert_eq!(answer.status_code().map(|s| s.as_u16()), Some(status));
    }

    /// Clients get the codes in the table above.
    /// Method: one error of each row.
    #[test]
    fn the_table_holds() {
        let pressure = || SlowDownCause::Metadata(MetadataError::Unavailable(String::new()));
        is(PutError::SlowDown(pressure()), "SlowDown", 503);
        is(PutError::Full, "StorageFull", 507);
        is(GetError::SlowDown(pressure()), "SlowDown", 503);
        is(DeleteError::SlowDown(pressure()), "SlowDown", 503);
        is(ListError::SlowDown(pressure()), "SlowDown", 503);
        is(BucketError::SlowDown(pressure()), "SlowDown", 503);
        let few = GetError::Unavailable {
            available: 3,
            needed: 4,
        };
        is(few, "ServiceUnavailable", 503);
        is(GetError::Damaged { segment: 1 }, "InternalError", 500);
        is(
            PutError::OutcomeUnknown(String::new()),
            "ServiceUnavailable",
            503,
        );
        is(GetError::NoSuchBucket, "NoSuchBucket", 404);
        is(GetError::NoSuchObject, "NoSuchKey", 404);
        is(PutError::NoSuchObject, "NoSuchKey", 404);
        is(GetError::NoSuchVersion, "NoSuchVersion", 404);
        is(PutError::NoSuchVersion, "NoSuchVersion", 404);
        let marker = || GetError::DeleteMarker {
            version: ObjectVersion::Null,
            modified: WallTime(0),
        };
        is(marker(), "NoSuchKey", 404);
        assert_eq!(marker().to_s3_for(None).code().as_str(), "NoSuchKey");
        let named = marker().to_s3_for(Some(ObjectVersion::Null));
        assert_eq!(named.code().as_str(), "MethodNotAllowed");
        is(PutError::ConditionFailed, "PreconditionFailed", 412);
        is(DeleteError::ConditionFailed, "PreconditionFailed", 412);
        is(PutError::NoSuchUpload, "NoSuchUpload", 404);
        let exceeded = PutError::QuotaExceeded(ExceededQuota::TenantObjects);
        is(exceeded, "QuotaExceeded", 403);
        for (refused, code, status) in [
            (MetadataError::LevelTooLow(11), "NotImplemented", 501),
            (MetadataError::NoSuchCall, "NotImplemented", 501),
            (MetadataError::VersionLocked, "AccessDenied", 403),
            (MetadataError::BucketNotLockable, "InvalidRequest", 400),
            (MetadataError::LockNeedsVersions, "InvalidBucketState", 409),
        ] {
            is(PutError::Refused(refused.clone()), code, status);
            is(DeleteError::Refused(refused.clone()), code, status);
            is(BucketError::Refused(refused), code, status);
        }
        is(GetError::NoSuchUpload, "NoSuchUpload", 404);
        is(GetError::NoSuchPart { parts: 3 }, "InvalidPartNumber", 416);
        let owner = String::from("someone");
        is(BucketError::Exists { owner }, "BucketAlreadyExists", 409);
        is(BucketError::NotEmpty, "BucketNotEmpty", 409);
        let length = ByteCount::new(7);
        let range = GetError::RangeNotSatisfiable { length }.to_s3();
        assert_eq!(range.status_code(), Some(StatusCode::RANGE_NOT_SATISFIABLE));
        let headers = range.headers().expect("its length is there");
        assert_eq!(headers[header::CONTENT_RANGE], "bytes */7");
    }

    /// A failed body is answered with its innermost cause.
    /// Method: each cause, and one that the reader of a form has wrapped.
    #[test]
    fn bodies_fail_by_their_cause() {
        #[derive(Debug, thiserror::Error)]
        #[error("wrapped")]
        struct Wrapped(#[source] BodyError);

        for (error, code) in [
            (StdError::from(BodyError::Stalled), "RequestTimeout"),
            (Wrapped(BodyError::Stalled).into(), "RequestTimeout"),
            (BodyError::ChunkHead.into(), "InvalidRequest"),
            (BodyError::ChunkSignature.into(), "SignatureDoesNotMatch"),
            (BodyError::Incomplete.into(), "IncompleteBody"),
            (BodyError::Hash.into(), "XAmzContentSHA256Mismatch"),
            (Box::new(std::io::Error::other("cut")), "IncompleteBody"),
        ] {
            assert_eq!(body_error(error).code().as_str(), code);
        }
    }

    #[test]
    fn a_lock_is_known_by_its_code() {
        let mut locked = DeleteError::Refused(MetadataError::VersionLocked).to_s3();
        assert_eq!(locked.headers().unwrap()[Reason::HEADER], "ObjectLocked");
        locked.set_message("other words");
        assert!(!undoes_lookup(&locked));
        assert!(undoes_lookup(&s3_error!(AccessDenied, "{LOCKED}")));
    }
}
