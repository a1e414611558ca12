//! The log of the metadata service in these tests: that of a single server, in memory. So the tests use the real
//! service with real rows, and do not wait for elections.

use futures::FutureExt;
use futures::future::BoxFuture;
use messages::metadata::WallTime;
use metadata::store::InMemory;
use metadata::{LogError, Proposal, ReplicatedLog, Reply, RowRead, Store, apply};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use tempfile::TempDir;

/// The time of every event: Sun, 06 Nov 1994 08:49:37.5 GMT.
const NOW: WallTime = WallTime(784_111_777_500);

/// Applies proposals one by one.
pub(crate) struct MemoryLog {
    pub(crate) store: Store,
    applied: Mutex<u64>,
    /// How far the wall clock is ahead.
    ahead_ms: AtomicU64,
    _folder: TempDir,
}

impl MemoryLog {
    pub(crate) fn new() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let (store, _) = Store::open_with(&InMemory, folder.path()).expect("a store");
        Self {
            store,
            applied: Mutex::new(0),
            ahead_ms: AtomicU64::new(0),
            _folder: folder,
        }
    }

    /// Sets the wall clock of the metadata service ahead of the gateway's.
    pub(crate) fn set_clock_ahead(&self, ahead_ms: u64) {
        self.ahead_ms.store(ahead_ms, Ordering::Relaxed);
    }

    fn lock(&self) -> MutexGuard<'_, u64> {
        self.applied.lock().expect("whole")
    }
}

impl ReplicatedLog for MemoryLog {
    fn propose(&self, proposal: Proposal) -> BoxFuture<'_, Result<Reply, LogError>> {
        async move {
            // Lets concurrent proposals run.
            tokio::task::yield_now().await;
            // The command is applied as it would be read from a stored log.
            let stored = types::codec::encode(&proposal);
            let mut proposal: Proposal = types::codec::decode(&stored).expect("a proposal");
            proposal.wall = NOW;
            let mut applied = self.lock();
            *applied += 1;
            let mut txn = self.store.begin();
            let reply = apply(&mut txn, &proposal).expect("a sound store");
            let changes = txn.into_changes();
            self.store
                .commit(changes, &applied.to_be_bytes())
                .expect("a sound store");
            Ok(reply)
        }
        .boxed()
    }

    fn linearizable(&self, read: RowRead) -> BoxFuture<'_, Result<(), LogError>> {
        async move {
            let _no_batch = self.lock();
            read(&self.store);
            Ok(())
        }
        .boxed()
    }

    fn leads(&self) -> bool {
        true
    }

    fn wall_now(&self) -> WallTime {
        let now = metadata::raft::time::wall_now();
        WallTime(now.0 + self.ahead_ms.load(Ordering::Relaxed))
    }
}
