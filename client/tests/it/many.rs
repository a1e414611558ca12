//! Many ranges that are looked up in few calls and read together.

use crate::fake::{Fault, World, config, key, noise, range};
use client::{ClientConfig, GetError, LocatedRange, WantedRange};
use messages::metadata::LookupRange;
use std::sync::atomic::Ordering;
use std::time::Duration;
use types::size::{ByteCount, ByteOffset};

const SEGMENT: u64 = 64 << 10;

/// Objects in the metadata, in one segment, in several shards, and in two chunks.
const SIZES: [usize; 7] = [0, 100, 4097, 10_240, 65_537, 1_500_000, (4 << 20) + 100_000];

async fn filled(profile: &str) -> (World, Vec<(String, Vec<u8>)>) {
    let world = World::with(profile, 2, config());
    let mut objects = Vec::new();
    for size in SIZES {
        let (name, bytes) = (size.to_string(), noise(size, size as u64));
        world.put(&name, &bytes, 1 << 20).await.unwrap();
        objects.push((name, bytes));
    }
    (world, objects)
}

async fn locate(
    world: &World,
    wanted: &[(&str, LookupRange)],
) -> Vec<Result<LocatedRange, GetError>> {
    let wanted = wanted.iter().map(|(name, range)| WantedRange {
        with_fillers: false,
        purpose: Default::default(),
        bucket: (&world.bucket).into(),
        key: key(name),
        version: None,
        range: *range,
    });
    world.client.locate(&wanted.collect::<Vec<_>>()).await
}

async fn read(world: &World, located: &[LocatedRange]) -> Result<Vec<Vec<u8>>, GetError> {
    let memory = located.iter().map(LocatedRange::memory).sum();
    let memory = world.client.reserve_reads(memory).await?;
    let ranges: Vec<&LocatedRange> = located.iter().collect();
    let pieces = world.client.read_ranges(&ranges, &memory).await?;
    Ok(pieces.into_iter().map(|pieces| pieces.concat()).collect())
}

/// Ranges that are read together are the same as when each is read alone, whichever disk is lost.
/// Method: whole objects and ranges around the ends of segments, shards and chunks, mixed; then with a disk that is
/// absent, and with one that returns wrong bytes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ranges_are_exact() {
    for profile in ["4+2", "1+2"] {
        let (world, objects) = filled(profile).await;
        let mut wanted = Vec::new();
        for start in [
            0,
            5,
            SEGMENT - 1,
            SEGMENT,
            16 * SEGMENT - 7,
            64 * SEGMENT - 1,
        ] {
            for length in [1, 1000, SEGMENT, 3 * SEGMENT] {
                for (name, bytes) in &objects {
                    if start < bytes.len() as u64 {
                        wanted.push((name.as_str(), range(start, length)));
                    }
                }
            }
        }
        wanted.extend(
            objects
                .iter()
                .map(|(name, _)| (name.as_str(), LookupRange::All)),
        );
        for fault in [None, Some(Fault::Absent), Some(Fault::Lies)] {
            if let Some(fault) = fault {
                world.disks.heal();
                world.disks.fault(1, fault);
            }
            let located = locate(&world, &wanted).await;
            let located: Vec<_> = located.into_iter().map(Result::unwrap).collect();
            let read = read(&world, &located).await.unwrap();
            for ((name, range), served) in wanted.iter().zip(read) {
                let (_, bytes) = objects.iter().find(|(known, _)| known == name).unwrap();
                let expected = range.resolve(ByteCount::of(bytes)).unwrap();
                let [start, end] =
                    [expected.start, expected.end].map(|at| usize::try_from(at).unwrap());
                assert!(served == bytes[start..end], "{profile} {name} {range:?}");
            }
        }
        world.memory_comes_back().await;
    }
}

/// Lookups share calls, and each fails by itself.
#[tokio::test]
async fn lookups_share_calls() {
    let (world, _) = filled("4+2").await;
    let wanted: Vec<(&str, LookupRange)> = (0..200)
        .map(|number| match number % 3 {
            0 => ("absent", LookupRange::All),
            1 => ("100", LookupRange::From(ByteOffset::new(100))),
            _ => ("100", LookupRange::All),
        })
        .collect();
    let before = world.service.calls("lookup");
    let shared_before = world.service.calls("lookups");
    for (number, answer) in locate(&world, &wanted).await.into_iter().enumerate() {
        let length = ByteCount::new(100);
        match (number % 3, answer) {
            (0, Err(GetError::NoSuchObject)) => {}
            (1, Err(GetError::RangeNotSatisfiable { length: known })) if known == length => {}
            (2, Ok(located)) => assert_eq!(located.length(), 100),
            (_, answer) => panic!("{number}: {:?}", answer.err()),
        }
    }
    assert_eq!(world.service.calls("lookup"), before);
    // A call takes 64 lookups.
    assert_eq!(world.service.calls("lookups") - shared_before, 4);
}

/// Neighbours in a shard are read at once, and a segment that several ranges share is read once.
/// Method: 60 ranges of 10 KiB in a row, as members of a tar have it, in ten segments of one shard.
#[tokio::test]
async fn neighbours_are_read_at_once() {
    let world = World::new("4+2");
    let bytes = noise(4 << 20, 1);
    world.put("shard", &bytes, 1 << 20).await.unwrap();
    let wanted: Vec<_> = (0..60)
        .map(|at| ("shard", range(at * 10_240, 10_240)))
        .collect();
    let located = locate(&world, &wanted).await;
    let located: Vec<_> = located.into_iter().map(Result::unwrap).collect();
    let before = world.disks.reads.load(Ordering::Relaxed);
    let read = read(&world, &located).await.unwrap();
    assert!(read.concat() == bytes[..60 * 10_240]);
    assert_eq!(world.disks.reads.load(Ordering::Relaxed), before + 1);
}

/// Ranges from the read cache and ranges from disks keep their places, and a cached segment is not read again.
/// Method: a short range in every fourth segment; then in every second, so that half of them are read for the second time.
#[tokio::test]
async fn cached_and_other_ranges_are_read_together() {
    let config = ClientConfig {
        read_cache: ByteCount::new(64 << 20),
        ..config()
    };
    let world = World::with("4+2", 2, config);
    let bytes = noise(4 << 20, 1);
    world.put("tokens", &bytes, 1 << 20).await.unwrap();
    // distance in segments, offset in the segment, whether disks are read
    for (step, offset, reads_disks) in [
        (4, 0, true),
        (2, 8192, true),
        (2, 20_000, true),
        (2, 30_000, false),
    ] {
        let segments = (0..64_u64).step_by(step);
        let starts: Vec<u64> = segments.map(|at| at * SEGMENT + offset).collect();
        let wanted: Vec<_> = starts
            .iter()
            .map(|start| ("tokens", range(*start, 8192)))
            .collect();
        let located = locate(&world, &wanted).await;
        let located: Vec<_> = located.into_iter().map(Result::unwrap).collect();
        let before = world.disks.reads.load(Ordering::Relaxed);
        let served = read(&world, &located).await.unwrap();
        assert_eq!(served.len(), starts.len());
        for (start, served) in starts.into_iter().zip(served) {
            let start = usize::try_from(start).unwrap();
            assert!(served == bytes[start..start + 8192], "{start}");
        }
        let after = world.disks.reads.load(Ordering::Relaxed);
        assert_eq!(after > before, reads_disks, "{step} {offset}");
    }
}

/// A range that was looked up long ago is looked up again before it is read. If the object was replaced and its bytes
/// were reclaimed, that fails.
#[tokio::test]
async fn old_lookups_are_repeated() {
    let world = World::new("4+2");
    world.service.valid_for(Duration::from_millis(1));
    let bytes = noise(10_000, 1);
    let stored = world.put("object", &bytes, 10_000).await.unwrap();
    let located = locate(&world, &[("object", LookupRange::All)]).await;
    let located: Vec<_> = located.into_iter().map(Result::unwrap).collect();
    tokio::time::sleep(Duration::from_millis(5)).await;
    assert!(read(&world, &located).await.unwrap()[0] == bytes);
    world.put("object", &bytes, 10_000).await.unwrap();
    world.service.collect(stored.version);
    tokio::time::sleep(Duration::from_millis(5)).await;
    assert_eq!(read(&world, &located).await, Err(GetError::NoSuchObject));
}
