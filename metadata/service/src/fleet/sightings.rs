//! What each disk last reported, and from that, what is lost with the disks that are away.
//!
//! No run is read: a storage server knows how many shards each of its disks has. The count for a disk that is away is
//! its last report, less the share of the slots that have moved to other disks since.

use super::Fleet;
use super::absence::{Absence, absence_between};
use messages::checkup::Part;
use messages::metadata::MetadataError;
use messages::redundancy::{DiskContent, DiskLoss};
use messages::upkeep::{ClusterHealth, DiskCapacityReport};
use metadata_state::tables::{DISK_CONTENTS, DiskContentRow};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;
use types::{ByteCount, DiskId};

/// Further absences are dropped until these are in the rows.
const MAX_UNRECORDED: usize = 10_000;

/// What this server has noticed since it leads.
#[derive(Debug, Default)]
pub(super) struct Sightings {
    disks: BTreeMap<DiskId, Sighting>,
    /// Absences that have ended, and are not in the rows yet.
    pub(super) interruptions: Vec<(Part, Absence)>,
}

impl Sightings {
    /// A gateway reads this disk, although the disk does not report. It stays as it has last reported.
    fn note_readable(&mut self, disk: DiskId) {
        let unknown = Sighting {
            at: Instant::now(),
            held: None,
            is_full: false,
            is_read_only: false,
            open_seconds: None,
        };
        let sighting = self.disks.entry(disk).or_insert(unknown);
        (sighting.at, sighting.open_seconds) = (unknown.at, None);
    }

    fn note_interruption(&mut self, part: Part, absence: Option<Absence>) {
        if self.interruptions.len() < MAX_UNRECORDED {
            self.interruptions
                .extend(absence.map(|absence| (part, absence)));
        }
    }
}

/// The last report of a disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sighting {
    pub(crate) at: Instant,
    /// `None`: the report does not say.
    pub(crate) held: Option<DiskContentRow>,
    pub(crate) is_full: bool,
    pub(crate) is_read_only: bool,
    open_seconds: Option<u64>,
}

impl Fleet {
    pub(super) fn note_sightings(&self, notes: &[DiskCapacityReport]) {
        let placement = self.known_placement();
        let mut sightings = self.sightings.lock();
        for note in notes {
            let slots = placement.slots_of(note.disk).len() as u64;
            let sighting = Sighting {
                at: Instant::now(),
                held: note
                    .content
                    .map(|content| DiskContentRow { content, slots }),
                is_full: note.full,
                is_read_only: note.failing_seconds.is_some(),
                open_seconds: note.open_seconds,
            };
            if let Some(last) = sightings.disks.insert(note.disk, sighting) {
                let absence = absence_between(
                    (last.at, last.open_seconds),
                    (sighting.at, note.open_seconds),
                );
                sightings.note_interruption(Part::Disk(note.disk), absence);
            }
        }
    }

    /// Counts an absence towards flapping.
    pub(crate) fn note_interruption(&self, part: Part, absence: Option<Absence>) {
        self.sightings.lock().note_interruption(part, absence);
    }

    /// The last report of each disk that `is_kept`. The others are forgotten.
    pub(crate) fn retain_sightings(
        &self,
        is_kept: impl Fn(DiskId, &Sighting) -> bool,
    ) -> BTreeMap<DiskId, Sighting> {
        let disks = &mut self.sightings.lock().disks;
        disks.retain(|disk, seen| is_kept(*disk, seen));
        disks.clone()
    }

    /// For when this server ceases to lead.
    pub(crate) fn forget_sightings(&self) {
        *self.sightings.lock() = Sightings::default();
    }

    /// Adds what is lost with these disks.
    pub(crate) async fn with_losses(
        &self,
        mut health: ClusterHealth,
        away: BTreeSet<DiskId>,
    ) -> Result<ClusterHealth, MetadataError> {
        if away.is_empty() {
            return Ok(health);
        }
        let (mut reported, mut others) = (BTreeMap::new(), None::<DiskContentRow>);
        for (disk, sighting) in &self.sightings.lock().disks {
            match sighting.held {
                Some(held) if away.contains(disk) => drop(reported.insert(*disk, held)),
                Some(held) => others = Some(sum(others.unwrap_or_default(), held)),
                None => {}
            }
        }
        let losses = self.read_placed(move |store, placement| {
            let loss = |disk: DiskId| {
                let last = reported.get(&disk).copied();
                let last = last.or(DISK_CONTENTS.get(store, &disk)?);
                let slots = placement.slots_of(disk).len() as u64;
                let content = lost_content(last, others, slots);
                Ok(DiskLoss {
                    disk,
                    slots,
                    content,
                })
            };
            away.into_iter().map(loss).collect()
        });
        health.away = losses.await?;
        Ok(health)
    }

    /// A gateway has read from the disk.
    pub(crate) fn note_readable(&self, disk: DiskId) {
        self.disk_reports.lock().note_readable(disk);
        self.sightings.lock().note_readable(disk);
    }

    pub(crate) fn last_reported(&self, disk: DiskId) -> Option<Instant> {
        self.disk_reports.lock().last_reported(disk)
    }
}

/// What a disk's remaining `slots` hold. If the disk never reported a shard, that is estimated from the `others`.
fn lost_content(
    last: Option<DiskContentRow>,
    others: Option<DiskContentRow>,
    slots: u64,
) -> Option<DiskContent> {
    match (last, others) {
        _ if slots == 0 => Some(DiskContent::default()),
        // Slots that it got after its report are empty, or their shards are repair tasks.
        (Some(last), _) if last.content.shards > 0 => {
            Some(share(last.content, slots, last.slots.max(slots)))
        }
        (_, Some(others)) if others.slots > 0 => Some(share(others.content, slots, others.slots)),
        (last, _) => last.map(|last| last.content),
    }
}

fn share(content: DiskContent, part: u64, all: u64) -> DiskContent {
    let of = |count: u64| {
        let share = (u128::from(count) * u128::from(part)).div_ceil(u128::from(all));
        u64::try_from(share).unwrap_or(u64::MAX)
    };
    DiskContent {
        shards: of(content.shards),
        bytes: ByteCount::new(of(content.bytes.get())),
    }
}

fn sum(one: DiskContentRow, other: DiskContentRow) -> DiskContentRow {
    DiskContentRow {
        content: one.content.plus(other.content),
        slots: one.slots + other.slots,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The loss falls as slots move away. A disk without a report is estimated from the others, and never as empty.
    #[test]
    fn the_loss_follows_the_slots() {
        let held = |shards, slots| {
            let bytes = ByteCount::new(1000 * shards);
            let content = DiskContent { shards, bytes };
            Some(DiskContentRow { content, slots })
        };
        for (last, others, slots, expected) in [
            (held(250, 100), held(9, 9), 100, Some(250)),
            (held(250, 100), None, 40, Some(100)),
            (held(250, 100), None, 120, Some(250)),
            (held(250, 0), None, 100, Some(250)),
            (None, None, 0, Some(0)),
            (None, held(1500, 500), 100, Some(300)),
            (held(0, 100), held(1500, 500), 100, Some(300)),
            (held(0, 100), None, 100, Some(0)),
            (None, None, 100, None),
        ] {
            let expected = expected.and_then(|shards| held(shards, 0));
            let found = lost_content(last, others, slots);
            assert_eq!(
                found,
                expected.map(|row| row.content),
                "{last:?} {others:?} {slots}"
            );
        }
    }
}
