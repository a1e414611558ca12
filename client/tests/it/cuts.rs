//! Small objects under both cuts.

use crate::fake::{Fault, World, noise, range};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::{Config, RngSeed};
use std::sync::atomic::Ordering;
use types::block::SEGMENT_BYTES;
use types::profile::{Cut, MAX_SHARDS};
use types::size::ByteCount;

/// k, m, and up to m disks.
fn losses() -> impl Strategy<Value = (usize, usize, Vec<u64>)> {
    let data = prop_oneof![1..=8_usize, 1..MAX_SHARDS];
    let profile = data.prop_flat_map(|k| {
        (
            Just(k),
            prop_oneof![1..=3.min(MAX_SHARDS - k), 1..=MAX_SHARDS - k],
        )
    });
    profile.prop_flat_map(|(k, m)| {
        (
            Just(k),
            Just(m),
            subsequence(Vec::from_iter(1..=(k + m) as u64), 0..=m),
        )
    })
}

fn world(profile: &str, cut: Cut) -> World {
    let mut world = World::new(profile);
    world.bucket.profile = world.bucket.profile.with_cut(cut);
    world
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn read_every_range(profile: &str, cut: Cut, length: usize, lost: &[u64], fault: Fault) {
    let (world, bytes) = (world(profile, cut), noise(length, 1));
    let declared = length.is_multiple_of(2).then(|| ByteCount::of(&bytes));
    world
        .put_as("object", &bytes, 50_000, declared)
        .await
        .unwrap();
    lost.iter().for_each(|disk| world.disks.fault(*disk, fault));
    for start in (0..length).step_by(SEGMENT_BYTES) {
        for last in (start..length).step_by(SEGMENT_BYTES) {
            let end = length.min(last + SEGMENT_BYTES);
            let read = world
                .get("object", range(start as u64, (end - start) as u64))
                .await;
            assert!(read.unwrap() == bytes[start..end], "{cut}: {start}..{end}");
        }
    }
}

proptest! {
    #![proptest_config(Config { cases: 48, rng_seed: RngSeed::Fixed(1), ..Config::default() })]

    /// Every range of segments is read or rebuilt, for any profile and any loss that it tolerates.
    #[test]
    fn every_range_survives_every_loss(
        (k, m, lost) in losses(),
        length in prop_oneof![4097..70_000_usize, 70_000..400_000_usize, 400_000..1_100_000_usize,
            select(vec![16_384, 16_385, 65_537, 1 << 20, (1 << 20) + 1])],
        fault in select(vec![Fault::Absent, Fault::Corrupt, Fault::Flips]),
    ) {
        for cut in [Cut::Segments, Cut::Even] {
            read_every_range(&format!("{k}+{m}"), cut, length, &lost, fault);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn each_data_shard_is_read_once() {
    for (cut, length, reads) in [
        (Cut::Segments, 110_000, 2),
        (Cut::Even, 110_000, 4),
        (Cut::Even, 900_000, 4),
    ] {
        let world = world("4+2", cut);
        world
            .put("object", &noise(length, 1), length)
            .await
            .unwrap();
        world.get("object", range(0, length as u64)).await.unwrap();
        assert_eq!(world.disks.reads.load(Ordering::Relaxed), reads);
    }
}
