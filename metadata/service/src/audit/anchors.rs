//! Ends of the audit trails in the log of the metadata servers: whoever cuts off or rewrites one server's trail would
//! have to change the rows of all of them.

use super::CallAudit;
use super::switch::follow_settings;
use crate::peer_calls::{TRAIL_BEGINS_PATH, TRAIL_PATH, TrailEnd};
use crate::registrar::CallingOperator;
use crate::server::{MetadataServer, unavailable};
use bytes::Bytes;
use metadata_state::apply::DAY_MS;
use metadata_state::command::{ClusterCommand, Command};
use metadata_state::feature_level;
use metadata_state::tables::{CLOCK, TRAIL_ANCHORS, TRAIL_DAYS, TableKey};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use types::background::essential;
use types::cluster_settings::Setting;
use types::wire::metadata::MetadataError;
use types::wire::trail::{
    TrailAnchor, TrailCheckpoint, TrailHead, TrailPage, TrailPosition, TrailQuery,
};
use types::{NodeId, codec};

/// How often the end of a trail is noted, if it has grown.
const INTERVAL: Duration = Duration::from_secs(10);
/// How often the beginning of a trail is looked at.
const TRIM_INTERVAL: Duration = Duration::from_secs(3600);
/// How long the leader may take.
const TIMEOUT: Duration = Duration::from_secs(5);

impl MetadataServer {
    /// Opens the trail for the rest of this run.
    pub(crate) async fn start_audit(&self, audit: CallAudit) {
        let node = audit.node;
        let _already_set = self.audit.set(audit);
        self.active_audit().await;
        let following = follow_settings(self.shared(), self.stop.subscribe());
        let anchoring = anchor_regularly(self.shared(), node, self.stop.subscribe());
        let trimming = trim_regularly(self.shared(), node, self.stop.subscribe());
        self.tasks.lock().extend([
            tokio::spawn(essential("settings of the audit", following)),
            tokio::spawn(essential("anchors of the audit", anchoring)),
            tokio::spawn(essential("trimming of the audit", trimming)),
        ]);
    }
}

/// Removes records that are older than they have to be.
async fn trim_regularly(
    server: Arc<MetadataServer>,
    node: NodeId,
    mut stopped: watch::Receiver<bool>,
) {
    loop {
        let trimmed = tokio::select! {
            trimmed = server.trim_trail(node) => trimmed,
            _ = stopped.wait_for(|stop| *stop) => return,
        };
        if let Err(error) = trimmed {
            tracing::warn!(%error, "old records of the audit trail were not removed");
        }
        let pause = tokio::time::timeout(TRIM_INTERVAL, stopped.wait_for(|stop| *stop));
        if pause.await.is_ok() {
            return;
        }
    }
}

async fn anchor_regularly(
    server: Arc<MetadataServer>,
    node: NodeId,
    mut stopped: watch::Receiver<bool>,
) {
    let mut anchored = TrailHead::default();
    let mut last = false;
    while !last {
        last = tokio::time::timeout(INTERVAL, stopped.wait_for(|stop| *stop))
            .await
            .is_ok();
        let head = match server.audit.get() {
            Some(audit) => audit.trail.head(),
            None => return,
        };
        if head == anchored {
            continue;
        }
        let key = Bytes::new();
        let sent = server.report_trail_end(TRAIL_PATH, TrailEnd { node, head, key });
        match tokio::time::timeout(TIMEOUT, sent).await {
            Ok(Ok(())) => anchored = head,
            Ok(Err(error)) => tracing::debug!(%error, "the end of the audit trail was not noted"),
            Err(_) => tracing::debug!("the end of the audit trail was not noted in time"),
        }
    }
}

impl MetadataServer {
    /// Has the leader put an end of this server's trail into the log. `path` says which end it is.
    pub(super) async fn report_trail_end(
        &self,
        path: &str,
        end: TrailEnd,
    ) -> Result<(), MetadataError> {
        if self.log.leads() {
            return self.note_trail_end(path, end).await;
        }
        let sent = self.log.call_leader(path, codec::encode(&end), TIMEOUT);
        sent.await.map(drop).map_err(unavailable)
    }

    /// Puts an end of a server's trail into the log.
    pub(crate) async fn note_trail_end(
        &self,
        path: &str,
        TrailEnd { node, head, key }: TrailEnd,
    ) -> Result<(), MetadataError> {
        let command = if path == TRAIL_BEGINS_PATH {
            ClusterCommand::TrimTrail { node, begins: head }
        } else if !key.is_empty() {
            ClusterCommand::KeepTrailKey { node, key }
        } else if self.read(feature_level::of_cluster).await? >= feature_level::AUDIT_TRAILS {
            ClusterCommand::AnchorTrail { node, head }
        } else {
            // A server of an earlier build could no longer read the log.
            return Ok(());
        };
        self.propose(Command::Cluster(command)).await.map(drop)
    }

    /// The last anchor of each server's trail.
    pub(super) async fn anchors(&self) -> Result<Vec<TrailAnchor>, MetadataError> {
        let rows = self.read(|store| {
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
    async fn trim_trail(&self, node: NodeId) -> Result<(), MetadataError> {
        let (Some(audit), Some(_)) = (self.audit.get(), self.settings.number(Setting::AUDIT_DAYS))
        else {
            return Ok(());
        };
        let settings = Arc::clone(&self.settings);
        let old = self.read(move |store| {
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
        let first = audit.trail.first_unexpired(expired).await;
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
        audit.trail.remove_before(file).await.map_err(failed)?;
        tracing::info!(
            records = begins.records,
            "old records of the audit trail were removed"
        );
        Ok(())
    }
}

types::trail_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn trail(&self, from: Option<TrailPosition>) -> Result<TrailPage, MetadataError> {
        self.signed_page(from, None).await
    }

    async fn search_trail(
        &self,
        from: Option<TrailPosition>,
        query: TrailQuery,
    ) -> Result<TrailPage, MetadataError> {
        match query.former {
            Some(former) => self.server().stored_trail_page(former, from, query).await,
            None => self.signed_page(from, Some(query)).await,
        }
    }

    /// The first page has a checkpoint.
    async fn signed_page(
        &self,
        from: Option<TrailPosition>,
        query: Option<TrailQuery>,
    ) -> Result<TrailPage, MetadataError> {
        let mut page = self.server().own_trail_page(from, query).await?;
        if from.is_none() && (page.on || page.head.records > 0) {
            let checkpoint = TrailCheckpoint {
                audit_records: page.head.records,
                hash: hex::encode(page.head.hash),
                signed: self.server().log.wall_now().0 / 1000,
            };
            let text = checkpoint.to_text();
            let signature = self.server().sign(&text)?.to_text();
            page.checkpoint = Some(text + &signature);
        }
        Ok(page)
    }

    async fn trail_anchors(&self) -> Result<Vec<TrailAnchor>, MetadataError> {
        self.server().anchors().await
    }
}
