//! Checks the runs of a new blob against their leases, their groups' epochs, and all existing runs.

use crate::apply::ApplyError;
use crate::feature_level;
use crate::reply::Refusal;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{GROUP_EPOCHS, GROUP_RUNS, GroupEpochRow, LEASES, LeaseRow, TableKey};
use messages::metadata::WrittenRun;
use std::collections::BTreeSet;
use types::block::SEGMENT_BYTES;
use types::id::{ChunkId, SessionId};
use types::manifest::ChunkRun;
use types::placement::Slot;
use types::profile::Profile;
use types::size::ByteCount;

/// Most runs of one blob.
pub const MAX_RUNS: usize = 256;
/// So many lookups of absent rows cost about as much as one seek, which reads a block in each level of an LSM tree.
const MAX_LOOKUPS: u32 = 16;

/// Checks the runs of a blob of this length that a session wrote. Returns the runs as the blob's row stores them, and
/// the slots where shards may be missing, in at most `max_rows` rows.
pub(in crate::apply) fn admit_runs(
    txn: &Txn<'_>,
    session: SessionId,
    length: ByteCount,
    profile: Profile,
    written: &[WrittenRun],
    max_rows: usize,
) -> Result<Vec<ChunkRun>, ApplyError> {
    if written.len() > MAX_RUNS {
        return Err(Refusal::TooLarge.into());
    }
    if !covers(profile, length, written) {
        return Err(Refusal::BadRuns.into());
    }
    if overlap_each_other(written) {
        return Err(Refusal::RunOverlaps.into());
    }
    let profile = profile.without_cut();
    let mut runs = Vec::with_capacity(written.len());
    for run in written {
        let (its, missing) = admit_run(txn, session, profile, run)?;
        runs.push(ChunkRun {
            group: run.group,
            first_chunk: run.first_chunk,
            chunks: run.chunks,
            first_index: run.first_index,
            missing,
            profile: (its != profile).then_some(its),
        });
    }
    let rows: usize = runs.iter().map(|run| 1 + run.missing.len()).sum();
    if rows > max_rows {
        return Err(Refusal::TooLarge.into());
    }
    Ok(runs)
}

/// Checks one run against its lease, its group's epoch, and all runs of the group. Returns its profile, and the slots
/// where shards may be missing: those that the writer named, and each slot that was closed or moved since.
fn admit_run(
    txn: &Txn<'_>,
    session: SessionId,
    profile: Profile,
    run: &WrittenRun,
) -> Result<(Profile, Vec<Slot>), ApplyError> {
    let lease = LEASES.get(txn, &(session, run.lease))?;
    let lease = lease.ok_or(Refusal::LeaseInvalid)?;
    let (first, last) = chunk_bounds(run).ok_or(Refusal::LeaseInvalid)?;
    let lease_last = lease.first.get() + (lease.count - 1);
    if first < lease.first.get() || last > lease_last {
        return Err(Refusal::LeaseInvalid.into());
    }
    let group = GROUP_EPOCHS.get(txn, &run.group)?;
    let group = group.ok_or(Refusal::UnknownGroup)?;
    let fits = group.profile == profile
        || group.profile.is_fallback_for(profile)
            && feature_level::of_namespace(txn)? >= feature_level::FALLBACK_PROFILES;
    if !fits {
        return Err(Refusal::UnknownGroup.into());
    }
    if run.epoch > group.epoch {
        let current = group.epoch;
        return Err(Refusal::EpochAhead { current }.into());
    }
    if overlaps_committed_run(txn, &lease, run, first, last)? {
        return Err(Refusal::RunOverlaps.into());
    }
    Ok((group.profile, missing_slots(&group, run)?))
}

/// Refuses when a chunk of the run might have fewer than k shards where commits look for them
/// (`docs/design/placement.md`, "Refused commits"). Every acknowledged chunk misses at most m - 1 slots, however many
/// the writer names for the whole run.
fn missing_slots(group: &GroupEpochRow, run: &WrittenRun) -> Result<Vec<Slot>, Refusal> {
    let said: BTreeSet<Slot> = run.missing.iter().copied().collect();
    if said
        .iter()
        .any(|slot| usize::from(slot.0) >= group.changed.len())
    {
        return Err(Refusal::BadRuns);
    }
    let changed = (0..).map(Slot).zip(&group.changed);
    let since: BTreeSet<Slot> = changed
        .filter(|(_, changed)| **changed > run.epoch)
        .map(|(slot, _)| slot)
        .collect();
    let profile = group.profile;
    let unacknowledged = profile.total_shards() - profile.min_write_quorum();
    let besides = said.difference(&since).count().min(unacknowledged);
    if since.len() + besides > profile.parity_shards() {
        return Err(Refusal::TooFewRemain);
    }
    Ok(said.union(&since).copied().collect())
}

/// Whether the group has a run with one of these chunks. Such a run is of the same lease.
fn overlaps_committed_run(
    txn: &Txn<'_>,
    lease: &LeaseRow,
    run: &WrittenRun,
    first: u64,
    last: u64,
) -> Result<bool, StoreError> {
    // Runs are disjoint and sorted by their last chunk, so only the first one that ends at or after `first` can overlap.
    if lease.longest_run > 0 && run.chunks.saturating_add(lease.longest_run - 1) <= MAX_LOOKUPS {
        for end in first..=last.saturating_add(u64::from(lease.longest_run - 1)) {
            if let Some(row) = GROUP_RUNS.get(txn, &(run.group, ChunkId::new(end)))? {
                return Ok(row.first.get() <= last);
            }
        }
        return Ok(false);
    }
    let from = (run.group, ChunkId::new(first)).bytes();
    let to = (run.group, ChunkId::new(u64::MAX)).bytes();
    let next = GROUP_RUNS.range(txn, &from, &to).next().transpose()?;
    Ok(next.is_some_and(|(_, row)| row.first.get() <= last))
}

/// Has their leases note the lengths of admitted runs. Whoever writes new runs must call this.
pub(in crate::apply) fn note_run_lengths(
    txn: &mut Txn<'_>,
    session: SessionId,
    written: &[WrittenRun],
) -> Result<(), StoreError> {
    for run in written.iter().filter(|run| run.chunks > 1) {
        let key = (session, run.lease);
        let lease = LEASES.get(txn, &key)?.ok_or(StoreError::Damaged)?;
        if (1..run.chunks).contains(&lease.longest_run) {
            let longest_run = if run.chunks <= MAX_LOOKUPS {
                run.chunks
            } else {
                0
            };
            LEASES.put(
                txn,
                &key,
                &LeaseRow {
                    longest_run,
                    ..lease
                },
            );
        }
    }
    Ok(())
}

/// Whether the runs cover the blob's chunks from the first to the last, each once.
fn covers(profile: Profile, length: ByteCount, runs: &[WrittenRun]) -> bool {
    let chunk = (profile.segments_per_chunk() * SEGMENT_BYTES) as u64;
    let mut next = 0;
    for run in runs {
        if run.first_index != next || run.chunks == 0 {
            return false;
        }
        next += u64::from(run.chunks);
    }
    length > ByteCount::ZERO && next == length.get().div_ceil(chunk)
}

fn overlap_each_other(runs: &[WrittenRun]) -> bool {
    let mut sorted: Vec<_> = runs
        .iter()
        .filter_map(|run| chunk_bounds(run).map(|(first, last)| (run.group, first, last)))
        .collect();
    sorted.sort_unstable();
    sorted
        .windows(2)
        .any(|pair| pair[0].0 == pair[1].0 && pair[1].1 <= pair[0].2)
}

/// First and last chunk id of a run. `None` for a run without chunks, or beyond 64 bits.
fn chunk_bounds(run: &WrittenRun) -> Option<(u64, u64)> {
    let first = run.first_chunk.get();
    let last = first.checked_add(u64::from(run.chunks).checked_sub(1)?)?;
    Some((first, last))
}

/// The last chunk of a run, under which the run has its row in its group.
pub(in crate::apply::namespace) fn last_chunk(first: ChunkId, chunks: u32) -> ChunkId {
    first.plus(u64::from(chunks) - 1)
}
