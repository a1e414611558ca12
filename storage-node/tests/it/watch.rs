//! Disks that are lost, come back, or hang while the storage server runs.

use crate::disks::{config, id, stamp_folder, state, temporary};
use crate::face::ClusterCertificates;
use crate::wire::eventually;
use crate::world::{
    CLUSTER, DISK, NODE, SMALL, delete, learn, read_all, run, shard, stamped, stamped_as,
};
use disk::sim::{Call, CallOutcome, Operation, SimDisk};
use futures::future::join_all;
use messages::ShardStore;
use messages::shard_store::{DiskState, PutError, PutShard, ReadError};
use rpc::bulk::PoolLimits;
use std::cell::Cell;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use strongroom_storage_node::{DiskDevice, Node, ServeLimits, Stamp, WatchConfig};
use types::placement::GroupTable;
use types::{ByteCount, ClusterId, DiskId, NodeId};

/// Waits until the storage server itself brings the disk into such a state.
async fn until(node: &Node, disk: DiskId, wanted: impl Fn(&DiskState) -> bool, what: &str) {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let state = state(node, disk).await.expect("it is reported");
        if wanted(&state) {
            return;
        }
        assert!(Instant::now() < deadline, "{what}: {state:?}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn until_away(node: &Node, disk: DiskId, reason: &str) {
    let away = |state: &DiskState| match state {
        DiskState::Absent(why) | DiskState::Failed(why) => why.contains(reason),
        _ => false,
    };
    until(node, disk, away, reason).await;
}

async fn until_serving(node: &Node, disk: DiskId) {
    until(node, disk, |state| *state == DiskState::Serving, "serving").await;
}

fn write_stamp(folder: &Path, cluster: ClusterId, node: NodeId, disk: DiskId) {
    let stamp = Stamp {
        cluster,
        node,
        disk,
    };
    std::fs::write(folder.join("stamp"), &stamp.encode()[..]).unwrap();
}

/// If a disk loses its folder or files in any way, it ceases to serve with the right reason, even if nobody
/// uses it. The other disk serves all the time. When the own folder is back, the disk serves again with all
/// its shards.
#[test]
fn a_lost_disk_is_noticed_and_comes_back() {
    type Loss = (&'static str, fn(&Path), &'static str);
    let losses: [Loss; 8] = [
        ("gone", |_| {}, "No such file"),
        (
            "emptied",
            |path| std::fs::create_dir(path).unwrap(),
            "it is empty",
        ),
        (
            "foreign",
            |path| {
                std::fs::create_dir(path).unwrap();
                std::fs::write(path.join("notes.txt"), b"mine").unwrap();
            },
            "no stamp",
        ),
        (
            "another cluster's",
            |path| {
                std::fs::create_dir(path).unwrap();
                write_stamp(path, ClusterId::new([1; 16]), NODE, id(0));
            },
            "belongs to cluster",
        ),
        (
            "another node's",
            |path| {
                std::fs::create_dir(path).unwrap();
                write_stamp(path, CLUSTER, NodeId::new(8), id(0));
            },
            "belongs to server8",
        ),
        (
            "damaged",
            |path| {
                std::fs::create_dir(path).unwrap();
                std::fs::write(path.join("stamp"), [7; 4096]).unwrap();
            },
            "stamp is damaged",
        ),
        (
            "cloned",
            |path| {
                std::fs::create_dir(path).unwrap();
                write_stamp(path, CLUSTER, NODE, id(1));
            },
            "another folder with the stamp of disk101 is already served",
        ),
        (
            "no folder",
            |path| std::fs::write(path, b"").unwrap(),
            "Not a directory",
        ),
    ];
    let mut lost = 0;
    for (name, lose, reason) in losses {
        let root = temporary();
        let (path, aside) = (root.path().join("0"), root.path().join("aside"));
        run(async {
            for n in [0, 1] {
                stamp_folder(&root.path().join(n.to_string()), id(n)).await;
            }
            let node = Node::open(config(root.path(), 2), &GroupTable::default()).await;
            let puts = [0, 1].map(|n| shard(id(n), 1, 9000, 0));
            for put in &puts {
                node.put(put.clone()).await.unwrap();
            }
            let mut changes = node.changes();
            for _ in 0..2 {
                changes.mark_unchanged();
                std::fs::rename(&path, &aside).unwrap();
                lose(&path);
                lost += 1;
                until_away(&node, id(0), reason).await;
                assert!(changes.has_changed().unwrap(), "{name}");
                changes.mark_unchanged();
                let disk = id(0);
                let unavailable = Err(ReadError::DiskUnavailable { disk });
                assert_eq!(read_all(&node, &puts[0]).await, unavailable, "{name}");
                assert!(read_all(&node, &puts[1]).await.unwrap() == puts[1].payload);
                assert_eq!(
                    state(&node, id(1)).await,
                    Some(DiskState::Serving),
                    "{name}"
                );

                match std::fs::metadata(&path) {
                    Ok(found) if found.is_dir() => std::fs::remove_dir_all(&path).unwrap(),
                    Ok(_) => std::fs::remove_file(&path).unwrap(),
                    Err(_) => {}
                }
                std::fs::rename(&aside, &path).unwrap();
                until_serving(&node, id(0)).await;
                assert!(changes.has_changed().unwrap(), "{name}");
                assert!(read_all(&node, &puts[0]).await.unwrap() == puts[0].payload);
                assert_eq!(node.put(puts[0].clone()).await, Ok(()), "{name}");
            }
            node.shutdown().await;
        });
    }
    assert_eq!(lost, 16);
}

/// A volume, a stamp or a list of volumes that is deleted is noticed, even if nobody uses the disk. The disk
/// then serves what is left, and reports what is missing.
#[test]
fn files_removed_under_a_disk_are_noticed() {
    let root = temporary();
    let path = root.path().join("0");
    run(async {
        stamp_folder(&path, id(0)).await;
        let node = Node::open(config(root.path(), 1), &GroupTable::default()).await;
        let put = shard(id(0), 1, 9000, 0);
        node.put(put.clone()).await.unwrap();
        let stamp = std::fs::read(path.join("stamp")).unwrap();
        std::fs::remove_file(path.join("stamp")).unwrap();
        until_away(&node, id(0), "no stamp").await;
        std::fs::write(path.join("stamp"), stamp).unwrap();
        until_serving(&node, id(0)).await;
        assert!(read_all(&node, &put).await.unwrap() == put.payload);

        let mut changes = node.changes();
        changes.mark_unchanged();
        std::fs::remove_file(path.join("volume-00000001")).unwrap();
        let noticed = tokio::time::timeout(Duration::from_secs(20), changes.changed()).await;
        noticed.unwrap().unwrap();
        until_serving(&node, id(0)).await;
        let missing = Err(ReadError::Missing { key: put.key });
        assert_eq!(read_all(&node, &put).await, missing);
        let damage: Vec<_> = node
            .damage()
            .map(|(_, damage)| damage.to_string())
            .collect();
        assert_eq!(damage, ["volume-00000001 is missing"]);
        node.put(put.clone()).await.unwrap();
        assert!(read_all(&node, &put).await.unwrap() == put.payload);
        node.shutdown().await;
    });
}

async fn quick(disks: &[(DiskId, &SimDisk)]) -> Node {
    let device = |(id, disk): &(DiskId, &SimDisk)| DiskDevice {
        disk: Arc::new((*disk).clone()),
        expected: Some(*id),
    };
    let watch = WatchConfig {
        interval: Duration::from_millis(30),
        stall_timeout: Duration::from_millis(100),
    };
    let devices = disks.iter().map(device).collect();
    let node = Node::with_devices(CLUSTER, NODE, devices, SMALL, watch).await;
    learn(&node, DISK, 1);
    node
}

/// Runs checks until the disk serves.
async fn check_until(node: &Node, disk: DiskId, wanted: impl Fn(&DiskState) -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !wanted(&state(node, disk).await.unwrap()) {
        let found = state(node, disk).await;
        assert!(Instant::now() < deadline, "{found:?}");
        node.check_disks().await;
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// If any call to a disk does not return, the disk is stalled after a while, and refuses requests at once.
/// The other disk and the checks continue. When the call returns, the disk serves again, and has lost
/// nothing.
#[test]
fn a_stalled_disk_holds_up_nobody() {
    let mut stalls = 0;
    for operation in [
        Operation::Sync,
        Operation::Open,
        Operation::Read,
        Operation::Attached,
        Operation::Links,
        Operation::Free,
        Operation::Remove,
    ] {
        run(async {
            let other = DiskId::new(71);
            let (disk, fine) = (stamped(1).await, stamped_as(other, 2).await);
            let node = quick(&[(DISK, &disk), (other, &fine)]).await;
            let puts: Vec<_> = (0..9).map(|chunk| shard(DISK, chunk, 5000, 0)).collect();
            for put in &puts {
                node.put(put.clone()).await.unwrap();
            }
            disk.script(move |call| match call.operation {
                this if this == operation => CallOutcome::Stall,
                _ => CallOutcome::Proceed,
            });
            let late = shard(DISK, 20, 100, 0);
            let removed = async {
                let _answered_late = delete(&node, DISK, 4..=7).await;
                let _answered_late = node.put(late.clone()).await;
            };
            let watch = async {
                let stalled = |state: &DiskState| matches!(state, DiskState::Stalled(_));
                check_until(&node, DISK, stalled).await;
                stalls += 1;
                let begun = Instant::now();
                let unavailable = Err(ReadError::DiskUnavailable { disk: DISK });
                assert_eq!(read_all(&node, &puts[0]).await, unavailable);
                let refused = node.put(shard(DISK, 21, 100, 0)).await;
                assert_eq!(refused, Err(PutError::DiskUnavailable { disk: DISK }));
                let put = shard(other, 1, 5000, 0);
                node.put(put.clone()).await.unwrap();
                assert!(read_all(&node, &put).await.unwrap() == put.payload);
                node.check_disks().await;
                assert!(begun.elapsed() < Duration::from_secs(2), "{operation:?}");
                assert_eq!(state(&node, other).await, Some(DiskState::Serving));
                disk.script(|_| CallOutcome::Proceed);
                disk.release();
                check_until(&node, DISK, |state| *state == DiskState::Serving).await;
            };
            tokio::join!(removed, watch);
            for put in &puts[..4] {
                assert!(
                    read_all(&node, put).await.unwrap() == put.payload,
                    "{operation:?}"
                );
            }
            node.shutdown().await;
        });
    }
    assert_eq!(stalls, 7);
}

/// A stalled disk serves as soon as its call returns, without another check.
#[test]
fn a_stall_ends_with_its_call() {
    run(async {
        let disk = stamped(1).await;
        let node = quick(&[(DISK, &disk)]).await;
        disk.script(|call| match call.operation {
            Operation::Sync => CallOutcome::Stall,
            _ => CallOutcome::Proceed,
        });
        let put = shard(DISK, 1, 5000, 0);
        let release = async {
            check_until(&node, DISK, |state| matches!(state, DiskState::Stalled(_))).await;
            disk.script(|_| CallOutcome::Proceed);
            disk.release();
        };
        tokio::join!(node.put(put.clone()), release).0.unwrap();
        let deadline = Instant::now() + Duration::from_secs(20);
        while let Err(error) = read_all(&node, &put).await {
            assert!(Instant::now() < deadline, "{error}");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        node.shutdown().await;
    });
}

/// However much is sent to a disk that hangs, the other disks of its server have enough memory. When its calls
/// return, everything that was sent is stored. Method: memory for a dozen shards, and clients that retry
/// after each `Busy`.
#[test]
fn a_disk_that_hangs_leaves_memory_to_others() {
    run(async {
        let other = DiskId::new(71);
        let (disk, fine) = (stamped(1).await, stamped_as(other, 2).await);
        let node = Arc::new(quick(&[(DISK, &disk), (other, &fine)]).await);
        let certificates = ClusterCertificates::new();
        let limits = ServeLimits {
            receive_memory: ByteCount::new(64 << 10),
            memory_wait: Duration::ZERO,
            ..ServeLimits::default()
        };
        let server = certificates.serve(Arc::clone(&node) as _, limits).await;
        let caller = certificates.caller(&certificates.gateway(), &server, PoolLimits::default());
        disk.script(|call| match call.operation {
            Operation::Sync => CallOutcome::Stall,
            _ => CallOutcome::Proceed,
        });
        let refused = Cell::new(0);
        let write = async |chunk| {
            let put = shard(DISK, chunk, 5000, 0);
            loop {
                match caller.put(put.clone()).await {
                    Err(PutError::Busy { .. }) => refused.set(refused.get() + 1),
                    answer => return answer,
                }
            }
        };
        let writers = join_all((0..20).map(write));
        let others = async {
            eventually(|| refused.get() > 100).await;
            for chunk in 0..20 {
                let stored = caller.put(shard(other, chunk, 5000, 0)).await;
                assert_eq!(stored, Ok(()), "{chunk}");
            }
            disk.script(|_| CallOutcome::Proceed);
            disk.release();
        };
        let (written, ()) = tokio::join!(writers, others);
        assert!(written.iter().all(Result::is_ok), "{written:?}");
        server.shutdown().await;
        node.shutdown().await;
    });
}

/// A disk that fails any call is stopped, reopened with its acknowledged shards, and continues. What a failed
/// sync left in the cache does not count as durable. Method: fail a call, let the disk come back, retry
/// everything, cut the power, compare.
#[test]
fn a_failed_disk_comes_back_with_what_it_acknowledged() {
    let mut failures = 0;
    let operations = [
        Operation::Write,
        Operation::Sync,
        Operation::SyncFolder,
        Operation::Links,
        Operation::Allocate,
        Operation::SetLength,
        Operation::Create,
        Operation::Remove,
    ];
    for operation in operations {
        for after in 0..6 {
            for seed in 0..4 {
                run(async {
                    let disk = stamped(seed).await;
                    let node = quick(&[(DISK, &disk)]).await;
                    let puts: Vec<PutShard> =
                        (0..14).map(|chunk| shard(DISK, chunk, 5000, 0)).collect();
                    let (mut count, hit) = (0, Arc::new(AtomicBool::new(false)));
                    let failed = Arc::clone(&hit);
                    disk.script(move |call: &Call| {
                        count += u32::from(call.operation == operation);
                        let now = call.operation == operation && count == after + 1;
                        failed.fetch_or(now, Ordering::SeqCst);
                        if now {
                            CallOutcome::Fail(5)
                        } else {
                            CallOutcome::Proceed
                        }
                    });
                    let mut stored = Vec::new();
                    for batch in puts.chunks(3) {
                        let answers = join_all(batch.iter().map(|put| node.put(put.clone()))).await;
                        let acknowledged = batch.iter().zip(&answers);
                        stored.extend(acknowledged.filter(|(_, a)| a.is_ok()).map(|(put, _)| put));
                    }
                    let _maybe = delete(&node, DISK, 100..=200).await;
                    check_until(&node, DISK, |state| *state == DiskState::Serving).await;
                    for put in &stored {
                        assert!(read_all(&node, put).await.unwrap() == put.payload);
                    }
                    let deadline = Instant::now() + Duration::from_secs(20);
                    for put in &puts {
                        while node.put(put.clone()).await.is_err() {
                            assert!(Instant::now() < deadline, "{operation:?} {after}");
                            node.check_disks().await;
                            tokio::time::sleep(Duration::from_millis(1)).await;
                        }
                    }
                    drop(node);
                    failures += u32::from(hit.load(Ordering::SeqCst));
                    let last = quick(&[(DISK, &disk.crash(seed + 50))]).await;
                    let case = format!("{operation:?} {after} {seed}");
                    for put in &puts {
                        let read = read_all(&last, put).await;
                        assert!(read.as_ref() == Ok(&put.payload), "{case}: {read:?}");
                    }
                    let damage: Vec<_> = last.damage().map(|(_, d)| d.to_string()).collect();
                    assert!(
                        damage.iter().all(|d| d.contains("torn")),
                        "{case}: {damage:?}"
                    );
                });
            }
        }
    }
    assert!(failures > 80, "{failures}");
}

/// A simulated disk whose path leads elsewhere, or that cannot be read, ceases to serve and comes back. After
/// a power cut it still has what was acknowledged.
#[test]
fn a_detached_device_comes_back() {
    run(async {
        let disk = stamped(1).await;
        let node = quick(&[(DISK, &disk)]).await;
        let put = shard(DISK, 1, 5000, 0);
        node.put(put.clone()).await.unwrap();
        disk.set_detached(true);
        check_until(
            &node,
            DISK,
            |state| matches!(state, DiskState::Failed(why) if why.contains("removed or replaced")),
        )
        .await;
        disk.set_detached(false);
        check_until(&node, DISK, |state| *state == DiskState::Serving).await;
        disk.script(|call| match call.operation {
            Operation::Open | Operation::Read => CallOutcome::Fail(5),
            _ => CallOutcome::Proceed,
        });
        let unreadable = |state: &DiskState| match state {
            DiskState::Absent(why) | DiskState::Failed(why) => why.contains("reading its stamp"),
            _ => false,
        };
        check_until(&node, DISK, unreadable).await;
        disk.script(|_| CallOutcome::Proceed);
        check_until(&node, DISK, |state| *state == DiskState::Serving).await;
        assert!(read_all(&node, &put).await.unwrap() == put.payload);
        node.shutdown().await;
    });
}

/// A disk comes back even if reading its stamp takes longer than the time between two checks.
#[test]
fn a_disk_that_answers_late_comes_back() {
    run(async {
        let disk = stamped(1).await;
        let node = quick(&[(DISK, &disk)]).await;
        disk.set_detached(true);
        check_until(&node, DISK, |state| *state != DiskState::Serving).await;
        disk.set_detached(false);
        disk.script(|call| match call.operation {
            Operation::List => CallOutcome::Stall,
            _ => CallOutcome::Proceed,
        });
        let answers = async {
            loop {
                eventually(|| disk.stalled() > 0).await;
                tokio::time::sleep(Duration::from_millis(50)).await;
                disk.release();
            }
        };
        tokio::select! {
            () = answers => {}
            () = check_until(&node, DISK, |state| *state == DiskState::Serving) => {}
        }
        node.shutdown().await;
    });
}
