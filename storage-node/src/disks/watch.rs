//! Checks disks once a second: whether serving ones still have their folder, stamp and files, and answer; and
//! whether others can be served again.
//!
//! ```text
//! absent --own stamp, opens--> serving --folder or files are gone--> failed --closed--> absent
//!                              serving --a call hangs--> stalled --it returns--> serving
//!                              serving --a write or sync fails--> read-only --accepts writes again, closed--> absent
//! ```
//!
//! Each disk is checked by a task of its own, and no second check starts before the first has returned. So a disk
//! that hangs does not delay others.
//!
//! A failed disk is closed before it is reopened. Records that it had not acknowledged are truncated then. A disk
//! that keeps failing is tried less and less often, but not one whose folder goes and comes back. Until then it can
//! be read, if possible. A test file tells whether it accepts writes again (`stamp::probe_write`).

use crate::disks::drive::latency;
use crate::disks::drive::latency::{IoKind, LatencySample};
use crate::disks::drive::{Drive, DriveHandle};
use crate::disks::drive::{disk_metrics, unlinked};
use crate::disks::manager::DiskManager;
use crate::format::stamp;
use crate::volumes::error::DriveError;
use disk::descriptors;
use futures::future::join_all;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval, timeout};
use types::{ClusterId, DiskId};

/// The task that checks the disks. It ends when this is dropped.
pub(crate) struct DiskWatcher(JoinHandle<()>);

impl DiskWatcher {
    pub(crate) fn start(manager: Arc<DiskManager>) -> Self {
        Self(tokio::spawn(async move {
            let mut ticks = interval(manager.watch.interval);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks.tick().await;
            loop {
                ticks.tick().await;
                manager.check_disks().await;
            }
        }))
    }

    /// Ends the task. When this returns, it holds no disk any more.
    pub(crate) async fn stop(mut self) {
        self.0.abort();
        let _aborted = (&mut self.0).await;
    }
}

impl Drop for DiskWatcher {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl DiskManager {
    /// Checks all disks once. This takes two intervals at most, even if disks hang.
    pub(crate) async fn check_disks(self: &Arc<Self>) {
        let serving: Vec<_> = self.disks().drives.values().map(Arc::clone).collect();
        serving
            .iter()
            .for_each(|drive| self.spawn_drive_check(drive));
        let checked = serving.iter().map(|drive| drive.wait_for_checks());
        let _some_hang = timeout(self.watch.interval, join_all(checked)).await;
        update_slow_disks(&serving);
        let mut changed = false;
        for drive in serving {
            disk_metrics::record_space(drive.id(), drive.drive().state().store.space());
            changed |= drive.drive().update_stall(self.watch.stall_timeout);
            changed |= self
                .disks_mut()
                .note_failure(drive.drive(), self.watch.interval);
            if let Some(why) = drive.drive().close_reason() {
                changed |= self.disks_mut().stop(&drive, why);
                tokio::spawn(async move { drive.shutdown().await });
            }
        }
        if changed {
            self.notify_change();
        }
        let _some_hang = timeout(self.watch.interval, self.run_discovery()).await;
        self.disks()
            .reports()
            .iter()
            .for_each(disk_metrics::record_report);
        disk::free_idle_buffers();
    }

    /// Starts a check of one disk, unless the last one still runs.
    fn spawn_drive_check(self: &Arc<Self>, drive: &Arc<DriveHandle>) {
        let own = (self.cluster, drive.id());
        drive.spawn_check(|drive| {
            let manager = Arc::clone(self);
            async move {
                let found = check_presence(drive.drive(), own).await;
                if found.is_ok() {
                    manager.probe_recovery(drive.drive()).await;
                }
                drive.drive().check_watchdog.end();
                match (found, drive.drive().read_errors.stop_reason()) {
                    (Err(why), _) => drive.drive().fail(why),
                    // It is read-only already.
                    (Ok(()), _) if drive.drive().check_writable().is_err() => {}
                    (Ok(()), Some(why)) => {
                        let again = manager.disks_mut().note_read_error_stop(drive.id());
                        let why = match again {
                            true => DriveError::Retired(why),
                            false => DriveError::TooManyReadErrors(why),
                        };
                        drive.drive().fail(why);
                    }
                    (Ok(()), None) => {
                        drive.clean_up().await;
                        let bad = drive.reclaim(&manager.throttle).await;
                        let bad = bad.into_iter().map(|key| (drive.id(), key));
                        manager.suspects.add(bad);
                    }
                }
            }
        });
    }

    /// Finds out whether a read-only disk accepts writes again, if a test is due.
    async fn probe_recovery(&self, drive: &Drive) {
        let new = self.disks_mut().note_failure(drive, self.watch.interval);
        if new {
            self.notify_change();
        }
        if drive.check_writable().is_ok() || !self.disks().may_reopen(drive.id) {
            return;
        }
        match stamp::probe_write(&*drive.disk).await {
            Ok(()) => drive.recovered.store(true, Ordering::Relaxed),
            Err(error) => {
                tracing::debug!(disk = %drive.id, "the disk still accepts no writes: {error}");
                self.disks_mut()
                    .postpone_retry(drive.id, self.watch.interval);
            }
        }
    }
}

/// Compares the latencies of the disks.
fn update_slow_disks(serving: &[Arc<DriveHandle>]) {
    for kind in IoKind::ALL {
        let drives = serving.iter().map(|drive| drive.drive());
        let samples: Vec<LatencySample> =
            drives.map(|drive| drive.latencies.sample(kind)).collect();
        for (at, drive) in serving.iter().enumerate() {
            let Ok(why) = latency::judge_slowness(kind, &samples, at) else {
                continue;
            };
            let disk = drive.id();
            match (&why, samples[at].slow) {
                (Some(why), false) => tracing::warn!(%disk, "the disk is slow: {why}"),
                (None, true) => tracing::info!(%disk, "the disk is as fast as its peers again"),
                _ => {}
            }
            drive.drive().latencies.set_slow_reason(kind, why);
        }
    }
}

/// Fails if a serving disk has lost its folder, its stamp or its files. The stamp of an adopted disk names
/// another server.
async fn check_presence(drive: &Drive, own: (ClusterId, DiskId)) -> Result<(), DriveError> {
    let lost = |why: String| Err(DriveError::Inaccessible(why));
    match drive.disk.is_attached().await {
        Ok(true) => {}
        Ok(false) => return Err(DriveError::FolderGone),
        Err(error) => return lost(format!("finding its folder: {error}")),
    }
    match stamp::read_with_latency(&*drive.disk).await {
        Ok((Ok(stamp), took)) if (stamp.cluster, stamp.disk) == own => {
            drive.latencies.stamp_reads.record(took)
        }
        Ok((Ok(stamp), _)) => {
            return lost(format!("its stamp was replaced by one of {}", stamp.disk));
        }
        Ok((Err(why), _)) => return lost(why.to_string()),
        // The next check reads it again.
        Err(error) if descriptors::is_out_of_descriptors(&error) => {
            tracing::warn!(disk = %drive.id, "the disk's stamp could not be checked: {error}");
        }
        Err(error) => return lost(format!("reading its stamp: {error}")),
    }
    match unlinked::check_all_linked(drive).await {
        // The disk accepts no writes, and its files are out of reach. They may belong to another disk by now.
        Err(DriveError::Sync(error)) if drive.check_writable().is_err() => {
            return lost(format!("finding its files: {error}"));
        }
        named => named?,
    }
    // Other programs may fill the file system while nobody stores a shard.
    match drive.disk.free_space().await {
        Ok(free) => drive.state_mut().store.set_file_system_free(free),
        Err(error) if disk::is_read_only(&error) => drive.fail(DriveError::Write(error)),
        Err(_) => {}
    }
    Ok(())
}
