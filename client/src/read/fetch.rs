//! Reads encrypted blocks from disks: directly from their own shard, or rebuilt from k others.
//!
//! To rebuild a range, only the same block rows of k other shards are read. What always holds: a returned block has the
//! length that the layout gives it. It was rebuilt from blocks whose checksums matched, or comes from its own disk. In the
//! second case nobody checks its checksum by default, because decryption checks its tag, which proves more. If that fails, the
//! caller gets the block other ways: [`ReadPath::Again`], then [`ReadPath::Without`]. A rebuild needs the checksums to
//! tell which disk is at fault.

use crate::context::ClientContext;
use crate::error::GetError;
use crate::nodes::disk_health::DiskUse;
use crate::read::blocks::Blocks;
use crate::read::chunk_reader::{BlockCheck, ChunkReader, NotEnoughShards};
use crate::read::extent::Extent;
use crate::read::plan::{ChunkLocation, ShardRead};
use futures::future::{BoxFuture, try_join_all};
use std::collections::VecDeque;
use std::future::{Future, ready};
use std::pin::pin;
use tokio::time::{sleep, timeout};
use types::block::FRAMED_BLOCK_BYTES;
use types::profile::Cut;

/// Blocks, or why they could not be read.
type FetchResult = Result<Result<Blocks, NotEnoughShards>, GetError>;

/// The source that answered first, while the other was still awaited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RaceWinner {
    Direct,
    Rebuilt,
}

/// Waits for the direct read and the rebuild, and returns the result of whichever succeeds first. Names the winner if
/// the other one was still running. If both fail, returns the error of the rebuild.
async fn race(
    direct: impl Future<Output = Option<Blocks>>,
    rebuild: impl Future<Output = FetchResult>,
) -> (FetchResult, Option<RaceWinner>) {
    let (mut direct, mut rebuild) = (pin!(direct), pin!(rebuild));
    let failed = tokio::select! {
        biased;
        blocks = &mut direct => match blocks {
            Some(blocks) => return (Ok(Ok(blocks)), Some(RaceWinner::Direct)),
            None => return (rebuild.await, None),
        },
        fetched = &mut rebuild => match fetched {
            Ok(Ok(_)) => return (fetched, Some(RaceWinner::Rebuilt)),
            failed => failed,
        },
    };
    match direct.await {
        Some(blocks) => (Ok(Ok(blocks)), Some(RaceWinner::Direct)),
        None => (failed, None),
    }
}

/// Where the blocks of a read may come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadPath {
    /// From their own shard, or from others if that fails. Only for a caller that decrypts them.
    DirectOrRebuilt,
    /// The same, but their own disk checks them. So it finds a damaged shard, and has it repaired.
    Checked,
    /// As `Checked`, after the first block could not be decrypted. Their disk is asked even if it is unhealthy, since it
    /// has just answered.
    Again,
    /// Without this shard, which may be why the blocks could not be decrypted.
    Without(usize),
}

/// Fetches the encrypted blocks of a read, in order: from the cache, from the same read of another download, or from
/// disks.
pub(crate) async fn fetch_blocks(
    context: &ClientContext,
    extent: &Extent,
    read: &ShardRead,
    way: ReadPath,
) -> Result<Blocks, GetError> {
    let chunk = extent.chunk(read.chunk)?;
    let key = read.cache_key(&chunk);
    let claim = loop {
        if way != ReadPath::DirectOrRebuilt {
            context.read_cache.forget_first_block(&key);
            break None;
        }
        // The claim comes first: a read that is kept is in the cache before its claim ends.
        let running = match context.reads_in_flight.claim(key) {
            Ok(claim) => match context.read_cache.get(&key) {
                Some(blocks) => return Ok(blocks.into()),
                None => break Some(claim),
            },
            Err(running) => running,
        };
        match timeout(context.config.shard_timeout, running).await {
            Ok(Ok(blocks)) => return Ok(blocks.into()),
            Ok(Err(_)) => {}
            Err(_) => break None,
        }
    };
    context.read_cache.record_miss();
    let blocks = match chunk.layout.cut() {
        Cut::Segments => fetch_from_disks(context, &chunk, read, way).await?,
        Cut::Even => {
            let pieces = Vec::from_iter(read.pieces(&chunk.layout));
            let fetches = pieces
                .iter()
                .map(|piece| fetch_from_disks(context, &chunk, piece, way));
            let fetched = try_join_all(fetches).await?;
            let fetched = Vec::from_iter(fetched.iter().map(Blocks::separate));
            Blocks::Framed(read.join(&chunk.layout, &fetched))
        }
    };
    context.read_cache.offer(key, &blocks.separate(), claim);
    Ok(blocks)
}

/// After a failure, tries again with a newer group table, if there is one.
pub(super) async fn fetch_from_disks(
    context: &ClientContext,
    chunk: &ChunkLocation<'_>,
    read: &ShardRead,
    way: ReadPath,
) -> Result<Blocks, GetError> {
    let needed = chunk.layout.profile().data_shards();
    let mut table = context.groups.table();
    let mut available = 0;
    loop {
        let seen = table.version;
        let group = table.group(chunk.run.group);
        if let Some(reader) = group.and_then(|group| ChunkReader::new(context, chunk, group)) {
            let fetched = match way {
                ReadPath::Without(suspect) => read_without(&reader, read, suspect).await?,
                ReadPath::Again => direct_first(&reader, read, BlockCheck::AtDisk).await?,
                ReadPath::Checked => read_own(&reader, read, BlockCheck::AtDisk).await?,
                ReadPath::DirectOrRebuilt => read_own(&reader, read, BlockCheck::Tag).await?,
            };
            match fetched {
                Ok(blocks) => return Ok(blocks),
                Err(too_few) => available = too_few.available,
            }
        }
        table = context.groups.refresh(seen).await?;
        if table.version == seen {
            return Err(GetError::Unavailable { available, needed });
        }
    }
}

async fn read_own(reader: &ChunkReader<'_>, read: &ShardRead, check: BlockCheck) -> FetchResult {
    match reader.on_unhealthy_disk(read.shard) {
        true => rebuild_first(reader, read, check).await,
        false => direct_first(reader, read, check).await,
    }
}

/// A segment of an even chunk may have several damaged pieces, and only their checksums tell which.
async fn read_without(reader: &ChunkReader<'_>, read: &ShardRead, suspect: usize) -> FetchResult {
    let request = reader.request(read.shard, read.rows());
    if suspect != read.shard
        && let Some(blocks) = reader.read(&request, BlockCheck::Checksum).await
    {
        return Ok(Ok(blocks));
    }
    rebuild(reader, read, Some(suspect)).await
}

/// Reads the shard itself. If that is hedged, also rebuilds the blocks, and uses the first result.
async fn direct_first(
    reader: &ChunkReader<'_>,
    read: &ShardRead,
    check: BlockCheck,
) -> FetchResult {
    let request = reader.request(read.shard, read.rows());
    let others = reader.chunk.layout.profile().data_shards();
    let (fetched, winner) = {
        let mut direct = pin!(reader.read(&request, check));
        tokio::select! {
            biased;
            blocks = &mut direct => return match blocks {
                Some(blocks) => Ok(Ok(blocks)),
                None => rebuild(reader, read, None).await,
            },
            _ = reader.wait_to_hedge(std::slice::from_ref(&request), others) => {}
        }
        race(direct, rebuild(reader, read, None)).await
    };
    if winner == Some(RaceWinner::Rebuilt) {
        reader.record_overtaken(&request);
    }
    fetched
}

/// Rebuilds the blocks, because the shard's own disk did not serve a moment ago. If that fails or takes unusually long,
/// also reads the shard itself, and uses the first result: another disk may have failed meanwhile.
async fn rebuild_first(
    reader: &ChunkReader<'_>,
    read: &ShardRead,
    check: BlockCheck,
) -> FetchResult {
    let request = reader.request(read.shard, read.rows());
    let direct = reader.read(&request, check);
    let mut rebuild = pin!(rebuild(reader, read, None));
    let slow_after = reader
        .context
        .queues
        .slow_after(DiskUse::Read, read.bytes());
    let (fetched, winner) = tokio::select! {
        biased;
        fetched = &mut rebuild => match fetched {
            Ok(Ok(_)) => return fetched,
            failed => race(direct, ready(failed)).await,
        },
        () = sleep(slow_after) => race(direct, rebuild).await,
    };
    if winner == Some(RaceWinner::Direct) {
        reader.record_served(&request);
    }
    fetched
}

/// Rebuilds blocks from k other shards, as many rows at a time as the rescue lane has memory for. It is boxed, because few
/// reads need its large state.
fn rebuild<'a>(
    reader: &'a ChunkReader<'a>,
    read: &'a ShardRead,
    suspect: Option<usize>,
) -> BoxFuture<'a, FetchResult> {
    Box::pin(async move {
        let budget = &reader.context.budget;
        // For all other shards, because each of them may have to be read.
        let row = (reader.chunk.layout.profile().total_shards() - 1) * FRAMED_BLOCK_BYTES;
        let at_once = (budget.rescue_total() / row).max(1);
        let end = read.rows().end;
        let mut blocks = VecDeque::with_capacity(read.blocks);
        for start in read.rows().step_by(at_once) {
            let rows = start..end.min(start + at_once);
            let _memory = budget.reserve_for_rescue(row * rows.len()).await?;
            let mut sources = reader.sources(&rows, true);
            sources.retain(|shard| *shard != read.shard && Some(*shard) != suspect);
            match reader.gather(rows.clone(), sources).await {
                Ok(gathered) => blocks.extend(reader.blocks_of(&gathered, read.shard, rows)),
                Err(too_few) => return Ok(Err(too_few)),
            }
        }
        tracing::debug!(shard = %reader.key(read.shard), "rebuilt a range");
        Ok(Ok(blocks.into()))
    })
}
