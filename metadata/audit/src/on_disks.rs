//! Keeps this server's trail on the data disks, within seconds of each record.

use crate::export::Outage;
use crate::state::{Audit, CallAudit};
use jobs::{Failure, Job, Outcome, Schedule, Turn};
use messages::trail::TrailHead;
use metadata_raft::RaftNode;
use metadata_state::feature_level;
use metadata_trail::{TrailCopier, TrailDisks};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// Between two copies, as for the metadata's.
const INTERVAL: Duration = Duration::from_secs(2);
/// Between two looks for pieces that are left over. The first waits until the last run's file has moved.
const TIDY_INTERVAL: Duration = Duration::from_secs(3600);
const FIRST_TIDY: Duration = Duration::from_secs(60);
/// How long a handover or an anchor waits for the disks.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

impl Audit {
    /// Copies this server's trail to the data disks, until the server stops.
    pub fn keep_on_disks(self: &Arc<Self>, disks: Arc<dyn TrailDisks>) {
        let Some(recorder) = self.recorder.get() else {
            return;
        };
        recorder.trail.use_disks(disks, recorder.node);
        let copying = Copying {
            outage: Outage::new("disks"),
            has_key: false,
        };
        let jobs = &self.core.jobs;
        jobs.start(
            "copy of the audit",
            Schedule::every(INTERVAL),
            self,
            copying,
        );
        let seldom = Schedule::every(TIDY_INTERVAL).first_after(FIRST_TIDY);
        jobs.start("old pieces of the audit", seldom, self, Tidying);
    }

    /// Whether the data disks are known to have every record of this server.
    pub async fn is_trail_on_disks(&self) -> bool {
        let Some(recorder) = self.recorder.get() else {
            return true;
        };
        recorder.trail.head().records == 0
            || recorder.flush_to_disks().await == Some(recorder.trail.head())
    }
}

impl CallAudit {
    /// Gives the disks the latest records now. Returns the trail's end, if they have everything up to it.
    pub(crate) async fn flush_to_disks(&self) -> Option<TrailHead> {
        let flushed = async { self.copier.lock().await.copy_end(&self.trail).await };
        timeout(FLUSH_TIMEOUT, flushed).await.ok()?.ok()?
    }
}

struct Copying {
    outage: Outage,
    /// Whether the rows have the key of this server's files.
    has_key: bool,
}

impl Job<Audit> for Copying {
    async fn step(&mut self, audit: &Arc<Audit>, _: &Turn) -> Result<Outcome, Failure> {
        let recorder = audit.recorder.get().ok_or("there is no audit trail")?;
        if !self.has_key {
            // A server that waits to be added, or has just started, has nothing to complain of.
            if recorder.trail.head().records == 0 || !audit.core.settings.is_confirmed() {
                return Ok(Outcome::Idle);
            }
            let level = feature_level::TRAILS_ON_DISKS;
            let rows = audit.core.raft_node().map(RaftNode::applied_rows);
            if rows
                .map(|rows| feature_level::of_cluster(&*rows))
                .transpose()?
                < Some(level)
            {
                return Ok(Outcome::waiting(format!("it needs feature level {level}")));
            }
            audit.keep_trail_key(recorder).await?;
            self.has_key = true;
        }
        match recorder.copier.lock().await.copy(&recorder.trail).await {
            Ok(_) => self.outage.end(),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return Ok(Outcome::waiting(error));
            }
            Err(error) => {
                self.outage.note(&error);
                return Err(error.into());
            }
        }
        Ok(Outcome::Idle)
    }
}

struct Tidying;

impl Job<Audit> for Tidying {
    async fn step(&mut self, audit: &Arc<Audit>, _: &Turn) -> Result<Outcome, Failure> {
        let recorder = audit.recorder.get().ok_or("there is no audit trail")?;
        if recorder.trail.head().records == 0 {
            return Ok(Outcome::Idle);
        }
        // The status already names the disks that do not answer.
        Ok(
            match TrailCopier::remove_old_pieces(&recorder.trail).await {
                Ok(()) => Outcome::Idle,
                Err(error) => Outcome::waiting(error),
            },
        )
    }
}
