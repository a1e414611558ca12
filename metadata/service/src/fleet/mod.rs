//! Disks and groups: which disk has which slots, and what storage servers must do to keep data whole.
//!
//! | files | job |
//! | --- | --- |
//! | `bootstrap.rs`, `found_disks.rs`, `server_removal.rs` | admit and remove servers and disks, lay out groups |
//! | `placement_index.rs`, `placed_reads.rs`, `table_updates.rs` | the group table in memory |
//! | `disk_reports.rs`, `disk_space.rs`, `sightings.rs` | what disks have reported |
//! | `tasks.rs`, `repair_tasks.rs`, `chunk_coverage.rs` | what storage servers pull |
//! | `slot_moves.rs`, `following.rs`, `disk_replacement.rs`, `healing/` | move slots |
//! | `health.rs`, `repair_tally.rs`, `rack_tolerance.rs` | how many more disks and racks may fail |
//! | `unreadable_*.rs`, `giving_up.rs` | what is lost |

pub(crate) mod absence;
pub(crate) mod bootstrap;
mod chunk_coverage;
mod disk_replacement;
mod disk_reports;
mod disk_space;
pub(crate) mod disks_of_servers;
mod following;
mod found_disks;
mod giving_up;
pub(crate) mod healing;
pub(crate) mod health;
mod listed_groups;
mod placed_reads;
pub(crate) mod placement_index;
pub(crate) mod rack_tolerance;
mod repair_tally;
mod repair_tasks;
mod scrubs;
mod sealed_access;
mod server_removal;
pub(crate) mod shard_inventory;
pub(crate) mod sightings;
mod slot_moves;
mod table_updates;
mod tasks;
mod unreadable_objects;
mod unreadable_uploads;
mod wanted_chunks;

use disk_reports::DiskReports;
use jobs::Schedule;
use metadata_core::Core;
use parking_lot::Mutex;
use placement_index::PlacementIndex;
use repair_tally::RepairTally;
use sealed_access::CachedAccessList;
use sightings::Sightings;
use slot_moves::SlotMoves;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Answers storage servers, and moves slots. It may lose what it remembers at any time.
pub struct Fleet {
    core: Arc<Core>,
    placement: Mutex<Arc<PlacementIndex>>,
    /// Held while the placement is read again.
    placement_reload: tokio::sync::Mutex<()>,
    /// Held while the tally is made, so that simultaneous requests read the rows only once.
    tally: Arc<tokio::sync::Mutex<Option<Arc<RepairTally>>>>,
    /// The last tally, if it took long and has repairs. So it never says that all is well.
    slow_tally: Mutex<Option<Arc<RepairTally>>>,
    disk_reports: Mutex<DiskReports>,
    /// Held while the list is read again.
    access: tokio::sync::Mutex<Option<CachedAccessList>>,
    /// Held while the slots of a lost disk move to another one.
    replacing: Arc<tokio::sync::Mutex<()>>,
    sightings: Mutex<Sightings>,
    this: Weak<Self>,
}

impl Fleet {
    pub(crate) fn start(core: &Arc<Core>) -> Arc<Self> {
        let fleet = Arc::new_cyclic(|this| Self {
            core: Arc::clone(core),
            placement: Mutex::default(),
            placement_reload: tokio::sync::Mutex::default(),
            tally: Arc::default(),
            slow_tally: Mutex::default(),
            disk_reports: Mutex::default(),
            access: tokio::sync::Mutex::default(),
            replacing: Arc::default(),
            sightings: Mutex::default(),
            this: Weak::clone(this),
        });
        let schedule = Schedule::every(Duration::from_secs(1)).pause_first();
        core.lead("moves of slots", schedule, &fleet, SlotMoves::default);
        fleet
    }

    /// For work that goes on in a task of its own.
    fn shared(&self) -> Arc<Self> {
        self.this.upgrade().expect("a fleet exists only in an Arc")
    }
}
