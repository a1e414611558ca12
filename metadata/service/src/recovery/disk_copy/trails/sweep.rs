//! Walks over the files of all trails: replaces lost replicas, empties drained disks, and verifies some files.
//!
//! A walk grows with the trails. So it begins only when disks change or fall silent, and otherwise once an hour.

use super::super::placement::DiskMap;
use super::super::replicas::{ReplicaRepair, SilentDisks};
use super::store::files_of_each_disk;
use super::{DiskTrails, PartHolders};
use jobs::{Failure, Job, Outcome, Turn};
use messages::disk_copy::{CopyAnswer, CopyCall};
use messages::metadata::MetadataError;
use metadata_state::feature_level;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::{DiskId, NodeId};

/// Between two looks at the disks of the cluster.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_secs(5);
/// Of each second.
pub(super) const SHARE: Duration = Duration::from_millis(500);
/// Between two questions which disks answer, and between two walks while a file lacks a replica.
const PROBE_INTERVAL: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
/// Each file is verified in one hour of the week.
const HOURS_A_ROUND: u64 = 7 * 24;
/// How long one attempt to remove a disk or a server moves files.
const EVACUATION: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct TrailSweep {
    walk: Option<Walk>,
    /// What the last walk began with.
    walked: Option<Conditions>,
    probed: Option<Instant>,
    silent: SilentDisks,
}

#[derive(Clone, PartialEq, Eq)]
struct Conditions {
    fleet: Arc<DiskMap>,
    answering: BTreeSet<DiskId>,
    is_patient: bool,
    /// Since 1970.
    hour: u64,
}

#[derive(Default)]
struct Walk {
    /// The last file that was looked at.
    after: String,
    /// The parts after it that are listed, and whether further ones follow.
    listed: PartHolders,
    has_more: bool,
    answering: BTreeSet<DiskId>,
    /// Parts with too few replicas.
    lacking: u64,
}

impl Job<DiskTrails> for TrailSweep {
    async fn step(&mut self, trails: &Arc<DiskTrails>, turn: &Turn) -> Result<Outcome, Failure> {
        if !(trails
            .core
            .has_reached_level(feature_level::TRAILS_ON_DISKS))
        .await?
        {
            return Ok(Outcome::Idle);
        }
        let fleet = trails.fleet()?;
        let is_same = self.walked.as_ref().is_some_and(|it| it.fleet == fleet);
        if !is_same || self.probed.is_none_or(|at| at.elapsed() > PROBE_INTERVAL) {
            let answering = trails.list(&fleet, fleet.all(), "", "", 0).await.answering;
            trails.look_at_leaving_disks(&fleet).await;
            let now = Conditions {
                is_patient: (self.silent).are_waited_for(&fleet, &answering, &trails.core.settings),
                hour: trails.core.log.wall_now().0 / 1000 / HOUR.as_secs(),
                fleet,
                answering,
            };
            self.probed = Some(Instant::now());
            // A walk that began again at each change might never reach the last files.
            if self.walk.is_none() && self.walked.as_ref() != Some(&now) {
                (self.walk, self.walked) = (Some(Walk::new()), Some(now));
            } else if let Some(walked) = self.walked.as_mut().filter(|it| it.fleet != now.fleet) {
                // The rest of this walk goes by the new disks, and another one follows.
                (walked.fleet, walked.answering) = (now.fleet, BTreeSet::new());
            }
        }
        let (Some(walk), Some(conditions)) = (&mut self.walk, &self.walked) else {
            return Ok(Outcome::NotDue);
        };
        let Conditions {
            fleet,
            is_patient,
            hour,
            ..
        } = conditions;
        if !(walk.advance(trails, fleet, *is_patient, Some(*hour), turn.deadline())).await {
            return Ok(Outcome::More);
        }
        trails.look_at_leaving_disks(fleet).await;
        let (lacking, is_patient) = (walk.lacking, *is_patient);
        self.walk = None;
        if lacking == 0 {
            return Ok(Outcome::Idle);
        }
        if let Some(walked) = self.walked.as_mut().filter(|_| !is_patient) {
            walked.answering.clear();
        }
        Ok(Outcome::waiting(format!(
            "{lacking} files of audit trails lack a replica until more disks serve"
        )))
    }
}

impl Walk {
    fn new() -> Self {
        Self {
            has_more: true,
            ..Self::default()
        }
    }

    /// Works until the deadline. Returns whether it has reached the end. It verifies the files whose turn is `hour`.
    async fn advance(
        &mut self,
        trails: &DiskTrails,
        fleet: &DiskMap,
        is_patient: bool,
        hour: Option<u64>,
        deadline: Instant,
    ) -> bool {
        if self.listed.is_empty() && self.has_more {
            let most = files_of_each_disk(fleet);
            let listing = trails.list(fleet, fleet.all(), "", &self.after, most).await;
            (self.listed, self.answering) = (listing.parts, listing.answering);
            self.has_more = listing.last.is_some();
            self.after = listing.last.unwrap_or_default();
        }
        let repair = ReplicaRepair::new(&trails.disks, fleet, &self.answering, is_patient);
        let mut surplus = PartHolders::new();
        while let Some((name, mut holders)) = self.listed.pop_first() {
            let turn = u64::from(u16::from_be_bytes([name.digest[0], name.digest[1]]));
            if hour.is_some_and(|hour| hour % HOURS_A_ROUND == turn % HOURS_A_ROUND) {
                repair.verify(&name, &mut holders).await;
            }
            let mut kept = holders.clone();
            // If no disk gives it, its server has removed it since the listing, or `audit verify` will miss it.
            if repair.mend(&name, &mut kept).await {
                self.lacking += u64::from(fleet.spread(&kept)[0] < fleet.replicas());
                holders.retain(|disk| !kept.contains(disk));
                surplus.insert(name, holders);
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        trails.remove_replicas(fleet, surplus).await;
        self.listed.is_empty() && !self.has_more
    }
}

impl DiskTrails {
    /// Moves the trails off the disks that are about to be removed: one disk, or those of a server. Unlike the metadata's
    /// copy, they could not be written again.
    ///
    /// # Errors
    /// `DisksUnchanged`: a disk still has some, or fell silent while it may have had a last replica.
    pub(crate) async fn evacuate(
        &self,
        is_removed: impl Fn(DiskId, NodeId) -> bool,
    ) -> Result<(), MetadataError> {
        let unavailable = |error: std::io::Error| MetadataError::Unavailable(error.to_string());
        let mut fleet = DiskMap::clone(&*self.read_fleet().map_err(unavailable)?);
        let mut leaving = Vec::new();
        for (id, disk) in fleet
            .disks
            .iter_mut()
            .filter(|(id, it)| is_removed(**id, it.node))
        {
            if disk.has_slots {
                // The removal is refused for that.
                return Ok(());
            }
            disk.is_leaving = true;
            leaving.push(*id);
        }
        let (mut walk, deadline) = (Walk::new(), Instant::now() + EVACUATION);
        let mut is_over = false;
        loop {
            let (unemptied, answering) = self.look_at_leaving_disks(&fleet).await;
            let silent = Vec::from_iter(&unemptied - &answering);
            let is_needed = fleet.replicas() <= silent.len();
            let mut left = leaving.iter().filter(|disk| unemptied.contains(disk));
            let Some(disk) = left.find(|disk| is_needed || answering.contains(disk)) else {
                return Ok(());
            };
            if is_over || Instant::now() >= deadline {
                return Err(MetadataError::DisksUnchanged(format!(
                    "{disk} still has files of the audit trails. They move while it serves and other disks take them: \
                     repeat the command then"
                )));
            }
            is_over = walk.advance(self, &fleet, false, None, deadline).await;
        }
    }

    /// Returns the leaving disks that had files when they last answered, and those that answer now.
    async fn look_at_leaving_disks(&self, fleet: &DiskMap) -> (BTreeSet<DiskId>, BTreeSet<DiskId>) {
        let is_leaving = |disk: &DiskId| fleet.disks.get(disk).is_some_and(|it| it.is_leaving);
        let call = CopyCall::ListTrails {
            prefix: String::new(),
            after: String::new(),
            most: 0,
        };
        let leaving = Vec::from_iter(fleet.all().filter(is_leaving));
        let answers = self.disks.call_each(fleet, &leaving, &call).await;
        let (mut unemptied, mut answering) = (self.unemptied.lock(), BTreeSet::new());
        unemptied.retain(is_leaving);
        for (disk, answer) in answers {
            if let Ok(CopyAnswer::TrailParts(_, has_files)) = answer {
                answering.insert(disk);
                match has_files {
                    true => unemptied.insert(disk),
                    false => unemptied.remove(&disk),
                };
            }
        }
        (unemptied.clone(), answering)
    }
}
