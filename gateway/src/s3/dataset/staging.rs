//! Brings a version of a data set to flash, and lets it go back.
//!
//! That takes the permission for lifecycle rules, since it decides in the same way where the bucket's data lies. Both
//! changes are a POST: a PUT or a DELETE would mean the version itself.

use super::{PARAMETER, no_such_version, parse_number};
use crate::auth::action::Action;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Permit, SeenBucket, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::response::{self, Response};
use client::BucketError;
use messages::metadata::MetadataError;
use s3s::{S3Result, s3_error};
use std::sync::Arc;

const READ: Action = Action::read("s3:GetLifecycleConfiguration");
const CHANGE: Action = Action::write("s3:PutLifecycleConfiguration");

pub(crate) async fn stage(call: &Call) -> S3Result<Response> {
    change(call, true).await
}

pub(crate) async fn unstage(call: &Call) -> S3Result<Response> {
    change(call, false).await
}

pub(crate) async fn get(call: &Call) -> S3Result<Response> {
    let (permit, version) = permit(call, READ).await?;
    progress(&permit, &version).await
}

async fn change(call: &Call, staged: bool) -> S3Result<Response> {
    let (permit, version) = permit(call, CHANGE).await?;
    match permit.stage(&version, staged).await {
        Ok(()) => progress(&permit, &version).await,
        Err(BucketError::Refused(MetadataError::DisksUnchanged(_))) => Err(s3_error!(
            InvalidRequest,
            "The cluster has no flash disks in use. The version can be read where it is."
        )),
        Err(error) => Err(error.to_s3()),
    }
}

async fn permit(call: &Call, action: Action) -> S3Result<(Permit<Whole>, Arc<SeenBucket>)> {
    let number = parse_number(&call.request, PARAMETER)?;
    let bucket = call.bucket().await?;
    let permit = call
        .gate
        .permit(&bucket, Access::new(action, Whole))
        .await?;
    let version = call.gate.version(&bucket, number).await?;
    Ok((permit, version.ok_or_else(|| no_such_version(number))?))
}

async fn progress(permit: &Permit<Whole>, version: &SeenBucket) -> S3Result<Response> {
    let staging = permit.staging(version).await.map_err(ToS3::to_s3)?;
    Ok(response::json(&serde_json::json!(staging)))
}
