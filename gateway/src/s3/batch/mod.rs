//! Many objects, ranges and members of tar shards in one request, and one tar as the answer. `put` is the other way.
//! `hints` takes the same lines, and tells which gateways are near their bytes.
//!
//! ```text
//! lines          JSON lines -> items
//! plan           items -> ranges that the caller may read; permissions and lookups, 128 at a time
//! entry_stream   ranges -> bytes, read ahead in order, with bounded memory
//! tar_writer     bytes -> tar
//! ```
//!
//! A GET of a few kilobytes costs more for HTTP, its signature and its lookup call than for its bytes. Here they are
//! shared. docs/reference/calls.md describes the call.
//!
//! What is found to be missing before the answer begins has the status of a GET. Later the connection breaks: a tar
//! that ends early looks complete to some readers.

mod entry_stream;
mod hints;
mod lines;
mod plan;
mod put;
mod tar_reader;
mod tar_writer;

pub(crate) use hints::hints;
pub(crate) use put::put;

use crate::auth::action::GET_OBJECT;
use crate::auth::caller::Requester;
use crate::checksum::DeclaredChecksum;
use crate::error_details::invalid_argument;
use crate::s3::call::{Call, Payload};
use crate::s3::protocol::request::Request;
use crate::s3::protocol::response::{Response, typed};
use bytes::Bytes;
use client::Turn;
use entry_stream::EntryReader;
use futures::{StreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use lines::Lines;
use plan::{MissingItems, Planner};
use s3s::{Body, S3Error, S3ErrorCode, S3Result, StdError, s3_error};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// The most lines of a batch.
const MAX_LINES: usize = 100_000;
/// The most bytes of all lines of a batch.
const MAX_LINES_BYTES: usize = 16 << 20;
/// A missing item among the first ones is reported with the status of the answer.
const FOUND_FIRST: usize = 1000;
/// A shorter body counts as this long.
const MIN_BODY_BYTES: usize = 16 << 10;
/// How long a batch waits while too many others are open. S3 clients commonly give up after a minute.
const TURN_TIMEOUT: Duration = Duration::from_secs(50);
/// Asks for marks instead of missing items. The parameter is for clients that cannot set headers.
const MISSING_HEADER: &str = "x-strongroom-missing";
const MISSING_PARAMETER: &str = "missing";

pub(crate) async fn get(call: &Call, payload: Payload) -> S3Result<Response> {
    let missing = missing_items(&call.request)?;
    let (lines, admission) = admit(call, payload, MAX_LINES).await?;
    let mut reader = EntryReader::new(Planner::new(call, missing)?, lines);
    if missing == MissingItems::Fail {
        reader.find_first(FOUND_FIRST).await?;
    }
    // An unreadable item fails here, before the answer begins.
    let first = reader.next().await?.map(Ok);
    let span = tracing::Span::current();
    let pieces = stream::iter(first)
        .chain(reader.stream())
        .map(move |piece| {
            // It is held as long as the answer lasts.
            let _ = &admission;
            span.in_scope(|| frame(piece))
        });
    Ok(typed(
        "application/x-tar",
        Body::http_body_unsync(StreamBody::new(pieces)),
    ))
}

/// Reads up to `most` lines, and waits for a turn. Also returns that turn, and the memory of the lines.
async fn admit(
    call: &Call,
    payload: Payload,
    most: usize,
) -> S3Result<(Lines, (Turn, OwnedSemaphorePermit))> {
    if let Requester::Anonymous = call.gate.requester() {
        // Who has no key may send lines only if the bucket could answer them.
        call.gate
            .check_possible(&*call.bucket().await?, GET_OBJECT, None)
            .await?;
    }
    let (body, memory) =
        read_body(call, payload, MAX_LINES_BYTES, "The lines of a batch have").await?;
    let lines = Lines::check(body, most)?;
    let turn = tokio::time::timeout(TURN_TIMEOUT, call.resources.batches.take()).await;
    Ok((lines, (turn.map_err(|_| S3ErrorCode::SlowDown)?, memory)))
}

/// Reads the body of a batch, and reserves its memory. `subject` begins the message about a long one.
async fn read_body(
    call: &Call,
    payload: Payload,
    max_bytes: usize,
    subject: &str,
) -> S3Result<(Bytes, OwnedSemaphorePermit)> {
    let declared = DeclaredChecksum::from_headers(call.request.headers())?;
    let read = call
        .long_document(payload, declared, max_bytes)
        .await
        .map_err(|error| match error.code() {
            S3ErrorCode::EntityTooLarge => {
                s3_error!(EntityTooLarge, "{subject} at most {} MiB.", max_bytes >> 20)
            }
            _ => error,
        })?;
    let bytes = u32::try_from(read.bytes.len().max(MIN_BODY_BYTES)).unwrap_or(u32::MAX);
    let memory = Arc::clone(&call.resources.batch_memory).try_acquire_many_owned(bytes);
    let memory = memory.map_err(|_| S3ErrorCode::SlowDown)?;
    Ok((read.into_bytes().into(), memory))
}

/// What a request wants for missing items.
fn missing_items(request: &Request) -> S3Result<MissingItems> {
    match request
        .parameter(MISSING_PARAMETER)?
        .or(request.header(MISSING_HEADER)?)
    {
        None => Ok(MissingItems::Fail),
        Some("mark") => Ok(MissingItems::Mark),
        Some(_) => Err(invalid_argument(
            MISSING_PARAMETER,
            "The only value for missing items is \"mark\".",
        )),
    }
}

fn frame(piece: Result<Bytes, S3Error>) -> Result<Frame<Bytes>, StdError> {
    match piece {
        Ok(piece) => {
            metrics::counter!("strongroom_gateway_sent_bytes_total").increment(piece.len() as u64);
            Ok(Frame::data(piece))
        }
        Err(error) => {
            // The message may have the key of an item.
            tracing::warn!(code = error.code().as_str(), "a batch broke off");
            Err(error.code().as_str().to_owned().into())
        }
    }
}
