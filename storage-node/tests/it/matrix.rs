//! Faults of a disk, and the tests that show what happens. Faults without a test elsewhere are tested here.
//!
//! | fault | tests |
//! | --- | --- |
//! | torn end of a volume after a power cut | `power::power_loss_keeps_acknowledged_shards`, `power_delete`; with any workload: `power_delete::cuts_in_the_midst_of_any_call_lose_nothing` |
//! | damage between good records, misdirected write | `faults::a_flipped_header_is_damage`, `faults::a_flipped_block_is_never_served`, `heal`, `scrub::planted_damage_is_found_and_made_again`, `misdirected` |
//! | a write or sync fails | `faults::a_failed_write_or_sync_stops_the_disk`, `watch::a_failed_disk_comes_back_with_what_it_acknowledged`; at any call: here |
//! | the file system is read-only | `read_only` |
//! | a read fails | here: the shard is rebuilt, and many such reads retire the disk; while a disk opens: `faults::an_unreadable_spot_costs_what_lies_on_it` |
//! | incomplete I/O | in `disk`: `what_a_call_leaves_is_moved_by_the_next`, `a_part_is_not_the_whole` |
//! | a sync that is not carried out | in `disk`: `no_sync_is_answered_unasked` |
//! | slow disk | here: it is reported; in `client`: `one_slow_disk_does_not_change_the_limit`, and the tests of its readers |
//! | a call does not return | `watch::a_stalled_disk_holds_up_nobody` |
//! | full disk | `faults::no_space_is_a_refusal_not_a_failure`, `faults::the_last_twentieth_is_kept_back`, `unlink::a_full_disk_takes_removals`; at any call: here |
//! | files deleted while the server runs | `faults::a_deleted_volume_is_noticed_before_the_answer` and the tests after it, `watch::files_removed_under_a_disk_are_noticed`, `unlink::a_deleted_volume_list_is_noticed` |
//! | the disk vanishes and comes back | `watch::a_lost_disk_is_noticed_and_comes_back`, `watch::a_detached_device_comes_back` |
//! | cloned or emptied disk, or one of another cluster or storage server | `watch::a_lost_disk_is_noticed_and_comes_back`, `node` |

use crate::upkeep::{World, disk, key};
use crate::world::{DISK, SMALL, delete, learn, read_all, run, shard, stamped};
use disk::DiskIo;
use disk::sim::{Call, CallOutcome, Operation, SimDisk};
use messages::ShardStore;
use messages::shard_store::{DiskCheck, DiskState, PutError, PutShard, ReadError, ReadShard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use strongroom_storage_node::{DiskDevice, Node, WatchConfig};
use tokio::time::sleep;

const EIO: i32 = 5;
const ENOSPC: i32 = 28;

/// What a disk should hold, according to its answers.
#[derive(Default)]
struct Answered(BTreeMap<u64, Option<PutShard>>);

impl Answered {
    async fn put(&mut self, node: &Node, chunk: u64) -> bool {
        let put = shard(DISK, chunk, 5000, 0);
        let stored = node.put(put.clone()).await.is_ok();
        if stored {
            self.0.insert(chunk, Some(put));
        }
        stored
    }

    async fn delete(&mut self, node: &Node, first: u64, last: u64) -> bool {
        let removed = delete(node, DISK, first..=last).await.is_ok();
        for (_, held) in self.0.range_mut(first..=last) {
            *held = None;
        }
        if !removed {
            // Nobody knows whether it was deleted.
            self.0.retain(|chunk, _| !(first..=last).contains(chunk));
        }
        removed
    }

    /// Fills and seals volumes, deletes some of them, and writes again to all.
    async fn workload(&mut self, node: &Node) {
        for chunk in 0..9 {
            self.put(node, chunk).await;
        }
        self.delete(node, 0, 4).await;
        node.check_disks().await;
        for chunk in 10..16 {
            self.put(node, chunk).await;
        }
        self.delete(node, 12, 13).await;
        node.check_disks().await;
    }

    async fn assert_held(&self, node: &Node, case: &str) {
        for (chunk, held) in &self.0 {
            let put = shard(DISK, *chunk, 5000, 0);
            let read = read_all(node, &put).await;
            match held {
                Some(put) => assert_eq!(read.as_ref(), Ok(&put.payload), "{case}: {chunk}"),
                None => {
                    let missing = ReadError::Missing { key: put.key };
                    assert_eq!(read, Err(missing), "{case}: {chunk}");
                }
            }
        }
    }
}

/// Serves the disk again, as it is or as a power cut leaves it.
async fn quick(disk: &SimDisk) -> Node {
    looked_at(disk, Duration::from_millis(1)).await
}

/// The same, with this time between checks.
async fn looked_at(disk: &SimDisk, every: Duration) -> Node {
    let device = DiskDevice {
        disk: Arc::new(disk.clone()) as Arc<dyn DiskIo>,
        expected: Some(DISK),
    };
    let watch = WatchConfig {
        interval: every,
        stall_timeout: Duration::from_secs(60),
    };
    let (cluster, server) = (crate::world::CLUSTER, crate::world::NODE);
    let node = Node::with_devices(cluster, server, vec![device], SMALL, watch).await;
    learn(&node, DISK, 1);
    node
}

async fn until_serving(node: &Node) {
    for _ in 0..1000 {
        if node.report().await[0].state == DiskState::Serving {
            return;
        }
        node.check_disks().await;
        sleep(Duration::from_millis(1)).await;
    }
    panic!("{:?}", node.report().await[0].state);
}

/// Whatever call a device refuses, because it is full or broken, nothing that was acknowledged is lost or
/// comes back. The disk continues, at the latest after it was reopened, and shards can be stored and deleted
/// again. A power cut changes none of it. Method: run a workload with every kind of call once for each of its
/// calls, and fail that call.
#[test]
fn any_one_call_may_fail() {
    let clean = run(async {
        let disk = stamped(1).await;
        let node = quick(&disk).await;
        let before = disk.calls();
        Answered::default().workload(&node).await;
        let calls = before..disk.calls();
        node.shutdown().await;
        calls
    });
    assert!(clean.end - clean.start > 150, "{clean:?}");
    let (mut refused, mut stopped) = (0, 0);
    for (call, errno) in clean.flat_map(|call| [(call, ENOSPC), (call, EIO)]) {
        run(async {
            let disk = stamped(1).await;
            let node = quick(&disk).await;
            let hit = Arc::new(AtomicBool::new(false));
            let seen = Arc::clone(&hit);
            disk.script(move |now: &Call| {
                if now.number == call && !seen.swap(true, Ordering::SeqCst) {
                    return CallOutcome::Fail(errno);
                }
                CallOutcome::Proceed
            });
            let mut answered = Answered::default();
            answered.workload(&node).await;
            assert!(hit.load(Ordering::SeqCst), "{call}");
            let case = format!("call {call} failed with {errno}");
            if node.report().await[0].state == DiskState::Serving {
                refused += 1;
            } else {
                stopped += 1;
            }
            until_serving(&node).await;
            answered.assert_held(&node, &case).await;
            for chunk in 20..24 {
                assert!(answered.put(&node, chunk).await, "{case}");
            }
            assert!(answered.delete(&node, 20, 21).await, "{case}");
            answered.assert_held(&node, &case).await;
            drop(node);
            let again = quick(&disk.crash(call)).await;
            answered
                .assert_held(&again, &format!("{case}, then the power"))
                .await;
            again.shutdown().await;
        });
    }
    eprintln!("{refused} refused, {stopped} stopped");
    assert!(refused > 50 && stopped > 50, "{refused} {stopped}");
}

/// A disk that fails to read fifty shards is stopped, and serves again when it can be read. The second time
/// it is retired: until the process restarts it accepts no writes, but can be read. A disk that fails to read
/// only a few shards serves on, however often they are read. A disk that was pulled out fails all reads, and
/// serves when it is back.
#[test]
fn many_unreadable_shards_retire_a_disk() {
    run(async {
        let disk = stamped(1).await;
        let first = looked_at(&disk, Duration::from_millis(100)).await;
        let puts: Vec<_> = (0..60).map(|chunk| shard(DISK, chunk, 5000, 0)).collect();
        for put in &puts {
            first.put(put.clone()).await.unwrap();
        }
        let io = |put: &PutShard| ReadError::Io {
            disk: DISK,
            key: put.key,
        };
        disk.script(|call| match call.operation {
            Operation::Read => CallOutcome::Fail(EIO),
            _ => CallOutcome::Proceed,
        });
        for put in &puts {
            assert_eq!(read_all(&first, put).await, Err(io(put)));
        }
        first.check_disks().await;
        assert_ne!(first.report().await[0].state, DiskState::Serving);
        disk.script(|_| CallOutcome::Proceed);
        for again in [false, true] {
            until_serving(&first).await;
            disk.script(|call| match call.operation {
                Operation::Read if call.name.starts_with("volume-") => CallOutcome::Fail(EIO),
                _ => CallOutcome::Proceed,
            });
            for _ in 0..10 {
                for put in &puts[..49] {
                    assert_eq!(read_all(&first, put).await, Err(io(put)));
                }
            }
            first.check_disks().await;
            assert_eq!(first.report().await[0].state, DiskState::Serving);
            assert_eq!(read_all(&first, &puts[49]).await, Err(io(&puts[49])));
            first.check_disks().await;
            let read = match again {
                true => io(&puts[50]),
                false => ReadError::DiskUnavailable { disk: DISK },
            };
            assert_eq!(read_all(&first, &puts[50]).await, Err(read));
            disk.script(|_| CallOutcome::Proceed);
        }
        let failed = Err(PutError::DiskFailed { disk: DISK });
        assert_eq!(first.put(shard(DISK, 60, 100, 0)).await, failed);
        for put in &puts {
            assert!(read_all(&first, put).await.unwrap() == put.payload);
        }
        for _ in 0..5 {
            first.check_disks().await;
            let DiskState::Failed(why) = first.report().await[0].state.clone() else {
                panic!("not retired");
            };
            assert!(
                why.starts_with("50 shards could not be read within 0 s, for the second time"),
                "{why}"
            );
        }
        first.shutdown().await;
        drop(first);
        let second = quick(&disk.restart()).await;
        for put in &puts {
            assert!(read_all(&second, put).await.unwrap() == put.payload);
        }
        second.shutdown().await;
    });
}

/// A shard that cannot be read is rebuilt at once, if the disk can be read otherwise.
#[tokio::test(start_paused = true)]
async fn what_cannot_be_read_is_made_again() {
    let world = World::new().await;
    let payloads = world.store(1, 64, &[]).await;
    world.store(2, 64, &[]).await;
    let worker = world.worker();
    world.disks[2].script(|call| {
        let first = call.operation == Operation::Read && call.at.get() < 1 << 20;
        let volume = call.name.starts_with("volume-");
        if first && volume {
            CallOutcome::Fail(EIO)
        } else {
            CallOutcome::Proceed
        }
    });
    let request = ReadShard {
        disk: disk(2),
        key: key(1, 2),
        first_block: 0,
        blocks: 16,
        check: DiskCheck::Checksums,
    };
    let read = world.node.read(request).await;
    assert!(matches!(read, Err(ReadError::Io { .. })), "{read:?}");
    world
        .until(|known| !known.reported.is_empty() && known.repairs.is_empty())
        .await;
    assert_eq!(world.service.known().reported, [(disk(2), key(1, 2))]);
    let read = world.node.read(request).await;
    assert_eq!(read.as_ref(), Ok(&payloads[2]));
    worker.shutdown().await;
}

/// A disk a hundred times slower than its peers is reported as slow, and serves. When it is fast again, it is
/// not reported any more. If all disks are slow, none is reported.
#[tokio::test(start_paused = true)]
async fn a_slow_disk_is_told() {
    let world = World::new().await;
    world.store(1, 64, &[]).await;
    // Every read waits for the next tick of its disk.
    let slow_down = |index: usize, tick: Duration| {
        let sim = world.disks[index].clone();
        sim.script(|call| match call.operation {
            Operation::Read if call.name.starts_with("volume-") => CallOutcome::Stall,
            _ => CallOutcome::Proceed,
        });
        tokio::spawn(async move {
            loop {
                sleep(tick).await;
                sim.release();
            }
        })
    };
    let millis = Duration::from_millis;
    for (ticks, expected) in [
        (
            [2, 2, 2, 200, 2, 2],
            [false, false, false, true, false, false],
        ),
        ([2, 2, 2, 2, 2, 2], [false; 6]),
        ([200; 6], [false; 6]),
    ] {
        let ticking = (0..).zip(ticks);
        let ticking: Vec<_> = ticking
            .map(|(at, tick)| slow_down(at, millis(tick)))
            .collect();
        for _ in 0..40 {
            let reads = (0..6).map(|index| {
                world.node.read(ReadShard {
                    disk: disk(index),
                    key: key(1, index),
                    first_block: 0,
                    blocks: 1,
                    check: DiskCheck::Checksums,
                })
            });
            let reads = futures::future::join_all(reads).await;
            assert!(reads.iter().all(Result::is_ok));
            world.node.check_disks().await;
            // So that it is not in step with the ticks.
            sleep(millis(410)).await;
        }
        let reports = world.node.report().await;
        assert!(
            reports
                .iter()
                .all(|report| report.state == DiskState::Serving)
        );
        let slow: Vec<bool> = reports.iter().map(|report| report.slow.is_some()).collect();
        assert_eq!(slow, expected, "{ticks:?} {reports:?}");
        ticking.iter().for_each(|ticks| ticks.abort());
        for sim in &world.disks {
            sim.script(|_| CallOutcome::Proceed);
            sim.release();
        }
    }
}
