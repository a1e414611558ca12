//! The log of events, and what the leader notes beside it: abnormal states, and the content of disks.

use crate::apply::ApplyResult;
use crate::apply::level_checks::require_cluster_level;
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{DISK_CONTENTS, Descending, DiskContentRow, EVENTS, WATCHED_STATES};
use messages::events::{Event, KEPT_EVENTS, LoggedEvent, MAX_EVENT_BYTES};
use messages::metadata::WallTime;
use types::id::DiskId;

/// The most events, states or contents in one command.
pub const MAX_NOTED: usize = 200;
/// An event that repeats the last one within this time is only counted.
const REPEAT_WITHIN_MS: u64 = 60_000;

pub(super) fn record(
    txn: &mut Txn<'_>,
    wall: WallTime,
    events: &[Event],
    states: &[(String, Option<String>)],
) -> ApplyResult {
    require_cluster_level(txn, feature_level::EVENTS)?;
    let is_long = |event: &Event| event.text.len().max(event.detail.len()) > MAX_EVENT_BYTES;
    if events.len().max(states.len()) > MAX_NOTED || events.iter().any(is_long) {
        return Err(Refusal::TooLarge.into());
    }
    for event in events {
        append(txn, wall, event)?;
    }
    for (subject, state) in states {
        match state {
            Some(state) => WATCHED_STATES.put(txn, subject, state),
            None => WATCHED_STATES.delete(txn, subject),
        }
    }
    Ok(Reply::Done)
}

fn append(txn: &mut Txn<'_>, time: WallTime, event: &Event) -> Result<(), StoreError> {
    let last = EVENTS.scan(txn, &[]).next().transpose()?;
    let (number, times) = match last {
        Some((_, last))
            if last.event == *event && time.0.abs_diff(last.time.0) < REPEAT_WITHIN_MS =>
        {
            (last.number, last.times + 1)
        }
        Some((_, last)) => (last.number + 1, 1),
        None => (1, 1),
    };
    let logged = LoggedEvent {
        number,
        time,
        times,
        event: event.clone(),
    };
    EVENTS.put(txn, &Descending(number), &logged);
    if number > KEPT_EVENTS {
        EVENTS.delete(txn, &Descending(number - KEPT_EVENTS));
    }
    Ok(())
}

pub(super) fn note_contents(
    txn: &mut Txn<'_>,
    contents: &[(DiskId, Option<DiskContentRow>)],
) -> ApplyResult {
    require_cluster_level(txn, feature_level::EVENTS)?;
    if contents.len() > MAX_NOTED {
        return Err(Refusal::TooLarge.into());
    }
    for (disk, row) in contents {
        match row {
            Some(row) => DISK_CONTENTS.put(txn, disk, row),
            None => DISK_CONTENTS.delete(txn, disk),
        }
    }
    Ok(Reply::Done)
}
