//! The shards that should exist according to the rows: for each live run, each chunk and each slot.

use super::Rows;
use crate::chronicle::Entry;
use messages::upkeep::{DeleteTask, RunSlot};
use metadata::tables::{
    BLOBS, BlobRowLocation, GROUP_RUNS, GROUPS, GroupRunRow, KeptVersion, LEASES, OLD_VERSIONS,
    QUEUED_RUNS, REPAIRS, SHARD_DELETIONS, TableKey,
};
use types::block::SEGMENT_BYTES;
use types::placement::{Group, Slot};
use types::profile::{Cut, Profile};
use types::{ChunkId, DiskId, GroupId, ShardKey};

/// A shard that should exist.
pub(super) struct Due {
    pub(super) key: ShardKey,
    /// The disk of the slot.
    pub(super) disk: DiskId,
    /// The first chunk of the shard's run.
    pub(super) run: ChunkId,
}

/// All shards of all live runs.
pub(super) fn due(rows: &Rows) -> Vec<Due> {
    let mut due = Vec::new();
    for row in GROUPS.scan(rows, &[]) {
        let (_, group) = row.expect("a row of ours");
        for row in GROUP_RUNS.scan(rows, &group.id.bytes()) {
            let (key, run) = row.expect("a row of ours");
            let last = ChunkId::new(trailing(&key));
            if !run.condemned {
                due_of(rows, &group, last, &run, &mut due);
            }
        }
    }
    due
}

fn due_of(rows: &Rows, group: &Group, last: ChunkId, run: &GroupRunRow, due: &mut Vec<Due>) {
    let blob = BLOBS.get(rows, &run.blob).expect("a row of ours");
    let blob = blob.expect("a living run has a blob");
    let BlobRowLocation::Runs { profile, runs } = &blob.place else {
        panic!("a run of a blob that is inline");
    };
    let this = runs
        .iter()
        .find(|one| (one.group, one.first_chunk) == (group.id, run.first));
    let this = this.expect("a run is its blob's");
    let in_chunk = profile.segments_per_chunk() as u64;
    let segments = match profile.cut() {
        Cut::Segments => blob.length.get().div_ceil(SEGMENT_BYTES as u64),
        Cut::Even => blob
            .length
            .get()
            .div_ceil(16 << 10)
            .min(profile.data_shards() as u64),
    };
    for chunk in run.first.get()..=last.get() {
        let index = this.first_index + (chunk - run.first.get());
        let segments = segments.saturating_sub(index * in_chunk).min(in_chunk);
        for (index, member) in (0..).zip(&group.members) {
            if has_bytes(*profile, segments, index) {
                let (group, chunk) = (group.id, ChunkId::new(chunk));
                due.push(Due {
                    key: ShardKey {
                        group,
                        chunk,
                        index,
                    },
                    disk: member.disk,
                    run: run.first,
                });
            }
        }
    }
}

/// Whether a chunk with this number of segments has bytes in a slot. In a short chunk, some data shards are empty.
fn has_bytes(profile: Profile, segments: u64, slot: u8) -> bool {
    let data = profile.data_shards() as u64;
    u64::from(slot) >= data || u64::from(slot) * segments.div_ceil(data) < segments
}

/// Whether the shards of a run in a slot are recorded as missing.
pub(super) fn is_recorded(rows: &Rows, group: GroupId, run: ChunkId, slot: u8) -> bool {
    let row = REPAIRS.contains(rows, &(group, run, Slot(slot)));
    row.expect("a row of ours")
}

/// The live or dead run that contains a chunk.
pub(super) fn run_of(rows: &Rows, group: GroupId, chunk: ChunkId) -> Option<GroupRunRow> {
    let (from, to) = (
        (group, chunk).bytes(),
        (group, ChunkId::new(u64::MAX)).bytes(),
    );
    let next = GROUP_RUNS.range(rows, &from, &to).next();
    let run = next.map(|row| row.expect("a row of ours").1);
    run.filter(|run| run.first <= chunk)
}

/// A run of a version that its bucket keeps but does not show, on this disk.
pub(crate) fn kept_run(rows: &Rows, disk: DiskId) -> Option<DeleteTask> {
    let old = OLD_VERSIONS.scan(rows, &[]);
    let old = old.filter_map(|row| match row.expect("a row of ours").1.version {
        KeptVersion::Object(head) => Some(head),
        KeptVersion::DeleteMarker(_) => None,
    });
    let blobs = old.flat_map(|head| head.extents);
    let blobs = blobs.filter_map(|extent| BLOBS.get(rows, &extent.blob).expect("a row of ours"));
    let mut runs = blobs.filter_map(|blob| match blob.place {
        BlobRowLocation::Runs { runs, .. } => runs.into_iter().next(),
        _ => None,
    });
    runs.find_map(|run| {
        let group = GROUPS.get(rows, &run.group).expect("a row of ours")?;
        let mut slots = (0..).zip(&group.members);
        let (slot, _) = slots.find(|(_, member)| member.disk == disk)?;
        Some(DeleteTask {
            at: RunSlot {
                group: run.group,
                slot: Slot(slot),
                first_chunk: run.first_chunk,
            },
            chunks: run.chunks,
            epoch: group.epoch,
        })
    })
}

/// Whether a lease contains a chunk.
pub(super) fn is_leased(rows: &Rows, chunk: ChunkId) -> bool {
    LEASES.scan(rows, &[]).any(|row| {
        let (_, lease) = row.expect("a row of ours");
        lease.first <= chunk && chunk.get() - lease.first.get() < lease.count
    })
}

/// The disk of a slot.
pub(super) fn holder(rows: &Rows, group: GroupId, slot: u8) -> Option<DiskId> {
    let group = GROUPS.get(rows, &group).expect("a row of ours")?;
    group
        .members
        .get(usize::from(slot))
        .map(|member| member.disk)
}

/// The number at the end of a key.
pub(super) fn trailing(key: &[u8]) -> u64 {
    u64::from_be_bytes(*key.last_chunk().expect("a key that ends with a number"))
}

/// Whether an entry tells disks to delete a run that was not condemned before it.
pub(super) fn orders_deletion(entry: &Entry<'_>) -> bool {
    let is_new = |key: &[u8], first: ChunkId, chunks: u32| {
        let group = GroupId::new(trailing(&key[..8]));
        let last = first.plus(u64::from(chunks) - 1);
        let run = GROUP_RUNS.get(entry.before, &(group, last));
        let run = run.expect("a row of ours");
        !run.is_some_and(|run| run.condemned && run.first == first)
    };
    let mut queued = entry.rows_of(&QUEUED_RUNS);
    let mut separate = entry.rows_of(&SHARD_DELETIONS);
    queued.any(|(key, row)| row.is_some_and(|row| is_new(key, row.first, row.chunks)))
        || separate.any(|(key, row)| {
            row.is_some_and(|row| is_new(key, ChunkId::new(trailing(key)), row.chunks))
        })
}
