//! Where disks may be, which of them serve, and how often they have failed.
//!
//! A disk is identified by its stamp: disks that were swapped between folders are served all the same. If several
//! locations have the same stamp, none of them is served, except one that was already serving. Nothing here ever
//! stamps a disk.

use crate::disks::identify::{DiskSource, IdentifiedDisk, UnusableDisk};
use crate::disks::open_disk::read_errors;
use crate::disks::open_disk::{DiskHandle, OpenDisk};
use crate::disks::sysfs::Backing;
use crate::volumes::error::DiskError;
use crate::volumes::plan::AcknowledgedEnd;
use disk::DiskIo;
use messages::redundancy::DiskContent;
use messages::shard_store::{DiskReport, DiskState};
use messages::upkeep::DiskCapacityReport;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use types::DiskId;

pub(crate) struct DiskLocation {
    pub(crate) source: DiskSource,
    /// The disk that should be there, so that its absence can be reported.
    pub(crate) expected: Option<DiskId>,
    /// The disk that is served from there.
    pub(crate) serving: Option<DiskId>,
    /// Serial number of the drive under the disk that was last found there.
    pub(crate) serial: Option<String>,
    pub(crate) backing: Backing,
    /// Whether a check of the location is running. No second one starts meanwhile.
    pub(crate) is_busy: bool,
    /// This stamp was found here while the disk was served from elsewhere. So this is a copy, which may be
    /// outdated.
    copy_of: Option<DiskId>,
    /// The disk that was served from here and is not closed yet.
    closing: Weak<OpenDisk>,
}

/// Failures of a disk that served, or that did not open for writing.
#[derive(Clone, Copy)]
struct FailureHistory {
    /// Number of failures in short succession.
    times: u32,
    /// How often it has refused a test write since the last failure.
    failed_probes: u32,
    first_at: Instant,
    last_at: Instant,
    /// When it may be reopened. `None`: only after it is replaced, or the process restarts.
    retry_at: Option<Instant>,
    acknowledged_end: Option<AcknowledgedEnd>,
}

/// All locations and the disks in them.
#[derive(Default)]
pub(crate) struct DiskRegistry {
    pub(crate) locations: Vec<DiskLocation>,
    pub(crate) open_disks: BTreeMap<DiskId, Arc<DiskHandle>>,
    /// Expected disks that are not served, and why.
    pub(crate) away: BTreeMap<DiskId, DiskState>,
    /// Disks that were replaced since the storage server started.
    pub(crate) retired: BTreeSet<DiskId>,
    failures: BTreeMap<DiskId, FailureHistory>,
    /// When each disk was last stopped because of read errors.
    stopped_for_read_errors: BTreeMap<DiskId, Instant>,
}

/// Maximum wait before a disk is tried again that keeps failing, in check intervals.
const MAX_RETRY_PERIODS: u32 = 64;
/// The same for a disk that accepts writes but does not open for writing. Each attempt interrupts its reads,
/// so this is longer.
const MAX_REOPEN_PERIODS: u32 = 3600;

impl DiskLocation {
    pub(crate) fn new(source: DiskSource, expected: Option<DiskId>) -> Self {
        Self {
            source,
            expected,
            serving: None,
            serial: None,
            backing: Backing::default(),
            is_busy: false,
            copy_of: None,
            closing: Weak::new(),
        }
    }

    /// Whether the location can be searched for a disk.
    pub(crate) fn is_idle(&self) -> bool {
        self.serving.is_none() && !self.is_busy && self.closing.strong_count() == 0
    }
}

impl DiskRegistry {
    pub(crate) fn with_locations(locations: Vec<DiskLocation>) -> Self {
        Self {
            locations,
            ..Self::default()
        }
    }

    /// Selects the disks that may be served. The others are reported as absent.
    pub(crate) fn select_servable(
        &mut self,
        candidates: Vec<(usize, IdentifiedDisk)>,
    ) -> Vec<(usize, Arc<dyn DiskIo>, DiskId)> {
        let stamped = candidates
            .iter()
            .filter_map(|(_, found)| found.as_ref().ok());
        let mut seen = HashSet::new();
        let duplicates: HashSet<DiskId> = stamped
            .map(|(_, stamp)| stamp.disk)
            .filter(|disk| !seen.insert(*disk))
            .collect();
        let mut usable = Vec::new();
        for (location, candidate) in candidates {
            match candidate.and_then(|(disk, stamp)| {
                self.check_servable(location, stamp.disk, &duplicates)?;
                Ok((disk, stamp.disk))
            }) {
                Ok((_, id)) if !self.may_reopen(id) => {}
                Ok((disk, id)) => usable.push((location, disk, id)),
                Err(problem) => self.note_unusable(location, problem),
            }
        }
        usable
    }

    fn check_servable(
        &mut self,
        location: usize,
        disk: DiskId,
        duplicates: &HashSet<DiskId>,
    ) -> Result<(), UnusableDisk> {
        if duplicates.contains(&disk) {
            let why = format!("several folders are stamped as {disk}");
            self.set_away(disk, DiskState::Absent(why.clone()));
            return Err(UnusableDisk::new(why));
        }
        if self.open_disks.contains_key(&disk) {
            self.locations[location].copy_of = Some(disk);
        }
        if self.locations[location].copy_of == Some(disk) {
            let why = format!(
                "another folder with the stamp of {disk} is already served; this one may be an old copy"
            );
            return Err(UnusableDisk::new(why));
        }
        let is_expected = self
            .locations
            .iter()
            .any(|location| location.expected == Some(disk));
        if !is_expected && self.retired.contains(&disk) {
            return Err(UnusableDisk::new(format!(
                "it holds {disk}, which was replaced"
            )));
        }
        if !is_expected && self.locations[location].expected.is_some() {
            let why =
                format!("it holds {disk}, which is not expected here: it may have been replaced");
            return Err(UnusableDisk::new(why));
        }
        Ok(())
    }

    /// Records why a location has no disk.
    pub(crate) fn note_unusable(&mut self, location: usize, mut problem: UnusableDisk) {
        let Some(disk) = self.locations[location].expected else {
            if problem.empty {
                problem.why +=
                    "; to make it a new disk, start `strongroom storage` with --admit-disks once";
            }
            tracing::warn!("a configured folder has no usable disk: {}", problem.why);
            return;
        };
        if problem.empty {
            let number = disk.number();
            problem.why += &format!(
                "; mount the disk again, or put a new one in its place with `strongroom disk replace {number}`"
            );
        }
        let served = self.open_disks.contains_key(&disk);
        let known = problem.in_use && self.away.contains_key(&disk);
        if !served && !known {
            self.set_away(disk, DiskState::Absent(problem.why));
        }
    }

    /// Records why a disk is not served, and logs it if it is new.
    pub(crate) fn set_away(&mut self, disk: DiskId, state: DiskState) {
        if self.away.get(&disk) != Some(&state) {
            tracing::error!(%disk, "the disk is not served: {state:?}");
            self.away.insert(disk, state);
        }
    }

    /// State of every disk, in order of ids.
    pub(crate) fn reports(&self) -> Vec<DiskReport> {
        let away = self.away.iter();
        let away = away.map(|(disk, state)| DiskReport::unavailable(*disk, state.clone()));
        let serving = self.open_disks.values().map(|open_disk| open_disk.report());
        let mut reports: Vec<DiskReport> = away.chain(serving).collect();
        for report in &mut reports {
            self.add_location(report);
        }
        reports.sort_by_key(|report| report.disk);
        reports
    }

    /// Capacities of all readable disks, for the metadata service.
    pub(crate) fn capacity_reports(&self) -> Vec<DiskCapacityReport> {
        let open_disks = self.open_disks.values();
        let there = open_disks.filter(|open_disk| open_disk.shared().check_readable().is_ok());
        let note = |open_disk: &Arc<DiskHandle>| {
            let DiskReport {
                disk,
                state,
                used,
                free,
                full,
                shards,
                ..
            } = open_disk.report();
            let bytes = open_disk.shared().state().store.space().live;
            let serves = state == DiskState::Serving;
            let failure = self.failures.get(&disk).filter(|_| !serves);
            DiskCapacityReport {
                disk,
                capacity: serves.then(|| used + free),
                failing_seconds: failure.map(|failure| failure.first_at.elapsed().as_secs()),
                content: Some(DiskContent { shards, bytes }),
                open_seconds: Some(open_disk.opened_at.elapsed().as_secs()),
                full,
            }
        };
        there.map(note).collect()
    }

    fn add_location(&self, report: &mut DiskReport) {
        let disk = Some(report.disk);
        let serves = self
            .locations
            .iter()
            .find(|location| location.serving == disk);
        let expected = || {
            self.locations
                .iter()
                .find(|location| location.expected == disk)
        };
        if let Some(location) = serves.or_else(expected)
            && let DiskSource::Folder(folder, _) = &location.source
        {
            report.folder = Some(folder.display().to_string());
            report.serial.clone_from(&location.serial);
            report.devices.clone_from(&location.backing.devices);
            report.file_system = location.backing.file_system;
        }
    }

    /// Stops serving a failed disk. It can be reopened once it is closed. Returns `false` if it was stopped
    /// before.
    pub(crate) fn stop(&mut self, open_disk: &Arc<DiskHandle>, why: String) -> bool {
        let disk = open_disk.id();
        if !self
            .open_disks
            .get(&disk)
            .is_some_and(|known| Arc::ptr_eq(known, open_disk))
        {
            return false;
        }
        self.open_disks.remove(&disk);
        for location in &mut self.locations {
            if location.serving == Some(disk) {
                location.serving = None;
                location.closing = Arc::downgrade(open_disk.shared());
            }
        }
        let open_disk = open_disk.shared();
        if let Some(failure) = self.failures.get_mut(&disk) {
            failure.acknowledged_end = open_disk.acknowledged_end();
            if matches!(open_disk.read_failure.get(), Some(DiskError::FolderGone))
                && failure.times < 2
            {
                failure.retry_at = Some(Instant::now());
            }
        }
        self.set_away(disk, DiskState::Failed(why));
        true
    }

    /// Counts the disk's failure. Returns `false` if it has not failed, or if the failure was counted before.
    pub(crate) fn note_failure(&mut self, open_disk: &OpenDisk, every: Duration) -> bool {
        if open_disk.check_writable().is_ok()
            || open_disk.failure_counted.swap(true, Ordering::Relaxed)
        {
            return false;
        }
        let now = Instant::now();
        let before = self.failures.get(&open_disk.id);
        // A disk whose folder went away is not faulty.
        let away = matches!(open_disk.read_failure.get(), Some(DiskError::FolderGone));
        let times = before.map_or(0, |before| before.times) + u32::from(!away);
        let retry_at = match open_disk.write_failure.get() {
            Some(DiskError::Retired(_)) => None,
            _ if times < 2 => Some(now),
            Some(DiskError::NotWritable(_)) => {
                Some(now + every * (1 << times.min(12)).min(MAX_REOPEN_PERIODS))
            }
            _ => Some(now + every * backoff_periods(times - 1)),
        };
        let failure = FailureHistory {
            times,
            failed_probes: 0,
            first_at: before.map_or(now, |before| before.first_at),
            last_at: now,
            retry_at,
            acknowledged_end: open_disk.acknowledged_end(),
        };
        self.failures.insert(open_disk.id, failure);
        true
    }

    /// Postpones the next attempt, because the disk still accepts no writes.
    pub(crate) fn postpone_retry(&mut self, disk: DiskId, every: Duration) {
        if let Some(failure) = self.failures.get_mut(&disk) {
            failure.failed_probes += 1;
            failure.retry_at =
                Some(Instant::now() + every * backoff_periods(failure.failed_probes));
        }
    }

    /// Records that a disk is stopped because of read errors. Returns whether that has happened before, a
    /// short time ago.
    pub(crate) fn note_read_error_stop(&mut self, disk: DiskId) -> bool {
        let before = self.stopped_for_read_errors.insert(disk, Instant::now());
        before.is_some_and(|at| at.elapsed() < read_errors::TIME_WINDOW)
    }

    /// Where the acknowledged records of a failed disk end, if that is known.
    pub(crate) fn acknowledged_end(&self, disk: DiskId) -> Option<AcknowledgedEnd> {
        self.failures.get(&disk)?.acknowledged_end
    }

    /// Whether a disk may be opened for writing. One that keeps failing has to wait.
    pub(crate) fn may_reopen(&self, disk: DiskId) -> bool {
        let failure = self.failures.get(&disk);
        failure.is_none_or(|failure| {
            failure
                .retry_at
                .is_some_and(|retry_at| retry_at <= Instant::now())
        })
    }

    /// Forgets the failures of disks that have served long enough since.
    pub(crate) fn forget_old_failures(&mut self, every: Duration) {
        let longest = every * 2 * MAX_RETRY_PERIODS;
        let open_disks = &self.open_disks;
        let serves = |disk: &DiskId| {
            open_disks
                .get(disk)
                .is_some_and(|open_disk| open_disk.shared().check_writable().is_ok())
        };
        self.failures
            .retain(|disk, failure| !serves(disk) || failure.last_at.elapsed() < longest);
    }

    pub(crate) fn serve(&mut self, location: usize, disk: DiskId, open_disk: DiskHandle) {
        self.locations[location].serving = Some(disk);
        self.away.remove(&disk);
        self.open_disks.insert(disk, Arc::new(open_disk));
    }
}

/// Wait after this many failures, in check intervals.
fn backoff_periods(times: u32) -> u32 {
    1 << times.min(MAX_RETRY_PERIODS.ilog2())
}
