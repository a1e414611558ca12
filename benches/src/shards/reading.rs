//! Reads or writes whole shards for a time, many in parallel.

use crate::node::{BLOCKS, DISK, key, shard};
use anyhow::{Result, ensure};
use bench_report::print;
use futures::TryFutureExt;
use messages::ShardStore;
use messages::shard_store::{DiskCheck, PutShard, ReadShard};
use std::sync::Arc;
use std::time::Duration;
use strongroom_benches::run::closed_loop;
use types::block::{self, FRAMED_BLOCK_BYTES, SEALED_SEGMENT_BYTES};

/// The order of reads covers all shards equally, and successive reads are far apart.
const STRIDE: u64 = 7919;

/// Reads for so many seconds, and prints the speed. The first error ends it.
pub(crate) async fn read(
    shards: Arc<dyn ShardStore>,
    count: u64,
    at_once: u64,
    seconds: u64,
) -> Result<()> {
    ensure!(count > 0, "nothing to read");
    run(at_once, seconds, move |number| {
        let shards = Arc::clone(&shards);
        async move {
            let read = shards.read(ReadShard {
                disk: DISK,
                key: key(number.wrapping_mul(STRIDE) % count),
                first_block: 0,
                blocks: BLOCKS,
                check: DiskCheck::Checksums,
            });
            let length = read.await?.len();
            ensure!(
                length == BLOCKS as usize * FRAMED_BLOCK_BYTES,
                "a short answer"
            );
            Ok(())
        }
    })
    .await
}

/// Writes shards with equal contents, from a number on.
pub(crate) async fn write(
    shards: Arc<dyn ShardStore>,
    from: u64,
    at_once: u64,
    seconds: u64,
) -> Result<()> {
    let like = shard(0)?;
    let sealed: Vec<u8> = block::strip_checksums(&like.payload).concat();
    ensure!(
        sealed.len() == BLOCKS as usize * SEALED_SEGMENT_BYTES,
        "a short shard"
    );
    let (like, sealed) = (Arc::new(like), Arc::new(sealed));
    run(at_once, seconds, move |number| {
        let (shards, like, sealed) = (Arc::clone(&shards), Arc::clone(&like), Arc::clone(&sealed));
        async move {
            let key = key(from + number);
            let mut payload = Vec::with_capacity(like.payload.len());
            block::frame(key, 0, &sealed, &mut payload);
            let put = PutShard {
                key,
                payload: payload.into(),
                ..PutShard::clone(&like)
            };
            Ok(shards.put(put).await?)
        }
    })
    .await
}

/// Runs operations in parallel, and prints the speed.
async fn run<F: Future<Output = Result<()>> + Send>(
    at_once: u64,
    seconds: u64,
    operation: impl Fn(u64) -> F + Clone + Send + 'static,
) -> Result<()> {
    ensure!(at_once > 0 && seconds > 0, "nothing to do");
    let shard_bytes = u64::from(BLOCKS) * FRAMED_BLOCK_BYTES as u64;
    let counted = move |number| operation(number).map_ok(move |()| shard_bytes);
    let sample = closed_loop(at_once.try_into()?, Duration::from_secs(seconds), counted).await?;
    print(&serde_json::to_string(&sample)?);
    Ok(())
}
