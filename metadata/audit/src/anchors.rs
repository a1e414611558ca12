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
use metadata_state::command::{ClusterCommand, Command};
use metadata_state::feature_level;
use metadata_state::tables::{CLOCK, TRAIL_ANCHORS, TRAIL_DAYS, TableKey};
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
        audit.trim_trail().await?;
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
        if head != self.anchored {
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
        } else if self.core.read(feature_level::of_cluster).await? >= feature_level::AUDIT_TRAILS {
            ClusterCommand::AnchorTrail { node, head }
        } else {
            // A server of an earlier build could no longer read the log.
            return Ok(());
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
    async fn trim_trail(&self) -> Result<(), MetadataError> {
        let (Some(recorder), Some(_)) = (
            self.recorder.get(),
            self.core.settings.number(Setting::AUDIT_DAYS),
        ) else {
            return Ok(());
        };
        let (node, settings) = (recorder.node, Arc::clone(&self.core.settings));
        let old = self.core.read(move |store| {
            let days = settings.number(Setting::AUDIT_DAYS).unwrap_or(u64::MAX);
            let now_ms = CLOCK.get(store, &())?.unwrap_or_default().running_ms();
            let Some(day) = (now_ms / DAY_MS).checked_sub(days) else {
                return Ok(None);
            };
            let mut last = None;
            for row in TRAIL_DAYS.entries(store, &node.bytes()) {
                let ((_, of), head): ((NodeId, u64), TrailHead) = row?;
                if of <= day {
                    last = Some(head);
                }
            }
            Ok(last)
        });
        let Some(expired) = old.await? else {
            return Ok(());
        };
        let first = recorder.trail.first_unexpired(expired).await;
        let failed = |error: std::io::Error| MetadataError::Unavailable(error.to_string());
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
}
