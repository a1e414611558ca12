//! The files of the metadata's copy on a disk.

use crate::upkeep::{SHARDS, World, disk, key};
use crate::world;
use bytes::Bytes;
use messages::ShardStore;
use messages::disk_copy::{CopyAnswer, CopyCall, CopyEpoch, CopyError, CopyFileKind, CopyFileName};
use types::ByteOffset;

fn file(incarnation: u8, entry: u64) -> (CopyFileName, Bytes) {
    let (epoch, content) = (CopyEpoch { incarnation, entry }, Bytes::from(vec![7; 5000]));
    (
        CopyFileName::of(epoch, 1, CopyFileKind::Tip, &content),
        content,
    )
}

/// A disk returns what it was given, and no deposed leader or server from before a restore can remove it.
#[tokio::test(start_paused = true)]
async fn only_the_latest_leader_removes_files() {
    let world = World::with(SHARDS).await;
    let call = |call| world.node.answer_copy_call(disk(0), call);
    let (name, content) = file(1, 20);
    let damaged = CopyCall::Write(name, content.slice(1..));
    assert_eq!(call(damaged).await, Err(CopyError::Missing));
    assert_eq!(
        call(CopyCall::Write(name, content.clone())).await,
        Ok(CopyAnswer::Done)
    );
    for (earlier, _) in [file(1, 19), file(0, 99)] {
        let remove = CopyCall::Remove(earlier.epoch, vec![name]);
        assert_eq!(call(remove).await, Err(CopyError::Superseded));
    }
    assert_eq!(
        call(CopyCall::List).await,
        Ok(CopyAnswer::Files(vec![name]))
    );
    assert_eq!(
        call(CopyCall::Read(name)).await,
        Ok(CopyAnswer::Content(content))
    );
    assert_eq!(
        call(CopyCall::Remove(name.epoch, vec![name])).await,
        Ok(CopyAnswer::Done)
    );
    assert_eq!(call(CopyCall::Verify(name)).await, Err(CopyError::Missing));
}

/// Only a disk that serves and lacks a shard says that it is missing. Objects are given up on that answer.
#[tokio::test(start_paused = true)]
async fn an_absent_disk_lacks_no_shard() {
    let world = World::with(SHARDS).await;
    world.store(1, 8, &[1]).await;
    let verify =
        |on, slot| (world.node).answer_copy_call(disk(on), CopyCall::VerifyShard(key(1, slot)));
    assert_eq!(verify(0, 0).await, Ok(CopyAnswer::Done));
    assert_eq!(verify(1, 1).await, Err(CopyError::Missing));
    assert!(matches!(
        verify(SHARDS, 1).await,
        Err(CopyError::Unavailable(_))
    ));
}

/// Parts of a damaged shard may still be read, so it is not called missing.
#[test]
fn a_damaged_shard_is_not_missing() {
    world::run(async {
        let disk = world::stamped(1).await;
        let node = world::node(&disk, world::SMALL).await;
        let put = world::shard(world::DISK, 0, 5000, 0);
        node.put(put.clone()).await.unwrap();
        disk.corrupt_byte("volume-00000001", ByteOffset::new(1024), 4);
        let answer = node.answer_copy_call(world::DISK, CopyCall::VerifyShard(put.key));
        assert_eq!(answer.await, Err(CopyError::DamagedShard));
    });
}
