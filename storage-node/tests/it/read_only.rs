//! Disks that accept no writes: only their acknowledged shards can be read.

use crate::upkeep::{SHARDS, World, disk, key};
use crate::world::{CLUSTER, DISK, NODE, SMALL, delete, learn, read_all, run, shard, stamped};
use disk::sim::{CallOutcome, Operation, SimDisk};
use messages::ShardStore;
use messages::shard_store::{
    DiskCheck, DiskReport, DiskState, PutError, PutShard, ReadError, ReadShard,
};
use messages::upkeep::MoveTask;
use std::sync::Arc;
use std::time::{Duration, Instant};
use strongroom_storage_node::{DeleteError, DiskDevice, Node, WatchConfig};
use types::placement::{GroupState, Slot, SlotMove};
use types::{ByteCount, GroupId};

const EIO: i32 = 5;

async fn serve(disk: &SimDisk) -> Node {
    let device = DiskDevice {
        disk: Arc::new(disk.clone()),
        expected: Some(DISK),
    };
    let watch = WatchConfig {
        interval: Duration::from_millis(1),
        stall_timeout: Duration::from_secs(60),
    };
    let node = Node::with_devices(CLUSTER, NODE, vec![device], SMALL, watch).await;
    learn(&node, DISK, 1);
    node
}

async fn store(node: &Node, chunks: std::ops::Range<u64>) -> Vec<PutShard> {
    let puts: Vec<_> = chunks.map(|chunk| shard(DISK, chunk, 5000, 0)).collect();
    for put in &puts {
        node.put(put.clone()).await.unwrap();
    }
    puts
}

async fn report(node: &Node) -> DiskReport {
    node.report().await.remove(0)
}

/// Runs checks until the disk's report meets a condition.
async fn until(node: &Node, is_so: impl Fn(&DiskReport) -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !is_so(&report(node).await) {
        assert!(Instant::now() < deadline, "{:?}", report(node).await);
        node.check_disks().await;
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// The disk refuses all writes, says why, and returns all that it has.
async fn assert_only_read(node: &Node, puts: &[PutShard]) {
    for put in puts {
        assert!(read_all(node, put).await.unwrap() == put.payload);
    }
    let failed = Err(PutError::DiskFailed { disk: DISK });
    assert_eq!(node.put(shard(DISK, 99, 100, 0)).await, failed);
    assert_eq!(
        node.put(puts[0].clone()).await,
        failed,
        "nor is it counted on"
    );
    let removed = delete(node, DISK, 0..=3).await;
    assert_eq!(removed, Err(DeleteError::DiskFailed { disk: DISK }));
    let report = report(node).await;
    assert!(
        report.readable && report.shards == puts.len() as u64,
        "{report:?}"
    );
    assert!(matches!(&report.state, DiskState::Failed(why) if why.contains("os error 30")));
}

/// A file system that becomes read-only is noticed even if nobody writes. Its disk can still be read, also
/// after a restart. When it accepts writes again, so does the disk.
#[test]
fn a_disk_that_takes_no_writes_is_read() {
    run(async {
        let disk = stamped(1).await;
        let node = serve(&disk).await;
        let puts = store(&node, 0..9).await;
        let mut changes = node.changes();
        changes.mark_unchanged();
        disk.set_read_only(true);
        until(&node, |report| report.readable).await;
        assert!(changes.has_changed().unwrap(), "upkeep is told");
        for _ in 0..20 {
            node.check_disks().await;
            assert_only_read(&node, &puts).await;
        }
        node.shutdown().await;
        drop(node);

        let disk = disk.restart();
        disk.set_read_only(true);
        let node = serve(&disk).await;
        assert_eq!(node.damage().count(), 0);
        for _ in 0..20 {
            assert_only_read(&node, &puts).await;
            node.check_disks().await;
        }
        disk.set_read_only(false);
        until(&node, |report| report.state == DiskState::Serving).await;
        for put in puts.iter().chain(&store(&node, 20..24).await) {
            assert!(read_all(&node, put).await.unwrap() == put.payload);
        }
        node.shutdown().await;
    });
}

/// What a failed sync should have made durable is never returned, although the device shows it: neither while
/// the disk is read-only, nor after it was reopened read-only.
#[test]
fn what_was_not_acknowledged_is_not_read() {
    for refused in [Operation::Create, Operation::SetLength] {
        run(async {
            let disk = stamped(1).await;
            let node = serve(&disk).await;
            let puts = store(&node, 0..3).await;
            let mut failed = false;
            disk.script(move |call| match call.operation {
                Operation::Sync if !std::mem::replace(&mut failed, true) => CallOutcome::Fail(EIO),
                this if this == refused => CallOutcome::Fail(EIO),
                _ => CallOutcome::Proceed,
            });
            let lost = shard(DISK, 3, 5000, 0);
            let answer = node.put(lost.clone()).await;
            assert_eq!(answer, Err(PutError::DiskFailed { disk: DISK }));
            let volume = disk.content("volume-00000001").unwrap();
            let shown = volume.windows(64).any(|bytes| *bytes == lost.payload[..64]);
            assert!(shown, "the device shows it");
            // The second time, the device accepts writes, but the disk does not open for them.
            for _ in 0..20 {
                let missing = ReadError::Missing { key: lost.key };
                match read_all(&node, &lost).await {
                    Err(error) if error == missing => {}
                    // The disk is being reopened.
                    Err(ReadError::DiskUnavailable { .. }) => {}
                    other => panic!("{other:?}"),
                }
                node.check_disks().await;
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            until(&node, |report| report.readable).await;
            for put in &puts {
                assert!(read_all(&node, put).await.unwrap() == put.payload);
            }
            node.shutdown().await;
        });
    }
}

/// A disk is reported as full when it accepts no more shards, also if other programs have filled its file
/// system.
#[test]
fn a_full_disk_says_so() {
    run(async {
        let disk = stamped(1).await;
        let node = serve(&disk).await;
        store(&node, 0..2).await;
        node.check_disks().await;
        assert!(!report(&node).await.full);
        disk.set_capacity(ByteCount::new(32 << 10));
        until(&node, |report| report.full).await;
        assert_eq!(report(&node).await.state, DiskState::Serving);
        disk.set_capacity(ByteCount::new(100 << 20));
        until(&node, |report| !report.full).await;
        node.shutdown().await;
    });
}

/// The metadata service learns which disks accept no writes, and how large the others are. The shards of a
/// read-only disk are copied to another one, even if too few others are left to rebuild them.
#[tokio::test(start_paused = true)]
async fn a_disk_that_takes_no_writes_is_told_and_copied() {
    const SLOT: u8 = 2;
    let world = World::with(SHARDS + 1).await;
    let payloads = world.store(1, 64, &[]).await;
    let worker = world.worker();
    for away in [0, 1] {
        world.disks[away].cut();
    }
    world.disks[usize::from(SLOT)].set_read_only(true);
    let told = |failing: bool, count| {
        let known = world.service.known();
        let notes = known.notes.iter();
        let such = notes.filter(|note| {
            note.failing_seconds.is_some() == failing && note.capacity.is_none() == failing
        });
        such.count() == count
    };
    for _ in 0..30 {
        world.node.check_disks().await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert!(
        told(true, 1) && told(false, 4),
        "{:?}",
        world.service.known().notes
    );
    let task = {
        let mut known = world.service.known();
        let mut table = known.table();
        let group = &mut table.groups[0];
        group.epoch.0 += 1;
        group.admission = GroupState::Closed;
        let (slot, to) = (Slot(SLOT), disk(SHARDS));
        group.moving = Some(SlotMove { slot, to });
        let (group, epoch) = (GroupId::new(5), group.epoch);
        let task = MoveTask { group, slot, epoch };
        table.version += 1;
        known.table = Some(table);
        known.moves.push((to, task));
        task
    };
    world
        .until(|known| known.moved == [(disk(SHARDS), task)])
        .await;
    let copied = world.node.read(ReadShard {
        disk: disk(SHARDS),
        key: key(1, SLOT),
        first_block: 0,
        blocks: 16,
        check: DiskCheck::Checksums,
    });
    assert_eq!(copied.await.as_ref(), Ok(&payloads[usize::from(SLOT)]));
    worker.shutdown().await;
}
