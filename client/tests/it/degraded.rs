//! Reading while disks are lost, silent, or return wrong bytes.

use crate::fake::{Fault, World, collect, config, noise, range};
use client::{ClientConfig, GetError, SlowDownCause};
use futures::TryStreamExt;
use messages::metadata::{LookupRange, WriteCondition};
use std::sync::atomic::Ordering;
use std::time::Duration;
use types::placement::GroupState;
use types::size::{ByteCount, MIB};

/// Sizes whose last chunk has one segment, has empty shards, ends within a segment, and is full.
const SIZES: [usize; 5] = [4097, 70_000, 700_001, 4 << 20, (4 << 20) + 1_000_000];

const TOO_FEW: GetError = GetError::Unavailable {
    available: 3,
    needed: 4,
};

async fn filled(profile: &str, config: ClientConfig) -> (World, Vec<(String, Vec<u8>)>) {
    let world = World::with(profile, 1, config);
    let mut objects = Vec::new();
    for size in SIZES {
        let bytes = noise(size, size as u64);
        let name = size.to_string();
        world.put(&name, &bytes, 1 << 20).await.unwrap();
        objects.push((name, bytes));
    }
    (world, objects)
}

async fn reads_back(world: &World, objects: &[(String, Vec<u8>)], why: &str) {
    for (name, bytes) in objects {
        let whole = world.get(name, LookupRange::All).await;
        assert!(
            whole.as_ref() == Ok(bytes),
            "{why}: {name}: {:?}",
            whole.err()
        );
        let (start, length) = (bytes.len() / 2, bytes.len() / 3);
        let part = world.get(name, range(start as u64, length as u64)).await;
        let expected = &bytes[start..start + length];
        assert!(part.as_deref() == Ok(expected), "{why}: part of {name}");
    }
}

fn pairs(disks: u64) -> Vec<Vec<u64>> {
    let ones = (1..=disks).map(|one| vec![one]);
    let twos = (1..=disks).flat_map(|one| (one + 1..=disks).map(move |other| vec![one, other]));
    ones.chain(twos).collect()
}

/// What was read twice is read again without any disk, also if it had to be rebuilt. Wrong bytes from a disk are not kept.
/// Method: read everything twice from two bad disks and four good ones; where nothing was wrong, then without any.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_is_read_again_without_disks() {
    for (fault, is_kept) in [
        (Fault::Absent, true),
        (Fault::Corrupt, false),
        (Fault::Flips, false),
    ] {
        let config = ClientConfig {
            read_cache: ByteCount::new(64 * MIB),
            ..config()
        };
        let (world, objects) = filled("4+2", config).await;
        for disk in [1, 4] {
            world.disks.fault(disk, fault);
        }
        for _ in 0..2 {
            reads_back(&world, &objects, "two bad disks").await;
        }
        if !is_kept {
            continue;
        }
        for disk in 1..=6 {
            world.disks.fault(disk, Fault::Absent);
        }
        let before = world.disks.reads.load(Ordering::Relaxed);
        reads_back(&world, &objects, "no disks").await;
        assert_eq!(world.disks.reads.load(Ordering::Relaxed), before);
    }
}

/// Blocks that are read once are decrypted where they arrived. A damaged one between them is rebuilt.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_block_within_a_read_is_rebuilt() {
    let (world, objects) = filled("4+2", config()).await;
    for disk in 1..=6 {
        world.disks.fault(disk, Fault::FlipsSecond);
    }
    reads_back(&world, &objects, "the second block of each read is damaged").await;
}

/// A damaged block is read again while it is read ahead. Later, the object may be gone.
#[tokio::test(start_paused = true)]
async fn a_paused_download_needs_no_disk_for_what_was_read_ahead() {
    let world = World::with("4+2", 1, config());
    let bytes = noise(4 << 20, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    let fail_all = |fault| (1..=6).for_each(|disk| world.disks.fault(disk, fault));
    fail_all(Fault::FlipsSecond);
    let mut download = world.download("object", range(0, 200_000)).await.unwrap();
    let first = download.body.try_next().await.unwrap().unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    fail_all(Fault::Absent);
    let rest = collect(download).await.unwrap();
    assert!([&first, &rest[..]].concat() == bytes[..200_000]);
}

/// Disks check no checksum until a tag fails. Then each read is repeated once with the check, and nothing is rebuilt if
/// that helps.
/// Method: all six disks store their shards inverted, so that no rebuild from unchecked blocks could help.
#[tokio::test(start_paused = true)]
async fn only_a_failed_tag_makes_a_disk_check() {
    let world = World::with("4+2", 2, config());
    let bytes = noise(9 << 20, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    let reads = async || {
        assert!(world.get("object", LookupRange::All).await.unwrap() == bytes);
        [&world.disks.reads, &world.disks.checked_reads].map(|it| it.swap(0, Ordering::Relaxed))
    };
    let [usual, checked] = reads().await;
    assert_eq!(checked, 0);
    for disk in 1..=12 {
        world.disks.fault(disk, Fault::Inverts);
    }
    assert_eq!(reads().await, [2 * usual, usual]);
}

/// With any one or two of six disks lost, in any way, every object and range is returned exactly.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_two_disks_may_be_lost() {
    let faults = [
        Fault::Absent,
        Fault::Corrupt,
        Fault::Flips,
        Fault::Failing,
        Fault::Busy,
    ];
    let (world, objects) = filled("4+2", config()).await;
    for (nth, lost) in pairs(6).into_iter().enumerate() {
        let fault = faults[nth % faults.len()];
        for disk in &lost {
            world.disks.fault(*disk, fault);
        }
        reads_back(&world, &objects, &format!("{lost:?} {fault:?}")).await;
        world.disks.heal();
    }
    world.memory_comes_back().await;
}

/// The same if they are lost in the middle of a download. Bytes that were already read are returned, and the rest is
/// rebuilt.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_two_disks_may_be_lost_while_they_are_read() {
    let faults = [
        Fault::Absent,
        Fault::Corrupt,
        Fault::Flips,
        Fault::Failing,
        Fault::Silent,
    ];
    let (world, objects) = filled("4+2", config()).await;
    let mut lost_amid = 0;
    for (nth, lost) in pairs(6).into_iter().enumerate() {
        for (name, bytes) in &objects {
            let download = world.download(name, LookupRange::All).await.unwrap();
            let mut body = download.body;
            let mut read = body.try_next().await.unwrap().unwrap().to_vec();
            for disk in &lost {
                world.disks.fault(*disk, faults[nth % faults.len()]);
            }
            lost_amid += usize::from(read.len() < bytes.len());
            while let Some(piece) = body.try_next().await.unwrap() {
                read.extend_from_slice(&piece);
            }
            assert!(read == *bytes, "{lost:?}: {name}");
            world.disks.heal();
        }
    }
    assert!(lost_amid >= 4 * 21, "{lost_amid} downloads were under way");
    world.memory_comes_back().await;
}

/// A download of whole chunks reads no shard twice, however many of their disks are lost. Method: count the reads. The
/// first shard is read in four short pieces, each of which may need four others. Each following chunk needs four reads.
#[tokio::test(start_paused = true)]
async fn lost_disks_cost_no_second_read() {
    const CHUNKS: u64 = 8;
    let bytes = noise(usize::try_from(CHUNKS).unwrap() << 22, 1);
    for lost in pairs(6) {
        let world = World::new("4+2");
        world.put("object", &bytes, 1 << 20).await.unwrap();
        for disk in &lost {
            world.disks.fault(*disk, Fault::Absent);
        }
        // After this, the client knows which disks are away.
        assert!(world.get("object", LookupRange::All).await.unwrap() == bytes);
        let before = world.disks.reads.load(Ordering::Relaxed);
        assert!(world.get("object", LookupRange::All).await.unwrap() == bytes);
        let reads = world.disks.reads.load(Ordering::Relaxed) - before;
        assert!(
            (4 * CHUNKS..=4 * CHUNKS + 16).contains(&reads),
            "{lost:?}: {reads}"
        );
        world.memory_comes_back().await;
    }
}

/// With any three of six disks lost, a read ends with a clear error, or succeeds if it does not need them. It never
/// returns a wrong byte.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_three_lost_disks_are_a_clear_error() {
    let (world, objects) = filled("4+2", config()).await;
    let (mut refused, mut read) = (0, 0);
    for mask in (0_u32..64).filter(|mask| mask.count_ones() == 3) {
        let lost: Vec<u64> = (1..=6)
            .filter(|disk| mask & (1 << (disk - 1)) != 0)
            .collect();
        for disk in &lost {
            world.disks.fault(*disk, Fault::Absent);
        }
        for (name, bytes) in &objects {
            match world.get(name, LookupRange::All).await {
                Ok(got) => {
                    assert!(got == *bytes, "{lost:?}: {name}");
                    read += 1;
                }
                Err(error) => {
                    assert_eq!(error, TOO_FEW, "{lost:?}: {name}");
                    refused += 1;
                }
            }
        }
        world.disks.heal();
    }
    assert!(
        refused >= 40 && read >= 10,
        "{refused} refused, {read} read"
    );
}

/// If a disk returns wrong blocks with correct checksums, these are rebuilt from other disks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_blocks_with_correct_checksums_are_rebuilt() {
    let (world, objects) = filled("4+2", config()).await;
    for disk in 1..=6 {
        world.disks.fault(disk, Fault::Lies);
        reads_back(&world, &objects, &format!("{disk} lies")).await;
        world.disks.heal();
    }
}

/// The same if such blocks were used to rebuild the range of a lost disk.
#[tokio::test(start_paused = true)]
async fn wrong_blocks_do_not_spoil_a_rebuild() {
    let world = World::new("4+2");
    let bytes = noise(600_000, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    for liar in 2..=6 {
        world.disks.fault(1, Fault::Absent);
        world.disks.fault(liar, Fault::Lies);
        let read = world.get("object", LookupRange::All).await;
        assert!(read.as_ref() == Ok(&bytes), "{liar}: {:?}", read.err());
        world.disks.heal();
    }
}

/// With three disks lost that a range needs, a GET fails before its first byte, or at the first byte that it cannot
/// return. All bytes before are right.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_lost_disks_are_a_clear_error() {
    let world = World::new("4+2");
    let bytes = noise((8 << 20) + 1, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    for lost in pairs(6).into_iter().filter(|lost| lost.len() == 2) {
        for third in lost[1] + 1..=6 {
            for disk in lost.iter().chain([&third]) {
                world.disks.fault(*disk, Fault::Absent);
            }
            let (given, end) = read_on(&world, "object").await;
            assert_eq!(end, Err(TOO_FEW), "{lost:?} and {third}");
            assert!(bytes.starts_with(&given));
            world.disks.heal();
        }
    }
    assert!(
        world.get("object", LookupRange::All).await.unwrap() == bytes,
        "it returns with the disks"
    );
}

/// The bytes that a GET returned, and how it ended.
async fn read_on(world: &World, name: &str) -> (Vec<u8>, Result<(), GetError>) {
    let mut given = Vec::new();
    let mut body = match world.download(name, LookupRange::All).await {
        Ok(download) => download.body,
        Err(error) => return (given, Err(error)),
    };
    loop {
        match body.try_next().await {
            Ok(Some(piece)) => given.extend_from_slice(&piece),
            Ok(None) => return (given, Ok(())),
            Err(error) => return (given, Err(error)),
        }
    }
}

/// If this gateway already knows that disks are lost, it refuses a GET before the first byte, when the error can still
/// become the HTTP status. It tests the disks first, and refuses nothing that can be read. Method: an object of two
/// parts in different groups, of which the second loses its disks.
#[tokio::test(start_paused = true)]
async fn known_losses_are_reported_before_the_first_byte() {
    let world = World::with("4+2", 2, config());
    let parts = [noise(5 << 20, 1), noise(9 << 20, 2)];
    let upload = world.begin("object").await;
    for (number, bytes) in (1..).zip(&parts) {
        world.service.change_table(|table| {
            for group in &mut table.groups {
                let open = group.id.get() == u64::from(number);
                group.admission = if open {
                    GroupState::Open
                } else {
                    GroupState::Closed
                };
            }
        });
        // The client refreshes the table from time to time.
        tokio::time::sleep(Duration::from_secs(10)).await;
        world
            .put_part("object", upload, number, bytes)
            .await
            .unwrap();
    }
    let stored = world.complete("object", upload, WriteCondition::default());
    stored.await.unwrap();
    let bytes = parts.concat();
    for disk in [7, 8, 9] {
        world.disks.fault(disk, Fault::Absent);
    }
    let (given, end) = read_on(&world, "object").await;
    assert_eq!(end, Err(TOO_FEW));
    assert!(given == parts[0], "it could not know");

    let refused = world.download("object", LookupRange::All).await;
    assert_eq!(refused.map(|download| download.range), Err(TOO_FEW));
    let readable = world.get("object", LookupRange::Part(1)).await;
    assert!(readable.as_ref() == Ok(&parts[0]), "its disks are well");
    let readable = world.get("object", range((8 << 20) + 1, 1000)).await;
    assert!(readable.is_ok(), "it lies on a disk that is well");
    world.disks.heal();
    let back = world.get("object", LookupRange::All).await;
    assert!(back.as_ref() == Ok(&bytes), "it returns with the disks");
    world.memory_comes_back().await;
}

/// Lost disks that a read does not need are not tested.
/// Method: count the reads of a range whose own disk serves, while two others are known to be away.
#[tokio::test]
async fn disks_that_are_not_needed_are_not_tested() {
    let world = World::new("4+2");
    let bytes = noise(5 << 20, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    world.disks.fault(2, Fault::Absent);
    world.disks.fault(3, Fault::Absent);
    assert!(world.get("object", LookupRange::All).await.unwrap() == bytes);
    let before = world.disks.reads.load(Ordering::Relaxed);
    assert!(world.get("object", range(0, 1000)).await.unwrap() == bytes[..1000]);
    assert_eq!(world.disks.reads.load(Ordering::Relaxed), before + 1);
}

/// Silent disks delay a GET by little more than the usual time of a read, and only once: their reads are hedged, and
/// after that other disks are preferred.
#[tokio::test(start_paused = true)]
async fn silence_is_hedged() {
    for silent in [&[1][..], &[2, 6]] {
        let (world, objects) = filled("4+2", config()).await;
        for disk in silent {
            world.disks.fault(*disk, Fault::Silent);
        }
        let before = tokio::time::Instant::now();
        reads_back(&world, &objects, "silent").await;
        let delay = before.elapsed();
        assert!(delay > Duration::ZERO, "none was asked");
        assert!(delay < Duration::from_millis(500), "{delay:?}");
    }
}

/// A budget of little more than one chunk is enough to rebuild ranges, though slowly.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn little_memory_is_enough_to_rebuild() {
    let config = ClientConfig {
        memory: ByteCount::new(12 * MIB),
        ..config()
    };
    let (world, objects) = filled("4+2", config).await;
    world.disks.fault(1, Fault::Absent);
    world.disks.fault(2, Fault::Flips);
    reads_back(&world, &objects, "little memory").await;
    world.memory_comes_back().await;
}

/// A disk that was away is read if there is no memory for rebuilding. If it answers, it counts as healthy.
/// Method: the budget is too small to rebuild a single row.
#[tokio::test(start_paused = true)]
async fn a_disk_that_is_back_needs_no_memory() {
    let config = ClientConfig {
        memory: ByteCount::new(MIB),
        ..config()
    };
    let world = World::with("4+2", 1, config);
    let bytes = noise(5_000, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    world.disks.fault(1, Fault::Absent);
    let away = world.get("object", LookupRange::All).await;
    let memory = matches!(away, Err(GetError::SlowDown(SlowDownCause::Memory(_))));
    assert!(memory, "{away:?}");
    world.disks.heal();
    assert_eq!(world.get("object", LookupRange::All).await, Ok(bytes));
}

/// Slots that the commit recorded as missing are read last.
/// Method: one of five other slots is recorded, and rebuilding needs four reads. The damaged shard is read
/// twice: without its checksums, and with them.
#[tokio::test]
async fn slots_recorded_as_missing_are_read_last() {
    let world = World::new("4+2");
    let bytes = noise(3 << 20, 1);
    // A full disk can still be read, so that only the record says that its shard is missing.
    world.disks.fault(3, Fault::Full);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    world.disks.heal();
    world.disks.fault(1, Fault::Corrupt);
    let before = world.disks.reads.load(Ordering::Relaxed);
    assert!(world.get("object", range(0, 1000)).await.unwrap() == bytes[..1000]);
    assert_eq!(world.disks.reads.load(Ordering::Relaxed), before + 2 + 4);
}

/// A GET with an old group table fetches the new one, and succeeds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moved_slot_is_found() {
    let (world, objects) = filled("4+2", config()).await;
    for slot in 0..4 {
        let (from, to) = (slot + 1, slot + 101);
        world.disks.move_disk(from, to);
        world.service.change_table(|table| {
            let slot = usize::try_from(slot).unwrap();
            table.groups[0].members[slot].disk = types::DiskId::new(to);
            table.groups[0].epoch.0 += 1;
        });
    }
    reads_back(&world, &objects, "moved").await;
}

/// A lookup whose runs do not cover the range causes an error, and not a short answer.
#[tokio::test]
async fn incomplete_runs_cause_an_error() {
    let (world, _) = filled("4+2", config()).await;
    world.service.forget_first_chunk("70000");
    let download = world.download("70000", LookupRange::All);
    let served = collect(download.await.unwrap()).await;
    assert!(matches!(served, Err(GetError::Refused(_))), "{served:?}");
}
