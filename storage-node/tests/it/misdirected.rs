//! A write that reaches the place of another record, while the disk reports success.

use crate::upkeep::{World, disk, key};
use disk::sim::SimDisk;
use disk::{BLOCK, Buffer, DiskIo as _};
use futures::future::join_all;
use messages::ScrubService;
use std::collections::BTreeSet;
use strongroom_storage_node::record;
use types::{ByteCount, ByteOffset, ShardKey};

const VOLUME: &str = "volume-00000001";

/// The record of `lost` is written over that of `victim`. Nothing is written to its own place.
async fn misdirect(disk: &SimDisk, lost: (ShardKey, ByteCount), victim: ShardKey) {
    let volume = disk.content(VOLUME).unwrap();
    let place = |key: ShardKey| {
        let mut blocks = volume.chunks(BLOCK);
        let named = |block: &[u8]| {
            block.starts_with(b"STRSHARD") && block[16..].starts_with(&key.to_be_bytes())
        };
        blocks.position(named).expect("it is stored") * BLOCK
    };
    let (key, payload) = lost;
    let (from, length) = (place(key), record::length(payload).as_usize());
    let record = Buffer::copy_of(&volume[from..from + length]);
    let nothing = Buffer::zeroed(length);
    let file = disk.open(VOLUME).await.unwrap();
    for (at, bytes) in [(place(victim), record), (from, nothing)] {
        let at = ByteOffset::new(at as u64);
        file.write(at, bytes).await.unwrap();
    }
}

/// Only the two shards are lost. No wrong byte is returned, and both shards are reported and rebuilt, whether
/// the disk stays open or is reopened. Method: the shards share a sync, so their headers do not tell which of
/// them was durable. The write goes to an earlier place, and to a later one.
#[tokio::test(start_paused = true)]
async fn a_misdirected_write_costs_two_shards() {
    for (lost, victim, killed) in [(6, 2, false), (2, 6, false), (6, 2, true), (2, 6, true)] {
        let case = format!("{lost} to {victim}, killed: {killed}");
        let mut world = World::new().await;
        // The record that is overwritten is the longer one. Otherwise a neighbour would be overwritten, too.
        let segments = |chunk: u64| if chunk == victim { 8 } else { 4 };
        let stored = (1..=8).map(|chunk| world.store(chunk, segments(chunk), &[]));
        let stored = join_all(stored).await;
        let shard = |chunk: u64| &stored[usize::try_from(chunk).unwrap() - 1][3];
        let length = ByteCount::of(shard(lost));
        misdirect(&world.disks[3], (key(lost, 3), length), key(victim, 3)).await;
        if killed {
            let disks = world.disks.iter().map(SimDisk::restart).collect();
            world = World::on(disks, world.service.of_the_same()).await;
        }
        for chunk in 1..=8 {
            let read = world.read(chunk, 3, shard(chunk)).await;
            match chunk == lost || chunk == victim {
                true => assert!(read.is_err(), "{case}: {chunk}"),
                false => assert_eq!(read.as_ref(), Ok(shard(chunk)), "{case}: {chunk}"),
            }
        }
        let worker = world.worker();
        worker.begin_scrub(None).await.unwrap();
        let both = BTreeSet::from([lost, victim].map(|chunk| (disk(3), key(chunk, 3))));
        world
            .until(|known| known.reported.len() >= both.len() && known.repairs.is_empty())
            .await;
        let reported: BTreeSet<_> = world.service.known().reported.iter().copied().collect();
        assert_eq!(reported, both, "{case}");
        for chunk in 1..=8 {
            let read = world.read(chunk, 3, shard(chunk)).await;
            assert_eq!(read.as_ref(), Ok(shard(chunk)), "{case}: {chunk}");
        }
        worker.shutdown().await;
    }
}
