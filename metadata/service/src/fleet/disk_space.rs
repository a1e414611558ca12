//! What storage servers last reported about their disks, and the sizes that follow from it.
//!
//! A disk reports its space every few seconds, and counts the bytes of each slot every hour. An absent disk reports
//! nothing. Its slots are as large as the other slots of their groups, so their sizes are taken from the other disks.

use super::Fleet;
use super::healing::ABSENT_AFTER;
use super::placement_index::PlacementIndex;
use messages::healing::{DiskProgress, SoleCopy};
use messages::metadata::MetadataError;
use messages::upkeep_news::{MAX_SLOT_SIZES, SlotSizes};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use tokio::time::Instant;
use types::ByteCount;
use types::id::{DiskId, GroupId};
use types::placement::Group;

#[derive(Debug, Default)]
pub(super) struct DiskSpace {
    reports: BTreeMap<DiskId, (Instant, DiskProgress)>,
    counts: HashMap<DiskId, SlotCount>,
    /// Tells storage servers this leader's memory from an earlier one.
    id: Option<u64>,
}

/// The bytes in the slots of a disk, when it last counted them.
#[derive(Debug)]
struct SlotCount {
    slots: BTreeMap<GroupId, ByteCount>,
    sum: u64,
}

/// Shards that a disk has kept from a slot that it no longer holds.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeptSlot {
    pub(super) disk: DiskId,
    pub(super) copy: SoleCopy,
}

impl Fleet {
    pub(crate) async fn note_slot_sizes(
        &self,
        disks: Vec<SlotSizes>,
    ) -> Result<u64, MetadataError> {
        super::tasks::bounded(disks.len())?;
        if let Some(long) = disks.iter().find(|disk| disk.slots.len() > MAX_SLOT_SIZES) {
            let text = format!("{} reports more than {MAX_SLOT_SIZES} slots", long.disk);
            return Err(MetadataError::Malformed(text));
        }
        let space = &mut self.disk_reports.lock().space;
        for SlotSizes { disk, slots } in disks {
            let sizes = slots.iter().map(|(_, size)| size.get());
            let sum = sizes.fold(0, u64::saturating_add);
            let slots = slots.into_iter().collect();
            space.counts.insert(disk, SlotCount { slots, sum });
        }
        Ok(*space.id.get_or_insert_with(|| self.core.log.wall_now().0))
    }

    /// A disk whose recent report says that it is more than so many percent full.
    pub(crate) fn disk_fuller_than(&self, percent: u8) -> Option<DiskId> {
        let reports = self.disk_reports.lock();
        let full = reports.space.all().find(|report| {
            let (used, free) = (u128::from(report.used.get()), u128::from(report.free.get()));
            used * 100 > (used + free) * u128::from(percent)
        });
        full.map(|report| report.disk)
    }
}

impl DiskSpace {
    pub(super) fn note(&mut self, report: DiskProgress) {
        self.reports.insert(report.disk, (Instant::now(), report));
    }

    /// A disk's report, unless it is old.
    pub(super) fn of(&self, disk: DiskId) -> Option<&DiskProgress> {
        let (at, report) = self.reports.get(&disk)?;
        (at.elapsed() < ABSENT_AFTER).then_some(report)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &DiskProgress> {
        self.reports.keys().filter_map(|disk| self.of(*disk))
    }

    pub(super) fn sole_copies(&self) -> impl Iterator<Item = KeptSlot> {
        self.all().flat_map(|report| {
            let (disk, copies) = (report.disk, report.sole_copies.iter().copied());
            copies.map(move |copy| KeptSlot { disk, copy })
        })
    }

    /// The bytes that other disks have to write until they have all slots of a disk.
    pub(super) fn bytes_left_on(&self, disk: DiskId, placement: &PlacementIndex) -> u64 {
        let left = placement.slots_of(disk).iter().map(|(group, slot)| {
            let group = &placement.groups[group];
            match group.moving.is_some_and(|moving| moving.slot == *slot) {
                true => self.bytes_left_to_move(group, placement),
                false => self.slot_bytes(group, placement),
            }
        });
        left.fold(0, u64::saturating_add)
    }

    /// The bytes that the target of a group's moving slot has yet to write.
    pub(super) fn bytes_left_to_move(&self, group: &Group, placement: &PlacementIndex) -> u64 {
        let target = group.moving.and_then(|moving| self.of(moving.to));
        let mut copied = target.iter().flat_map(|target| &target.copied);
        let copied = copied.find(|(of, _)| *of == group.id);
        let copied = copied.map_or(0, |(_, bytes)| bytes.get());
        self.slot_bytes(group, placement).saturating_sub(copied)
    }

    /// The counted bytes in a slot of each group. `None` until all these disks have counted, if they have slots.
    pub(super) fn counted_slots(
        &self,
        placement: &PlacementIndex,
        disks: &BTreeSet<DiskId>,
    ) -> Option<HashMap<GroupId, ByteCount>> {
        let mut bytes: HashMap<GroupId, ByteCount> = HashMap::new();
        for disk in disks {
            let count = self.counts.get(disk);
            if count.is_none() && !placement.slots_of(*disk).is_empty() {
                return None;
            }
            // A slot that has moved away since counts too: its new disk may not have counted it yet.
            for (group, size) in count.into_iter().flat_map(|count| &count.slots) {
                // Some slots of a group may lack shards, or were counted earlier.
                let most = bytes.entry(*group).or_default();
                *most = (*most).max(*size);
            }
        }
        Some(bytes)
    }

    /// The bytes in a slot of a group now: the counted ones, and a share of what its disks have got since.
    fn slot_bytes(&self, group: &Group, placement: &PlacementIndex) -> u64 {
        let (mut counted, mut since, mut disks) = (0, 0_u64, 0);
        for report in group.members.iter().filter_map(|it| self.of(it.disk)) {
            let count = self.counts.get(&report.disk);
            let size = count.and_then(|count| count.slots.get(&group.id));
            counted = size.map_or(counted, |size| size.get().max(counted));
            let sum = count.map_or(0, |count| count.sum);
            since = since.saturating_add(mean_bytes_beyond(sum, report, placement));
            disks += 1;
        }
        counted.saturating_add(since.checked_div(disks).unwrap_or(0))
    }
}

/// What one slot of a disk holds on average.
pub(super) fn mean_slot_bytes(report: &DiskProgress, placement: &PlacementIndex) -> u64 {
    mean_bytes_beyond(0, report, placement)
}

/// What a disk holds beyond the `counted` bytes, divided among its slots.
fn mean_bytes_beyond(counted: u64, report: &DiskProgress, placement: &PlacementIndex) -> u64 {
    let arriving = report.copied.iter().map(|(_, bytes)| bytes.get());
    let held = arriving.fold(report.used.get(), u64::saturating_sub);
    let slots = placement.slots_of(report.disk).len() as u64;
    held.saturating_sub(counted).checked_div(slots).unwrap_or(0)
}
