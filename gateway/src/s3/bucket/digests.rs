//! A listing with the checksums of each object, as a manifest has them. An import compares its source with it.
//!
//! Digests of metadata and tags stay in the gateway: a user who may only list could guess short values from them.

use crate::auth::action::LIST_BUCKET;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Listing};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::paging::page_limit;
use crate::s3::protocol::response::{self, Response};
use messages::metadata::ObjectDigests;
use s3s::S3Result;
use serde_json::{Value, json};

pub(crate) async fn list(call: &Call) -> S3Result<Response> {
    let listing = Listing {
        delimiter: None,
        ..call.listing("max-keys")?
    };
    let limit = page_limit(listing.max_keys, "max-keys")?.max(1);
    let permit = call.permit(Access::new(LIST_BUCKET, listing)).await?;
    let page = permit.digests(call.request.text("after")?, limit.unsigned_abs());
    let page = page.await.map_err(ToS3::to_s3)?;
    let last = page.objects.last().filter(|_| page.truncated);
    Ok(response::json(&json!({
        "next": last.map(|last| &last.object.key),
        "objects": page.objects.iter().map(to_json).collect::<Vec<_>>(),
    })))
}

/// The digests of metadata and tags stay here, since a caller who may list need not be allowed to read those.
fn to_json(digests: &ObjectDigests) -> Value {
    let mut object = json!(digests.object);
    if let Some(stamp) = &digests.source_stamp {
        object["source_stamp"] = stamp.as_str().into();
    }
    object
}
