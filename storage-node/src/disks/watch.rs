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

use crate::disks::manager::DiskManager;
use crate::disks::open_disk::latency;
use crate::disks::open_disk::latency::{IoKind, LatencySample};
use crate::disks::open_disk::{DiskHandle, OpenDisk};
use crate::disks::open_disk::{disk_metrics, unlinked};
use crate::format::stamp;
use crate::volumes::error::DiskError;
use disk::descriptors;
use futures::future::join_all;
use messages::shard_store::{DiskState, share_free_space};
use messages::trouble::DiskWriteTime;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval, timeout};
use types::background::essential;
use types::{ClusterId, DiskId};

/// The task that checks the disks. It ends when this is dropped.
pub(crate) struct DiskWatcher(JoinHandle<()>);

impl DiskWatcher {
    pub(crate) fn start(manager: Arc<DiskManager>) -> Self {
        Self(tokio::spawn(essential("watch of disks", async move {
            let mut ticks = interval(manager.watch.interval);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks.tick().await;
            loop {
                ticks.tick().await;
                manager.check_disks().await;
            }
        })))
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
        let serving: Vec<_> = self.disks().open_disks.values().map(Arc::clone).collect();
        serving
            .iter()
            .for_each(|open_disk| self.spawn_disk_check(open_disk));
        let checked = serving.iter().map(|open_disk| open_disk.wait_for_checks());
        let _some_hang = timeout(self.watch.interval, join_all(checked)).await;
        update_slow_disks(&serving);
        self.record_space(&serving);
        let mut changed = false;
        for open_disk in serving {
            changed |= open_disk.shared().update_stall(self.watch.stall_timeout);
            changed |= self
                .disks_mut()
                .note_failure(open_disk.shared(), self.watch.interval);
            if let Some(why) = open_disk.shared().close_reason() {
                changed |= self.disks_mut().stop(&open_disk, why);
                tokio::spawn(async move { open_disk.shutdown().await });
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

    fn record_space(&self, serving: &[Arc<DiskHandle>]) {
        let mut reports = self.disks().reports();
        share_free_space(&mut reports);
        for open_disk in serving {
            let mut space = open_disk.shared().state().store.space();
            let report = reports.iter().find(|it| it.disk == open_disk.id());
            if let Some(report) = report.filter(|it| it.state == DiskState::Serving) {
                space.free = report.free;
            }
            disk_metrics::record_space(open_disk.id(), space);
        }
    }

    /// Of the disks that write now, or have just written.
    pub(crate) fn write_times(&self) -> Vec<DiskWriteTime> {
        let time = |open_disk: &Arc<DiskHandle>| {
            let timer = &open_disk.shared().latencies.writer;
            let waiting = Some(timer.waiting()).filter(|waiting| !waiting.is_zero());
            let millis = u64::try_from(timer.usual().max(waiting)?.as_millis()).ok()?;
            Some(DiskWriteTime {
                disk: open_disk.id(),
                millis,
            })
        };
        self.disks().open_disks.values().filter_map(time).collect()
    }

    /// Starts a check of one disk, unless the last one still runs.
    fn spawn_disk_check(self: &Arc<Self>, open_disk: &Arc<DiskHandle>) {
        let own = (self.cluster, open_disk.id());
        open_disk.spawn_check(|open_disk| {
            let manager = Arc::clone(self);
            async move {
                let found = check_presence(open_disk.shared(), own).await;
                if found.is_ok() {
                    manager.probe_recovery(open_disk.shared()).await;
                }
                open_disk
                    .shared()
                    .end_call(&open_disk.shared().check_watchdog);
                match (found, open_disk.shared().read_errors.stop_reason()) {
                    (Err(why), _) => open_disk.shared().fail(why),
                    // It is read-only already.
                    (Ok(()), _) if open_disk.shared().check_writable().is_err() => {}
                    (Ok(()), Some(why)) => {
                        let again = manager.disks_mut().note_read_error_stop(open_disk.id());
                        let why = match again {
                            true => DiskError::Retired(why),
                            false => DiskError::TooManyReadErrors(why),
                        };
                        open_disk.shared().fail(why);
                    }
                    (Ok(()), None) => {
                        open_disk.clean_up().await;
                        let bad = open_disk.reclaim(&manager.throttle).await;
                        let bad = bad.into_iter().map(|key| (open_disk.id(), key));
                        manager.suspects.add(bad);
                    }
                }
            }
        });
    }

    /// Finds out whether a read-only disk accepts writes again, if a test is due.
    async fn probe_recovery(&self, open_disk: &OpenDisk) {
        let new = self
            .disks_mut()
            .note_failure(open_disk, self.watch.interval);
        if new {
            self.notify_change();
        }
        if open_disk.check_writable().is_ok() || !self.disks().may_reopen(open_disk.id) {
            return;
        }
        match stamp::probe_write(&*open_disk.disk).await {
            Ok(()) => open_disk.recovered.store(true, Ordering::Relaxed),
            Err(error) => {
                tracing::debug!(disk = %open_disk.id, "the disk still accepts no writes: {error}");
                self.disks_mut()
                    .postpone_retry(open_disk.id, self.watch.interval);
            }
        }
    }
}

/// Compares the latencies of the disks.
fn update_slow_disks(serving: &[Arc<DiskHandle>]) {
    for kind in IoKind::ALL {
        let open_disks = serving.iter().map(|open_disk| open_disk.shared());
        let samples: Vec<LatencySample> = open_disks
            .map(|open_disk| open_disk.latencies.sample(kind))
            .collect();
        for (at, open_disk) in serving.iter().enumerate() {
            let Ok(why) = latency::judge_slowness(kind, &samples, at) else {
                continue;
            };
            let disk = open_disk.id();
            match (&why, samples[at].slow) {
                (Some(why), false) => tracing::warn!(%disk, "the disk is slow: {why}"),
                (None, true) => tracing::info!(%disk, "the disk is as fast as its peers again"),
                _ => {}
            }
            open_disk.shared().latencies.set_slow_reason(kind, why);
        }
    }
}

/// Fails if a serving disk has lost its folder, its stamp or its files. The stamp of an adopted disk names
/// another server.
async fn check_presence(open_disk: &OpenDisk, own: (ClusterId, DiskId)) -> Result<(), DiskError> {
    let lost = |why: String| Err(DiskError::Inaccessible(why));
    match open_disk.disk.is_attached().await {
        Ok(true) => {}
        Ok(false) => return Err(DiskError::FolderGone),
        Err(error) => return lost(format!("finding its folder: {error}")),
    }
    match stamp::read_with_latency(&*open_disk.disk).await {
        Ok((Ok(stamp), took)) if (stamp.cluster, stamp.disk) == own => {
            open_disk.latencies.stamp_reads.record(took)
        }
        Ok((Ok(stamp), _)) => {
            return lost(format!("its stamp was replaced by one of {}", stamp.disk));
        }
        Ok((Err(why), _)) => return lost(why.to_string()),
        // The next check reads it again.
        Err(error) if descriptors::is_out_of_descriptors(&error) => {
            tracing::warn!(disk = %open_disk.id, "the disk's stamp could not be checked: {error}");
        }
        Err(error) => return lost(format!("reading its stamp: {error}")),
    }
    match unlinked::check_all_linked(open_disk).await {
        // The disk accepts no writes, and its files are out of reach. They may belong to another disk by now.
        Err(DiskError::Sync(error)) if open_disk.check_writable().is_err() => {
            return lost(format!("finding its files: {error}"));
        }
        named => named?,
    }
    // Other programs may fill the file system while nobody stores a shard.
    match open_disk.disk.free_space().await {
        Ok(free) => open_disk.state_mut().store.set_file_system_free(free),
        Err(error) if disk::is_read_only(&error) => open_disk.fail(DiskError::Write(error)),
        Err(_) => {}
    }
    Ok(())
}
