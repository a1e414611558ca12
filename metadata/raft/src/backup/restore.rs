//! Makes a new metadata server from a backup.
//!
//! A restore begins a new log where the backup ends, with one new server. That server can vote freely, because its id
//! is new.

use super::builder::log_file;
use super::{
    BackupDescription, BackupError, BlockPurpose, BlockSealer, LogEntries, RingSealer, folder_disk,
    io_error_at, open,
};
use crate::state_machine::{ApplyLock, snapshot_loader};
use crate::storage::blocking::BlockingMode;
use crate::storage::disk_space::DiskSpace;
use crate::storage::frame_file::FrameSealer;
use crate::storage::log::{self, LogConfig, VerifiedSnapshot};
use crate::storage::snapshot::{LayerEnd, LayerWriter, Manifest, SnapshotError, SnapshotStore};
use crate::type_config::{AppliedMark, LogId, LogPosition, Membership, StoredMembership, Vote};
use disk::DiskIo;
use futures::future::LocalBoxFuture;
use messages::metadata::WallTime;
use messages::recovery::RecoveryPublicKey;
use metadata_state::feature_level;
use metadata_state::queries::ring_seals::{is_clear_before, open_destruction};
use metadata_state::restore::access_list::{AccessList, OpenAccessListError};
use metadata_state::restore::archived_group_table::ArchivedGroupTable;
use metadata_state::restore::restored_rows::{RecoveryNotes, RestoredServer, restore_rows};
use metadata_state::store::Store;
use metadata_state::tables::{RING_KEY, RingRow};
use openraft::BasicNode;
use openraft::storage::RaftLogStorage;
use seal::access_list::AccessListError;
use seal::{Provider, RingKey, StorageKey};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use types::{ByteCount, NodeId};

/// How many ring keys may have followed the newest one that a restore has.
const MAX_UNKNOWN_RINGS: u32 = 10_000;

/// A metadata server to make from a backup.
pub struct Restore<'a> {
    /// The backup's folder.
    pub backup: &'a Path,
    /// The cluster's ring keys.
    pub rings: &'a [RingKey],
    /// Provides the cryptography.
    pub provider: Arc<dyn Provider>,
    /// The new server's own key.
    pub storage: StorageKey,
    /// Folder for its cached rows. It must be empty.
    pub store: &'a Path,
    /// DiskIo for its log. It must be empty.
    pub log: Arc<dyn DiskIo>,
    /// The address where others will reach it.
    pub address: String,
    /// Now, for display.
    pub wall: WallTime,
    /// Group tables that storage servers have kept. They say where slots have moved since the backup, and who had
    /// access.
    pub noted: Vec<ArchivedGroupTable>,
    /// Whether the backup decides who has access if those tables do not. Otherwise nobody has.
    pub access_as_backed_up: bool,
    /// The recovery key that has opened the ring keys, if one has. The cluster goes on with it.
    pub recovery_key: Option<RecoveryPublicKey>,
}

impl<'a> Restore<'a> {
    /// Makes the server's snapshot, log and cache. It is alone in its cluster, and leads as soon as it is started.
    ///
    /// # Errors
    /// When the backup is damaged or of a later build, or a disk fails.
    pub fn run(self) -> LocalBoxFuture<'a, Result<RestoredServer, BackupError>> {
        Box::pin(async move {
            let (about, disk) = (
                BackupDescription::read(self.backup)?,
                folder_disk(self.backup)?,
            );
            self.make(about, disk, BlockingMode::Offload).await
        })
    }

    /// The same on the calling thread, from a backup on a disk (see [`crate::RaftNode::backup_onto`]), so that a
    /// simulation can repeat it. The `backup` folder is not used.
    ///
    /// # Errors
    /// As [`Restore::run`].
    pub fn run_from(
        self,
        about: BackupDescription,
        disk: Arc<dyn DiskIo>,
    ) -> LocalBoxFuture<'a, Result<RestoredServer, BackupError>> {
        Box::pin(async move { self.make(about, disk, BlockingMode::Inline).await })
    }

    async fn make(
        self,
        about: BackupDescription,
        disk: Arc<dyn DiskIo>,
        apart: BlockingMode,
    ) -> Result<RestoredServer, BackupError> {
        let ring = self.rings.iter().find(|ring| ring.version() == about.ring);
        let ring = ring.ok_or(BackupError::NoRingKey(about.ring))?;
        let backup = open(disk, Arc::clone(&self.provider), ring, about.cluster);
        let backup = backup.await?;
        let missing = SnapshotError::from(io::Error::from(io::ErrorKind::NotFound));
        let file = backup.verify_current().await?.ok_or(missing)?;
        let (store, _) = Store::open_for(file.bytes, self.store)?;
        let store = Arc::new(store);
        snapshot_loader::load(&store, &Arc::new(ApplyLock::of(apart)), &file).await?;
        feature_level::check_known(&*store)?;
        let applied = self.replay(&store, &about, file.label.applied)?;
        // A backup from the middle of a destruction opens under the new ring key, and still has rows under erased ones.
        let oldest = self.rings.iter().map(RingKey::version).min().unwrap_or(0);
        let is_begun = open_destruction(&*store)?.is_some_and(|(_, row)| row.begun.is_some());
        if is_begun && oldest > RingRow::default().used && !is_clear_before(&*store, oldest)? {
            return Err(BackupError::ErasedRingKeys(oldest));
        }

        let (made, label) = self.change(&store, applied)?;
        let verified = Arc::new(VerifiedSnapshot::default());
        let sealing = FrameSealer::new(self.provider, self.storage);
        let log = Arc::clone(&self.log);
        let snapshots = SnapshotStore::open(log, sealing.clone(), Arc::clone(&verified)).await?;
        let room = DiskSpace::new(Arc::clone(&self.log), ByteCount::ZERO);
        write(&store, &label, &snapshots, &room).await?;
        begin_log(self.log, sealing, verified, &label, made.node).await?;
        store.close_clean()?;
        Ok(made)
    }

    /// Applies the log entries after the snapshot, if the backup has any. Returns the last entry in the rows.
    fn replay(
        &self,
        store: &Store,
        about: &BackupDescription,
        mut applied: Option<LogPosition>,
    ) -> Result<Option<LogPosition>, BackupError> {
        let sealer = BlockSealer {
            provider: Arc::clone(&self.provider),
            cluster: about.cluster,
        };
        for number in 0.. {
            let next = applied.map_or(0, |at| at.index + 1);
            if next > about.entry {
                break;
            }
            let path = self.backup.join(log_file(number));
            let sealed = std::fs::read(&path).map_err(io_error_at(&path))?;
            let plain = sealer.open(self.rings, BlockPurpose::Log, &sealed);
            let entries = plain.and_then(|plain| types::codec::decode::<LogEntries>(&plain).ok());
            applied = entries
                .ok_or(BackupError::Entry(next))?
                .replay(store, applied)?;
            feature_level::check_known(store)?;
        }
        Ok(applied)
    }

    /// Changes the rows into those of a cluster that goes on. Returns the new server, and the label of its state.
    fn change(
        &self,
        store: &Store,
        applied: Option<LogPosition>,
    ) -> Result<(RestoredServer, AppliedMark), BackupError> {
        let applied = applied.map(LogId::from);
        let entry = applied.map_or(0, |at| at.index);
        let mut txn = store.begin();
        let address = self.address.clone();
        let (access, unknown_ring) = self.access_lists();
        let since = RecoveryNotes {
            noted: &self.noted,
            access: &access,
            access_as_backed_up: self.access_as_backed_up,
            recovery_key: self.recovery_key.as_ref(),
            sealer: &RingSealer {
                provider: &*self.provider,
                rings: self.rings,
            },
        };
        let made = restore_rows(&mut txn, self.wall, address, entry, &since)?;
        let node = made.node.get();
        let ring = RING_KEY.get(&txn, &())?.unwrap_or_default();
        RING_KEY.put(
            &mut txn,
            &(),
            &ring_after_restore(ring, self.newest_ring(), unknown_ring),
        );
        let voters = vec![BTreeSet::from([node])];
        let nodes = BTreeMap::from([(node, BasicNode::new(&self.address))]);
        let alone = Membership::new(voters, nodes).expect("one server is a membership");
        let label = AppliedMark::new(applied, &StoredMembership::new(applied, alone));
        store.commit(txn.into_changes(), &types::codec::encode(&label))?;
        Ok((made, label))
    }

    fn newest_ring(&self) -> u32 {
        self.rings.iter().map(RingKey::version).max().unwrap_or(0)
    }

    /// The access lists of the tables, and the highest version of a ring key that one of them needs in vain. Any other
    /// list that does not open is damaged or forged, and the others say the same.
    fn access_lists(&self) -> (Vec<AccessList>, u32) {
        let (mut lists, mut unknown_ring) = (Vec::new(), 0);
        for sealed in self.noted.iter().filter_map(|noted| noted.access.as_ref()) {
            match AccessList::open(&*self.provider, self.rings, sealed) {
                Ok(list) => lists.push(list),
                Err(OpenAccessListError::Sealed(AccessListError::NoRingKey(version))) => {
                    unknown_ring = unknown_ring.max(version);
                }
                Err(error) => tracing::warn!(%error, "an access list cannot be used"),
            }
        }
        (lists, unknown_ring)
    }
}

/// The ring key may have been replaced since the backup, to shut out a server or a recovery key. So the cluster goes on
/// with the newest one that is `held`. If there was a later one, `unknown`, a new one is due. No version is used twice.
fn ring_after_restore(row: RingRow, held: u32, unknown: u32) -> RingRow {
    // Nothing vouches for that number, and it must not use up the versions.
    let unknown = unknown.min(held.saturating_add(MAX_UNKNOWN_RINGS));
    RingRow {
        used: row.used.max(held),
        last: row.last.max(held).max(unknown),
        removed: row.removed.saturating_add(u32::from(unknown > held)),
        ..row
    }
}

/// Writes the rows as the new server's snapshot. A single file would be too long to be sent to the next server.
async fn write(
    store: &Store,
    label: &AppliedMark,
    snapshots: &SnapshotStore,
    room: &DiskSpace,
) -> Result<(), BackupError> {
    let end = LayerEnd {
        entry: label.applied.map_or(0, |at| at.index),
        oldest_ring: RING_KEY.get(store, &())?.unwrap_or_default().oldest,
        differences_up_to: 0,
    };
    let mut writer = LayerWriter::new(snapshots, room, end);
    for row in store.rows() {
        let (key, value) = row?;
        writer.add((key.into(), Some(value.into()))).await?;
    }
    let base = writer.finish().await?;
    let manifest = Manifest {
        digest: store.running_digest(),
        layers: vec![base.layer.clone()],
        merging: None,
    };
    snapshots
        .revise(|_| Some((label.clone(), manifest)))
        .await?;
    Ok(())
}

/// Creates a log that goes on after the snapshot.
async fn begin_log(
    disk: Arc<dyn DiskIo>,
    sealing: FrameSealer,
    verified: Arc<VerifiedSnapshot>,
    label: &AppliedMark,
    node: NodeId,
) -> Result<(), BackupError> {
    let sizes = LogConfig {
        segment: ByteCount::new(64 << 20),
        cache: ByteCount::ZERO,
    };
    let (mut log, _, task) = log::open(disk, sizes, sealing, verified).await?;
    if let Some(applied) = label.applied_id() {
        // This term is as high as that of the last entry, so later terms are higher.
        let vote = Vote::new(applied.leader_id.term, node.get());
        let begun = async {
            RaftLogStorage::save_vote(&mut log, &vote).await?;
            RaftLogStorage::purge(&mut log, applied).await
        };
        begun.await.map_err(SnapshotError::from)?;
    }
    drop(log);
    task.ended().await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A restored cluster never goes back to a ring key that is known to have been replaced.
    #[test]
    fn a_replaced_ring_key_stays_replaced() {
        for (held, unknown, expected) in [
            (1, 0, (1, 1, false)),
            (3, 0, (3, 3, false)),
            (3, 2, (3, 3, false)),
            (1, 3, (1, 3, true)),
            (1, u32::MAX, (1, 10_001, true)),
        ] {
            let row = ring_after_restore(RingRow::default(), held, unknown);
            assert_eq!(
                (row.used, row.last, row.is_due()),
                expected,
                "{held} {unknown}"
            );
        }
    }
}
