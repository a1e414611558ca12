//! Tells a reader which gateways are near the bytes of objects (`docs/design/near-reads.md`).
//!
//! A hint depends only on the object, on the gateways that are cleared for the reader, and on what the same user has asked
//! under the same label. It names no server, disk or group.

use super::lines::{Item, Wanted, pin};
use super::plan::Planner;
use super::{admit, missing_items};
use crate::auth::caller::Requester;
use crate::s3::call::{Call, Payload};
use crate::s3::protocol::response::{Response, typed};
use client::PlacedRange;
use messages::metadata::LookupRange;
use messages::near::{GatewayId, Hint, MIN_HINTED_BYTES, NearGateway, WINDOW_BYTES};
use s3s::{S3Result, s3_error};
use std::ops::Range;
use tokio::time::Instant;
use types::NodeId;
use types::size::{ByteCount, ByteOffset, MIB};

/// A hint has about 3 KB, and the answer is in memory.
const MAX_LINES: usize = 256;
/// For a hint in which each byte has a gateway. Slots move slowly.
const KEPT_SECONDS: u64 = 300;
/// For any other one: a gateway may be about to return, or a crowd to end.
const RETRY_SECONDS: u64 = 20;
/// So many readers are never a crowd.
const FEW_READERS: usize = 4;

pub(crate) async fn hints(call: &Call, payload: Payload) -> S3Result<Response> {
    let (lines, _admission) = admit(call, payload, MAX_LINES).await?;
    let planner = Planner::new(call, missing_items(&call.request)?)?;
    let gateways = planner.ranges.near_gateways().await;
    let with_window = |item: Item| {
        let begins = ByteOffset::new(window_of(first_byte(&item)?));
        Ok(match gateways.is_empty() {
            true => (item, LookupRange::Nothing),
            false => (
                item,
                LookupRange::Range(begins, ByteCount::new(WINDOW_BYTES)),
            ),
        })
    };
    let items: Vec<_> = lines.map(with_window).collect::<S3Result<_>>()?;
    call.gate.meter().count_items(items.len());
    let mut hints = Vec::with_capacity(items.len());
    for ((item, _), placed) in items.iter().zip(planner.place(&items).await?) {
        let mut hint = Hint {
            seconds: RETRY_SECONDS,
            ..Hint::default()
        };
        if let Some(placed) = placed {
            describe(&mut hint, call, first_byte(item)?, &placed, &gateways);
        }
        hints.push(hint);
    }
    let hints = serde_json::to_string(&hints).expect("hints are JSON");
    Ok(typed("application/json", hints))
}

fn first_byte(item: &Item) -> S3Result<u64> {
    match item.wanted {
        Wanted::Range(LookupRange::Range(first, _)) => Ok(first.get()),
        Wanted::Range(_) => Ok(0),
        Wanted::Member(_) => Err(s3_error!(
            InvalidRequest,
            "Line {}: a member has no hint. Name its range.",
            item.line
        )),
    }
}

fn window_of(byte: u64) -> u64 {
    byte - byte % WINDOW_BYTES
}

/// `first` is the byte that the reader is about to read.
fn describe(hint: &mut Hint, call: &Call, first: u64, placed: &PlacedRange, all: &[NearGateway]) {
    hint.size = placed.object_length.get();
    hint.pin = pin(placed.version, &placed.etag);
    if hint.size < MIN_HINTED_BYTES {
        return;
    }
    let (user, label) = match call.gate.requester() {
        Requester::User(caller) => (Some(caller.id()), Some(caller.label())),
        Requester::Anonymous => (None, None),
    };
    // Readers of the same bytes would all meet on a few links. Any gateway serves them from its cache instead.
    let asked = (user, &hint.pin, first / MIB);
    if call.resources.crowds.count(label, asked, Instant::now()) > all.len().max(FEW_READERS) {
        return;
    }
    let begins = window_of(first);
    let ends = begins.saturating_add(WINDOW_BYTES).min(hint.size);
    add_spans(hint, begins..ends, &placed.spans, all);
}

fn add_spans(
    hint: &mut Hint,
    window: Range<u64>,
    spans: &[(Range<u64>, NodeId)],
    all: &[NearGateway],
) {
    let mut reached = window.start;
    for (bytes, server) in spans {
        let near = all.iter().filter(|it| it.servers.contains(server));
        let mut ids = Vec::from_iter(near.map(|it| it.id));
        ids.sort_unstable();
        push_span(hint, bytes.start.saturating_sub(reached), Vec::new());
        push_span(hint, bytes.end - bytes.start, ids);
        reached = bytes.end;
    }
    if reached == window.end && !hint.gateways.iter().any(Vec::is_empty) {
        hint.seconds = KEPT_SECONDS;
    }
    // Nothing shows where one server's bytes end, unless gateways tell the servers apart.
    hint.spans.pop_if(|(_, at)| hint.gateways[*at].is_empty());
    if hint.spans.is_empty() {
        hint.gateways.clear();
    }
}

/// Neighbours with the same gateways become one span.
fn push_span(hint: &mut Hint, length: u64, ids: Vec<GatewayId>) {
    if length == 0 {
        return;
    }
    let known = hint.gateways.iter().position(|it| *it == ids);
    let at = known.unwrap_or(hint.gateways.len());
    if known.is_none() {
        hint.gateways.push(ids);
    }
    match hint.spans.last_mut() {
        Some((earlier, its)) if *its == at => *earlier += length,
        _ => hint.spans.push((length, at)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Method: each letter is ten bytes on a server, and a dot ten bytes on none. Gateway 1 is near `a` and `b`, 2 and 3
    /// are near `c`, and none is near `x` and `y`.
    #[test]
    fn spans_show_gateways_and_not_servers() {
        let near = |id, servers: &[u8]| NearGateway {
            id: GatewayId(id),
            servers: servers.iter().map(|it| NodeId::new((*it).into())).collect(),
            clearance: None,
        };
        let all = [near(3, b"c"), near(1, b"ab"), near(2, b"c")];
        for (servers, expected, is_kept) in [
            ("abca", "20:[1] 10:[2, 3] 10:[1]", true),
            ("ax.yc", "10:[1] 30:[] 10:[2, 3]", false),
            ("a.", "10:[1]", false),
            ("ax", "10:[1]", false),
            ("xy", "", false),
        ] {
            let spans = (0..).zip(servers.bytes()).filter(|(_, it)| *it != b'.');
            let spans = spans.map(|(at, it)| (at * 10..at * 10 + 10, NodeId::new(it.into())));
            let (mut hint, end) = (Hint::default(), 10 * servers.len() as u64);
            add_spans(&mut hint, 0..end, &Vec::from_iter(spans), &all);
            let shown = hint.spans.iter().map(|(length, at)| {
                let ids = Vec::from_iter(hint.gateways[*at].iter().map(|it| it.0));
                format!("{length}:{ids:?}")
            });
            let found = (
                Vec::from_iter(shown).join(" "),
                hint.seconds == KEPT_SECONDS,
            );
            assert_eq!(found, (expected.to_owned(), is_kept), "{servers}");
        }
    }
}
