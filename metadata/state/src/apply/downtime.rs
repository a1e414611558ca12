//! Adds time during which the whole cluster was down to cluster time. It takes two operators.
//!
//! ```text
//! proposed --another operator approves--> added, for good
//!     `--a day passes, or another proposal--> expired
//! ```
//!
//! Cluster time only moves forwards, so everything with a lifetime (sessions with their leases, wraps, tokens, uploads)
//! may expire at once, and nothing lasts longer than before. Blobs that died shortly before the downtime would look
//! long dead, although somebody may still read them. So the clock's row says when time was added, and the sweep takes
//! nothing from before that moment until the reclaim delay has passed once more.

use super::ApplyResult;
use crate::apply::cluster::approvals::is_reason;
use crate::apply::cluster::revoked_operators;
use crate::apply::namespace::sessions::{SESSION_TTL_MS, hours};
use crate::command::DowntimeCommand;
use crate::queries::time::cluster_time_ms;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{CLOCK, ClockRow, DOWNTIME, DowntimeRow};
use messages::downtime::{DOWNTIME_RANGE_MS, MAX_REASON};

/// Cluster time after which a proposal expires: long enough for the next shift, and short enough that everybody
/// remembers the reason.
pub const DOWNTIME_PROPOSAL_TTL_MS: u64 = 24 * 3_600_000;

/// Even the shortest downtime ends every session. Its gateway would otherwise go on by a clock of its own.
const _: () = assert!(SESSION_TTL_MS <= *DOWNTIME_RANGE_MS.start());

pub(super) fn apply(txn: &mut Txn<'_>, command: &DowntimeCommand) -> ApplyResult {
    match command {
        DowntimeCommand::Propose {
            by,
            length_ms,
            reason,
        } => propose(txn, *by, *length_ms, reason),
        DowntimeCommand::Approve { by, number } => approve(txn, *by, *number),
    }
}

/// No two proposals have the same number, so nobody approves another proposal than the one that was read.
fn propose(txn: &mut Txn<'_>, by: u64, length_ms: u64, reason: &str) -> ApplyResult {
    revoked_operators::check(txn, by)?;
    if !DOWNTIME_RANGE_MS.contains(&length_ms) || !is_reason(reason, MAX_REASON) {
        return Err(Refusal::BadDowntime.into());
    }
    let now_ms = cluster_time_ms(txn)?;
    let is_same = |last: &DowntimeRow| {
        let waits = last.approved_by.is_none() && now_ms < last.expires_ms;
        waits && (last.proposed_by, last.length_ms, &*last.reason) == (by, length_ms, reason)
    };
    let number = match DOWNTIME.get(txn, &())? {
        None => 1,
        Some(last) if is_same(&last) => last.number,
        Some(last) => last.number + 1,
    };
    let row = DowntimeRow {
        number,
        length_ms,
        reason: reason.to_owned(),
        proposed_by: by,
        expires_ms: now_ms.saturating_add(DOWNTIME_PROPOSAL_TTL_MS),
        approved_by: None,
    };
    DOWNTIME.put(txn, &(), &row);
    Ok(Reply::Ids {
        first: number,
        count: 1,
    })
}

fn approve(txn: &mut Txn<'_>, by: u64, number: u64) -> ApplyResult {
    revoked_operators::check(txn, by)?;
    let row = DOWNTIME.get(txn, &())?;
    let row = row.filter(|row| row.number == number);
    let row = row.ok_or(Refusal::NoSuchDowntime)?;
    if row.proposed_by == by {
        return Err(Refusal::OwnDowntime.into());
    }
    let clock = CLOCK.get(txn, &())?.unwrap_or_default();
    if row.approved_by.is_some() {
        let now_ms = clock.now_ms;
        return Ok(Reply::Time { now_ms });
    }
    if row.expires_ms <= clock.now_ms {
        return Err(Refusal::NoSuchDowntime.into());
    }
    revoked_operators::check(txn, row.proposed_by)?;
    // What exists by now is as old as before the downtime, and older than what is written after it.
    hours::mark(txn, clock.now_ms)?;
    let now_ms = clock.now_ms.saturating_add(row.length_ms);
    let moved = ClockRow {
        now_ms,
        added_ms: clock.added_ms + (now_ms - clock.now_ms),
        added_at_ms: now_ms,
        ..clock
    };
    CLOCK.put(txn, &(), &moved);
    let approved_by = Some(by);
    DOWNTIME.put(txn, &(), &DowntimeRow { approved_by, ..row });
    Ok(Reply::Time { now_ms })
}
