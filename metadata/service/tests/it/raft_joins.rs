//! A server joins however long its snapshot takes to load, and a hung one is noticed.
//!
//! Method: the newcomer's disk stalls each read of a file of rows, until the test releases it.

use crate::raft_support::{Server, eventually, keep_bytes, kept};
use disk::sim::{Call, CallOutcome, Operation};
use messages::admin::AddMemberProgress;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use strongroom_metadata::raft::{Network, RaftNode, is_row_file};
use tokio::time::{Instant, sleep};

/// Rows at the beginning. They fill eight parts of a snapshot.
const ROWS: u64 = 100;
const ROW_BYTES: usize = 40_000;
const SLOW_READ: Duration = Duration::from_secs(60);

/// A leader whose log is purged, and a learner that has begun to load its snapshot.
struct Join {
    servers: [Server; 2],
    leader: RaftNode,
    learner: RaftNode,
    /// The files that the learner has begun to write for snapshots.
    files: Arc<AtomicU64>,
}

impl Join {
    async fn begin() -> Self {
        let network = Network::new();
        let servers = [1, 2].map(|id| {
            let mut server = Server::new(id, &network, id);
            server.config.keep_entries = 0;
            server.config.seed = Some(id);
            server.config.heartbeat = Duration::from_secs(1);
            server.config.election = Duration::from_secs(4);
            server.config.patience = Duration::from_secs(20);
            server
        });
        let leader = servers[0].alone().await.unwrap();
        write_and_purge(&leader, 0..ROWS).await;

        let files = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&files);
        servers[1].disk.script(move |call: &Call| {
            if call.operation == Operation::Create && call.name.starts_with("snapshot") {
                counted.fetch_add(1, Relaxed);
            }
            match call.operation == Operation::Read && is_row_file(&call.name) {
                true => CallOutcome::Stall,
                false => CallOutcome::Proceed,
            }
        });
        let learner = servers[1].start().await.unwrap();
        leader.add_learner(learner.id(), "here").await.unwrap();
        // It has no file of that name yet when it looks for one, so the first read is that of the load.
        eventually("it loads", || servers[1].disk.stalled() > 0).await;
        Self {
            servers,
            leader,
            learner,
            files,
        }
    }

    fn is_catching_up(&self) -> bool {
        self.leader.members().iter().any(|it| it.catching_up)
    }

    /// The files have arrived in no time, perhaps before the leader first asked. So the load goes on for a little while.
    async fn see_progress(&self) {
        sleep(Duration::from_secs(2)).await;
        for _ in 0..12 {
            if !self.is_catching_up() {
                self.servers[1].disk.release();
                sleep(Duration::from_secs(2)).await;
            }
        }
        assert!(self.is_catching_up());
    }

    /// Lets a read pass after each `pause`, until the learner has loaded the first snapshot.
    async fn load(&self, pause: Duration, mut each: impl FnMut()) {
        for _ in 0..100 {
            if self.learner.status().applied.is_some() {
                return;
            }
            sleep(pause).await;
            each();
            self.servers[1].disk.release();
            sleep(Duration::from_millis(100)).await;
        }
        panic!("the snapshot is never loaded");
    }

    /// Lets the disk work, and waits until the learner votes and has the rows.
    async fn finish(&self, rows: u64) {
        self.servers[1].disk.script(|_| CallOutcome::Proceed);
        self.servers[1].disk.release();
        eventually("it has caught up", || {
            self.learner.status().applied == self.leader.status().applied
        })
        .await;
        sleep(Duration::from_secs(2)).await;
        let added = self.leader.add_member(self.learner.id(), "here").await;
        assert_eq!(added, Ok(AddMemberProgress::Voter));
        assert!(kept(&self.learner, rows - 1).await.unwrap());
        eventually("it counts as arrived", || !self.is_catching_up()).await;
    }

    async fn stop(self) {
        self.learner.shutdown().await;
        self.leader.shutdown().await;
    }
}

async fn write_and_purge(leader: &RaftNode, rows: Range<u64>) {
    for number in rows {
        leader.propose(keep_bytes(number, ROW_BYTES)).await.unwrap();
    }
    leader.snapshot_now().await.unwrap();
    eventually("the log is purged", || {
        let status = leader.status();
        status.purged == status.snapshot
    })
    .await;
}

/// A load that goes on is never given up: one file of rows and one manifest are sent.
#[tokio::test(start_paused = true)]
async fn a_slow_load_is_awaited() {
    let (join, began) = (Join::begin().await, Instant::now());
    join.see_progress().await;
    let check = || {
        assert!(join.is_catching_up());
        assert_eq!(join.files.load(Relaxed), 2);
    };
    join.load(SLOW_READ, check).await;
    assert!(began.elapsed() > Duration::from_mins(8));
    join.finish(ROWS).await;
    join.stop().await;
}

/// The rows are loaded once, although the log is purged meanwhile and the changes are due to be merged into the base.
#[tokio::test(start_paused = true)]
async fn later_changes_follow_as_layers() {
    const LATER: u64 = ROWS * 5 / 4;
    let join = Join::begin().await;
    join.see_progress().await;
    write_and_purge(&join.leader, ROWS..ROWS + LATER).await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!(join.learner.status().applied, None);
    join.finish(ROWS + LATER).await;
    // Rows that replace all others are not committed.
    let committed = join.learner.applied_rows().bytes_written();
    assert!(committed > LATER * ROW_BYTES as u64, "{committed}");
    join.stop().await;
}

/// A learner that hangs in its load no longer counts as catching up, and its transfer is given up. It joins all the same
/// once its disk works.
#[tokio::test(start_paused = true)]
async fn a_hung_load_is_noticed() {
    let join = Join::begin().await;
    join.see_progress().await;
    sleep(Duration::from_mins(4)).await;
    assert!(join.is_catching_up());
    assert_eq!(join.files.load(Relaxed), 2);
    sleep(Duration::from_secs(65)).await;
    assert!(!join.is_catching_up());
    eventually("it is sent again", || join.files.load(Relaxed) > 2).await;
    join.finish(ROWS).await;
    join.stop().await;
}
