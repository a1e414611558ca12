//! The state machine that openraft drives. Each batch of entries is one transaction of the store.
//!
//! Invariants:
//! - An entry is applied only once it is durable in this server's own log. Openraft would also apply entries that only
//!   other servers have committed, and a store ahead of its log could not be rebuilt from it.
//! - The rows of a batch and the mark of its last entry are committed together. Replies go out afterwards.
//! - Readers of rows hold the [`ApplyLock`] for reading. A batch takes it for writing while it commits.
//! - An audit ends its batch, so that the digest belongs to exactly that entry on every server.
//!
//! An error from here stops Raft on this server for good, because the store is broken. The next start rebuilds the
//! store. A snapshot that finds no room is no such error.

pub(crate) mod audit_records;
mod changed_rows;
mod layer_builder;
mod persisting_builder;
mod snapshot_builder;
pub(crate) mod snapshot_loader;
pub(crate) mod snapshot_schedule;
pub(crate) mod snapshot_upkeep;

pub(crate) use snapshot_builder::RowSnapshotBuilder;

use crate::state_machine::audit_records::AuditRecords;
use crate::storage::blocking::BlockingMode;
use crate::storage::disk_space::DiskSpace;
use crate::storage::log::LogProgress;
use crate::storage::snapshot::{SnapshotFile, SnapshotStore};
use crate::storage::throttle::RequestCounter;
use crate::type_config::{
    AppliedMark, LogId, Membership, Payload, ProposalReply, SnapshotMeta, StoredMembership,
    TypeConfig,
};
use disk::WriteTimer;
use futures::{Stream, StreamExt};
use metadata_state::apply::{apply, fetch_ahead};
use metadata_state::command::{Command, Proposal};
use metadata_state::feature_level;
use metadata_state::store;
use metadata_state::store::txn::Txn;
use metadata_state::store::{Store, StoreError};
use openraft::OptionalSend;
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use persisting_builder::PersistingBuilder;
use snapshot_builder::OnFull;
use std::io;
use std::sync::Arc;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock, RwLockReadGuard, watch};

/// A transaction ends once it has so many commands.
const BATCH: usize = 256;

pub(crate) type RaftHandle = openraft::Raft<TypeConfig, StateMachine>;
pub(crate) type OpenraftSnapshot =
    openraft::Snapshot<crate::type_config::LeaderId, Membership, Arc<SnapshotFile>>;

/// Separates readers from the batch that is applied. It is asynchronous, since loading a snapshot holds it while the
/// runtime's threads bring the rows.
#[derive(Debug, Default)]
pub(crate) struct ApplyLock {
    rows: Arc<RwLock<()>>,
    /// The changes for the next snapshot.
    pub(crate) changed: changed_rows::ChangedRows,
    /// Where long work on rows runs.
    pub(crate) apart: BlockingMode,
    /// Counts reads and batches.
    pub(crate) served: Arc<RequestCounter>,
    /// Times the commits of batches.
    pub(crate) timer: Arc<WriteTimer>,
}

impl ApplyLock {
    /// A lock for a server that runs long work in this mode.
    pub(crate) fn of(apart: BlockingMode) -> Self {
        Self {
            apart,
            ..Self::default()
        }
    }

    /// Takes the lock for reading. No batch changes the rows meanwhile.
    pub(crate) async fn read(&self) -> RwLockReadGuard<'_, ()> {
        self.served.note();
        self.rows.read().await
    }

    /// The same for background work on all rows, which is not counted.
    pub(crate) async fn read_beside(&self) -> RwLockReadGuard<'_, ()> {
        self.rows.read().await
    }

    /// Commits a batch's changes with its mark.
    async fn commit(
        &self,
        store: &Store,
        changes: store::ChangeSet,
        mark: &AppliedMark,
    ) -> Result<(), StoreError> {
        self.served.note();
        let _closed = self.write().await;
        let _timed = self.timer.begin();
        (self.changed).commit(store, changes, &types::codec::encode(mark))
    }

    /// Takes the lock for writing. Nobody reads rows meanwhile.
    pub(crate) async fn write(&self) -> OwnedRwLockWriteGuard<()> {
        Arc::clone(&self.rows).write_owned().await
    }
}

/// Applies openraft's entries.
pub(crate) struct StateMachine {
    store: Arc<Store>,
    gate: Arc<ApplyLock>,
    snapshots: Arc<SnapshotStore>,
    durable: watch::Receiver<LogProgress>,
    room: Arc<DiskSpace>,
    audits: Arc<AuditRecords>,
    mark: AppliedMark,
}

/// An entry to apply, and the channel for its reply.
struct DecodedEntry {
    at: LogId,
    what: EntryContent,
    responder: Option<ApplyResponder<TypeConfig>>,
}

enum EntryContent {
    Nothing,
    Servers(Membership),
    Proposal(Box<Proposal>),
}

impl DecodedEntry {
    fn new((entry, responder): EntryResponder<TypeConfig>) -> io::Result<Self> {
        let what = match entry.payload {
            Payload::Blank => EntryContent::Nothing,
            Payload::Membership(servers) => EntryContent::Servers(servers),
            Payload::Normal(proposal) => {
                let proposal = types::codec::decode(&proposal.0);
                EntryContent::Proposal(Box::new(proposal.map_err(io::Error::other)?))
            }
        };
        Ok(Self {
            at: entry.log_id,
            what,
            responder,
        })
    }

    fn proposal(&self) -> Option<&Proposal> {
        match &self.what {
            EntryContent::Proposal(proposal) => Some(proposal),
            EntryContent::Nothing | EntryContent::Servers(_) => None,
        }
    }

    fn commands(&self) -> usize {
        match self.proposal().map(|it| &it.command) {
            Some(Command::Batch(commands)) => commands.len(),
            _ => 1,
        }
    }

    fn is_audit(&self) -> bool {
        self.proposal()
            .is_some_and(|it| it.command == Command::Audit)
    }
}

impl StateMachine {
    /// Goes on from the store's mark.
    pub(crate) fn new(
        store: Arc<Store>,
        gate: Arc<ApplyLock>,
        snapshots: Arc<SnapshotStore>,
        durable: watch::Receiver<LogProgress>,
        room: Arc<DiskSpace>,
        audits: Arc<AuditRecords>,
    ) -> io::Result<Self> {
        let mark = snapshot_loader::mark_of(&store)?;
        Ok(Self {
            store,
            gate,
            snapshots,
            durable,
            room,
            audits,
            mark,
        })
    }

    /// Waits until this server's log is durable up to `index`.
    async fn wait_until_durable(&mut self, index: u64) -> io::Result<()> {
        let reached = self
            .durable
            .wait_for(|log| log.failed.is_some() || log.durable >= Some(index))
            .await;
        match reached.map_err(io::Error::other)?.failed.as_deref() {
            None => Ok(()),
            Some(why) => Err(io::Error::other(format!("the log failed: {why}"))),
        }
    }

    fn builder(&self, on_full: OnFull) -> RowSnapshotBuilder {
        RowSnapshotBuilder {
            store: Arc::clone(&self.store),
            gate: Arc::clone(&self.gate),
            snapshots: Arc::clone(&self.snapshots),
            room: Arc::clone(&self.room),
            log: self.durable.clone(),
            on_full,
        }
    }

    async fn apply_batch(&mut self, batch: Vec<DecodedEntry>) -> io::Result<()> {
        let Some(last) = batch.last() else {
            return Ok(());
        };
        let (index, audit) = (last.at.index, last.is_audit());
        self.wait_until_durable(index).await?;
        let mut waiting: Vec<(Option<ApplyResponder<TypeConfig>>, ProposalReply)> =
            Vec::with_capacity(batch.len());
        let mut mark = self.mark.clone();
        let changes = {
            let mut txn = self.store.begin();
            fetch_ahead(&mut txn, batch.iter().filter_map(DecodedEntry::proposal));
            for entry in batch {
                let answer = apply_entry(&mut txn, &mut mark, entry.at, entry.what)?;
                waiting.push((entry.responder, answer));
            }
            txn.into_changes()
        };
        let committed = self.gate.commit(&self.store, changes, &mark);
        committed.await.map_err(io::Error::other)?;
        for (responder, answer) in waiting {
            if let Some(responder) = responder {
                responder.send(answer);
            }
        }
        if audit {
            self.audits.note(index, self.store.running_digest());
        }
        self.mark = mark;
        Ok(())
    }
}

/// Applies one entry in a transaction, and moves the mark.
fn apply_entry(
    txn: &mut Txn<'_>,
    mark: &mut AppliedMark,
    at: LogId,
    what: EntryContent,
) -> io::Result<ProposalReply> {
    let applied = mark.applied.map(|last| last.index);
    assert!(
        applied.is_none_or(|last| at.index > last),
        "each entry is applied once, in order: {at} after {applied:?}"
    );
    let (membership, proposal) = match what {
        EntryContent::Nothing => (mark.membership(), None),
        EntryContent::Servers(servers) => (StoredMembership::new(Some(at), servers), None),
        EntryContent::Proposal(proposal) => (mark.membership(), Some(proposal)),
    };
    *mark = AppliedMark::new(Some(at), &membership);
    let reply = proposal.map(|proposal| apply(txn, &proposal)).transpose();
    Ok(ProposalReply(reply.map_err(io::Error::other)?))
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Arc<SnapshotFile>;
    type SnapshotBuilder = PersistingBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.mark.applied_id(), self.mark.membership()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let (mut batch, mut commands) = (Vec::new(), 0);
        while let Some(entry) = entries.next().await {
            let entry = DecodedEntry::new(entry?)?;
            let ends = entry.is_audit();
            commands += entry.commands();
            batch.push(entry);
            if ends || commands >= BATCH {
                commands = 0;
                self.apply_batch(std::mem::take(&mut batch)).await?;
            }
        }
        self.apply_batch(batch).await
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<PersistingBuilder> {
        let likely = self.snapshots.likely_next().await;
        // A disk that does not report its free space fails elsewhere if it is full.
        let room = self.room.fits_snapshot(likely).await.unwrap_or(true);
        if force {
            Some(PersistingBuilder(self.builder(OnFull::Fail)))
        } else if room {
            Some(PersistingBuilder(self.builder(OnFull::TryAgain)))
        } else {
            tracing::warn!("a snapshot is put off: the metadata disk has no room for it");
            None
        }
    }

    async fn get_snapshot_builder(&mut self) -> PersistingBuilder {
        PersistingBuilder(self.builder(OnFull::Fail))
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta,
        file: Arc<SnapshotFile>,
    ) -> io::Result<()> {
        let published = self.snapshots.publish(&file).await;
        let file = published.map_err(io::Error::other)?;
        if file.label.applied <= self.mark.applied {
            return Ok(());
        }
        let loaded = snapshot_loader::load(&self.store, &self.gate, &file).await;
        loaded.map_err(io::Error::other)?;
        feature_level::check_known(&*self.store).map_err(io::Error::other)?;
        let stored = snapshot_loader::mark_of(&self.store)?;
        assert_eq!(stored, file.label, "the rows are those of the snapshot");
        self.mark = file.label.clone();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<OpenraftSnapshot>> {
        Ok(self.snapshots.current().await.map(into_openraft_snapshot))
    }
}

fn into_openraft_snapshot(file: Arc<SnapshotFile>) -> OpenraftSnapshot {
    OpenraftSnapshot {
        meta: file.label.meta(),
        snapshot: file,
    }
}
