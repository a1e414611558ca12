//! What chunk ids belong to. A storage server uses this to tell an orphaned shard from one that is needed.
//!
//! Leases, runs and the allocation mark are read at the same moment. Otherwise a commit and the end of its lease could
//! lie between the reads (`docs/design/repair.md`, "Orphans"). The epoch is that of the group table, so a storage
//! server that has joined a slot since then judges again.

use super::Fleet;
use erasure::BlobLayout;
use messages::metadata::MetadataError;
use messages::upkeep::{ChunkCoverage, ChunkRange, CoveredRun, MAX_COVERED_RUNS};
use metadata_state::apply::first_unissued_id;
use metadata_state::queries::recoding::is_kept_whole;
use metadata_state::queries::removals::removals_are_held;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BLOBS, BlobRow, BlobRowLocation, GROUP_RUNS, GROUPS, LEASES, NAMESPACE_COUNTERS,
    NAMESPACE_INCARNATION, NamespaceIdKind, REPAIRS, TableKey,
};
use std::collections::BTreeMap;
use types::id::{BlobId, ChunkId, GroupId};
use types::manifest::ChunkRun;
use types::placement::Slot;
use types::profile::Cut;

impl Fleet {
    pub(crate) async fn covered(
        &self,
        group: GroupId,
        from: ChunkId,
    ) -> Result<ChunkCoverage, MetadataError> {
        let covered = self
            .core
            .read(move |store| read_covered(store, group, from));
        let unknown = || MetadataError::Malformed(format!("there is no {group}"));
        covered.await?.ok_or_else(unknown)
    }
}

fn read_covered(
    store: &Store,
    group: GroupId,
    from: ChunkId,
) -> Result<Option<ChunkCoverage>, StoreError> {
    let Some(row) = GROUPS.get(store, &group)? else {
        return Ok(None);
    };
    let next = NAMESPACE_COUNTERS.get(store, &NamespaceIdKind::Chunk)?;
    let incarnation = NAMESPACE_INCARNATION.get(store, &())?;
    let mut covered = ChunkCoverage {
        epoch: row.epoch,
        runs: Vec::new(),
        up_to: None,
        // While deletions are held nothing is an orphan: chunks without a run may be needed.
        leased: match removals_are_held(store)? {
            true => vec![ChunkRange {
                first: from,
                last: ChunkId::new(u64::MAX),
            }],
            false => leased(store, from)?,
        },
        unissued: ChunkId::new(first_unissued_id(incarnation.unwrap_or(0), next)),
    };
    let to = (group, ChunkId::new(u64::MAX)).bytes();
    let rows = GROUP_RUNS.entries_between(store, &(group, from).bytes(), &to);
    for row in rows.take(MAX_COVERED_RUNS as usize + 1) {
        let ((_, last), row) = row?;
        if covered.runs.len() == MAX_COVERED_RUNS as usize {
            covered.up_to = covered.runs.last().map(|run| run.chunks.last);
            break;
        }
        covered.runs.push(CoveredRun {
            chunks: ChunkRange {
                first: row.first,
                last,
            },
            last_segments: last_segments(store, row.blob, group, row.first)?,
            condemned: row.condemned,
            dead: !row.condemned && is_dead(store, row.blob)?,
            missing: Vec::new(),
        });
    }
    let mut missing = missing(store, group, &covered.runs)?;
    for run in &mut covered.runs {
        run.missing = missing.remove(&run.chunks.first).unwrap_or_default();
    }
    Ok(Some(covered))
}

fn is_dead(store: &Store, blob: BlobId) -> Result<bool, StoreError> {
    match BLOBS.get(store, &blob)? {
        Some(row) => Ok(!is_kept_whole(store, blob, &row)?),
        None => Ok(true),
    }
}

/// Segments in the last chunk of a run. The last chunk of a blob may be shorter. 0 for a blob that is gone.
fn last_segments(
    store: &Store,
    blob: BlobId,
    group: GroupId,
    first: ChunkId,
) -> Result<u32, StoreError> {
    let Some(BlobRow {
        length,
        place: BlobRowLocation::Runs { profile, runs },
        ..
    }) = BLOBS.get(store, &blob)?
    else {
        return Ok(0);
    };
    let this = |run: &&ChunkRun| (run.group, run.first_chunk) == (group, first);
    let Some(run) = runs.iter().find(this) else {
        return Ok(0);
    };
    let last = BlobLayout::new(profile, length).chunk(run.indexes().end - 1);
    let left = match last.cut() {
        Cut::Segments => last.segments(),
        Cut::Even => last
            .with_profile(run.profile_in(profile))
            .used_data_shards(),
    };
    Ok(u32::try_from(left).expect("a chunk has few segments"))
}

/// The slots that are recorded as missing for these runs, by their first chunks.
fn missing(
    store: &Store,
    group: GroupId,
    runs: &[CoveredRun],
) -> Result<BTreeMap<ChunkId, Vec<Slot>>, StoreError> {
    let mut missing: BTreeMap<ChunkId, Vec<Slot>> = BTreeMap::new();
    let (Some(first), Some(last)) = (runs.first(), runs.last()) else {
        return Ok(missing);
    };
    let from = (group, first.chunks.first).bytes();
    let to = (group, last.chunks.first.plus(1)).bytes();
    for row in REPAIRS.entries_between(store, &from, &to) {
        let ((_, run, slot), _) = row?;
        missing.entry(run).or_default().push(slot);
    }
    Ok(missing)
}

/// Leased ranges of chunk ids that end at or after `from`, in order. Adjacent ranges are merged. An expired lease
/// counts until its row is gone, which only delays the removal of orphans.
fn leased(store: &Store, from: ChunkId) -> Result<Vec<ChunkRange>, StoreError> {
    let mut ranges = Vec::new();
    for row in LEASES.scan(store, &[]) {
        let (_, lease) = row?;
        let (first, last) = (lease.first, lease.first.plus(lease.count - 1));
        if last >= from {
            ranges.push(ChunkRange { first, last });
        }
    }
    ranges.sort_unstable();
    ranges.dedup_by(|next, one| {
        let touches = next.first.get() <= one.last.get().saturating_add(1);
        if touches {
            one.last = one.last.max(next.last);
        }
        touches
    });
    Ok(ranges)
}
