//! Runs openraft's own tests for logs and state machines on ours.

use crate::state_machine::audit_records::AuditRecords;
use crate::state_machine::{ApplyLock, StateMachine};
use crate::storage::disk_space::DiskSpace;
use crate::storage::frame_file::FrameSealer;
use crate::storage::log;
use crate::storage::log::{LogConfig, LogProgress, LogStore, LogTask, VerifiedSnapshot};
use crate::storage::snapshot::SnapshotStore;
use crate::type_config::TypeConfig;
use disk::DiskIo;
use disk::sim::SimDisk;
use metadata_state::store::Store;
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use seal::StorageKey;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::sync::watch;
use types::ByteCount;

struct Builder;

/// What a log and a state machine need to stay alive.
struct Held {
    _folder: TempDir,
    _log: LogTask,
    _durable: watch::Sender<LogProgress>,
}

impl StoreBuilder<TypeConfig, LogStore, StateMachine, Held> for Builder {
    async fn build(&self) -> Result<(Held, LogStore, StateMachine), StorageError<TypeConfig>> {
        let disk: Arc<dyn DiskIo> = Arc::new(SimDisk::new(1));
        let sealing = FrameSealer::new(seal::provider::default(), StorageKey::new([3; 32]));
        // The suite purges without a snapshot, and applies entries that are in no log.
        let verified = Arc::new(VerifiedSnapshot::default());
        verified.raise(u64::MAX);
        let (durable, applies) = watch::channel(LogProgress::default());
        durable.send_modify(|progress| progress.durable = Some(u64::MAX));
        let sizes = LogConfig {
            segment: ByteCount::new(64 << 10),
            cache: ByteCount::new(1 << 10),
        };
        let opened = log::open(
            Arc::clone(&disk),
            sizes,
            sealing.clone(),
            Arc::clone(&verified),
        );
        let (log, _, task) = opened.await.unwrap();
        let room = Arc::new(DiskSpace::new(Arc::clone(&disk), sizes.segment));
        let snapshots = SnapshotStore::open(disk, sealing, verified).await.unwrap();
        let folder = TempDir::new().unwrap();
        let (store, _) = Store::open(folder.path()).unwrap();
        let store = Arc::new(store);
        let audits = Arc::new(AuditRecords::new(Arc::clone(&store)));
        let machine = StateMachine::new(
            store,
            Arc::new(ApplyLock::default()),
            Arc::new(snapshots),
            applies,
            room,
            audits,
        );
        let held = Held {
            _folder: folder,
            _log: task,
            _durable: durable,
        };
        Ok((held, log, machine.unwrap()))
    }
}

/// Log and state machine behave as openraft expects.
#[test]
fn openraft_finds_what_it_expects() {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .unwrap()
        .block_on(Suite::test_all(Builder))
        .unwrap();
}
