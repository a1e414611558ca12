//! Trails in a store outside the cluster: moves this server's files there, and reads those of former servers.
//!
//! The files stay sealed under their server's trail key. Before the first one moves, that key goes into the server's
//! anchor, sealed under the ring key. So backups have it, and it outlives a destruction, as the trail does.

use super::CallAudit;
use super::export::Outage;
use crate::peer_calls::{TRAIL_PATH, TrailEnd};
use crate::server::MetadataServer;
use jobs::{Failure, Job, Outcome, Schedule, Turn};
use metadata_raft::RaftNode;
use metadata_state::feature_level;
use metadata_state::tables::TRAIL_ANCHORS;
use metadata_trail::{Retention, StoredTrail, TrailMover, TrailStore};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::NodeId;
use types::cluster_settings::Setting;
use types::wire::metadata::MetadataError;
use types::wire::trail::{TrailPage, TrailPosition, TrailQuery};

/// Between two looks for files to move.
const MOVE_INTERVAL: Duration = Duration::from_secs(3);
/// Between two looks at the locks of former servers.
const FORMER_INTERVAL: Duration = Duration::from_secs(3600);
/// After a failure, the pause doubles up to this. An attempt may send a whole file.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

type MoveError = Box<dyn Error + Send + Sync>;

struct TrailMoves {
    mover: TrailMover,
    outage: Outage,
    former_due: Instant,
}

impl Job<MetadataServer> for TrailMoves {
    async fn step(&mut self, server: &Arc<MetadataServer>, _: &Turn) -> Result<Outcome, Failure> {
        let audit = server.audit.get().ok_or("there is no audit trail")?;
        let moved = server.move_trail_files(audit, &mut self.mover, &mut self.former_due);
        match moved.await.inspect_err(|error| self.outage.note(&**error)) {
            Err(error) if matches!(error.downcast_ref(), Some(MetadataError::LevelTooLow(_))) => {
                return Ok(Outcome::waiting(error));
            }
            moved => moved?,
        }
        self.outage.end();
        Ok(Outcome::Idle)
    }
}

impl MetadataServer {
    /// Moves the finished files of this server's audit trail to a store, until the server stops.
    pub fn move_audit_files(&self, store: Arc<dyn TrailStore>) {
        let Some(audit) = self.audit.get() else {
            return;
        };
        audit.trail.use_store(store, audit.node);
        let schedule = Schedule::every(MOVE_INTERVAL).retry_after(2 * MOVE_INTERVAL, LONGEST_PAUSE);
        let job = TrailMoves {
            mover: TrailMover::default(),
            outage: Outage::new("s3"),
            former_due: Instant::now(),
        };
        self.jobs
            .start("moving of the audit", schedule, &self.shared(), job);
    }

    /// A page of what a former server has moved. It is empty if this server has no store.
    pub(crate) async fn stored_trail_page(
        &self,
        former: NodeId,
        from: Option<TrailPosition>,
        query: TrailQuery,
    ) -> Result<TrailPage, MetadataError> {
        let Some(stored) = self.stored_trail(former).await? else {
            return Ok(TrailPage::default());
        };
        let page = stored.search(from, query).await;
        page.map_err(|error| MetadataError::Unavailable(error.to_string()))
    }

    async fn move_trail_files(
        &self,
        audit: &CallAudit,
        mover: &mut TrailMover,
        former_due: &mut Instant,
    ) -> Result<(), MoveError> {
        // A server that waits to be added, or has just started, has nothing to complain of.
        if audit.trail.head().records == 0 || !self.settings.is_confirmed() {
            return Ok(());
        }
        self.keep_trail_key(audit).await?;
        let retention = Retention {
            days: self.settings.number(Setting::AUDIT_DAYS),
            now: self.log.wall_now(),
        };
        let moved = mover.move_files(&audit.trail, retention).await;
        let leader = self.log_as::<Arc<RaftNode>>().filter(|_| self.log.leads());
        if let (Some(raft), true) = (leader, Instant::now() >= *former_due) {
            let members = raft.members();
            for anchor in self.anchors().await? {
                if members.iter().all(|member| member.node != anchor.node)
                    && let Some(stored) = self.stored_trail(anchor.node).await?
                {
                    mover.keep_locked(&stored, retention).await?;
                }
            }
            *former_due = Instant::now() + FORMER_INTERVAL;
        }
        Ok(moved?)
    }

    /// Returns once the rows have the key of this server's files.
    async fn keep_trail_key(&self, audit: &CallAudit) -> Result<(), MoveError> {
        let (node, own) = (audit.node, audit.trail.key());
        let row = || self.read(move |store| TRAIL_ANCHORS.get(store, &node));
        let mut sealed = row().await?.unwrap_or_default().key;
        if sealed.is_empty() {
            self.require_level(feature_level::COMPACT_TRAILS).await?;
            self.note_level().await?;
            let end = TrailEnd {
                node,
                head: audit.trail.head(),
                key: self.keys.seal_trail_key(node, own),
            };
            self.report_trail_end(TRAIL_PATH, end).await?;
            sealed = row().await?.unwrap_or_default().key;
        }
        match self.keys.open_trail_key(node, &sealed) {
            Ok(kept) if kept == *own => Ok(()),
            _ => Err(
                "the cluster does not keep the key of this server's trail, so no file is moved"
                    .into(),
            ),
        }
    }

    /// `None`: the server has moved nothing, or this one has no store.
    async fn stored_trail(&self, server: NodeId) -> Result<Option<StoredTrail>, MetadataError> {
        let row = self.read(move |store| TRAIL_ANCHORS.get(store, &server));
        let sealed = row.await?.unwrap_or_default().key;
        let Some(audit) = self.audit.get().filter(|_| !sealed.is_empty()) else {
            return Ok(None);
        };
        let key = self.keys.open_trail_key(server, &sealed);
        let key = key.map_err(|_| MetadataError::RowDamaged)?;
        Ok(audit.trail.stored_trail_of(server, key))
    }
}
