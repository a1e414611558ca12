//! What each disk last reported, and from that, what is lost with the disks that are away.
//!
//! No run is read: a storage server knows how many shards each of its disks has. The count for a disk that is away is
//! its last report, less the share of the slots that have moved to other disks since.

use super::absence::{Absence, absence_between};
use crate::health::checkup::disk_times::DiskTimes;
use crate::health::checkup::gateways::GatewayRoll;
use crate::health::checkup::job_reports::JobReports;
use crate::health::checkup::troubles::ComplaintBoard;
use crate::server::MetadataServer;
use metadata_state::tables::{DISK_CONTENTS, DiskContentRow};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;
use types::wire::checkup::Part;
use types::wire::metadata::MetadataError;
use types::wire::redundancy::{DiskContent, DiskLoss};
use types::wire::row_cache::RowCacheState;
use types::wire::upkeep::{ClusterHealth, DiskCapacityReport};
use types::{ByteCount, DiskId, NodeId};

/// Further absences are dropped until these are in the rows.
const MAX_UNRECORDED: usize = 10_000;

/// What this server has noticed since it leads.
#[derive(Debug, Default)]
pub(crate) struct Sightings {
    pub(crate) disks: BTreeMap<DiskId, Sighting>,
    pub(crate) silent_members: Vec<NodeId>,
    /// Those that operators should know about.
    pub(crate) row_caches: Vec<(NodeId, RowCacheState)>,
    pub(crate) gateways: GatewayRoll,
    pub(crate) complaints: ComplaintBoard,
    pub(crate) disk_times: DiskTimes,
    pub(crate) jobs: JobReports,
    /// Absences that have ended, and are not in the rows yet.
    pub(crate) interruptions: Vec<(Part, Absence)>,
}

impl Sightings {
    /// A gateway reads this disk, although the disk does not report. It stays as it has last reported.
    pub(crate) fn note_readable(&mut self, disk: DiskId) {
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

    pub(crate) fn note_interruption(&mut self, part: Part, absence: Option<Absence>) {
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
    /// `None` from earlier builds.
    pub(crate) held: Option<DiskContentRow>,
    pub(crate) is_full: bool,
    pub(crate) is_read_only: bool,
    open_seconds: Option<u64>,
}

impl MetadataServer {
    pub(crate) fn note_sightings(&self, notes: &[DiskCapacityReport]) {
        let placement = self.fleet.known_placement();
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

    /// Adds what is lost with these disks, and which metadata servers are away.
    pub(crate) async fn with_losses(
        &self,
        mut health: ClusterHealth,
        away: BTreeSet<DiskId>,
    ) -> Result<ClusterHealth, MetadataError> {
        health.silent_members = self.sightings.lock().silent_members.clone();
        health.row_caches = self.sightings.lock().row_caches.clone();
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
