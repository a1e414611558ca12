//! Scrub, with a metadata service in memory and simulated time. Each shard is read once per period, even if
//! the process or the disk was away, and damaged ones are rebuilt.

use crate::upkeep::{GROUP, SHARDS, World, disk, key};
use disk::sim::{Call, CallOutcome, Operation, SimDisk};
use disk::{BLOCK, Buffer, DiskIo as _};
use messages::metadata::WallTime;
use messages::scrub::{DiskScrubStatus, ScrubNews, ScrubState};
use messages::{ScrubService, ShardStore};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use strongroom_storage_node::upkeep::{UpkeepConfig, UpkeepWorker, WallClock};
use tokio::time::{Instant, sleep};
use types::placement::{Epoch, Slot};
use types::{ByteOffset, ChunkId};

pub(crate) const HOUR: Duration = Duration::from_secs(3600);
const NOON: WallTime = WallTime(1_800_000_000_000);
const VOLUME: &str = "volume-00000001";

/// A scrub every hour, with a clock that has advanced by `passed`.
pub(crate) fn hourly(passed: Duration) -> UpkeepConfig {
    let passed = u64::try_from(passed.as_millis()).unwrap();
    UpkeepConfig {
        reconcile_interval: 100 * HOUR,
        scrub_period: Some(HOUR),
        clock: WallClock::starting(WallTime(NOON.0 + passed)),
        ..UpkeepConfig::default()
    }
}

/// A scrub only when an operator asks for it.
fn never() -> UpkeepConfig {
    UpkeepConfig {
        scrub_period: None,
        ..hourly(Duration::ZERO)
    }
}

/// Where the records of a disk's only volume begin.
pub(crate) fn records(disk: &SimDisk) -> Vec<u64> {
    let bytes = disk.content(VOLUME).unwrap();
    let blocks = (0..bytes.len()).step_by(BLOCK);
    let records = blocks.filter(|at| bytes[*at..].starts_with(b"STRSHARD"));
    records.map(|at| at as u64).collect()
}

/// When records were read. The scrub of a record begins with a read of the header's block alone.
#[derive(Clone, Default)]
pub(crate) struct Visits(pub(crate) Arc<Mutex<BTreeMap<u64, Vec<Instant>>>>);

impl Visits {
    pub(crate) fn of(disk: &SimDisk) -> Self {
        let visits = Self::default();
        visits.watch(disk);
        visits
    }

    fn watch(&self, disk: &SimDisk) {
        let seen = self.clone();
        disk.script(move |call| {
            seen.note(call);
            CallOutcome::Proceed
        });
    }

    fn note(&self, call: &Call) {
        let header = call.operation == Operation::Read
            && call.name == VOLUME
            && call.length.get() == BLOCK as u64;
        if header {
            let mut visits = self.0.lock().unwrap();
            visits
                .entry(call.at.get())
                .or_default()
                .push(Instant::now());
        }
    }

    fn counts(&self) -> BTreeMap<u64, usize> {
        let visits = self.0.lock().unwrap();
        visits.iter().map(|(at, when)| (*at, when.len())).collect()
    }

    fn total(&self) -> usize {
        self.counts().values().sum()
    }
}

/// Each of these records was read once.
fn assert_each_once(visits: &Visits, records: &[u64]) {
    let mut counts = visits.counts();
    // Opening a disk reads the end of its volume.
    counts.retain(|at, _| at <= records.last().unwrap());
    let once: BTreeMap<u64, usize> = records.iter().map(|at| (*at, 1)).collect();
    assert_eq!(counts, once);
}

pub(crate) async fn filled(chunks: u64) -> World {
    let world = World::new().await;
    for (chunk, segments) in (1..=chunks).zip([12, 16, 8].into_iter().cycle()) {
        world.store(chunk, segments, &[]).await;
    }
    world
}

pub(crate) async fn of(worker: &UpkeepWorker, index: u8) -> DiskScrubStatus {
    let scrubbed = worker.scrubbed().await;
    let found = scrubbed.into_iter().find(|scrub| scrub.disk == disk(index));
    found.expect("the disk is told")
}

/// Waits until no requested round is running.
async fn until_done(worker: &UpkeepWorker) -> Vec<DiskScrubStatus> {
    for _ in 0..10_000 {
        sleep(Duration::from_millis(100)).await;
        let scrubbed = worker.scrubbed().await;
        if scrubbed
            .iter()
            .all(|scrub| scrub.doing == ScrubState::Resting)
        {
            return scrubbed;
        }
    }
    panic!("not in time: {:?}", worker.scrubbed().await);
}

/// Scrubs all disks as fast as possible. Returns the damaged shards by disk.
async fn found(worker: &UpkeepWorker) -> Vec<u64> {
    worker.begin_scrub(None).await.unwrap();
    let done = until_done(worker).await;
    assert!(done.iter().all(|scrub| scrub.shards == scrub.all_shards));
    done.iter().map(|scrub| scrub.found).collect()
}

/// Every shard of every disk is read once per period, and no faster than the period requires.
#[tokio::test(start_paused = true)]
async fn every_shard_is_read_once_a_period() {
    let world = filled(60).await;
    let visits: Vec<Visits> = world.disks.iter().map(Visits::of).collect();
    let worker = world.worker_with(hourly(Duration::ZERO));
    for (part, least, most) in [(0.25, 10u64, 20u64), (0.5, 25, 35), (0.75, 40, 50)] {
        sleep(HOUR / 4).await;
        for visits in &visits {
            let total = visits.total() as u64;
            assert!((least..=most).contains(&total), "{total} after {part}");
        }
        let told = of(&worker, 0).await;
        assert_eq!((told.doing, told.all_shards), (ScrubState::Steady, 60));
        assert!((least..=most).contains(&told.shards));
        let left = told.seconds_left.unwrap();
        let expected = HOUR.as_secs_f64() * (1.0 - part);
        assert!((left - expected).abs() < 60.0, "{left} {expected}");
        let ahead = (told.all_bytes - told.bytes) as f64 / told.bytes_a_second;
        assert!((ahead / expected - 1.0).abs() < 0.2, "{ahead} {expected}");
    }
    sleep(HOUR / 4 + Duration::from_secs(5)).await;
    for (visits, disk) in visits.iter().zip(&world.disks) {
        assert_each_once(visits, &records(disk));
    }
    for scrub in worker.scrubbed().await {
        let ended = scrub.ended.expect("a whole round has ended");
        assert!(ended.0.abs_diff(NOON.0 + 3_600_000) < 5_000, "{ended:?}");
        assert_eq!(scrub.found, 0);
    }
    // The next round is running, and takes a period as well.
    sleep(HOUR).await;
    for visits in &visits {
        assert!(visits.counts().values().all(|visits| *visits == 2));
    }
    worker.shutdown().await;
}

/// A shutdown costs nothing: no shard is read twice in a round, and none is left out. A kill costs the reads
/// of one minute. A disk without its bookmark, or with that of another disk, starts again.
#[tokio::test(start_paused = true)]
async fn the_bookmark_outlives_the_process() {
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum End {
        Stop,
        Kill,
        Damage,
    }
    for end in [End::Stop, End::Kill, End::Damage] {
        let mut world = filled(60).await;
        let all = records(&world.disks[2]);
        let visits = Visits::of(&world.disks[2]);
        let mut passed = Duration::ZERO;
        let mut worker = world.worker_with(hourly(passed));
        for _ in 0..3 {
            sleep(HOUR / 4).await;
            passed += HOUR / 4;
            let before = of(&worker, 2).await;
            // The killed worker goes on without disks, and cannot report.
            if end != End::Kill {
                worker.shutdown().await;
                world.node.shutdown().await;
            }
            let disks: Vec<SimDisk> = world.disks.iter().map(SimDisk::restart).collect();
            visits.watch(&disks[2]);
            if end == End::Damage {
                for half in 0..2 {
                    disks[2].corrupt_byte("scrub", ByteOffset::new(half * BLOCK as u64 + 64), 1);
                }
            }
            world = World::on(disks, world.service.of_the_same()).await;
            worker = world.worker_with(hourly(passed));
            sleep(Duration::from_secs(1)).await;
            let after = of(&worker, 2).await;
            match end {
                End::Stop => assert!(after.shards - before.shards <= 1),
                End::Kill => assert!(after.shards + 2 >= before.shards && after.shards > 0),
                End::Damage => assert_eq!((after.shards, after.ended), (0, None)),
            }
            assert_eq!(after.round, 1, "{end:?}");
        }
        sleep(HOUR / 4 + Duration::from_secs(5)).await;
        let counts = visits.counts();
        match end {
            End::Stop => assert_each_once(&visits, &all),
            End::Kill => {
                assert!(all.iter().all(|at| counts.contains_key(at)));
                assert!(visits.total() <= all.len() + 6, "{}", visits.total());
            }
            End::Damage => {
                let ended = of(&worker, 2).await.ended;
                assert_eq!(ended, None, "the round began at the last start");
            }
        }
        worker.shutdown().await;
    }
}

/// Damage of each kind is found once, at its disk and nowhere else, and repaired. After that there is none.
#[tokio::test(start_paused = true)]
async fn planted_damage_is_found_and_made_again() {
    for kind in ["payload", "header", "digest", "zeroed", "unreadable"] {
        let world = filled(30).await;
        let planted = &world.disks[3];
        let at = records(planted)[16];
        match kind {
            "payload" => planted.corrupt_byte(VOLUME, ByteOffset::new(at + 1024 + 70_000), 0x20),
            "header" => planted.corrupt_byte(VOLUME, ByteOffset::new(at + 40), 1),
            "digest" => planted.corrupt_byte(VOLUME, ByteOffset::new(at + 192 + 3 * 32), 1),
            "zeroed" => {
                let file = planted.open(VOLUME).await.unwrap();
                let block = ByteOffset::new(at + 2 * BLOCK as u64);
                file.write(block, Buffer::zeroed(BLOCK)).await.unwrap();
            }
            _ => planted.script(move |call| {
                let end = call.at.get() + call.length.get();
                let hit = call.operation == Operation::Read && call.name == VOLUME;
                if hit && call.at.get() < at + 1024 + 4096 && end > at + 4096 {
                    return CallOutcome::Fail(5);
                }
                CallOutcome::Proceed
            }),
        }
        let worker = world.worker_with(never());
        assert_eq!(found(&worker).await, [0, 0, 0, 1, 0, 0], "{kind}");
        let shard = key(17, 3);
        world
            .until(|known| !known.reported.is_empty() && known.repairs.is_empty())
            .await;
        assert_eq!(world.service.known().reported, [(disk(3), shard)], "{kind}");
        assert_eq!(world.node.verify(disk(3), shard).await, Ok(()), "{kind}");
        assert_eq!(worker.totals().shards, 1, "{kind}");
        assert_eq!(found(&worker).await, [0; 6], "{kind}");
        worker.shutdown().await;
    }
}

/// A shard that is not repaired is reported once per round, also if the process is killed right after it, and
/// again in the next round.
#[tokio::test(start_paused = true)]
async fn what_stays_bad_is_told_once_a_round() {
    let mut world = filled(6).await;
    world.service.idle();
    world.disks[2].corrupt_byte(
        VOLUME,
        ByteOffset::new(records(&world.disks[2])[3] + 2000),
        1,
    );
    let mut worker = world.worker_with(never());
    for round in 1..=3 {
        assert_eq!(found(&worker).await, [0, 0, 1, 0, 0, 0]);
        sleep(Duration::from_secs(300)).await;
        let bad = (disk(2), key(4, 2));
        let told = world.service.known().reported.clone();
        let told = told.iter().filter(|told| **told == bad).count();
        assert_eq!(told, round);
        let disks = world.disks.iter().map(SimDisk::restart).collect();
        world = World::on(disks, Arc::clone(&world.service)).await;
        worker = world.worker_with(never());
        sleep(Duration::from_secs(10)).await;
        assert_eq!(of(&worker, 2).await.found, 1);
    }
    worker.shutdown().await;
}

/// A damaged shard that is not reported yet is found again after a kill, because the bookmark waits for the
/// report.
#[tokio::test(start_paused = true)]
async fn no_finding_is_lost_by_a_kill() {
    let world = filled(30).await;
    let at = records(&world.disks[1])[4];
    world.disks[1].corrupt_byte(VOLUME, ByteOffset::new(at + 2000), 1);
    world.service.refuse_reports(true);
    let worker = world.worker_with(never());
    assert_eq!(found(&worker).await, [0, 1, 0, 0, 0, 0]);
    sleep(Duration::from_secs(600)).await;
    let disks = world.disks.iter().map(SimDisk::restart).collect();
    // The first worker goes on without its disks, and cannot report.
    let again = World::on(disks, world.service.of_the_same()).await;
    let visits = Visits::of(&again.disks[1]);
    let worker = again.worker_with(never());
    again
        .until(|known| !known.reported.is_empty() && known.repairs.is_empty())
        .await;
    assert_eq!(again.service.known().reported, [(disk(1), key(5, 1))]);
    let done = until_done(&worker).await;
    assert_eq!((done[1].round, done[1].shards, done[1].found), (1, 30, 1));
    assert!(visits.counts().len() <= 26, "from the finding on");
    worker.shutdown().await;
}

/// A shard that is deleted while it is read, or before, is not reported as damaged. Nor is one that is stored
/// meanwhile.
#[tokio::test(start_paused = true)]
async fn shards_may_come_and_go() {
    let world = filled(20).await;
    let stalled = records(&world.disks[0])[5];
    world.disks[0].script(move |call| {
        let hit = call.operation == Operation::Read && call.at.get() == stalled;
        if hit {
            CallOutcome::Stall
        } else {
            CallOutcome::Proceed
        }
    });
    let worker = world.worker_with(never());
    worker.begin_scrub(Some(disk(0))).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    assert!(world.disks[0].stalled() > 0);
    for chunk in [6, 15] {
        let chunks = ChunkId::new(chunk)..=ChunkId::new(chunk);
        let removed = world.node.delete(disk(0), GROUP, Slot(0), chunks, Epoch(1));
        assert_eq!(removed.await.unwrap().shards, 1);
    }
    world.store(100, 8, &[]).await;
    world.disks[0].release();
    world.disks[0].script(|_| CallOutcome::Proceed);
    let done = until_done(&worker).await;
    assert_eq!((done[0].found, done[0].round, done[1].round), (0, 1, 0));
    assert!(world.service.known().reported.is_empty());
    worker.shutdown().await;
}

/// While there are client requests, a scrub reads one block of one shard at a time, even in a hurried round.
#[tokio::test(start_paused = true)]
async fn it_yields_to_requests() {
    for (served, at_once, largest) in [(false, 2, 300_000), (true, 1, 80_000)] {
        let world = filled(20).await;
        let reads = Arc::new(Mutex::new(0));
        let seen = Arc::clone(&reads);
        world.disks[4].script(move |call| {
            if call.operation == Operation::Read && call.name == VOLUME {
                let mut largest = seen.lock().unwrap();
                *largest = call.length.get().max(*largest);
                return CallOutcome::Stall;
            }
            CallOutcome::Proceed
        });
        let worker = world.worker_with(never());
        let ask = async || {
            if served {
                let _missing = world.node.describe(disk(0), key(999, 0)).await;
            }
        };
        ask().await;
        worker.begin_scrub(Some(disk(4))).await.unwrap();
        let mut most = 0;
        while of(&worker, 4).await.doing != ScrubState::Resting {
            ask().await;
            sleep(Duration::from_millis(5)).await;
            most = most.max(world.disks[4].stalled());
            world.disks[4].release();
        }
        let bytes = *reads.lock().unwrap();
        assert_eq!(most, at_once, "served: {served}");
        assert!(bytes <= largest && bytes > largest / 2, "{bytes}");
        assert_eq!(of(&worker, 4).await.shards, 20);
        worker.shutdown().await;
    }
}

/// If a disk goes away during a round, the scrub waits, and continues from its position.
#[tokio::test(start_paused = true)]
async fn a_disk_that_was_away_goes_on() {
    let world = filled(60).await;
    let visits = Visits::of(&world.disks[5]);
    let worker = world.worker_with(hourly(Duration::ZERO));
    sleep(HOUR / 3).await;
    world.disks[5].set_detached(true);
    for _ in 0..5 {
        world.node.check_disks().await;
        sleep(Duration::from_secs(60)).await;
    }
    let away = of(&worker, 5).await;
    assert_eq!(away.doing, ScrubState::Away);
    let refused = worker.begin_scrub(Some(disk(5))).await;
    assert!(refused.unwrap_err().to_string().contains("does not serve"));
    world.disks[5].set_detached(false);
    for _ in 0..5 {
        world.node.check_disks().await;
        sleep(Duration::from_secs(1)).await;
    }
    sleep(Duration::from_secs(30)).await;
    let back = of(&worker, 5).await;
    assert_eq!((back.doing, back.round), (ScrubState::Steady, 1));
    assert!(back.shards >= away.shards);
    sleep(HOUR).await;
    let ended = of(&worker, 5).await.ended.expect("a round has ended");
    assert!(ended.0.abs_diff(NOON.0 + 3_600_000) < 5_000, "{ended:?}");
    let visited = visits.0.lock().unwrap().clone();
    let until = *visited.values().flatten().min().unwrap() + HOUR;
    // Opening the disk reads records as well. Each was read within the period.
    for at in records(&world.disks[5]) {
        assert!(visited[&at].iter().any(|when| *when < until), "{at}");
    }
    worker.shutdown().await;
}

/// A round that an operator starts begins with the first shard, on the named disks, even if another round was
/// running. A second request does not restart it.
#[tokio::test(start_paused = true)]
async fn an_operator_may_hurry_it() {
    let world = filled(60).await;
    let worker = world.worker_with(hourly(Duration::ZERO));
    sleep(HOUR / 2).await;
    let visits = Visits::of(&world.disks[1]);
    worker.begin_scrub(Some(disk(1))).await.unwrap();
    worker.begin_scrub(Some(disk(1))).await.unwrap();
    sleep(Duration::from_secs(10)).await;
    assert_each_once(&visits, &records(&world.disks[1]));
    let (hurried, other) = (of(&worker, 1).await, of(&worker, 0).await);
    assert_eq!((hurried.round, hurried.shards), (2, 60));
    // Soon, because some shards were read half a period ago and would otherwise wait too long.
    let next = NOON.0 + 1_800_000 + 450_000;
    assert_eq!(hurried.doing, ScrubState::Resting);
    let next_begins = hurried.next.unwrap();
    assert!(next_begins.0.abs_diff(next) < 5_000, "{next_begins:?}");
    assert_eq!((other.round, other.doing), (1, ScrubState::Steady));
    let unknown = worker.begin_scrub(Some(disk(SHARDS))).await;
    assert_eq!(unknown.unwrap_err().to_string(), "there is no disk106");
    worker.shutdown().await;
}

/// A device that fails to save the bookmark is stopped, as after any failed write. A full one is not.
#[tokio::test(start_paused = true)]
async fn a_bookmark_is_a_write_like_any_other() {
    for (errno, serves) in [(28, true), (5, false)] {
        for operation in [Operation::Write, Operation::Allocate, Operation::Create] {
            let world = filled(3).await;
            world.disks[0].script(move |call| {
                let hit = call.operation == operation && call.name == "scrub";
                if hit {
                    CallOutcome::Fail(errno)
                } else {
                    CallOutcome::Proceed
                }
            });
            let worker = world.worker_with(never());
            worker.begin_scrub(Some(disk(0))).await.unwrap();
            sleep(Duration::from_secs(5)).await;
            let state = of(&worker, 0).await.doing;
            assert_eq!(state != ScrubState::Away, serves, "{operation:?} {state:?}");
            worker.shutdown().await;
        }
    }
}

/// Damage, and the end of a round that an operator has asked for, are told to the leader. A damaged shard counts as one
/// to repair only if an object needs it: not if its write was given up, or its object is deleted.
#[tokio::test(start_paused = true)]
async fn damage_is_told_and_needed_shards_are_told_from_dead_ones() {
    let world = World::new().await;
    // Chunk 500 is on lease.
    for chunk in [1, 2, 500] {
        world.store(chunk, 4, &[]).await;
    }
    world.service.known().runs.pop();
    world.service.known().runs[1].dead = true;
    world.service.idle();
    for at in records(&world.disks[0]) {
        world.disks[0].corrupt_byte(VOLUME, ByteOffset::new(at + 2 * BLOCK as u64), 1);
    }
    let worker = world.worker_with(never());
    worker.begin_scrub(Some(disk(0))).await.unwrap();
    world.until(|known| known.scrub_news.len() == 2).await;
    let expected = [
        ScrubNews::Damage,
        ScrubNews::Ended {
            shards: 3,
            damaged: 3,
        },
    ];
    assert_eq!(
        world.service.known().scrub_news,
        expected.map(|news| (disk(0), news))
    );
    let damaged = worker.verify_all(disk(0), || {}).await.unwrap();
    assert_eq!(damaged.len(), 3);
    assert_eq!(worker.needed_among(&damaged).await.unwrap(), [key(1, 0)]);
    worker.shutdown().await;
}
