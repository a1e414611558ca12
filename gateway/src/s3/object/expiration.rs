//! When objects expire and uploads are aborted, as responses say it: by the bucket's lifecycle rules.
//!
//! Only requests to buckets with rules cost anything here, and only rules that ask for tags cost a call. If the rules
//! cannot be read, the headers are left out: the object itself was read or written.

use crate::query::percent_encode;
use crate::s3::call::Call;
use crate::s3::gate::{Object, Permit};
use crate::s3::protocol::headers::{http_date, timestamp};
use client::ObjectHead;
use messages::metadata::{Tags, WallTime};
use s3s::dto::Timestamp;
use std::sync::Arc;
use std::time::UNIX_EPOCH;
use types::lifecycle::LifecycleRules;
use types::size::ByteCount;

pub(crate) const HEADER: &str = "x-amz-expiration";

/// When an object expires that was just written.
pub(crate) async fn of_new(
    call: &Call,
    permit: &Permit<Object>,
    length: ByteCount,
    tags: &Tags,
    modified: WallTime,
) -> Option<String> {
    let rules = rules(call, permit).await?;
    let (date, rule) = rules.expires(permit.key().as_str(), length.get(), &tags.0, modified.0)?;
    let (date, rule) = (http_date(&timestamp(WallTime(date))), percent_encode(rule));
    Some(format!("expiry-date=\"{date}\", rule-id=\"{rule}\""))
}

/// When the object in `head` expires, if a request has asked for its current version.
pub(crate) async fn of_current(
    call: &Call,
    permit: &Permit<Object>,
    head: &ObjectHead,
) -> Option<String> {
    let rules = rules(call, permit)
        .await
        .filter(|_| permit.version().is_none())?;
    let tags = match rules.needs_tags(permit.key().as_str(), head.length.get()) {
        true => Box::pin(permit.tags_in(head)).await.ok()?,
        false => Tags::default(),
    };
    of_new(call, permit, head.length, &tags, head.modified).await
}

/// When an upload that begins now is aborted if it is not finished, and the rule that says so.
pub(crate) async fn abort_date(
    call: &Call,
    permit: &Permit<Object>,
) -> Option<(Timestamp, String)> {
    let rules = rules(call, permit).await?;
    let now = u64::try_from(UNIX_EPOCH.elapsed().ok()?.as_millis()).ok()?;
    let (date, rule) = rules.aborts(permit.key().as_str(), now)?;
    Some((timestamp(WallTime(date)), percent_encode(rule)))
}

async fn rules(call: &Call, permit: &Permit<Object>) -> Option<Arc<LifecycleRules>> {
    permit
        .setting(&call.resources.lifecycles)
        .await
        .ok()
        .flatten()
}
