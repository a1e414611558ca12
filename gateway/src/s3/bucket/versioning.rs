//! GetBucketVersioning and PutBucketVersioning: whether a bucket keeps the versions that are replaced or deleted.

use crate::auth::action::{GET_BUCKET_VERSIONING, PUT_BUCKET_VERSIONING};
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::response::{Response, ok, xml};
use client::BucketError;
use messages::metadata::{MetadataError, Versioning};
use s3s::dto::{
    BucketVersioningStatus, GetBucketVersioningOutput, MFADelete, VersioningConfiguration,
};
use s3s::{S3ErrorCode, S3Result, s3_error};

pub(crate) async fn get(call: &Call) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(GET_BUCKET_VERSIONING, Whole))
        .await?;
    let status = match permit.bucket().versioning {
        Versioning::Enabled => Some(BucketVersioningStatus::ENABLED),
        Versioning::Suspended => Some(BucketVersioningStatus::SUSPENDED),
        _ => None,
    };
    xml(&GetBucketVersioningOutput {
        status: status.map(BucketVersioningStatus::from_static),
        mfa_delete: None,
    })
}

pub(crate) async fn put(call: &Call, payload: Payload) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(PUT_BUCKET_VERSIONING, Whole))
        .await?;
    let set = permit.set_versioning(requested_versioning(
        call.document(payload).await?.parse()?,
    )?);
    set.await.map_err(|error| match error {
        // Terraform knows this text. Then it leaves the versioning as it is, and goes on to delete the bucket.
        BucketError::Refused(MetadataError::LockNeedsVersions) => s3_error!(
            InvalidBucketState,
            "An Object Lock configuration is present on this bucket, so the versioning state cannot be changed."
        ),
        error => error.to_s3(),
    })?;
    Ok(ok())
}

/// What a document asks for.
///
/// # Errors
/// It names no status or an unknown one, or it asks for MFA Delete.
fn requested_versioning(configuration: VersioningConfiguration) -> S3Result<Versioning> {
    match configuration.mfa_delete.as_ref().map(MFADelete::as_str) {
        None | Some(MFADelete::DISABLED) => {}
        Some(MFADelete::ENABLED) => {
            return Err(s3_error!(NotImplemented, "MFA Delete is not implemented."));
        }
        Some(_) => return Err(S3ErrorCode::MalformedXML.into()),
    }
    let status = configuration.status;
    match status.as_ref().map(BucketVersioningStatus::as_str) {
        Some(BucketVersioningStatus::ENABLED) => Ok(Versioning::Enabled),
        Some(BucketVersioningStatus::SUSPENDED) => Ok(Versioning::Suspended),
        Some(_) => Err(S3ErrorCode::MalformedXML.into()),
        None => Err(s3_error!(
            IllegalVersioningConfigurationException,
            "The Versioning element must be specified"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Versioning is enabled or suspended. Everything else is refused.
    /// Method: a table of documents.
    #[test]
    fn documents_enable_or_suspend() {
        for (status, mfa, expected) in [
            (Some("Enabled"), None, Ok(Versioning::Enabled)),
            (Some("Suspended"), None, Ok(Versioning::Suspended)),
            (Some("Enabled"), Some("Disabled"), Ok(Versioning::Enabled)),
            (Some("Enabled"), Some("Enabled"), Err("NotImplemented")),
            (Some("Enabled"), Some("enabled"), Err("MalformedXML")),
            (Some("enabled"), None, Err("MalformedXML")),
            (Some(""), None, Err("MalformedXML")),
            (None, None, Err("IllegalVersioningConfigurationException")),
        ] {
            let requested = requested_versioning(VersioningConfiguration {
                status: status.map(BucketVersioningStatus::from_static),
                mfa_delete: mfa.map(MFADelete::from_static),
            });
            let requested = requested.map_err(|error| error.code().as_str().to_owned());
            let expected = expected.map_err(str::to_owned);
            assert_eq!(requested, expected, "{status:?} {mfa:?}");
        }
    }
}
