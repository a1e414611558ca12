//! Requests of operators to the scrub, and its status.

use super::bookmark::{ScrubBookmark, ScrubPhase};
use super::schedule::{ScrubProgress, ScrubSchedule, ScrubStep};
use crate::upkeep::UpkeepWorker;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::metadata::WallTime;
use messages::scrub::{DiskScrubStatus, ScrubError, ScrubState};
use messages::shard_store::{DiskReport, DiskState};
use messages::{ScrubService, ShardStore};
use std::time::Duration;
use types::DiskId;

impl ScrubService for UpkeepWorker {
    fn begin_scrub(&self, disk: Option<DiskId>) -> BoxFuture<'_, Result<(), ScrubError>> {
        async move {
            for disk in self.disks_to_scrub(disk).await? {
                let scrub = self.scrubs.of(disk);
                let mut schedule = scrub.schedule.lock();
                if schedule.bookmark.phase != ScrubPhase::Hurried {
                    schedule.is_requested = true;
                    scrub.round_requested.notify_one();
                }
            }
            Ok(())
        }
        .boxed()
    }

    fn scrubbed(&self) -> BoxFuture<'_, Vec<DiskScrubStatus>> {
        async move {
            let (now, period) = (self.config.clock.now(), self.config.scrub_period);
            let reports = self.node.report().await;
            let statuses = reports.iter().map(|report| {
                let scrub = self.scrubs.of(report.disk);
                let schedule = scrub.schedule.lock();
                schedule.report(report, now, period)
            });
            statuses.collect()
        }
        .boxed()
    }
}

impl UpkeepWorker {
    async fn disks_to_scrub(&self, disk: Option<DiskId>) -> Result<Vec<DiskId>, ScrubError> {
        let serving = self.serving_disks().await;
        match disk {
            None => Ok(serving),
            Some(disk) if serving.contains(&disk) => Ok(vec![disk]),
            Some(disk) => {
                let reports = self.node.report().await;
                let known = reports.iter().any(|report| report.disk == disk);
                Err(if known {
                    ScrubError::Away(disk)
                } else {
                    ScrubError::Unknown(disk)
                })
            }
        }
    }
}

impl ScrubSchedule {
    fn report(
        &self,
        disk: &DiskReport,
        now: WallTime,
        period: Option<Duration>,
    ) -> DiskScrubStatus {
        let ScrubProgress {
            all,
            bytes_a_second,
            left,
        } = self.progress(now, period);
        let (doing, next) = match (&disk.state, self.bookmark.phase) {
            (DiskState::Serving, _) if self.is_requested => (ScrubState::Hurried, None),
            (DiskState::Serving, ScrubPhase::Hurried) => (ScrubState::Hurried, None),
            (DiskState::Serving, ScrubPhase::Steady) => (ScrubState::Steady, None),
            (DiskState::Serving, ScrubPhase::Resting) => match self.next_step(now, period, 0) {
                ScrubStep::Rest(due) => (ScrubState::Resting, due.filter(|due| *due > now)),
                _ => (ScrubState::Resting, None),
            },
            _ => (ScrubState::Away, None),
        };
        let ScrubBookmark {
            round,
            shards,
            bytes,
            damaged: found,
            ended,
            ..
        } = self.bookmark;
        DiskScrubStatus {
            disk: disk.disk,
            doing,
            round,
            shards,
            all_shards: all.shards,
            bytes,
            all_bytes: all.bytes,
            found,
            bytes_a_second,
            seconds_left: left.map(|left| left.as_secs_f64()),
            ended: (ended.0 > 0).then_some(ended),
            next,
        }
    }
}
