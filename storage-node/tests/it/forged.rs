//! Shards that contain bytes like the beginning of a record. After a torn header, a scan looks for records
//! inside the shard.

use crate::world::{
    DISK, Named, SMALL, delete, node, read_all, run, seeds, shard, stamped, volumes,
};
use disk::BLOCK;
use futures::future::join_all;
use messages::ShardStore;
use messages::shard_store::{DiskCheck, PutError, PutShard, ReadShard};
use strongroom_storage_node::tombstone::{Tombstone, TombstoneRecord};
use strongroom_storage_node::volume::VolumeId;
use types::shard::ShardDigest;
use types::{ByteOffset, ChunkId, GroupId, block};

/// Offset in the payload at which the volume's second block begins.
const SECOND: usize = BLOCK - 1024;

/// A shard that has these bytes wherever a block of the volume begins, from the second one on.
fn holding(chunk: u64, length: usize, forged: &[&[u8]]) -> PutShard {
    let mut put = shard(DISK, chunk, length, 0);
    let mut sealed = block::strip_checksums(&put.payload).concat();
    for (at, forged) in (SECOND..).step_by(BLOCK).zip(forged) {
        sealed[at..at + forged.len()].copy_from_slice(forged);
    }
    let mut payload = Vec::new();
    block::frame(put.key, 0, &sealed, &mut payload);
    put.payload = payload.into();
    put.chunk.digests = vec![ShardDigest(*blake3::hash(&sealed).as_bytes()); 6];
    put
}

/// A client that may only store shards cannot delete others by forging tombstones, whatever part of its
/// shards a power cut tears. Method: store a shard full of tombstones for everything beside others; cut the
/// power at each change, crash with many seeds, open again and again.
#[test]
fn a_tombstone_in_a_shard_kills_nothing() {
    let everything = Tombstone {
        group: GroupId::new(5),
        index: 0,
        first: ChunkId::new(0),
        last: ChunkId::new(u64::MAX),
    };
    let tombstones = TombstoneRecord {
        ranges: vec![everything],
        volume: VolumeId::FIRST,
        sequence: 1 << 40,
        durable_end: ByteOffset::ZERO,
        opened_end: ByteOffset::ZERO,
        position: ByteOffset::ZERO,
    };
    let forged = tombstones.encode(DISK);
    let stored = [1, 2].map(|chunk| shard(DISK, chunk, 100, 0));
    for cut in 0..6 {
        let disk = run(async {
            let disk = stamped(0).await;
            let node = node(&disk, SMALL).await;
            for put in &stored {
                node.put(put.clone()).await.unwrap();
            }
            disk.cut_at_change(disk.changes() + cut);
            let evil = holding(3, 3 * BLOCK, &[&forged, &forged]);
            let puts = [evil, shard(DISK, 4, 100, 0), shard(DISK, 5, 100, 0)];
            join_all(puts.map(|put| node.put(put))).await;
            disk
        });
        for seed in seeds(300) {
            let _named = Named(seed);
            run(async {
                let mut disk = disk.crash(seed);
                for opening in 0..3 {
                    let node = node(&disk, SMALL).await;
                    for put in &stored {
                        let read = read_all(&node, put).await;
                        let case = format!("cut at change {cut}, seed {seed}, opening {opening}");
                        assert_eq!(read.as_ref(), Ok(&put.payload), "{case}");
                    }
                    node.put(shard(DISK, 10 + opening, 100, 0)).await.unwrap();
                    drop(node);
                    disk = disk.restart();
                }
            });
        }
    }
}

/// A shard that looks like records, by chance or on purpose, is stored, read, compared, verified, moved and
/// recovered like any other. On the disk, none of its blocks looks like a record.
#[test]
fn a_shard_that_looks_like_records_is_stored_like_any_other() {
    for (magic, length) in [(b"STRSHARD", SECOND + 8), (b"STRTOMBS", 70_000)] {
        run(async {
            let disk = stamped(1).await;
            let mut serving = node(&disk, SMALL).await;
            let put = holding(1, length, &[magic]);
            assert_eq!(put.payload[SECOND..SECOND + 8], magic[..]);
            serving.put(put.clone()).await.unwrap();
            let volume = disk.content("volume-00000001").unwrap();
            let mut blocks = volume[BLOCK..].chunks(BLOCK);
            assert!(!blocks.any(|block| block.starts_with(magic)));
            for chunk in 2..=4 {
                serving.put(shard(DISK, chunk, 5000, 0)).await.unwrap();
            }
            let mut disk = disk;
            for round in 0..3 {
                assert_eq!(read_all(&serving, &put).await.as_ref(), Ok(&put.payload));
                assert_eq!(serving.put(put.clone()).await, Ok(()));
                assert_eq!(serving.verify(DISK, put.key).await, Ok(()));
                if let Some(last) = put.payload.chunks(block::FRAMED_BLOCK_BYTES).nth(1) {
                    let request = ReadShard {
                        disk: DISK,
                        key: put.key,
                        first_block: 1,
                        blocks: 1,
                        check: DiskCheck::Checksums,
                    };
                    assert_eq!(serving.read(request).await.unwrap(), last);
                    let check = DiskCheck::Skipped;
                    let stored = serving.read(ReadShard { check, ..request }).await.unwrap();
                    assert!(stored.iter().map(|byte| !byte).eq(last.iter().copied()));
                }
                drop(serving);
                disk = disk.crash(round);
                serving = node(&disk, SMALL).await;
                assert_eq!(serving.damage().count(), 0);
                // Few shards remain in the volume, so they are moved.
                delete(&serving, DISK, 2..=4).await.unwrap();
                serving.check_disks().await;
                serving.check_disks().await;
            }
            let moved = length < BLOCK;
            assert_eq!(volumes(&disk).contains(&1), !moved);
            serving.shutdown().await;
        });
    }
}

/// A shard that would look like a record in either form is refused. Sealed bytes never do.
#[test]
fn a_shard_that_looks_like_records_either_way_is_refused() {
    run(async {
        let disk = stamped(1).await;
        let node = node(&disk, SMALL).await;
        let inverted = b"STRTOMBS".map(|byte| !byte);
        let put = holding(1, 3 * BLOCK, &[b"STRSHARD", &inverted]);
        let damaged = Err(PutError::Damaged { key: put.key });
        assert_eq!(node.put(put).await, damaged);
        node.put(holding(1, 3 * BLOCK, &[&inverted])).await.unwrap();
        node.shutdown().await;
    });
}
