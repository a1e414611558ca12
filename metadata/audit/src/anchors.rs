//! Ends of the audit trails in the log of the metadata servers: whoever cuts off or rewrites one server's trail would
//! have to change the rows of all of them.

use crate::state::{Audit, CallAudit};
use crate::switch::{AuditSettings, FOLLOW_INTERVAL, TRIMMING};
use bytes::Bytes;
use jobs::{Failure, Job, Outcome, Schedule, Turn};
use messages::metadata::MetadataError;
use messages::trail::{TrailAnchor, TrailHead};
use metadata_core::errors::unavailable;
use metadata_core::peer_calls::{TRAIL_BEGINS_PATH, TRAIL_PATH, TrailEnd};
use metadata_raft::RaftNode;
use metadata_state::command::{ClusterCommand, Command};
use metadata_state::queries::removals::removals_are_held;
use metadata_state::tables::{CLOCK, NODES, TRAIL_ANCHORS, TRAIL_DAYS, TableKey};
use std::sync::Arc;
use std::time::Duration;
use types::cluster_settings::Setting;
use types::lifecycle::DAY_MS;
use types::{NodeId, codec};

/// How often the end of a trail is noted, if it has grown.
const INTERVAL: Duration = Duration::from_secs(10);
/// How often the beginning of a trail is looked at.
const TRIM_INTERVAL: Duration = Duration::from_secs(3600);
/// How long the leader may take.
const TIMEOUT: Duration = Duration::from_secs(5);

impl Audit {
    /// Opens the trail for the rest of this run.
    pub async fn start_audit(self: &Arc<Self>, recorder: CallAudit) {
        if recorder.has_run {
            // Seconds grow faster than the numbers of files, so a folder that was emptied repeats none.
            let seconds = u32::try_from(self.core.log.wall_now().0 / 1000);
            recorder.trail.number_files_from(seconds.unwrap_or(0));
        }
        let _already_set = self.recorder.set(recorder);
        self.active_audit().await;
        let jobs = &self.core.jobs;
        jobs.start(
            "settings of the audit",
            Schedule::every(FOLLOW_INTERVAL),
            self,
            AuditSettings::default(),
        );
        let anchoring = Schedule::every(INTERVAL).pause_first().and_at_shutdown();
        jobs.start("anchors of the audit", anchoring, self, Anchors::default());
        jobs.start(TRIMMING, Schedule::every(TRIM_INTERVAL), self, Trimming);
    }
}

/// Removes records that are older than they have to be.
struct Trimming;

impl Job<Audit> for Trimming {
    async fn step(&mut self, audit: &Arc<Audit>, _: &Turn) -> Result<Outcome, Failure> {
        let recorder = audit.recorder.get().ok_or("there is no audit trail")?;
        if audit.core.settings.number(Setting::AUDIT_DAYS).is_none() {
            return Ok(Outcome::Idle);
        }
        audit.trim_trail(recorder).await?;
        if let Some(raft) = audit.core.raft_node().filter(|_| audit.core.log.leads()) {
            audit.trim_former_trails(raft).await?;
        }
        Ok(Outcome::Idle)
    }
}

#[derive(Default)]
struct Anchors {
    anchored: TrailHead,
}

impl Job<Audit> for Anchors {
    async fn step(&mut self, audit: &Arc<Audit>, _: &Turn) -> Result<Outcome, Failure> {
        let recorder = audit.recorder.get().ok_or("there is no audit trail")?;
        let (node, head, key) = (recorder.node, recorder.trail.head(), Bytes::new());
        if head != self.anchored && audit.core.is_serving() {
            // So the disks also get the last records of a server that shuts down.
            recorder.flush_to_disks().await;
            let sent = audit.report_trail_end(TRAIL_PATH, TrailEnd { node, head, key });
            tokio::time::timeout(TIMEOUT, sent)
                .await
                .or(Err("the leader does not answer"))??;
            self.anchored = head;
        }
        Ok(Outcome::Idle)
    }
}

impl Audit {
    /// Has the leader put an end of this server's trail into the log. `path` says which end it is.
    pub(crate) async fn report_trail_end(
        &self,
        path: &str,
        end: TrailEnd,
    ) -> Result<(), MetadataError> {
        if self.core.log.leads() {
            return self.note_trail_end(path, end).await;
        }
        let sent = self
            .core
            .log
            .call_leader(path, codec::encode(&end), TIMEOUT);
        sent.await.map(drop).map_err(unavailable)
    }

    /// Puts an end of a server's trail into the log.
    pub async fn note_trail_end(
        &self,
        path: &str,
        TrailEnd { node, head, key }: TrailEnd,
    ) -> Result<(), MetadataError> {
        let command = if path == TRAIL_BEGINS_PATH {
            ClusterCommand::TrimTrail { node, begins: head }
        } else if !key.is_empty() {
            ClusterCommand::KeepTrailKey { node, key }
        } else {
            ClusterCommand::AnchorTrail { node, head }
        };
        self.core.propose(Command::Cluster(command)).await.map(drop)
    }

    /// The last anchor of each server's trail.
    pub async fn anchors(&self) -> Result<Vec<TrailAnchor>, MetadataError> {
        let rows = self.core.read(|store| {
            let rows = TRAIL_ANCHORS.entries(store, &[]);
            rows.collect::<Result<Vec<_>, _>>()
        });
        let anchors = rows.await?.into_iter().map(|(node, row)| TrailAnchor {
            node,
            head: row.head,
            noted: row.noted,
            lost: row.lost,
            begins: row.begins,
            is_stored: !row.key.is_empty(),
        });
        Ok(anchors.collect())
    }

    /// Removes files whose records are all older than `audit_days` of running time. The log notes it first: a trail that
    /// begins later than the log says is not whole.
    async fn trim_trail(&self, recorder: &CallAudit) -> Result<(), MetadataError> {
        let node = recorder.node;
        let Some(expired) = self.expired_end(node).await? else {
            return Ok(());
        };
        let first = recorder.trail.first_unexpired(expired).await;
        let Some((file, begins)) = first.map_err(failed)? else {
            return Ok(());
        };
        let end = TrailEnd {
            node,
            head: begins,
            key: Bytes::new(),
        };
        self.report_trail_end(TRAIL_BEGINS_PATH, end).await?;
        recorder.trail.remove_before(file).await.map_err(failed)?;
        tracing::info!(
            records = begins.records,
            "old records of the audit trail were removed"
        );
        Ok(())
    }

    /// Removes the trail of a former server from the data disks as a whole, `audit_days` after the server has left.
    async fn trim_former_trails(&self, raft: &RaftNode) -> Result<(), MetadataError> {
        let members = raft.members();
        for TrailAnchor {
            node, head, begins, ..
        } in self.anchors().await?
        {
            let has_left = self.core.read(move |store| {
                let is_removed = NODES
                    .get(store, &node)?
                    .is_none_or(|it| it.removed.is_some());
                Ok(is_removed && !removals_are_held(store)?)
            });
            if members.iter().any(|it| it.node == node) || !has_left.await? {
                continue;
            }
            let Some(stored) = self.stored_trail(node).await? else {
                continue;
            };
            let key = Bytes::new();
            if self.expired_end(node).await? == Some(head) {
                if begins != head {
                    (self.note_trail_end(TRAIL_BEGINS_PATH, TrailEnd { node, head, key })).await?;
                }
                stored.remove_before(u32::MAX).await.map_err(failed)?;
            } else if self.end_on_day(node, u64::MAX).await? != Some(head) {
                // The next anchor on another day gives the end its date.
                (self.note_trail_end(TRAIL_PATH, TrailEnd { node, head, key })).await?;
            }
        }
        Ok(())
    }

    /// The end that a server's trail had `audit_days` ago.
    async fn expired_end(&self, node: NodeId) -> Result<Option<TrailHead>, MetadataError> {
        let clock = self.core.read(|store| CLOCK.get(store, &())).await?;
        let today = clock.unwrap_or_default().running_ms() / DAY_MS;
        let days = self.core.settings.number(Setting::AUDIT_DAYS);
        match days.and_then(|days| today.checked_sub(days)) {
            Some(day) => self.end_on_day(node, day).await,
            None => Ok(None),
        }
    }

    /// The last end that was noted for this day of running time, or for an earlier one.
    async fn end_on_day(&self, node: NodeId, day: u64) -> Result<Option<TrailHead>, MetadataError> {
        let last = self.core.read(move |store| {
            let mut last = None;
            for row in TRAIL_DAYS.entries(store, &node.bytes()) {
                let ((_, of), head): ((NodeId, u64), TrailHead) = row?;
                if of <= day {
                    last = Some(head);
                }
            }
            Ok(last)
        });
        last.await
    }
}

fn failed(error: std::io::Error) -> MetadataError {
    MetadataError::Unavailable(error.to_string())
}
