//! Requests to the store, and its decisions. The writer carries them out.

use crate::format::footer::FooterEntry;
use crate::format::record::RecordHeader;
use crate::format::tombstone::{Tombstone, TombstoneRecord};
use crate::format::volume::VolumeId;
use crate::volumes::index::RecordLocation;
use disk::Buffer;
use messages::shard_store::{PutError, PutShard};
use types::{ByteCount, ByteOffset, size};

/// Sizes of volumes and batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VolumeLimits {
    /// Length of a volume with its footer. A longer record gets a volume of its own.
    pub volume: ByteCount,
    /// Space is reserved ahead in steps of this size. So a record never meets a full file system.
    pub allocate: ByteCount,
    /// Bytes of records that are written before one sync. A longer record is written alone. A disk's writer
    /// holds up to two batches in memory, in addition to the memory budgets of the senders.
    pub batch: ByteCount,
}

/// Maximum space in the open volume that shards leave to tombstones.
const MAX_TOMBSTONE_SPARE: u64 = 64 << 10;

/// Even a small disk has at least this many volumes, because the open one gives no space back.
const MIN_VOLUMES: u64 = 64;
/// But no volume is shorter than this.
const MIN_VOLUME_LENGTH: u64 = 16 * size::MIB;

impl VolumeLimits {
    /// The limits for a disk of this size. Small disks get shorter volumes and smaller steps.
    pub(crate) fn for_disk_of(self, disk: ByteCount) -> Self {
        let part = (disk.get() / MIN_VOLUMES / size::MIB * size::MIB).max(MIN_VOLUME_LENGTH);
        if self.volume.get() <= part {
            return self;
        }
        Self {
            volume: ByteCount::new(part),
            allocate: self.allocate.min(ByteCount::new(part / 16)),
            ..self
        }
    }

    /// Reserved space in the open volume that shards leave to tombstones. So deletes work even when other
    /// programs have filled the file system.
    pub(crate) fn tombstone_spare(&self) -> ByteCount {
        ByteCount::new(MAX_TOMBSTONE_SPARE.min(self.allocate.get() / 4))
    }
}

impl Default for VolumeLimits {
    fn default() -> Self {
        Self {
            volume: ByteCount::new(size::GIB),
            allocate: ByteCount::new(64 * size::MIB),
            batch: ByteCount::new(8 * size::MIB),
        }
    }
}

/// A request that waits for a disk.
#[derive(Clone, Copy, Debug)]
pub enum WriteRequest<'a> {
    /// Store a well-formed shard. The location is that of a damaged record under its key. The new record may
    /// replace that one, but no other.
    Put(&'a PutShard, Option<RecordLocation>),
    /// The same for a shard that an acknowledged chunk lacks. It may take half of the disk's reserve.
    Repair(&'a PutShard, Option<RecordLocation>),
    /// Write a shard again that lies at this location, and nowhere else.
    Move(&'a PutShard, RecordLocation),
    /// Delete the shards that the tombstone applies to.
    Delete(Tombstone),
}

/// The next action of the writer.
#[derive(Debug)]
pub enum Action {
    /// Write these records, sync once, and answer the first waiting requests, one for each decision.
    Append(Batch),
    /// Write the footer at `at`, truncate the file after it, and sync. No volume is open then.
    Seal {
        volume: VolumeId,
        /// Position of the footer: after the last record.
        at: ByteOffset,
        footer: Buffer,
    },
    /// Create a volume, and make its name durable.
    Create(VolumeId),
    /// Reserve space in the open volume, up to this length.
    Allocate(VolumeId, ByteCount),
}

/// Records that become durable with one sync.
#[derive(Debug, Default)]
pub struct Batch {
    /// One decision for each of the first waiting requests.
    pub decisions: Vec<RequestDecision>,
    /// The open volume, if anything is written.
    pub volume: Option<VolumeId>,
    pub writes: Vec<ShardWrite>,
    /// Tombstones to write after the shards, with their positions. No key is in both.
    pub tombstones: Vec<(ByteOffset, TombstoneRecord)>,
}

/// What happens to one waiting request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestDecision {
    /// It is written. The number is its index in the batch's writes.
    Append(usize),
    /// This batch already writes the same bytes under the same key. Both succeed or fail together.
    Duplicate(usize),
    /// There is already a record under its key. Compare the two.
    Compare(RecordLocation),
    /// Its shards are deleted. The number counts through all tombstones of the batch.
    Delete(usize),
    /// None of the shards to delete exists. Or the shard to move is no longer there.
    Gone,
    Refuse(PutError),
}

/// A record to write.
#[derive(Debug, PartialEq, Eq)]
pub struct ShardWrite {
    /// Index of the waiting request.
    pub request: usize,
    /// Position of the record.
    pub at: ByteOffset,
    pub header: RecordHeader,
}

impl ShardWrite {
    /// End of the record.
    pub(crate) fn end(&self) -> ByteOffset {
        self.at + self.header.length()
    }
}

/// Shards that were deleted. Missing ones do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeletedShards {
    /// Number of shards.
    pub shards: u64,
    /// Length of their records. The space comes back later.
    pub bytes: ByteCount,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenVolume {
    pub volume: VolumeId,
    /// What its records say. All of them are durable.
    pub entries: Vec<FooterEntry>,
    /// Position of the next record.
    pub end: ByteOffset,
    /// Where the volume ended when it was last opened.
    pub opened_end: ByteOffset,
    /// Length of the file. After `end`, it has only zeros.
    pub allocated: ByteCount,
    /// Sequence number of the next record.
    pub next_sequence: u64,
}

impl OpenVolume {
    /// A volume that was just created.
    pub fn fresh(volume: VolumeId) -> Self {
        Self {
            volume,
            entries: Vec::new(),
            end: ByteOffset::ZERO,
            opened_end: ByteOffset::ZERO,
            allocated: ByteCount::ZERO,
            next_sequence: 1,
        }
    }
}

/// Where the acknowledged records of a disk end. Later ones may be incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AcknowledgedEnd {
    /// The open volume. If none is open, the next one.
    pub(crate) volume: VolumeId,
    /// End of its last record.
    pub(crate) end: ByteOffset,
}

/// Whether a disk is opened for writing, or only for reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccessMode {
    Read,
    Write,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A large disk has volumes of the configured size, a small one has shorter ones. Nothing becomes longer.
    #[test]
    fn volumes_fit_the_disk() {
        let default = VolumeLimits::default();
        let on = |gibibytes| default.for_disk_of(ByteCount::new(gibibytes * size::GIB));
        assert_eq!(on(1000), default);
        let small = on(2);
        let mebibytes = |count: ByteCount| count.get() / size::MIB;
        assert_eq!(
            (mebibytes(small.volume), mebibytes(small.allocate)),
            (32, 2)
        );
        assert_eq!(mebibytes(on(0).volume), 16);
        let tiny = VolumeLimits {
            volume: ByteCount::new(40 << 10),
            allocate: ByteCount::new(16 << 10),
            ..default
        };
        assert_eq!(tiny.for_disk_of(ByteCount::new(size::GIB)), tiny);
    }
}
