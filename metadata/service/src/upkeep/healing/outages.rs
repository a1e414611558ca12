//! The rows that healing goes by. Reading them costs a few rows, and some more for each absent disk.

use crate::upkeep::placement_index::PlacementIndex;
use metadata_state::feature_level;
use metadata_state::placement::racks::{Rack, Racks};
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{ABSENCES, DISKS, MAINTENANCE, REPAIR_PACE, REPLACEMENTS};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::id::{DiskId, NodeId};
use types::wire::healing::{Maintenance, RepairPace};

/// What is away, and what operators have set, at one moment.
#[derive(Debug, Default)]
pub(super) struct Outages {
    /// Whether the feature level allows healing.
    pub(super) may_heal: bool,
    /// Cluster time.
    pub(super) now_ms: u64,
    /// Absent disks, and the cluster time since which they are.
    pub(super) absent: BTreeMap<DiskId, u64>,
    /// Those of them that have a successor.
    pub(super) replaced: BTreeSet<DiskId>,
    /// Disks that were absent, and have left the cluster.
    pub(super) removed: Vec<DiskId>,
    /// Only those that have not ended.
    pub(super) maintenance: Vec<Maintenance>,
    pub(super) pace: RepairPace,
}

impl Outages {
    pub(super) fn read(store: &Store, _: &PlacementIndex) -> Result<Self, StoreError> {
        let now_ms = cluster_time_ms(store)?;
        let mut outages = Self {
            may_heal: feature_level::of_cluster(store)? >= feature_level::HEALING,
            now_ms,
            pace: REPAIR_PACE.get(store, &())?.unwrap_or_default(),
            ..Self::default()
        };
        for row in ABSENCES.entries(store, &[]) {
            let (disk, row) = row?;
            if !DISKS.contains(store, &disk)? {
                outages.removed.push(disk);
                continue;
            }
            outages.absent.insert(disk, row.since_ms);
            if REPLACEMENTS.contains(store, &disk)? {
                outages.replaced.insert(disk);
            }
        }
        for row in MAINTENANCE.get(store, &())?.unwrap_or_default() {
            if row.until_ms > now_ms {
                outages.maintenance.push(Maintenance {
                    scope: row.scope,
                    seconds_left: (row.until_ms - now_ms).div_ceil(1000),
                });
            }
        }
        Ok(outages)
    }

    /// How long a disk has been absent. `None`: it is not.
    pub(super) fn away_for(&self, disk: DiskId) -> Option<Duration> {
        let since_ms = self.absent.get(&disk)?;
        Some(Duration::from_millis(self.now_ms.saturating_sub(*since_ms)))
    }

    /// The maintenance that includes a server and ends last.
    pub(super) fn maintenance_of(&self, node: NodeId, racks: &Racks) -> Option<&Maintenance> {
        let rack = match racks.of(node) {
            Rack::Named(name) => Some(name),
            Rack::Server(_) => None,
        };
        let all = self.maintenance.iter();
        all.filter(|it| it.scope.covers(node, rack))
            .max_by_key(|it| it.seconds_left)
    }
}
