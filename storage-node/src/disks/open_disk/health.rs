//! Health of one disk: serving, failed or stalled. Also when it was last compared with the metadata.

use crate::disks::open_disk::OpenDisk;
use messages::shard_store::{DiskState, ReadError};
use parking_lot::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// Since when an operation is running.
#[derive(Default)]
pub(crate) struct Watchdog(Mutex<Option<Instant>>);

impl Watchdog {
    /// Marks the start. Returns `false` if an operation is already running.
    pub(crate) fn begin(&self) -> bool {
        let mut since = self.0.lock();
        let idle = since.is_none();
        since.get_or_insert_with(Instant::now);
        idle
    }

    /// Marks the end.
    fn end(&self) {
        *self.0.lock() = None;
    }

    /// How long the operation has been running. Zero if none is.
    pub(crate) fn elapsed(&self) -> Duration {
        self.0
            .lock()
            .map_or(Duration::ZERO, |since| since.elapsed())
    }
}

/// When a disk was last compared with the metadata since it began to serve, and whether the metadata service
/// knows the result.
#[derive(Default)]
pub(crate) struct ReconcileStatus(Mutex<(Option<Instant>, bool)>);

impl ReconcileStatus {
    /// Whether another comparison is due.
    pub(crate) fn is_due(&self, every: Duration) -> bool {
        let (last, _) = *self.0.lock();
        last.is_none_or(|at| at.elapsed() >= every)
    }

    /// Makes a comparison due now.
    pub(crate) fn request(&self) {
        self.0.lock().0 = None;
    }

    pub(crate) fn mark_done(&self) {
        self.0.lock().0 = Some(Instant::now());
    }

    /// Marks the findings as reported. Does nothing before the first comparison.
    pub(crate) fn mark_reported(&self) {
        let mut comparison = self.0.lock();
        comparison.1 = comparison.0.is_some();
    }

    pub(crate) fn is_reported(&self) -> bool {
        self.0.lock().1
    }

    /// Forgets the last comparison. A disk that serves again may lack what was written meanwhile.
    fn reset(&self) {
        *self.0.lock() = (None, false);
    }
}

impl OpenDisk {
    /// Serving, failed or stalled. A failed disk may still be readable.
    pub(crate) fn condition(&self) -> DiskState {
        if let Some(why) = self.read_failure.get() {
            return DiskState::Failed(why.to_string());
        }
        match (&*self.stalled.lock(), self.write_failure.get()) {
            (Some(_), _) => DiskState::Stalled("a call to it does not return".to_owned()),
            (None, Some(why)) => DiskState::Failed(why.to_string()),
            (None, None) => DiskState::Serving,
        }
    }

    /// Why the disk must be closed, if it must: it cannot be read, or it accepts writes again and can be
    /// reopened.
    pub(crate) fn close_reason(&self) -> Option<String> {
        let recovered = self.recovered.load(Ordering::Relaxed);
        let failed = self.write_failure.get().filter(|_| recovered);
        self.read_failure.get().or(failed).map(ToString::to_string)
    }

    /// Whether the disk answers reads.
    pub(crate) fn check_readable(&self) -> Result<(), ReadError> {
        match self.read_failure.get().is_none() && self.stalled.lock().is_none() {
            true => Ok(()),
            false => Err(ReadError::DiskUnavailable { disk: self.id }),
        }
    }

    /// Marks the disk as stalled if a call to it has not returned for this long. Returns whether that has changed since
    /// the last check.
    pub(crate) fn update_stall(&self, patience: Duration) -> bool {
        self.judge_stall(&mut self.stalled.lock(), patience);
        self.has_stall_changed.swap(false, Ordering::Relaxed)
    }

    /// Ends a call that a watchdog has timed. A stall ends with it, so that no request is refused until the next check.
    pub(crate) fn end_call(&self, watchdog: &Watchdog) {
        watchdog.end();
        let mut stalled = self.stalled.lock();
        if let Some(patience) = *stalled {
            self.judge_stall(&mut stalled, patience);
        }
    }

    fn judge_stall(&self, stalled: &mut Option<Duration>, patience: Duration) {
        let since = self
            .writer_watchdog
            .elapsed()
            .max(self.check_watchdog.elapsed());
        match (stalled.is_some(), since >= patience) {
            (false, true) => {
                tracing::error!(disk = %self.id, "the disk is stalled: a call has not returned for {since:?}");
                *stalled = Some(patience);
            }
            (true, false) => {
                self.reconciliation.reset();
                tracing::info!(disk = %self.id, "the disk answers again, and serves");
                *stalled = None;
            }
            _ => return,
        }
        self.has_stall_changed.store(true, Ordering::Relaxed);
    }
}
