//! Many small objects in one request: a tar with a file for each.
//!
//! ```text
//! tar, whole and verified --> each entry as a PUT --> all are decided --> all are stored, 64 at a time
//! ```
//!
//! An entry takes the way of a PUT from its headers on, so it has the same permissions, records and events. A batch with
//! a malformed or forbidden entry stores nothing. A later failure may leave some entries stored: a batch is no transaction.

use super::{read_body, tar_reader};
use crate::auth::action::PUT_OBJECT;
use crate::checksum::digest::md5_of_each;
use crate::error_details::invalid_argument;
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Object, SeenBucket};
use crate::s3::object::new_object::NewObject;
use crate::s3::object::put_object::{PutTerms, store};
use crate::s3::protocol::request_guard;
use crate::s3::protocol::response::{self, Response};
use futures::{StreamExt, stream};
use http::header::ETAG;
use s3s::{S3Error, S3Result};
use serde_json::{Value, json};
use std::sync::Arc;
use tar_reader::Entry;

/// The longest tar. It is held in memory.
const MAX_TAR_BYTES: usize = 8 << 20;
/// Entries that are stored at the same time. Their shards share syncs of the disks, and their commits syncs of the log.
const CONCURRENT_PUTS: usize = 64;
/// A longer entry is hashed beside its upload, in another thread.
const MAX_HASHED_AHEAD: usize = 128 << 10;

pub(crate) async fn put(call: &Call, payload: Payload) -> S3Result<Response> {
    call.gate.check_signed()?;
    if call.request.text("prefix")?.is_some() {
        return Err(invalid_argument(
            "prefix",
            "A batch takes no prefix. The names in the tar are the whole keys.",
        ));
    }
    call.gate
        .check_possible(&*call.bucket().await?, PUT_OBJECT, None)
        .await?;
    let (tar, _memory) = read_body(call, payload, MAX_TAR_BYTES, "The tar of a batch has").await?;
    let entries = tar_reader::read(&tar)?;
    call.gate.meter().count_items(entries.len());
    // Its label or policy may have changed while the body arrived.
    let bucket = call.bucket().await?;
    let mut decided = Vec::with_capacity(entries.len());
    let sums = md5_of_short(&entries);
    for (at, (entry, md5)) in entries.into_iter().zip(sums).enumerate() {
        let entry = decide(call, &bucket, entry, md5).await;
        decided.push((at, entry.map_err(|error| of_entry(at, error))?));
    }
    let puts = stream::iter(decided).map(|(at, (object, terms, mut payload))| async move {
        let key = object.permit.key().clone();
        let stored = store(call, object, terms, &mut payload).await;
        let stored = stored.map_err(|error| of_entry(at, error))?;
        let header = |name: &str| stored.headers().get(name)?.to_str().ok();
        Ok(json!({
            "key": key.as_str(),
            "etag": header(ETAG.as_str()).map(|etag| etag.trim_matches('"')),
            "version": header("x-amz-version-id"),
        }))
    });
    // Every PUT ends, also if another one fails, so that the audit has the outcome of each.
    let stored: Vec<S3Result<Value>> = puts.buffered(CONCURRENT_PUTS).collect().await;
    let stored = stored.into_iter().collect::<S3Result<Vec<_>>>()?;
    Ok(response::json(&json!({ "stored": stored })))
}

/// The MD5 of each entry that is short. These are computed together.
fn md5_of_short(entries: &[Entry]) -> Vec<Option<[u8; 16]>> {
    let bodies = || entries.iter().map(|entry| &entry.bytes[..]);
    let is_short = |body: &[u8]| body.len() <= MAX_HASHED_AHEAD;
    let short: Vec<&[u8]> = bodies().filter(|body| is_short(body)).collect();
    let mut sums = md5_of_each(&short).into_iter();
    let of_body = |body: &[u8]| if is_short(body) { sums.next() } else { None };
    bodies().map(of_body).collect()
}

async fn decide(
    call: &Call,
    bucket: &Arc<SeenBucket>,
    entry: Entry,
    md5: Option<[u8; 16]>,
) -> S3Result<(NewObject, PutTerms, Payload)> {
    let request = call.request.of_entry(entry.key, entry.headers);
    request_guard::check("PutObject", &request)?;
    let payload = Payload::entry(entry.bytes, md5);
    let (requested, terms) = PutTerms::of(&request, &payload)?;
    let access = Access::new(PUT_OBJECT, Object::current(request.key()?));
    let permit = call
        .gate
        .permit_item(bucket, access.writing(&requested.change));
    let permit = permit.await?;
    Ok((requested.with_permit(call, permit).await?, terms, payload))
}

/// Says in a header which entry an error is about. The error itself stays that of a PUT.
fn of_entry(at: usize, mut error: S3Error) -> S3Error {
    let mut headers = error.headers().cloned().unwrap_or_default();
    headers.insert("x-strongroom-entry", (at + 1).into());
    error.set_headers(headers);
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each short entry gets its own sum, also behind a long one.
    #[test]
    fn sums_stay_with_their_entries() {
        let entry = |length| Entry {
            key: String::new(),
            headers: http::HeaderMap::new(),
            bytes: vec![b'a'; length].into(),
        };
        let sums = md5_of_short(&[0, MAX_HASHED_AHEAD + 1, 1].map(entry));
        let sums: Vec<_> = sums.into_iter().map(|sum| sum.map(hex::encode)).collect();
        let expected = [
            Some("d41d8cd98f00b204e9800998ecf8427e"),
            None,
            Some("0cc175b9c0f1b6a831c399e269772661"),
        ];
        assert_eq!(sums, expected.map(|sum| sum.map(str::to_owned)));
    }
}
