//! Decides for one disk where shards go, when a volume is sealed, and what is refused. The store does no I/O: it
//! returns an [`Action`], and is told when the writer has finished it.
//!
//! ```text
//! next_action(waiting) -> Append   -> finish_append    its shards are live, what it deletes is not
//!                         Seal     -> finish_seal      no volume is open
//!                         Create   -> finish_create    a volume is open
//!                         Allocate -> finish_allocate  the open volume has more space
//! ```
//!
//! What always holds:
//! - A shard is in the index only after its record is durable, and leaves it only after its tombstone is durable.
//! - No acknowledged position is ever written again.
//! - No sequence number is used twice, even if a write fails.
//! - New shards do not get the last twentieth of a disk. Repairs get half of it; tombstones and footers need the rest.
//! - No shard gets the end of the open volume's reserved space. So deletes work even when other programs have filled
//!   the file system.
//! - A shard is only moved while it lies where the mover has read it.
//!
//! Space is reserved with `fallocate`, which is as fast as appending (`cargo xtask bench disk extents`). Zeroing ahead
//! would write every byte twice. Reusing emptied volumes is faster on a virtual disk, but would never return their space.

mod batch_builder;

use crate::format::footer;
use crate::format::footer::{EntryKind, FooterEntry};
use crate::format::tombstone;
use crate::format::volume::VolumeId;
use crate::volumes::accounts::VolumeAccounts;
use crate::volumes::index::{Index, RecordLocation};
use crate::volumes::plan::{AcknowledgedEnd, OpenVolume};
pub use crate::volumes::plan::{
    Action, Batch, DeletedShards, RequestDecision, ShardWrite, VolumeLimits, WriteRequest,
};
use messages::shard_store::PutError;
use types::{ByteCount, ByteOffset, DiskId, ShardKey};

/// The decisions and the state of one disk.
#[derive(Debug)]
pub struct VolumeStore {
    disk: DiskId,
    limits: VolumeLimits,
    index: Index,
    volumes: VolumeAccounts,
    open_volume: Option<OpenVolume>,
    next_volume: VolumeId,
    /// Free space of the file system, when it was last read.
    file_system_free: ByteCount,
}

/// Use of a disk's space, in bytes. All of it except `free` and `reserved` is in volumes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpaceUsage {
    /// Records of live shards.
    pub live: ByteCount,
    /// Records of shards that were deleted, moved or written again, if the file system does not have their
    /// space back.
    pub dead: ByteCount,
    /// Everything else in volumes: tombstones, footers, gaps.
    pub overhead: ByteCount,
    /// Reserved in the open volume for the next records.
    pub preallocated: ByteCount,
    /// Available to shards.
    pub free: ByteCount,
    /// Free, but reserved for repairs and deletes.
    pub reserved: ByteCount,
}

impl VolumeStore {
    /// A disk without volumes.
    pub fn new(disk: DiskId, limits: VolumeLimits) -> Self {
        Self {
            disk,
            limits,
            index: Index::default(),
            volumes: VolumeAccounts::default(),
            open_volume: None,
            next_volume: VolumeId::FIRST,
            file_system_free: ByteCount::ZERO,
        }
    }

    /// Adds a sealed volume when the disk opens. Volumes must be added in order.
    pub fn load_sealed_volume(
        &mut self,
        volume: VolumeId,
        entries: impl IntoIterator<Item = FooterEntry>,
        length: ByteCount,
    ) {
        self.next_volume = volume.next();
        self.load_entries(volume, entries);
        self.volumes.seal(volume, length);
    }

    /// Adds the open volume when the disk opens, after all sealed ones.
    pub fn load_open_volume(&mut self, open: OpenVolume) {
        self.next_volume = open.volume.next();
        self.load_entries(open.volume, open.entries.iter().copied());
        self.open_volume = Some(open);
    }

    /// Location of a shard.
    pub fn locate(&self, key: ShardKey) -> Option<RecordLocation> {
        self.index.get(key)
    }

    /// Number of live shards.
    pub fn shard_count(&self) -> u64 {
        self.index.len()
    }

    /// Where each live shard lies.
    pub fn index(&self) -> &Index {
        &self.index
    }

    /// Live and dead bytes of each volume.
    pub fn volumes(&self) -> &VolumeAccounts {
        &self.volumes
    }

    /// To record which space was given back.
    pub(crate) fn volumes_mut(&mut self) -> &mut VolumeAccounts {
        &mut self.volumes
    }

    /// Seals the open volume early if nobody writes to it and it has so few live shards that moving them is
    /// worth the space.
    pub fn seal_for_compaction(&self) -> Option<Action> {
        let open = self.open_volume.as_ref()?;
        let account = self.volumes.get(open.volume)?;
        let length = open.end - ByteOffset::ZERO;
        let thin = account.live_shards > 0
            && self
                .volumes
                .is_worth_compacting(account.live_bytes, Some(length));
        (thin && account.dead_bytes >= self.limits.allocate).then(|| self.seal_action(open))
    }

    /// Seals the open volume early if it is long and the disk stops: a scan would make the next start slow.
    pub fn seal_for_shutdown(&self) -> Option<Action> {
        let open = self.open_volume.as_ref()?;
        let length = open.end - ByteOffset::ZERO;
        (length > self.limits.allocate).then(|| self.seal_action(open))
    }

    /// Bytes of all volumes.
    pub fn used(&self) -> ByteCount {
        let open = self.open_volume.as_ref();
        self.volumes.sealed_bytes() + open.map_or(ByteCount::ZERO, |open| open.allocated)
    }

    /// Bytes that shards may still use.
    pub fn free(&self) -> ByteCount {
        ByteCount::new(
            self.file_system_free
                .get()
                .saturating_sub(self.reserved_for_removals()),
        )
    }

    /// Use of the disk's space.
    pub fn space(&self) -> SpaceUsage {
        let (mut live, mut dead) = (ByteCount::ZERO, ByteCount::ZERO);
        for (_, account) in self.volumes.iter() {
            live = live + account.live_bytes;
            dead = dead + saturating_difference(account.dead_bytes, account.punched_bytes);
        }
        let preallocated = self.open_volume.as_ref().map_or(ByteCount::ZERO, |open| {
            ByteCount::new(open.allocated.get().saturating_sub(open.end.get()))
        });
        SpaceUsage {
            live,
            dead,
            overhead: saturating_difference(self.used(), live + dead + preallocated),
            preallocated,
            free: self.free(),
            reserved: saturating_difference(self.file_system_free, self.free()),
        }
    }

    /// Sets the free space of the file system.
    pub fn set_file_system_free(&mut self, free: ByteCount) {
        self.file_system_free = free;
    }

    /// The batch is durable. Returns what each of its tombstones deleted.
    pub fn finish_append(&mut self, batch: &Batch) -> Vec<DeletedShards> {
        let mut removed = Vec::new();
        let Some(volume) = batch.volume else {
            return removed;
        };
        assert_eq!(
            volume,
            self.open_volume_mut().volume,
            "batches go to the open volume"
        );
        for write in &batch.writes {
            assert_eq!(write.at, self.open_volume_mut().end, "records leave no gap");
            let header = &write.header;
            let payload = u32::try_from(header.payload().get()).expect("a shard is small");
            let kind = EntryKind::Shard {
                key: header.key,
                epoch: header.epoch,
                payload,
            };
            self.add_entry(volume, write.at, header.sequence, kind);
            self.open_volume_mut().end = write.end();
        }
        for (at, record) in &batch.tombstones {
            assert_eq!(*at, self.open_volume_mut().end, "records leave no gap");
            for range in &record.ranges {
                removed.push(self.add_entry(
                    volume,
                    *at,
                    record.sequence,
                    EntryKind::Tombstone(*range),
                ));
            }
            self.open_volume_mut().end = *at + tombstone::LENGTH;
        }
        self.abandon_batch(batch);
        removed
    }

    /// An entry of the open volume is durable.
    fn add_entry(
        &mut self,
        volume: VolumeId,
        at: ByteOffset,
        sequence: u64,
        kind: EntryKind,
    ) -> DeletedShards {
        let entry = FooterEntry { at, sequence, kind };
        self.open_volume_mut().entries.push(entry);
        let removed = self.apply_entry(volume, &entry);
        let is_indexed = match kind {
            EntryKind::Shard { key, payload, .. } => {
                self.index.get(key) == Some(RecordLocation::new(volume, at, payload))
            }
            EntryKind::Tombstone(range) => !self.index.contains_any(&range),
        };
        assert!(is_indexed, "the index reads back what was acknowledged");
        removed
    }

    /// The batch was not written. Its sequence numbers are used up. Its place will be written again: remains
    /// of this batch after the next record cannot count as that record's successor, because their numbers do
    /// not follow.
    pub fn abandon_batch(&mut self, batch: &Batch) {
        let writes = batch.writes.iter().map(|write| write.header.sequence);
        let tombstones = batch.tombstones.iter().map(|(_, record)| record.sequence);
        if let (Some(open), Some(last)) = (&mut self.open_volume, writes.chain(tombstones).last()) {
            open.next_sequence = last + 1;
        }
    }

    /// The footer is durable.
    pub fn finish_seal(&mut self) {
        let open = self.open_volume.take().expect("the open volume was sealed");
        let length = (open.end + footer::length(open.entries.len())) - ByteOffset::ZERO;
        self.volumes.seal(open.volume, length);
    }

    /// A new volume's name is durable.
    pub fn finish_create(&mut self, volume: VolumeId) {
        assert!(self.open_volume.is_none(), "the volume before is sealed");
        assert!(volume >= self.next_volume, "no volume id is used twice");
        self.next_volume = volume.next();
        self.volumes.add_volume(volume);
        self.open_volume = Some(OpenVolume::fresh(volume));
    }

    /// Volumes that are no longer needed. `quiet`: nobody writes to the open one.
    pub fn removable_volumes(&mut self, quiet: bool) -> Vec<VolumeId> {
        let open = self.open_volume.as_ref().filter(|_| quiet);
        let open = open.filter(|open| !open.entries.is_empty());
        let open = open.map(|open| open.volume);
        let removable = self.volumes.removable(open);
        if !removable.is_empty() {
            let counted = self.volumes.iter().map(|(_, account)| account.live_shards);
            assert_eq!(
                self.index.len(),
                counted.sum::<u64>(),
                "the accounts that free a volume know every live shard"
            );
        }
        removable
    }

    /// Removes volumes that are no longer on the list of volumes. Their files will be deleted.
    pub fn remove_volumes(&mut self, volumes: &[VolumeId]) {
        self.volumes.remove(volumes);
        let kept = |open: &OpenVolume| !volumes.contains(&open.volume);
        self.open_volume = self.open_volume.take().filter(kept);
    }

    /// Where the acknowledged records end.
    pub(crate) fn acknowledged_end(&self) -> AcknowledgedEnd {
        match &self.open_volume {
            Some(open) => AcknowledgedEnd {
                volume: open.volume,
                end: open.end,
            },
            None => AcknowledgedEnd {
                volume: self.next_volume,
                end: ByteOffset::ZERO,
            },
        }
    }

    /// Makes sure that volume ids below `next` are not used again.
    pub fn reserve_volume_ids(&mut self, next: VolumeId) {
        self.next_volume = self.next_volume.max(next);
    }

    /// The open volume now has this length.
    pub fn finish_allocate(&mut self, length: ByteCount) {
        let open = self
            .open_volume
            .as_mut()
            .expect("the open volume was extended");
        let grown = length.get().saturating_sub(open.allocated.get());
        open.allocated = length;
        self.file_system_free = ByteCount::new(self.file_system_free.get().saturating_sub(grown));
    }

    fn open_volume_mut(&mut self) -> &mut OpenVolume {
        self.open_volume
            .as_mut()
            .expect("a batch is written to the open volume")
    }

    fn load_entries(&mut self, volume: VolumeId, entries: impl IntoIterator<Item = FooterEntry>) {
        self.volumes.add_volume(volume);
        for entry in entries {
            self.apply_entry(volume, &entry);
        }
    }

    /// Applies an entry to the index. Entries must come in order of volumes and sequence numbers.
    fn apply_entry(&mut self, volume: VolumeId, entry: &FooterEntry) -> DeletedShards {
        let dead = match entry.kind {
            EntryKind::Shard { key, payload, .. } => {
                let location = RecordLocation::new(volume, entry.at, payload);
                self.volumes.add_live_record(location);
                Vec::from_iter(self.index.insert(key, location))
            }
            EntryKind::Tombstone(range) => {
                self.volumes.add_tombstone_record(volume, entry.at);
                self.index.remove(&range)
            }
        };
        let mut removed = DeletedShards::default();
        for location in dead {
            self.volumes.mark_dead(location, volume);
            removed.shards += 1;
            removed.bytes = removed.bytes + location.length();
        }
        removed
    }

    /// Bytes that repairs may still use.
    fn free_for_repairs(&self) -> ByteCount {
        let kept = ByteCount::new(self.reserved_for_removals() / 2);
        saturating_difference(self.file_system_free, kept)
    }

    /// The answer to a shard for which there is no room. Shards never take this much of the reserve, so if less is
    /// left, another program has filled the file system.
    pub(crate) fn refusal(&self) -> PutError {
        let least = self.reserved_for_removals().max(self.limits.allocate.get()) / 4;
        PutError::Full {
            disk: self.disk,
            by_shards: self.file_system_free.get() >= least,
        }
    }

    /// The twentieth of the disk that is reserved for repairs and deletes.
    pub(crate) fn reserved_for_removals(&self) -> u64 {
        (self.used() + self.file_system_free).get() / 20
    }
}

fn saturating_difference(whole: ByteCount, part: ByteCount) -> ByteCount {
    ByteCount::new(whole.get().saturating_sub(part.get()))
}
