//! What a server remembers about disks and groups. It may lose it at any time.

use super::disk_reports::DiskReports;
use super::placement_index::PlacementIndex;
use super::repair_tally::RepairTally;
use metadata_state::restore::access_list::AccessHolders;
use metadata_state::restore::noted_buckets::SettingDocuments;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::DiskId;

#[derive(Default)]
pub(crate) struct FleetMemory {
    pub(super) placement: Mutex<Arc<PlacementIndex>>,
    /// Held while the placement is read again.
    pub(super) placement_reload: tokio::sync::Mutex<()>,
    /// Held while the tally is made, so that simultaneous requests read the rows only once.
    pub(super) tally: Arc<tokio::sync::Mutex<Option<Arc<RepairTally>>>>,
    pub(super) disk_reports: Mutex<DiskReports>,
    /// Held while the list is read again.
    pub(super) access: tokio::sync::Mutex<Option<CachedAccessList>>,
    /// Held while the slots of a lost disk move to another one.
    pub(super) replacing: Arc<tokio::sync::Mutex<()>>,
}

/// The list of who has access, at the last read.
#[derive(Debug)]
pub(super) struct CachedAccessList {
    pub(super) who: AccessHolders,
    /// Kept so that each document is opened once.
    pub(super) documents: Arc<SettingDocuments>,
    pub(super) version: u64,
    /// The ring key under which it was sealed. A list under an erased one opens nowhere.
    pub(super) ring: u32,
    pub(super) read: Instant,
    pub(super) took: Duration,
}

impl FleetMemory {
    /// As it was last read.
    pub(crate) fn known_placement(&self) -> Arc<PlacementIndex> {
        self.placement.lock().clone()
    }

    /// A gateway has read from the disk.
    pub(crate) fn note_readable(&self, disk: DiskId) {
        self.disk_reports.lock().note_readable(disk);
    }

    pub(crate) fn last_reported(&self, disk: DiskId) -> Option<Instant> {
        self.disk_reports.lock().last_reported(disk)
    }
}
