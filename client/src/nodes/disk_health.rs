//! Which disks did not serve lately, as far as this gateway noticed.
//!
//! A disk that was unavailable or did not answer in time counts as unhealthy for some seconds. That only affects which
//! group takes a chunk, how long a chunk waits for its last shards, the order of reads, and what is checked before the
//! first byte of a download. A shard never counts as lost because of it.

use parking_lot::RwLock;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;
use types::id::DiskId;
use types::placement::Group;

/// How long other disks are preferred to one that was unavailable.
const UNHEALTHY_FOR: Duration = Duration::from_secs(5);
/// The same for a disk that was late for the first time. It may only have been slow for a moment, and it misses
/// everything that is written meanwhile.
const LATE_FOR: Duration = Duration::from_secs(1);

/// What a disk is needed for. A full disk can still be read, and one with read errors may still be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskUse {
    Write,
    Read,
}

/// The disks that did not serve when they were last needed.
#[derive(Debug, Default)]
pub(crate) struct DiskHealth([RwLock<HashMap<DiskId, UnhealthyDisk>>; 2]);

/// A disk that did not serve.
#[derive(Clone, Copy, Debug)]
struct UnhealthyDisk {
    /// Other disks are preferred until then.
    until: Instant,
    /// Whether it refused, or was late more than once. Then it was probably not just slow for a moment.
    suspect: bool,
    /// Whether its last answer was that its shards have filled it.
    filled: bool,
}

impl DiskHealth {
    fn of(&self, purpose: DiskUse) -> &RwLock<HashMap<DiskId, UnhealthyDisk>> {
        &self.0[purpose as usize]
    }

    /// Notes that a disk did not serve.
    pub(crate) fn mark_unhealthy(&self, disk: DiskId, purpose: DiskUse) {
        let unhealthy = UnhealthyDisk {
            until: Instant::now() + UNHEALTHY_FOR,
            suspect: true,
            filled: false,
        };
        self.of(purpose).write().insert(disk, unhealthy);
    }

    /// Notes that a disk has refused a shard because its shards have filled it.
    pub(crate) fn mark_filled(&self, disk: DiskId) {
        let filled = UnhealthyDisk {
            until: Instant::now() + UNHEALTHY_FOR,
            suspect: true,
            filled: true,
        };
        self.of(DiskUse::Write).write().insert(disk, filled);
    }

    /// Whether that was the disk's last answer.
    pub(crate) fn was_filled(&self, disk: DiskId) -> bool {
        self.of(DiskUse::Write)
            .read()
            .get(&disk)
            .is_some_and(|unhealthy| unhealthy.filled)
    }

    /// Notes that a disk did not answer in time a request that was `sent` then. If it was already unhealthy at that
    /// time, nothing waited for it properly; so this changes nothing, and soon something waits for it again.
    pub(crate) fn mark_late(&self, disk: DiskId, purpose: DiskUse, sent: Instant) {
        let mut disks = self.of(purpose).write();
        let before = disks.get(&disk).copied();
        if before.is_some_and(|before| sent < before.until) {
            return;
        }
        let again = before.is_some();
        let time = if again { UNHEALTHY_FOR } else { LATE_FOR };
        let late = UnhealthyDisk {
            until: Instant::now() + time,
            suspect: again,
            filled: false,
        };
        disks.insert(disk, late);
    }

    /// Notes that a disk served.
    pub(crate) fn mark_healthy(&self, disk: DiskId, purpose: DiskUse) {
        if !self.served_last_time(disk, purpose) {
            self.of(purpose).write().remove(&disk);
        }
    }

    /// Whether a disk did not serve a moment ago.
    pub(crate) fn is_unhealthy(&self, disk: DiskId, purpose: DiskUse) -> bool {
        let disks = self.of(purpose).read();
        disks
            .get(&disk)
            .is_some_and(|unhealthy| Instant::now() < unhealthy.until)
    }

    /// Whether a disk did not serve when it was last needed, however long ago that was.
    pub(crate) fn is_suspect(&self, disk: DiskId, purpose: DiskUse) -> bool {
        let disks = self.of(purpose).read();
        disks.get(&disk).is_some_and(|unhealthy| unhealthy.suspect)
    }

    /// Whether a disk served in time when it was last needed.
    pub(crate) fn served_last_time(&self, disk: DiskId, purpose: DiskUse) -> bool {
        !self.of(purpose).read().contains_key(&disk)
    }

    /// Whether any disk did not serve a moment ago.
    pub(crate) fn any_unhealthy(&self, purpose: DiskUse) -> bool {
        let now = Instant::now();
        let disks = self.of(purpose).read();
        disks.values().any(|unhealthy| now < unhealthy.until)
    }

    /// The suspect disks of a group, for writes.
    pub(super) fn suspects_of(&self, group: &Group) -> Vec<DiskId> {
        let disks = self.of(DiskUse::Write).read();
        let members = group.members.iter().map(|member| member.disk);
        members
            .filter(|disk| disks.get(disk).is_some_and(|unhealthy| unhealthy.suspect))
            .collect()
    }
}
