//! Keeps the list of a destruction. There is one at a time.
//!
//! ```text
//! sent, page by page --two operators--> erased --> sealed --> forgotten --> the destruction begins
//! ```
//!
//! Invariant: the digest that operators approve is computed here from the stored entries, and no entry changes while a
//! destruction is open.

use crate::apply::ApplyResult;
use crate::apply::cluster::approvals::APPROVAL_MS;
use crate::apply::cluster::destruction;
use crate::apply::level_checks::require_cluster_level;
use crate::command::ListCommand;
use crate::feature_level;
use crate::queries::erasure::targets::has_stale_list;
use crate::queries::ring_seals::open_destruction;
use crate::queries::time::cluster_time_ms;
use crate::reply::{Refusal, Reply, TransferRefusal};
use crate::store::txn::Txn;
use crate::tables::{DESTRUCTIONS, LIST, LIST_ENTRIES, ListRow, SEALED_TARGETS};
use messages::metadata::WallTime;
use messages::records::MAX_RECORD_VERSIONS;
use messages::takedown::{ListEntry, ListSummary, ListedSum, MAX_LIST_BYTES, PAGE_ENTRIES};

/// How long a list waits for its next page, or for its request.
const KEPT_MS: u64 = 3_600_000;

pub(super) fn apply(txn: &mut Txn<'_>, wall: WallTime, command: &ListCommand) -> ApplyResult {
    require_cluster_level(txn, feature_level::TAKEDOWN_LISTS)?;
    match command {
        ListCommand::Add { before, entries } => return add(txn, before, entries),
        ListCommand::Ask {
            by,
            reason,
            after_ms,
            list,
        } => {
            let row = LIST.get(txn, &())?.filter(|row| row.summary == *list);
            let row = row.ok_or(TransferRefusal::OtherList)?;
            if feature_level::of_cluster(txn)? >= feature_level::NAMED_TAKEDOWNS {
                // The second operator approves the stored list.
                let expires_ms = cluster_time_ms(txn)?.saturating_add(APPROVAL_MS);
                LIST.put(txn, &(), &ListRow { expires_ms, ..row });
            }
            return destruction::ask(txn, wall, (*by, reason), *after_ms, &[], Some(list));
        }
        ListCommand::Seal {
            number,
            places,
            sealed,
        } => {
            let mut row = destruction::due(txn, *number)?;
            if row.is_deleted()
                && places.start == row.sealed
                && !places.is_empty()
                && places.end <= row.unsealed().end
            {
                SEALED_TARGETS.put(txn, &(*number, places.start), sealed);
                row.sealed = places.end;
                DESTRUCTIONS.put(txn, number, &row);
            }
        }
        ListCommand::Forget if has_stale_list(txn)? => {
            let first = LIST_ENTRIES.entries(txn, &[]).take(PAGE_ENTRIES);
            for (index, _) in first.collect::<Result<Vec<_>, _>>()? {
                LIST_ENTRIES.delete(txn, &index);
            }
            LIST.delete(txn, &());
        }
        ListCommand::Forget => {}
    }
    Ok(Reply::Done)
}

/// Repeating this changes nothing.
fn add(txn: &mut Txn<'_>, before: &ListSummary, entries: &[ListEntry]) -> ApplyResult {
    if open_destruction(txn)?.is_some() {
        return Err(Refusal::DestructionRuns.into());
    }
    let stored = LIST
        .get(txn, &())?
        .map(|row| row.summary)
        .unwrap_or_default();
    let summary = before.clone().and(entries);
    if *before != ListSummary::default() && *before != stored {
        return match summary == stored {
            true => Ok(Reply::Done),
            false => Err(TransferRefusal::OtherList.into()),
        };
    }
    if summary.bytes > MAX_LIST_BYTES || !(1..=PAGE_ENTRIES).contains(&entries.len()) {
        return Err(Refusal::TooLarge.into());
    }
    let last = before
        .entries()
        .checked_sub(1)
        .map(|last| LIST_ENTRIES.get(txn, &last));
    let last = last.transpose()?.flatten();
    if !last.iter().chain(entries).is_sorted_by(|a, b| a < b) || !entries.iter().all(is_exact) {
        return Err(Refusal::BadDestruction.into());
    }
    for (index, entry) in (before.entries()..).zip(entries) {
        LIST_ENTRIES.put(txn, &index, entry);
    }
    let expires_ms = cluster_time_ms(txn)?.saturating_add(KEPT_MS);
    LIST.put(
        txn,
        &(),
        &ListRow {
            summary,
            expires_ms,
        },
    );
    Ok(Reply::Done)
}

fn is_exact(entry: &ListEntry) -> bool {
    match entry {
        ListEntry::Record(it) => (1..=MAX_RECORD_VERSIONS).contains(&it.versions().len()),
        ListEntry::Sum(it) => ListedSum::is_sum(&it.sum),
    }
}
