//! The preview of a takedown, for the owner of a bucket: a request of our own, signed like any of S3's.
//!
//! ```text
//! POST /corpus?takedown     a ResolveStep in JSON, answered by a ResolvedPage
//! ```

use crate::auth::action::LIST_BUCKET_VERSIONS;
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Whole};
use crate::s3::protocol::response::{self, Response};
use s3s::{S3Result, s3_error};
use serde_json::json;

pub(crate) async fn preview(call: &Call, payload: Payload) -> S3Result<Response> {
    let access = Access::new(LIST_BUCKET_VERSIONS.for_owner(), Whole);
    let permit = call.permit(access).await?;
    let step = serde_json::from_slice(&call.document(payload).await?.bytes)
        .map_err(|_| s3_error!(InvalidRequest, "Send a step of a preview."))?;
    Ok(response::json(&json!(permit.preview_takedown(step).await?)))
}
