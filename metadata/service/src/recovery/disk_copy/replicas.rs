//! Gives a file its replicas again after a disk was lost, drained or added. For both sweeps.

use super::disks::CopyDisks;
use super::placement::DiskMap;
use messages::disk_copy::{CopyError, KeptName};
use metadata_core::KnownSettings;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use types::DiskId;
use types::cluster_settings::Setting;

/// How long a silent disk is waited for if healing is off.
const DEFAULT_PATIENCE: Duration = Duration::from_secs(900);

/// Since when disks with slots have not answered.
#[derive(Default)]
pub(super) struct SilentDisks(BTreeMap<DiskId, Instant>);

impl SilentDisks {
    /// Whether a disk is silent, and none has been for as long as healing waits.
    pub(super) fn are_waited_for(
        &mut self,
        fleet: &DiskMap,
        answering: &BTreeSet<DiskId>,
        settings: &KnownSettings,
    ) -> bool {
        let silent = fleet.voting().into_iter();
        let silent = silent.filter(|disk| !answering.contains(disk));
        let since = |disk| *self.0.get(&disk).unwrap_or(&Instant::now());
        self.0 = silent.map(|disk| (disk, since(disk))).collect();
        let patience = settings.number(Setting::HEAL_AFTER);
        let patience = patience.map_or(DEFAULT_PATIENCE, Duration::from_secs);
        let longest = self.0.values().min();
        longest.is_some_and(|since| since.elapsed() < patience)
    }
}

/// Knows how well a file can be spread over the disks that have answered.
pub(super) struct ReplicaRepair<'a> {
    disks: &'a CopyDisks,
    fleet: &'a DiskMap,
    best: [usize; 3],
    is_patient: bool,
}

impl<'a> ReplicaRepair<'a> {
    /// `is_patient`: a disk that is back within minutes still has its files.
    pub(super) fn new(
        disks: &'a CopyDisks,
        fleet: &'a DiskMap,
        answering: &BTreeSet<DiskId>,
        is_patient: bool,
    ) -> Self {
        let usable = &disks.usable(fleet) & answering;
        Self {
            best: fleet.spread(&fleet.choose(&[0; 32], &usable, &[])),
            disks,
            fleet,
            is_patient,
        }
    }

    /// Has the disks read a file. A disk whose file is damaged no longer counts as its holder.
    pub(super) async fn verify(&self, name: &impl KeptName, holders: &mut Vec<DiskId>) {
        for disk in holders.clone() {
            if self.disks.call(self.fleet, disk, &name.verify()).await == Err(CopyError::Missing) {
                holders.retain(|other| *other != disk);
            }
        }
    }

    /// Writes the replicas that a file lacks. `holders` become the disks that should keep it. Returns false if none of
    /// them gives the file.
    pub(super) async fn mend(&self, name: &impl KeptName, holders: &mut Vec<DiskId>) -> bool {
        let spread = self.fleet.spread(holders);
        let is_well = spread[0] == self.fleet.replicas()
            && (spread.iter().zip(self.best)).all(|(has, best)| *has >= best);
        if holders.len() == spread[0] && (is_well || self.is_patient && spread[0] > 1) {
            return true;
        }
        if self.best[0] < self.fleet.replicas() {
            // Too few disks serve, so reading it would not help.
            return !holders.is_empty();
        }
        let Some(file) = self.disks.read(self.fleet, name, holders).await else {
            return false;
        };
        let kept = self
            .disks
            .replicate(self.fleet, name, &file, holders.clone());
        if let Ok(kept) = kept.await {
            *holders = kept;
        }
        true
    }
}
