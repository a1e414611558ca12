//! Trails in a store outside the cluster: moves this server's files there, and reads those of former servers.
//!
//! The files stay sealed under their server's trail key. Before the first one moves, that key goes into the server's
//! anchor, sealed under the ring key. So backups have it, and it outlives a destruction, as the trail does.

use crate::export::Outage;
use crate::state::{Audit, CallAudit};
use jobs::{Failure, Job, Outcome, Schedule, Turn};
use messages::metadata::MetadataError;
use messages::trail::{TrailPage, TrailPosition, TrailQuery};
use metadata_core::peer_calls::{TRAIL_PATH, TrailEnd};
use metadata_raft::RaftNode;
use metadata_state::tables::TRAIL_ANCHORS;
use metadata_trail::{Retention, StoredTrail, TrailMover, TrailStore};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::NodeId;
use types::cluster_settings::Setting;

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

impl Job<Audit> for TrailMoves {
    async fn step(&mut self, audit: &Arc<Audit>, _: &Turn) -> Result<Outcome, Failure> {
        let recorder = audit.recorder.get().ok_or("there is no audit trail")?;
        let moved = audit.move_trail_files(recorder, &mut self.mover, &mut self.former_due);
        moved
            .await
            .inspect_err(|error| self.outage.note(&**error))?;
        self.outage.end();
        Ok(Outcome::Idle)
    }
}

impl Audit {
    /// Moves the finished files of this server's audit trail to a store, until the server stops.
    pub fn move_audit_files(self: &Arc<Self>, store: Arc<dyn TrailStore>) {
        let Some(recorder) = self.recorder.get() else {
            return;
        };
        recorder.trail.use_store(store, recorder.node);
        let schedule = Schedule::every(MOVE_INTERVAL).retry_after(2 * MOVE_INTERVAL, LONGEST_PAUSE);
        let job = TrailMoves {
            mover: TrailMover::default(),
            outage: Outage::new("s3"),
            former_due: Instant::now(),
        };
        self.core
            .jobs
            .start("moving of the audit", schedule, self, job);
    }

    /// A page of what another server has on the data disks and in the store. It is empty if this server has neither.
    pub async fn stored_trail_page(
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
        recorder: &CallAudit,
        mover: &mut TrailMover,
        former_due: &mut Instant,
    ) -> Result<(), MoveError> {
        // A server that waits to be added, or has just started, has nothing to complain of.
        let is_ready = self.core.settings.is_confirmed() && self.core.is_serving();
        if recorder.trail.head().records == 0 || !is_ready {
            return Ok(());
        }
        self.keep_trail_key(recorder).await?;
        let retention = Retention {
            days: self.core.settings.number(Setting::AUDIT_DAYS),
            now: self.core.log.wall_now(),
        };
        let moved = mover.move_files(&recorder.trail, retention).await;
        let leader = self
            .core
            .log_as::<Arc<RaftNode>>()
            .filter(|_| self.core.log.leads());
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
    pub(crate) async fn keep_trail_key(&self, recorder: &CallAudit) -> Result<(), MoveError> {
        let (node, own) = (recorder.node, recorder.trail.key());
        let row = || self.core.read(move |store| TRAIL_ANCHORS.get(store, &node));
        let mut sealed = row().await?.unwrap_or_default().key;
        if sealed.is_empty() {
            let end = TrailEnd {
                node,
                head: recorder.trail.head(),
                key: self.core.keyring.seal_trail_key(node, own),
            };
            self.report_trail_end(TRAIL_PATH, end).await?;
            sealed = row().await?.unwrap_or_default().key;
        }
        match self.core.keyring.open_trail_key(node, &sealed) {
            Ok(kept) if kept == *own => Ok(()),
            _ => Err(
                "the cluster does not keep the key of this server's trail, so no file is moved"
                    .into(),
            ),
        }
    }

    /// `None`: the server has moved nothing, or this one has no store.
    pub(crate) async fn stored_trail(
        &self,
        server: NodeId,
    ) -> Result<Option<StoredTrail>, MetadataError> {
        let row = self
            .core
            .read(move |store| TRAIL_ANCHORS.get(store, &server));
        let sealed = row.await?.unwrap_or_default().key;
        let Some(recorder) = self.recorder.get().filter(|_| !sealed.is_empty()) else {
            return Ok(None);
        };
        let key = self.core.keyring.open_trail_key(server, &sealed);
        let key = key.map_err(|_| MetadataError::RowDamaged)?;
        Ok(recorder.trail.stored_trail_of(server, key))
    }
}
