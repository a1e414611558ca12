//! The rows that healing goes by. Reading them costs a few rows, and some more for each absent disk.

use crate::fleet::placement_index::PlacementIndex;
use messages::checkup::Part;
use messages::healing::{Maintenance, MaintenanceScope, RepairPace};
use metadata_state::placement::racks::{Rack, Racks};
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    ABSENCES, DISKS, INTERRUPTIONS, Interruption, MAINTENANCE, REPAIR_PACE, REPLACEMENTS,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::id::{DiskId, NodeId};

/// What is away, and what operators have set, at one moment.
#[derive(Debug, Default)]
pub(super) struct Outages {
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
    pub(super) histories: BTreeMap<Part, Vec<Interruption>>,
}

impl Outages {
    pub(super) fn read(store: &Store, _: &PlacementIndex) -> Result<Self, StoreError> {
        let now_ms = cluster_time_ms(store)?;
        let mut outages = Self {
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
        outages.maintenance = running_maintenances(store, now_ms)?;
        outages.histories = INTERRUPTIONS
            .entries(store, &[])
            .collect::<Result<_, _>>()?;
        Ok(outages)
    }

    /// How long a disk has been absent. `None`: it is not.
    pub(super) fn away_for(&self, disk: DiskId) -> Option<Duration> {
        let since_ms = self.absent.get(&disk)?;
        Some(Duration::from_millis(self.now_ms.saturating_sub(*since_ms)))
    }

    /// The maintenance that includes a server and ends last.
    pub(super) fn maintenance_of(&self, node: NodeId, racks: &Racks) -> Option<&Maintenance> {
        let rack = rack_of(node, racks);
        let all = self.maintenance.iter();
        all.filter(|it| it.scope.covers(node, rack))
            .max_by_key(|it| it.seconds_left)
    }
}

/// Which servers are in maintenance.
#[derive(Default)]
pub(crate) struct Maintenances {
    running: Vec<Maintenance>,
    racks: Racks,
}

impl Maintenances {
    pub(crate) fn read(store: &Store) -> Result<Self, StoreError> {
        let running = running_maintenances(store, cluster_time_ms(store)?)?;
        if running.is_empty() {
            return Ok(Self::default());
        }
        Ok(Self {
            running,
            racks: Racks::read(store)?,
        })
    }

    pub(crate) fn cover(&self, node: NodeId) -> bool {
        self.scopes_of(node).next().is_some()
    }

    /// Whether the server or its rack is named. A maintenance of the whole cluster does not say which servers stop.
    pub(crate) fn single_out(&self, node: NodeId) -> bool {
        self.scopes_of(node)
            .any(|scope| *scope != MaintenanceScope::Cluster)
    }

    fn scopes_of(&self, node: NodeId) -> impl Iterator<Item = &MaintenanceScope> {
        let scopes = self.running.iter().map(|it| &it.scope);
        scopes.filter(move |scope| scope.covers(node, rack_of(node, &self.racks)))
    }
}

fn running_maintenances(store: &Store, now_ms: u64) -> Result<Vec<Maintenance>, StoreError> {
    let rows = MAINTENANCE.get(store, &())?.unwrap_or_default().into_iter();
    let running = rows
        .filter(|row| row.until_ms > now_ms)
        .map(|row| Maintenance {
            seconds_left: (row.until_ms - now_ms).div_ceil(1000),
            scope: row.scope,
        });
    Ok(running.collect())
}

fn rack_of(node: NodeId, racks: &Racks) -> Option<&str> {
    match racks.of(node) {
        Rack::Named(name) => Some(name),
        Rack::Server(_) => None,
    }
}
