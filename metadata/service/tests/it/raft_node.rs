//! One metadata server keeps what it has acknowledged, whatever happens to power, store and files.

use crate::raft_support::{MARKER, Server, eventually, keep, keep_bytes, kept};
use disk::DiskIo;
use disk::sim::{CallOutcome, Operation, SimDisk};
use futures::FutureExt;
use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use strongroom_metadata::raft::{
    LogOpenError, Network, RaftNode, RebuildError, SnapshotError, StartError, is_row_file,
};
use strongroom_metadata::reply::Refusal;
use strongroom_metadata::{LogError, Reply, Store};
use types::{ByteCount, ByteOffset};

/// Proposed data can be read, even after a restart.
#[tokio::test(start_paused = true)]
async fn a_server_proposes_reads_and_restarts() {
    let mut server = Server::new(7, &Network::new(), 1);
    let node = server.alone().await.unwrap();
    for number in 0..5 {
        assert_eq!(node.propose(keep(number)).await.unwrap(), Reply::Done);
    }
    assert!(kept(&node, 4).await.unwrap());
    assert!(!kept(&node, 5).await.unwrap());
    assert_eq!(node.status().leader, Some(server.id()));
    node.shutdown().await;
    assert!(node.propose(keep(9)).await.is_err());
    drop(node);

    server.after_kill();
    let node = server.alone().await.unwrap();
    assert!(kept(&node, 4).await.unwrap());
    assert_eq!(node.propose(keep(5)).await.unwrap(), Reply::Done);
    node.shutdown().await;
}

/// A proposal of more than 256 KiB is refused before it reaches the log. One just below the limit is accepted.
#[tokio::test(start_paused = true)]
async fn a_proposal_that_is_too_large_reaches_no_log() {
    let server = Server::new(7, &Network::new(), 1);
    let node = server.alone().await.unwrap();
    node.propose(keep(0)).await.unwrap();
    let last = node.status().last;
    let large = node.propose(keep_bytes(1, 256 << 10)).await.unwrap();
    assert_eq!(large, Reply::Refused(Refusal::TooLarge));
    assert_eq!(node.status().last, last);
    let small = node.propose(keep_bytes(1, 255 << 10)).await.unwrap();
    assert_eq!(small, Reply::Done);
    assert!(node.status().last > last);
    node.shutdown().await;
}

/// Simultaneous reads share a round, and see everything that was acknowledged before them.
#[tokio::test(start_paused = true)]
async fn reads_see_what_was_acknowledged_before() {
    let server = Server::new(7, &Network::new(), 1);
    let node = server.alone().await.unwrap();
    for number in 0..20 {
        node.propose(keep(number)).await.unwrap();
        let reads = (0..16).map(|_| kept(&node, number));
        let found = futures::future::join_all(reads).await;
        assert!(found.into_iter().all(|found| found.unwrap()));
    }
    node.shutdown().await;
}

/// After a power loss at any write, sync, create, rename or remove, no acknowledged data is lost, and the server starts
/// by itself.
/// Method: cut the power at each change in turn, while a snapshot and a purge are running. Start with what is left on
/// the disk, and with the old store, which may be ahead of the log.
#[tokio::test(start_paused = true)]
async fn power_loss_keeps_what_was_acknowledged() {
    let mut cut = 0;
    loop {
        let mut server = Server::new(7, &Network::new(), cut);
        server.config.keep_entries = 2;
        server.disk.cut_at_change(cut);
        let acknowledged = workload(&server).await;
        if !server.disk.is_cut() {
            assert_eq!(acknowledged.len(), 8);
            assert!(cut > 20, "the workload has {cut} changes only");
            return;
        }
        server.closed().await;
        server.after_power_cut(cut);
        let node = server.alone().await;
        let node = node.unwrap_or_else(|error| panic!("cut {cut}: {error}"));
        for number in acknowledged {
            assert!(kept(&node, number).await.unwrap(), "cut {cut}: {number}");
        }
        assert_eq!(node.propose(keep(100)).await.unwrap(), Reply::Done);
        node.shutdown().await;
        cut += 1;
    }
}

/// Writes, takes a snapshot, and writes more. Returns what was acknowledged before the power loss.
async fn workload(server: &Server) -> Vec<u64> {
    let mut acknowledged = Vec::new();
    let Ok(node) = server.alone().await else {
        return acknowledged;
    };
    for number in 0..8 {
        if node.propose(keep(number)).await.is_ok() {
            acknowledged.push(number);
        }
        if number == 4 {
            // The restart of the server shows whether it worked.
            drop(node.snapshot_now().await);
        }
    }
    node.shutdown().await;
    acknowledged
}

/// The store is a cache. Whatever happens to it while the server is down, the server rebuilds it by itself: from the
/// log, or from snapshot and log once the log is purged.
#[tokio::test(start_paused = true)]
async fn a_damaged_store_is_rebuilt() {
    for purge in [false, true] {
        for damage in [delete, truncate, flip] {
            let mut server = Server::new(7, &Network::new(), 1);
            server.config.keep_entries = 0;
            let node = server.alone().await.unwrap();
            for number in 0..30 {
                node.propose(keep(number)).await.unwrap();
            }
            if purge {
                purged(&node).await;
            }
            node.propose(keep(30)).await.unwrap();
            let digest = digest(&node).await;
            node.shutdown().await;
            drop(node);

            damage(server.store());
            server.after_kill();
            let node = server.alone().await.unwrap();
            for number in 0..31 {
                assert!(kept(&node, number).await.unwrap(), "{number}");
            }
            assert_eq!(self::digest(&node).await, digest);
            node.shutdown().await;
        }
    }
}

/// A store with entries that its log does not have is not trusted, because the log decides.
/// Method: start with the log from before the last proposals.
#[tokio::test(start_paused = true)]
async fn a_store_ahead_of_its_log_is_rebuilt() {
    let mut server = Server::new(7, &Network::new(), 1);
    let node = server.alone().await.unwrap();
    for number in 0..5 {
        node.propose(keep(number)).await.unwrap();
    }
    node.shutdown().await;
    drop(node);
    let before = server.disk.restart();
    server.after_kill();
    let node = server.alone().await.unwrap();
    for number in 5..10 {
        node.propose(keep(number)).await.unwrap();
    }
    node.shutdown().await;
    drop(node);

    server.disk = before;
    let node = server.alone().await.unwrap();
    for number in 0..10 {
        assert_eq!(kept(&node, number).await.unwrap(), number < 5, "{number}");
    }
    assert_eq!(node.propose(keep(7)).await.unwrap(), Reply::Done);
    node.shutdown().await;
}

async fn digest(node: &RaftNode) -> [u8; 32] {
    let digest = node.linearizable(|store| store.digest().unwrap()).await;
    digest.unwrap()
}

/// Writes a snapshot, and waits until the log before it is purged.
async fn purged(node: &RaftNode) {
    node.snapshot_now().await.unwrap();
    eventually("the log is purged", || {
        let status = node.status();
        status.purged.is_some() && status.purged == status.snapshot
    })
    .await;
}

fn delete(store: &Path) {
    fs::remove_dir_all(store).unwrap();
    fs::create_dir(store).unwrap();
}

fn truncate(store: &Path) {
    let largest = largest_file(store);
    let length = fs::metadata(&largest).unwrap().len();
    let file = OpenOptions::new().write(true).open(largest).unwrap();
    file.set_len(length / 2).unwrap();
}

fn flip(store: &Path) {
    let largest = largest_file(store);
    let mut bytes = fs::read(&largest).unwrap();
    for at in (0..bytes.len()).step_by(97) {
        bytes[at] ^= 0x10;
    }
    let file = OpenOptions::new().write(true).open(largest).unwrap();
    file.write_all_at(&bytes, 0).unwrap();
}

fn largest_file(folder: &Path) -> PathBuf {
    let mut files = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let entry = entry.unwrap();
            if entry.file_type().unwrap().is_dir() {
                folders.push(entry.path());
            } else {
                files.push((entry.metadata().unwrap().len(), entry.path()));
            }
        }
    }
    files.into_iter().max().expect("the store has files").1
}

/// A snapshot follows by itself once the log has grown enough, and the log does not keep growing.
#[tokio::test(start_paused = true)]
async fn a_snapshot_is_taken_when_it_is_due() {
    let mut server = Server::new(7, &Network::new(), 1);
    server.config.keep_entries = 10;
    server.config.snapshot_after = ByteCount::new(100 << 10);
    let node = server.alone().await.unwrap();
    for number in 0..200 {
        node.propose(keep(number)).await.unwrap();
    }
    eventually("the log is purged", || node.status().purged > Some(50)).await;
    node.shutdown().await;
    drop(node);
    let files = (1..100).filter(|file| server.disk.content(&format!("log-{file:08x}")).is_some());
    let files = files.count();
    assert!(files < 10, "{files} log files of 64 KiB are left");
    server.after_kill();
    let node = server.alone().await.unwrap();
    assert!(kept(&node, 0).await.unwrap());
    node.shutdown().await;
}

/// Log and snapshot files contain no name in plain text.
#[tokio::test(start_paused = true)]
async fn no_name_is_in_the_log_or_a_snapshot() {
    let server = Server::new(7, &Network::new(), 1);
    let node = server.alone().await.unwrap();
    for number in 0..10 {
        node.propose(keep(number)).await.unwrap();
    }
    node.snapshot_now().await.unwrap();
    node.shutdown().await;
    let mut files = server.disk.list().await.unwrap().into_iter();
    let rows = files.find(|it| is_row_file(&it.name)).unwrap();
    for name in ["log-00000001", "snapshot", rows.name.as_str()] {
        let bytes = server.disk.content(name).unwrap();
        assert!(bytes.len() > 10_000, "{name}");
        let found = bytes
            .windows(8)
            .any(|window| window == &MARKER.as_bytes()[..8]);
        assert!(!found, "{name} holds the marker");
    }
}

/// Damage in the middle of the log may have cost votes or acknowledged entries, so the server refuses to start. It does
/// not start with another server's log either.
#[tokio::test(start_paused = true)]
async fn a_damaged_or_foreign_log_is_refused() {
    let mut server = Server::new(7, &Network::new(), 1);
    let node = server.alone().await.unwrap();
    for number in 0..10 {
        node.propose(keep(number)).await.unwrap();
    }
    node.shutdown().await;
    drop(node);
    server.after_kill();
    server
        .disk
        .corrupt_byte("log-00000001", ByteOffset::new(5 * 4096 + 100), 1);
    let refused = server.start().await.err().expect("it is refused");
    assert!(
        matches!(&refused, StartError::Log(LogOpenError::Damaged { file, at })
            if file == "log-00000001" && *at == 5 * 4096),
        "{refused:?}"
    );
    let StartError::Log(why) = &refused else {
        unreachable!()
    };
    let told = "take this server out (metadata remove), and join a new one";
    assert!(why.to_string().contains(told), "{why}");

    server
        .disk
        .corrupt_byte("log-00000001", ByteOffset::new(5 * 4096 + 100), 1);
    let mut other = Server::new(8, &Network::new(), 1);
    other.disk = server.disk.clone();
    let refused = other.start().await.err().expect("it is refused");
    assert!(
        matches!(refused, StartError::Log(LogOpenError::DoesNotOpen { .. })),
        "{refused:?}"
    );
}

/// A server without its log does not vote again as if it were new. A server without its state says so.
#[tokio::test(start_paused = true)]
async fn a_lost_log_or_state_is_refused() {
    let mut server = Server::new(7, &Network::new(), 1);
    server.config.keep_entries = 0;
    let node = server.alone().await.unwrap();
    for number in 0..30 {
        node.propose(keep(number)).await.unwrap();
    }
    purged(&node).await;
    node.shutdown().await;
    drop(node);
    server.after_kill();
    let whole = server.disk.clone();

    // Only the store is left.
    server.disk = SimDisk::new(1);
    let refused = server.start().await.err().expect("it is refused");
    assert!(
        matches!(refused, StartError::Rebuild(RebuildError::LogMissing)),
        "{refused:?}"
    );

    // Only the log is left.
    server.disk = whole;
    server.disk.remove_behind_handles("snapshot");
    delete(server.store());
    let refused = server.start().await.err().expect("it is refused");
    assert!(
        matches!(refused, StartError::Rebuild(RebuildError::Lost { .. })),
        "{refused:?}"
    );
}

/// A damaged snapshot file does no harm while the store is intact. Another one is written.
#[tokio::test(start_paused = true)]
async fn a_damaged_snapshot_is_made_again() {
    let mut server = Server::new(7, &Network::new(), 1);
    server.config.keep_entries = 0;
    let node = server.alone().await.unwrap();
    for number in 0..30 {
        node.propose(keep(number)).await.unwrap();
    }
    purged(&node).await;
    node.shutdown().await;
    drop(node);
    server.after_kill();
    // The list of files follows the header and the label.
    server
        .disk
        .corrupt_byte("snapshot", ByteOffset::new(2 * 4096 + 30), 1);
    let node = server.alone().await.unwrap();
    node.propose(keep(30)).await.unwrap();
    node.snapshot_now().await.unwrap();
    node.shutdown().await;
    drop(node);

    delete(server.store());
    server.after_kill();
    let node = server.alone().await.unwrap();
    for number in 0..31 {
        assert!(kept(&node, number).await.unwrap(), "{number}");
    }
    node.shutdown().await;
}

/// An unreadable snapshot file does no harm while store and log are intact. If it is needed, the server reports the
/// error, and starts once the file can be read.
#[tokio::test(start_paused = true)]
async fn a_snapshot_that_cannot_be_read_is_survived() {
    let mut server = Server::new(7, &Network::new(), 1);
    server.config.keep_entries = 0;
    let node = server.alone().await.unwrap();
    for number in 0..30 {
        node.propose(keep(number)).await.unwrap();
    }
    purged(&node).await;
    node.shutdown().await;
    drop(node);
    let length = server.disk.content("snapshot").unwrap().len() as u64;
    // At its beginning, and at a place that only a complete read reaches.
    for bad in [0, length - 4096] {
        server.after_kill();
        refuse_snapshot(&server.disk, bad);
        let node = server.alone().await.unwrap();
        assert!(kept(&node, 29).await.unwrap());
        // Openraft needs a snapshot when the log is purged, so there is a new one.
        assert!(node.status().snapshot >= node.status().purged);
        node.shutdown().await;
    }

    delete(server.store());
    server.after_kill();
    refuse_snapshot(&server.disk, 0);
    let refused = server.start().await.err().expect("it is refused");
    assert!(
        matches!(
            refused,
            StartError::Rebuild(RebuildError::Snapshot(SnapshotError::Disk(_)))
        ),
        "{refused:?}"
    );
    server.after_kill();
    let node = server.alone().await.unwrap();
    for number in 0..30 {
        assert!(kept(&node, number).await.unwrap(), "{number}");
    }
    node.shutdown().await;
}

/// Reads of the snapshot file fail if they reach a certain byte, until another file replaces it.
fn refuse_snapshot(disk: &SimDisk, bad: u64) {
    let mut replaced = false;
    disk.script(move |call| {
        replaced |= call.operation == Operation::Rename;
        let reached = (call.at.get()..call.at.get() + call.length.get()).contains(&bad);
        let this = call.operation == Operation::Read && call.name == "snapshot" && reached;
        if this && !replaced {
            CallOutcome::Fail(5)
        } else {
            CallOutcome::Proceed
        }
    });
}

/// With an almost full disk, proposals and snapshots are refused, and reads are answered, even after a restart. Once
/// there is room, everything goes on.
#[tokio::test(start_paused = true)]
async fn an_almost_full_disk_refuses_proposals_alone() {
    let mut server = Server::new(7, &Network::new(), 1);
    server.config.snapshot_after = ByteCount::new(100 << 10);
    let mut node = server.alone().await.unwrap();
    for number in 0..30 {
        node.propose(keep(number)).await.unwrap();
    }
    node.snapshot_now().await.unwrap();
    for number in 30..60 {
        node.propose(keep(number)).await.unwrap();
    }
    let reserve = 2 * server.config.log_file.get();
    server.disk.set_capacity(used(&server.disk, reserve - 1));
    tokio::time::sleep(Duration::from_secs(1)).await;
    for round in 0..2 {
        let last = node.status().last;
        let refused = node.propose(keep(60)).await;
        assert!(
            matches!(&refused, Err(LogError::Unavailable(why)) if why.contains("full")),
            "{refused:?}"
        );
        assert_eq!(node.status().last, last);
        let refused = node.snapshot_now().await;
        assert!(matches!(refused, Err(LogError::Unavailable(_))));
        assert!(kept(&node, 59).await.unwrap());
        assert!(!kept(&node, 60).await.unwrap());
        // A snapshot is due all the time.
        tokio::time::sleep(Duration::from_secs(100)).await;
        assert_eq!(node.status().stopped, None);
        if round == 0 {
            node.shutdown().await;
            drop(node);
            server.after_kill();
            node = server.alone().await.unwrap();
        }
    }
    server.disk.set_capacity(used(&server.disk, 100 * reserve));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(node.propose(keep(60)).await.unwrap(), Reply::Done);
    node.snapshot_now().await.unwrap();
    node.shutdown().await;
}

/// The capacity that leaves a disk this much room.
fn used(disk: &SimDisk, left: u64) -> ByteCount {
    let names = disk.list().now_or_never().unwrap().unwrap();
    let used: u64 = names.iter().map(|entry| entry.length.get()).sum();
    ByteCount::new(used + left)
}

/// A snapshot that meets a full disk is postponed, and its file is removed. The server goes on, even if it starts while
/// a snapshot is due. The snapshot follows once it fits.
/// Method: refuse each write of a snapshot file after a certain byte.
#[tokio::test(start_paused = true)]
async fn a_snapshot_that_meets_a_full_disk_is_put_off() {
    for fits in [0, 2 * 4096] {
        let mut server = Server::new(7, &Network::new(), 1);
        server.config.snapshot_after = ByteCount::new(100 << 10);
        let full = |disk: &SimDisk| {
            disk.script(move |call| {
                let snapshot = call.name.starts_with("snapshot-new-");
                if call.operation == Operation::Write && snapshot && call.at.get() >= fits {
                    CallOutcome::Fail(28)
                } else {
                    CallOutcome::Proceed
                }
            });
        };
        let node = server.alone().await.unwrap();
        node.propose(keep(60)).await.unwrap();
        full(&server.disk);
        let put_off = node.snapshot_now().await;
        assert!(matches!(put_off, Err(LogError::Unavailable(_))));
        for number in 0..60 {
            node.propose(keep(number)).await.unwrap();
        }
        tokio::time::sleep(Duration::from_secs(100)).await;
        assert_eq!(node.status().stopped, None);
        assert_eq!(unfinished(&server.disk), 0);
        node.shutdown().await;
        drop(node);
        server.closed().await;

        server.after_kill();
        full(&server.disk);
        let node = server.alone().await.unwrap();
        node.propose(keep(100)).await.unwrap();
        tokio::time::sleep(Duration::from_secs(100)).await;
        assert_eq!(node.status().stopped, None);
        assert_eq!(node.status().snapshot, None);
        assert_eq!(unfinished(&server.disk), 0);
        server.disk.script(|_| CallOutcome::Proceed);
        eventually("the snapshot is written", || {
            node.status().snapshot.is_some()
        })
        .await;
        node.shutdown().await;
    }
}

/// A log never fills the disk for good. On a small disk snapshots are taken while there is room, and the tail that is
/// otherwise kept for other servers is purged.
/// Method: write three times the capacity of the disk.
#[tokio::test(start_paused = true)]
async fn a_small_disk_is_not_filled_by_the_log() {
    const ROOM: u64 = 12 << 20;
    let server = Server::new(7, &Network::new(), 1);
    server.disk.set_capacity(ByteCount::new(ROOM));
    let node = server.alone().await.unwrap();
    // Each proposal takes one block of the log.
    for number in 0..3 * ROOM / 4096 {
        let kept = node.propose(keep(number % 100)).await;
        kept.unwrap_or_else(|error| panic!("proposal {number}: {error}"));
        // No faster than one log file within the lifetime of a free-space measurement.
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    node.shutdown().await;
}

/// While room stays short, a snapshot is taken only if it frees a whole log file.
#[tokio::test(start_paused = true)]
async fn a_short_disk_is_not_kept_busy_with_snapshots() {
    const WRITTEN: u64 = 4000 * 4096;
    let server = Server::new(7, &Network::new(), 1);
    let file = server.config.log_file.get();
    // Little more than the tail that is always kept.
    server.disk.set_capacity(ByteCount::new(86 * file));
    let node = server.alone().await.unwrap();
    let mut snapshots = BTreeSet::new();
    for number in 0..WRITTEN / 4096 {
        let kept = node.propose(keep(0)).await;
        kept.unwrap_or_else(|error| panic!("proposal {number}: {error}"));
        tokio::time::sleep(Duration::from_millis(20)).await;
        snapshots.extend(node.status().snapshot);
    }
    let (taken, files) = (snapshots.len() as u64, WRITTEN / file);
    assert!(taken <= files, "{taken} snapshots of {files} log files");
    node.shutdown().await;
}

fn unfinished(disk: &SimDisk) -> usize {
    let names = disk.list().now_or_never().unwrap().unwrap();
    let unfinished = names
        .iter()
        .filter(|entry| entry.name.starts_with("snapshot-new-"));
    unfinished.count()
}

/// A failed sync stops the server for good. It acknowledges nothing more, and reports the error.
#[tokio::test(start_paused = true)]
async fn a_failed_sync_stops_the_server() {
    let server = Server::new(7, &Network::new(), 1);
    let node = server.alone().await.unwrap();
    node.propose(keep(0)).await.unwrap();
    server.disk.script(|call| match call.operation {
        Operation::Sync => CallOutcome::Fail(5),
        _ => CallOutcome::Proceed,
    });
    assert!(node.propose(keep(1)).await.is_err());
    server.disk.script(|_| CallOutcome::Proceed);
    assert!(node.propose(keep(2)).await.is_err());
    let why = node.stopped().await;
    assert!(!why.is_empty());
    assert!(node.status().stopped.is_some());
    node.shutdown().await;
}

/// If a log file is deleted while the server runs, it notices before the next acknowledgement.
#[tokio::test(start_paused = true)]
async fn a_removed_log_file_is_noticed() {
    let server = Server::new(7, &Network::new(), 1);
    let node = server.alone().await.unwrap();
    node.propose(keep(0)).await.unwrap();
    server.disk.remove_behind_handles("log-00000001");
    assert!(node.propose(keep(1)).await.is_err());
    node.shutdown().await;
}

/// On a real disk, with the engine that was probed for it, a server proposes, restarts and finds everything.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_runs_on_a_real_disk() {
    let folder = tempfile::TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let store = tempfile::TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let network = Network::new();
    let config = Server::new(7, &network, 1).config;
    for round in 0..2 {
        let disk = disk::open(folder.path(), disk::EngineChoice::Auto).unwrap();
        let (store, _) = Store::open(store.path()).unwrap();
        let node = RaftNode::start(
            config.clone(),
            store.into(),
            disk,
            seal::provider::default(),
            seal::StorageKey::new([1; 32]),
            &network,
        )
        .await
        .unwrap();
        node.initialize([(config.node, "here".to_owned())])
            .await
            .unwrap();
        node.leader().await.unwrap();
        for number in 0..50 {
            assert_eq!(kept(&node, number).await.unwrap(), round > 0);
            node.propose(keep(number)).await.unwrap();
        }
        node.shutdown().await;
    }
}
