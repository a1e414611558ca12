//! What storage servers last reported about their disks, and the sizes that follow from it.
//!
//! An absent disk reports nothing. Its slots are as large as the other slots of their groups, so their sizes are
//! estimated from the other disks.

use super::healing::ABSENT_AFTER;
use crate::upkeep::placement_index::PlacementIndex;
use std::collections::BTreeMap;
use tokio::time::Instant;
use types::id::DiskId;
use types::placement::Group;
use types::wire::healing::{DiskProgress, SoleCopy};

#[derive(Debug, Default)]
pub(super) struct DiskSpace(BTreeMap<DiskId, (Instant, DiskProgress)>);

/// Shards that a disk has kept from a slot that it no longer holds.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeptSlot {
    pub(super) disk: DiskId,
    pub(super) copy: SoleCopy,
}

impl DiskSpace {
    pub(super) fn note(&mut self, report: DiskProgress) {
        self.0.insert(report.disk, (Instant::now(), report));
    }

    /// A disk's report, unless it is old.
    pub(super) fn of(&self, disk: DiskId) -> Option<&DiskProgress> {
        let (at, report) = self.0.get(&disk)?;
        (at.elapsed() < ABSENT_AFTER).then_some(report)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &DiskProgress> {
        self.0.keys().filter_map(|disk| self.of(*disk))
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

    fn slot_bytes(&self, group: &Group, placement: &PlacementIndex) -> u64 {
        let reports = group.members.iter().filter_map(|it| self.of(it.disk));
        let sizes = reports.map(|report| mean_slot_bytes(report, placement));
        let (sum, count) = sizes.fold((0_u64, 0), |(sum, count), size| {
            (sum.saturating_add(size), count + 1)
        });
        sum.checked_div(count).unwrap_or(0)
    }
}

/// What one slot of a disk holds on average.
pub(super) fn mean_slot_bytes(report: &DiskProgress, placement: &PlacementIndex) -> u64 {
    let arriving = report.copied.iter().map(|(_, bytes)| bytes.get());
    let held = arriving.fold(report.used.get(), u64::saturating_sub);
    let slots = placement.slots_of(report.disk).len() as u64;
    held.checked_div(slots).unwrap_or(0)
}
