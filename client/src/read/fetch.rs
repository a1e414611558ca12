//! Reads encrypted blocks from disks: directly from their own shard, or rebuilt from k others.
//!
//! To rebuild a range, only the same block rows of k other shards are read. What always holds: a returned block has the
//! length that the layout gives it. It was rebuilt from blocks whose checksums matched, or comes from its own disk,
//! which checked it. In the second case its checksum is not checked again here, because decryption checks its tag,
//! which proves more. If that fails, the caller has the block rebuilt ([`ReadPath::RebuiltOnly`];
//! docs/design/data-path.md, "What proves a segment").

use crate::context::ClientContext;
use crate::error::GetError;
use crate::nodes::disk_health::DiskUse;
use crate::read::extent::Extent;
use crate::read::plan::{ChunkLocation, ShardRead};
use crate::read::read_cache::CachedRead;
use crate::read::shared_reads::SharedShardReads;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::VecDeque;
use std::future::{Future, ready};
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use types::block::{self, FRAMED_BLOCK_BYTES};
use types::placement::{Group, Slot};
use types::shard::ShardKey;
use types::wire::shard_store::{ReadError, ReadShard};

/// How often a read without a hedge checks whether its disk has become silent.
const SILENCE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Too few shards can be read for a rebuild.
struct NotEnoughShards {
    available: usize,
}

/// Blocks, or why they could not be read.
type FetchResult = Result<Result<VecDeque<Bytes>, NotEnoughShards>, GetError>;

/// The source that answered first, while the other was still awaited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RaceWinner {
    Direct,
    Rebuilt,
}

/// Waits for the direct read and the rebuild, and returns the result of whichever succeeds first. Names the winner if
/// the other one was still running. If both fail, returns the error of the rebuild.
async fn race(
    direct: impl Future<Output = Option<Vec<Bytes>>>,
    rebuild: impl Future<Output = FetchResult>,
) -> (FetchResult, Option<RaceWinner>) {
    let (mut direct, mut rebuild) = (pin!(direct), pin!(rebuild));
    let failed = tokio::select! {
        biased;
        blocks = &mut direct => match blocks {
            Some(blocks) => return (Ok(Ok(blocks.into())), Some(RaceWinner::Direct)),
            None => return (rebuild.await, None),
        },
        fetched = &mut rebuild => match fetched {
            Ok(Ok(_)) => return (fetched, Some(RaceWinner::Rebuilt)),
            failed => failed,
        },
    };
    match direct.await {
        Some(blocks) => (Ok(Ok(blocks.into())), Some(RaceWinner::Direct)),
        None => (failed, None),
    }
}

/// Where the blocks of a read may come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadPath {
    /// From their own shard, or from others if that fails.
    DirectOrRebuilt,
    /// From other shards only, because the blocks of their own shard could not be decrypted.
    RebuiltOnly,
}

/// How blocks from a disk are verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BlockCheck {
    /// By their checksums, here.
    Checksum,
    /// By the tags of their segments, when these are decrypted.
    Tag,
}

/// Fetches the encrypted blocks of a read, in order, from `shared` shards if there are any. After a failure, tries
/// again with a newer group table, if there is one.
pub(crate) async fn fetch_blocks(
    context: &ClientContext,
    extent: &Extent,
    read: &ShardRead,
    way: ReadPath,
    mut shared: Option<&SharedShardReads>,
) -> Result<VecDeque<Bytes>, GetError> {
    let chunk = extent.chunk(read.chunk)?;
    let cached = CachedRead::of(&chunk, read);
    match way {
        ReadPath::DirectOrRebuilt => {
            if let Some(blocks) = context.read_cache.get(&cached) {
                return Ok(blocks);
            }
        }
        ReadPath::RebuiltOnly => context.read_cache.forget(&cached),
    }
    let needed = chunk.layout.profile().data_shards();
    let mut table = context.groups.table();
    let mut available = 0;
    loop {
        let seen = table.version;
        if let Some(group) = table.group(chunk.run.group) {
            let source = ChunkReader {
                context,
                chunk: &chunk,
                group,
                shared,
            };
            let fetched = match way {
                ReadPath::DirectOrRebuilt => source.read(read).await?,
                ReadPath::RebuiltOnly => source.rebuild(read).await?,
            };
            match fetched {
                Ok(blocks) => {
                    context.read_cache.insert(cached, &blocks);
                    return Ok(blocks);
                }
                Err(too_few) => available = too_few.available,
            }
        }
        table = context.groups.refresh(seen).await?;
        if table.version == seen {
            return Err(GetError::Unavailable { available, needed });
        }
        // Shards that could not be read with the older table may be readable now.
        shared = None;
    }
}

/// Whether a shard's disk did not serve a moment ago.
pub(crate) fn on_unhealthy_disk(context: &ClientContext, group: &Group, shard: usize) -> bool {
    let member = group.members.get(shard);
    member.is_none_or(|member| {
        context
            .groups
            .disks
            .is_unhealthy(member.disk, DiskUse::Read)
    })
}

/// Reads from the disks of one chunk.
struct ChunkReader<'a> {
    context: &'a ClientContext,
    chunk: &'a ChunkLocation<'a>,
    group: &'a Group,
    shared: Option<&'a SharedShardReads>,
}

impl ChunkReader<'_> {
    /// Reads blocks from their own shard, or rebuilds them.
    async fn read(&self, read: &ShardRead) -> FetchResult {
        if self.on_unhealthy_disk(read.shard) {
            self.rebuild_first(read).await
        } else {
            self.direct_first(read).await
        }
    }

    /// Reads the shard itself. If that takes unusually long, also rebuilds the blocks, and uses the first result.
    async fn direct_first(&self, read: &ShardRead) -> FetchResult {
        let rebuild = self.rebuild(read);
        let mut direct = pin!(self.read_shard(read.shard, read.rows(), BlockCheck::Tag));
        tokio::select! {
            biased;
            blocks = &mut direct => return match blocks {
                Some(blocks) => Ok(Ok(blocks.into())),
                None => rebuild.await,
            },
            () = self.wait_to_hedge(read.shard) => {}
        }
        let (fetched, winner) = race(direct, rebuild).await;
        if winner == Some(RaceWinner::Rebuilt) {
            // Reads prefer other disks for a while, as if this one were away.
            let disk = self.group.members[read.shard].disk;
            tracing::debug!(%disk, "a disk was slower than rebuilding the range from others");
            self.context
                .groups
                .disks
                .mark_unhealthy(disk, DiskUse::Read);
        }
        fetched
    }

    /// Rebuilds the blocks, because the shard's own disk did not serve a moment ago. If that fails or takes unusually
    /// long, also reads the shard itself, and uses the first result: another disk may have failed meanwhile.
    async fn rebuild_first(&self, read: &ShardRead) -> FetchResult {
        let direct = self.read_shard(read.shard, read.rows(), BlockCheck::Tag);
        let mut rebuild = pin!(self.rebuild(read));
        let (fetched, winner) = tokio::select! {
            biased;
            fetched = &mut rebuild => match fetched {
                Ok(Ok(_)) => return fetched,
                failed => race(direct, ready(failed)).await,
            },
            () = sleep(self.context.speed.slow_after()) => race(direct, rebuild).await,
        };
        if winner == Some(RaceWinner::Direct) {
            let disk = self.group.members[read.shard].disk;
            self.context.groups.disks.mark_healthy(disk, DiskUse::Read);
        }
        fetched
    }

    /// Waits until a read of a shard that begins now has taken so long that the blocks should also be rebuilt. With a
    /// hedge left, that is unusually long. Without one, it is until the disk is silent, or was slower than a hedge of
    /// another read.
    async fn wait_to_hedge(&self, shard: usize) {
        let (speed, began) = (&self.context.speed, Instant::now());
        sleep(speed.slow_after()).await;
        if speed.try_take_hedge() {
            return;
        }
        let disk = self.group.members[shard].disk;
        while !self.on_unhealthy_disk(shard) && !speed.is_silent(disk, began) {
            sleep(SILENCE_POLL_INTERVAL).await;
        }
    }

    /// Rebuilds blocks from k other shards, as many rows at a time as the rescue lane has memory for.
    async fn rebuild(&self, read: &ShardRead) -> FetchResult {
        // For all other shards, because each of them may have to be read.
        let row = (self.chunk.layout.profile().total_shards() - 1) * FRAMED_BLOCK_BYTES;
        let at_once = (self.context.budget.rescue_total() / row).max(1);
        let end = read.first_block + read.blocks;
        let mut blocks = VecDeque::with_capacity(read.blocks);
        for start in (read.first_block..end).step_by(at_once) {
            let rows = start..end.min(start + at_once);
            let _memory = self
                .context
                .budget
                .reserve_for_rescue(row * rows.len())
                .await?;
            match self.rebuild_rows(read.shard, rows).await {
                Ok(rebuilt) => blocks.extend(rebuilt),
                Err(too_few) => return Ok(Err(too_few)),
            }
        }
        tracing::debug!(shard = %ShardKey::new(self.group.id, self.chunk.id, read.shard), "rebuilt a range");
        Ok(Ok(blocks))
    }

    async fn rebuild_rows(
        &self,
        wanted: usize,
        rows: Range<usize>,
    ) -> Result<Vec<Bytes>, NotEnoughShards> {
        let layout = &self.chunk.layout;
        let needed = layout.profile().data_shards();
        let mut shards: Vec<Option<Vec<Bytes>>> = vec![None; layout.profile().total_shards()];
        let mut candidates = Vec::new();
        for shard in (0..shards.len()).filter(|shard| *shard != wanted) {
            if layout.blocks(shard) <= rows.start {
                // It has no blocks in these rows. They count as zeros.
                shards[shard] = Some(Vec::new());
            } else {
                candidates.push(shard);
            }
        }
        candidates.sort_by_key(|shard| {
            (
                self.on_unhealthy_disk(*shard),
                self.recorded_missing(*shard),
            )
        });

        let mut available = shards.iter().flatten().count();
        let mut candidates = candidates.into_iter();
        let ask = |shard: usize| {
            let end = rows.end.min(layout.blocks(shard));
            let reading = self.read_shard(shard, rows.start..end, BlockCheck::Checksum);
            async move { (shard, reading.await) }
        };
        let first = needed.saturating_sub(available);
        let mut awaited: Vec<usize> = candidates.by_ref().take(first).collect();
        let mut answers: FuturesUnordered<_> = awaited.iter().copied().map(ask).collect();
        let mut late = Vec::new();
        while available < needed && !answers.is_empty() {
            match timeout(self.context.speed.slow_after(), answers.next()).await {
                Ok(Some((shard, blocks))) => {
                    awaited.retain(|one| *one != shard);
                    late.retain(|one| *one != shard);
                    if blocks.is_some() {
                        shards[shard] = blocks;
                        available += 1;
                        continue;
                    }
                }
                Err(_) if candidates.len() > 0 && self.context.speed.try_take_hedge() => {
                    late.clone_from(&awaited);
                }
                Ok(None) | Err(_) => {}
            }
            // Read one more shard for each that fails, and each time that none answers for unusually long.
            if let Some(next) = candidates.next() {
                awaited.push(next);
                answers.push(ask(next));
            }
        }
        if available >= needed {
            for shard in late {
                self.context
                    .groups
                    .disks
                    .mark_unhealthy(self.group.members[shard].disk, DiskUse::Read);
            }
        }

        let rebuild = |row: usize| {
            let at = row - rows.start;
            let in_row = |blocks: &Vec<Bytes>| blocks.get(at).cloned().unwrap_or_default();
            let blocks: Vec<Option<Bytes>> =
                shards.iter().map(|s| s.as_ref().map(in_row)).collect();
            let blocks: Vec<Option<&[u8]>> = blocks.iter().map(Option::as_deref).collect();
            let mut out = vec![0; layout.block_length(wanted, row)];
            let rebuilt = self.chunk.coder.rebuild_row(&blocks, wanted, &mut out);
            rebuilt.map(|()| Bytes::from(out))
        };
        rows.clone()
            .map(rebuild)
            .collect::<Result<_, _>>()
            .map_err(|_| NotEnoughShards { available })
    }

    /// Rows of one shard, from the shared shards or from its disk. `None` if they cannot be read.
    async fn read_shard(
        &self,
        shard: usize,
        rows: Range<usize>,
        check: BlockCheck,
    ) -> Option<Vec<Bytes>> {
        let Some(shared) = self.shared else {
            return self.read_disk(shard, rows, check).await;
        };
        let whole = shared.rows();
        let whole = whole.start..whole.end.min(self.chunk.layout.blocks(shard));
        let read = || self.read_disk(shard, whole, BlockCheck::Checksum);
        shared.read_rows(shard, rows, read).await
    }

    async fn read_disk(
        &self,
        shard: usize,
        rows: Range<usize>,
        check: BlockCheck,
    ) -> Option<Vec<Bytes>> {
        let number = |value: usize| u32::try_from(value).expect("a shard has few blocks");
        let disk = self.group.members.get(shard)?.disk;
        let key = ShardKey::new(self.group.id, self.chunk.id, shard);
        let request = ReadShard {
            disk,
            key,
            first_block: number(rows.start),
            blocks: number(rows.len()),
        };
        let began = Instant::now();
        let reading = self.context.shards.read(request);
        let framed = match timeout(self.context.config.shard_timeout, reading).await {
            Ok(Ok(framed)) => {
                self.context.speed.record(disk, began.elapsed());
                framed
            }
            Ok(Err(error)) => {
                tracing::debug!(%key, %disk, %error, "a read failed; the range is rebuilt");
                self.record_error(shard, &error);
                return None;
            }
            Err(_) => {
                tracing::debug!(%key, %disk, "a disk did not answer in time; the range is rebuilt");
                self.context
                    .groups
                    .disks
                    .mark_unhealthy(disk, DiskUse::Read);
                return None;
            }
        };
        let blocks = match check {
            BlockCheck::Tag => block::strip_checksums(&framed),
            BlockCheck::Checksum => block::verify_and_strip(key, request.first_block, &framed)
                .inspect_err(
                    |error| tracing::warn!(%disk, %error, "blocks were damaged on their way from the disk"),
                )
                .ok()?,
        };
        let expected = rows.map(|row| self.chunk.layout.block_length(shard, row));
        blocks.iter().map(Bytes::len).eq(expected).then_some(blocks)
    }

    fn record_error(&self, shard: usize, error: &ReadError) {
        let disk = self.group.members[shard].disk;
        match error {
            ReadError::DiskUnavailable { .. } => {
                self.context
                    .groups
                    .disks
                    .mark_unhealthy(disk, DiskUse::Read);
                self.context
                    .groups
                    .disks
                    .mark_unhealthy(disk, DiskUse::Write);
            }
            ReadError::Io { .. } | ReadError::Busy { .. } => {
                self.context
                    .groups
                    .disks
                    .mark_unhealthy(disk, DiskUse::Read);
            }
            _ => {}
        }
    }

    fn on_unhealthy_disk(&self, shard: usize) -> bool {
        on_unhealthy_disk(self.context, self.group, shard)
    }

    fn recorded_missing(&self, shard: usize) -> bool {
        let missing = &self.chunk.run.missing;
        missing.iter().any(|Slot(slot)| usize::from(*slot) == shard)
    }
}
