//! Accounts of a disk's volumes: live bytes, dead bytes, and which older volumes hold records that this one made
//! dead.
//!
//! A dead record can be read as long as its file exists. So whatever made it dead, a tombstone or a later record
//! under the same key, must not be deleted before it: otherwise it would be live again after a restart. Therefore
//! each volume has a list of older volumes that it *shadows*: they hold records that this one made dead.
//!
//! Sealed volumes give space back: holes are punched where dead records lie, and where tombstones lie that are no
//! longer needed. If only few records of a volume are live, they are moved to the open volume. That requires that
//! the volume shadows no other: copies of its tombstones would also kill newer shards with the same keys.
//!
//! A volume is *partly read* if neither its footer nor all its blocks could be read when the disk opened. It may hold
//! shards that its account lacks, and the next opening may find them. So its file stays until the disk lacks no shard.
//! The comparison that decides this does not see uncommitted uploads.

use crate::format::tombstone;
use crate::format::volume::VolumeId;
use crate::volumes::index::RecordLocation;
use std::collections::{BTreeMap, BTreeSet};
use types::{ByteCount, ByteOffset};

/// A volume is compacted if its live bytes times this are at most its length: a quarter is copied, three
/// quarters are free again.
const COMPACTION_GAIN: u64 = 4;
/// The file system may allocate slightly more for a file with many holes: one byte in this many.
const HOLE_OVERHEAD: u64 = 64;
/// The same, if the file system cannot punch holes. Then compaction is the only way to get space back.
const COMPACTION_GAIN_WITHOUT_HOLES: u64 = 2;

/// A range of a volume.
pub(crate) type ByteRange = (ByteOffset, ByteCount);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeAccount {
    /// Number of live shards.
    pub live_shards: u64,
    /// Bytes of their records.
    pub live_bytes: ByteCount,
    /// Bytes of dead records.
    pub dead_bytes: ByteCount,
    /// Dead bytes that the file system has back.
    pub punched_bytes: ByteCount,
    /// Dead ranges that it does not have back.
    unpunched_ranges: RangeSet,
    /// Tombstone records, as long as they are needed.
    tombstones: BTreeSet<ByteOffset>,
    /// Bytes of all tombstone records.
    tombstone_bytes: ByteCount,
    /// Length of the file once it is sealed.
    pub sealed_length: Option<ByteCount>,
    /// Older volumes with records that this one made dead.
    shadowed_volumes: BTreeSet<VolumeId>,
}

impl VolumeAccount {
    /// Gives up the tombstones of a sealed volume that shadows no other: all records that they apply to are
    /// gone.
    fn release_tombstones(&mut self) {
        if self.shadowed_volumes.is_empty() {
            for at in std::mem::take(&mut self.tombstones) {
                self.unpunched_ranges.insert(at, tombstone::LENGTH);
            }
        }
    }
}

/// Accounts of all volumes of a disk.
#[derive(Clone, Debug, Default)]
pub struct VolumeAccounts {
    accounts: BTreeMap<VolumeId, VolumeAccount>,
    sealed_bytes: ByteCount,
    /// Whether a volume may have become removable since the last check.
    has_new_candidates: bool,
    cannot_punch_holes: bool,
    /// Volumes that may hold more live shards than their accounts say.
    partly_read: BTreeSet<VolumeId>,
}

impl VolumeAccounts {
    pub(crate) fn add_volume(&mut self, volume: VolumeId) {
        self.accounts.entry(volume).or_default();
    }

    /// Adds a live shard.
    pub(crate) fn add_live_record(&mut self, at: RecordLocation) {
        let account = self.account_mut(at.volume);
        account.live_shards += 1;
        account.live_bytes = account.live_bytes + at.length();
    }

    /// Marks a live record as dead. `by` is the volume with the record that made it so.
    pub(crate) fn mark_dead(&mut self, at: RecordLocation, by: VolumeId) {
        let (volume, length) = (at.volume, at.length());
        assert!(by >= volume, "a volume shadows only older ones");
        let account = self.account_mut(volume);
        account.live_shards -= 1;
        account.live_bytes = account.live_bytes - length;
        account.dead_bytes = account.dead_bytes + length;
        account.unpunched_ranges.insert(at.at(), length);
        let has_no_live_shards = account.live_shards == 0;
        self.has_new_candidates |= has_no_live_shards;
        if by != volume {
            self.account_mut(by).shadowed_volumes.insert(volume);
        }
    }

    pub(crate) fn add_tombstone_record(&mut self, volume: VolumeId, at: ByteOffset) {
        let account = self.account_mut(volume);
        if account.tombstones.insert(at) {
            account.tombstone_bytes = account.tombstone_bytes + tombstone::LENGTH;
        }
    }

    /// Marks a volume as sealed, with this length.
    pub(crate) fn seal(&mut self, volume: VolumeId, length: ByteCount) {
        self.account_mut(volume).sealed_length = Some(length);
        self.sealed_bytes = self.sealed_bytes + length;
        self.has_new_candidates = true;
    }

    /// Keeps the file of a volume whose records may not all have been found.
    pub(crate) fn mark_partly_read(&mut self, volume: VolumeId) {
        self.partly_read.insert(volume);
    }

    pub(crate) fn has_partly_read(&self) -> bool {
        !self.partly_read.is_empty()
    }

    /// The disk has every shard that it should have, so nobody needs the records that were not found.
    pub(crate) fn release_partly_read(&mut self) {
        self.partly_read.clear();
        self.has_new_candidates = true;
    }

    /// Volumes that can be deleted, in order. They are sealed, or open while nobody writes to them; they are known to
    /// have no live shards; and they shadow only volumes that are deleted with them.
    pub(crate) fn removable(&mut self, open: Option<VolumeId>) -> Vec<VolumeId> {
        let mut chosen = BTreeSet::new();
        if std::mem::take(&mut self.has_new_candidates) || open.is_some() {
            // A volume only shadows older ones, so one pass in order of ids is enough.
            for (&volume, account) in &self.accounts {
                let closed = account.sealed_length.is_some() || open == Some(volume);
                let is_empty = account.live_shards == 0 && !self.partly_read.contains(&volume);
                if closed && is_empty && account.shadowed_volumes.is_subset(&chosen) {
                    chosen.insert(volume);
                }
            }
        }
        Vec::from_iter(chosen)
    }

    /// Removes volumes that are no longer on the list of volumes.
    pub(crate) fn remove(&mut self, volumes: &[VolumeId]) {
        for volume in volumes {
            let account = self.accounts.remove(volume).unwrap_or_default();
            let length = account.sealed_length.unwrap_or_default();
            self.sealed_bytes = self.sealed_bytes - (length - account.punched_bytes);
        }
        for account in self.accounts.values_mut() {
            account
                .shadowed_volumes
                .retain(|victim| !volumes.contains(victim));
        }
        self.has_new_candidates = true;
    }

    /// All accounts, in order of volumes.
    pub fn iter(&self) -> impl Iterator<Item = (VolumeId, &VolumeAccount)> {
        let accounts = self.accounts.iter();
        accounts.map(|(volume, account)| (*volume, account))
    }

    /// The account of one volume.
    pub fn get(&self, volume: VolumeId) -> Option<&VolumeAccount> {
        self.accounts.get(&volume)
    }

    /// The first sealed volume that is worth compacting, and that `may` be.
    pub(crate) fn compaction_candidate(
        &self,
        may: impl Fn(VolumeId, &VolumeAccount) -> bool,
    ) -> Option<VolumeId> {
        let mut thin = self.iter().filter(|(_, account)| {
            let sealed = account.sealed_length.is_some() && account.shadowed_volumes.is_empty();
            sealed
                && account.live_shards > 0
                && self.is_worth_compacting(account.live_bytes, account.sealed_length)
        });
        thin.find(|(volume, account)| may(*volume, account))
            .map(|(volume, _)| volume)
    }

    /// Whether a volume with this length and these live bytes is worth compacting.
    pub(crate) fn is_worth_compacting(&self, living: ByteCount, length: Option<ByteCount>) -> bool {
        let times = if self.cannot_punch_holes {
            COMPACTION_GAIN_WITHOUT_HOLES
        } else {
            COMPACTION_GAIN
        };
        living.get() * times <= length.unwrap_or_default().get()
    }

    /// Takes up to `most` dead ranges of a sealed volume, to punch holes there.
    pub(crate) fn take_unpunched_ranges(
        &mut self,
        most: usize,
    ) -> Option<(VolumeId, Vec<ByteRange>)> {
        if self.cannot_punch_holes {
            return None;
        }
        let sealed = self.accounts.iter_mut();
        let mut sealed = sealed.filter(|(_, account)| account.sealed_length.is_some());
        let (volume, account) = sealed.find_map(|(volume, account)| {
            account.release_tombstones();
            (!account.unpunched_ranges.is_empty()).then_some((volume, account))
        })?;
        Some((*volume, account.unpunched_ranges.take(most)))
    }

    /// Returns ranges that were taken but not punched.
    pub(crate) fn return_unpunched_ranges(&mut self, volume: VolumeId, ranges: &[ByteRange]) {
        if let Some(account) = self.accounts.get_mut(&volume) {
            for (at, length) in ranges {
                account.unpunched_ranges.insert(*at, *length);
            }
        }
    }

    /// Counts a punched range.
    pub(crate) fn add_punched(&mut self, volume: VolumeId, length: ByteCount) {
        if let Some(account) = self.accounts.get_mut(&volume) {
            // After a restart, old holes are punched again.
            let most = account.dead_bytes + account.tombstone_bytes;
            let punched = most.min(account.punched_bytes + length);
            self.sealed_bytes = self.sealed_bytes - (punched - account.punched_bytes);
            account.punched_bytes = punched;
        }
    }

    /// Sets the allocated length of a sealed volume's file when the disk opens. If it shows that all dead
    /// records are holes already, they are not punched again.
    pub(crate) fn load_allocated_length(&mut self, volume: VolumeId, allocated: ByteCount) {
        let Some(account) = self.accounts.get_mut(&volume) else {
            return;
        };
        let holes = account
            .sealed_length
            .unwrap_or_default()
            .get()
            .saturating_sub(allocated.get());
        let punched = (account.dead_bytes + account.tombstone_bytes).min(ByteCount::new(holes));
        self.sealed_bytes = self.sealed_bytes - punched;
        account.punched_bytes = punched;
        if punched.get() >= account.dead_bytes.get() - account.dead_bytes.get() / HOLE_OVERHEAD {
            account.unpunched_ranges = RangeSet::default();
        }
    }

    /// Remembers that the file system cannot punch holes.
    pub(crate) fn disable_punching(&mut self) {
        self.cannot_punch_holes = true;
    }

    /// Allocated bytes of all sealed volumes.
    pub(crate) fn sealed_bytes(&self) -> ByteCount {
        self.sealed_bytes
    }

    fn account_mut(&mut self, volume: VolumeId) -> &mut VolumeAccount {
        self.accounts
            .get_mut(&volume)
            .expect("every volume in the index has an account")
    }
}

/// Ranges of bytes that neither overlap nor touch. Adjacent ones are merged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RangeSet {
    /// From the start of each range to its end.
    ranges: BTreeMap<ByteOffset, ByteOffset>,
}

impl RangeSet {
    /// Adds a range that does not overlap any other.
    pub(crate) fn insert(&mut self, at: ByteOffset, length: ByteCount) {
        let (mut first, mut end) = (at, at + length);
        if let Some(next) = self.ranges.remove(&end) {
            end = next;
        }
        let before = self.ranges.range(..first).next_back();
        if let Some((&start, _)) = before.filter(|(_, end)| **end == first) {
            first = start;
        }
        self.ranges.insert(first, end);
    }

    /// Takes the first `most` ranges.
    pub(crate) fn take(&mut self, most: usize) -> Vec<(ByteOffset, ByteCount)> {
        let taken = (0..most).map_while(|_| self.ranges.pop_first());
        taken.map(|(at, end)| (at, end - at)).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// Whatever the order, the ranges cover what was added exactly once, and none touches another.
        #[test]
        fn ranges_cover_what_was_added(order in Just((0..40u64).collect::<Vec<_>>()).prop_shuffle(), some in 0..40usize) {
            let mut ranges = RangeSet::default();
            let mut expected: Vec<u64> = order[..some].to_vec();
            for block in &expected {
                ranges.insert(ByteOffset::new(block * 4096), ByteCount::new(4096));
            }
            expected.sort_unstable();
            let mut covered = Vec::new();
            let mut last = None;
            while let [(at, length)] = ranges.take(1)[..] {
                prop_assert!(last.is_none_or(|end| end < at));
                last = Some(at + length);
                covered.extend((at.get() / 4096..).take(length.as_usize() / 4096));
            }
            prop_assert!(ranges.is_empty());
            prop_assert_eq!(covered, expected);
        }
    }
}
