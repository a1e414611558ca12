//! Reads several data shards of a chunk together, from any k of its shards.
//!
//! ```text
//! shards 0 and 1 of 4+2 avoided    each by itself   0: 2 3 4 5   1: 2 3 4 5   2   3    ten shards are read
//!                                  as a stripe      2 3 4 5                            four shards are read
//! ```
//!
//! So a whole chunk costs the same bytes on the wire, whichever disks give it. A download reads a stripe if one of its
//! disks is unhealthy, or to spread its load over the links of the whole group (`source_choice.rs`). The second costs
//! decoding, so it is done only while disks take their time and the processors have some to spare.

use crate::cache::in_flight::Claim;
use crate::context::ClientContext;
use crate::error::GetError;
use crate::nodes::disk_health::DiskUse;
use crate::read::blocks::Blocks;
use crate::read::chunk_reader::ChunkReader;
use crate::read::extent::Extent;
use crate::read::fetch::{ReadPath, fetch_blocks};
use crate::read::plan::{ChunkLocation, ReadPlan, ShardRead};
use bytes::Bytes;
use futures::future::join_all;
use std::collections::VecDeque;
use std::time::Duration;
use types::block::FRAMED_BLOCK_BYTES;

/// Shorter shards are too little load to be spread.
const MIN_BALANCED_BLOCKS: usize = 8;
/// Nothing is gained by going around a disk that answers sooner: decoding a shard takes a fair part of this time.
const MIN_BALANCED_LATENCY: Duration = Duration::from_millis(2);
/// The part of their time that the processors must have to spare.
const MIN_BALANCED_IDLE: f64 = 1.0 / 3.0;

/// Consecutive reads of one chunk. The rows of the first one include those of all others.
pub(super) struct Stripe(Vec<ShardRead>);

impl Stripe {
    /// The stripe of `first` and the reads of its chunk that follow in `rest`, if they are better read together now.
    pub(super) fn choose(
        context: &ClientContext,
        extent: &Extent,
        first: ShardRead,
        rest: &ReadPlan,
    ) -> Option<Self> {
        let may_balance = first.shard == 0 && first.blocks >= MIN_BALANCED_BLOCKS;
        if !may_balance && !context.groups.disks.any_unhealthy(DiskUse::Read) {
            return None;
        }
        let others = rest.reads_of_chunk(first.chunk);
        let stripe = Self(std::iter::once(first).chain(others).collect());
        let is_inside = |read: &ShardRead| {
            first.first_block <= read.first_block && read.rows().end <= first.rows().end
        };
        if stripe.0.len() == 1 || !stripe.0.iter().all(is_inside) {
            return None;
        }
        let chunk = extent.chunk(first.chunk).ok()?;
        let fits = stripe.bytes() <= context.config.read_ahead_limit.as_usize()
            && stripe.bytes().max(stripe.further_bytes(&chunk))
                <= context.budget.rescue_total() / 2;
        let table = context.groups.table();
        let reader = ChunkReader::new(context, &chunk, table.group(chunk.run.group)?)?;
        let is_lost = |read: &ShardRead| reader.on_unhealthy_disk(read.shard);
        let is_cached = |read: &ShardRead| context.read_cache.contains(&read.cache_key(&chunk));
        let is_better =
            stripe.0.iter().any(is_lost) || (may_balance && stripe.would_spread(&reader));
        (fits && is_better && !stripe.0.iter().any(is_cached)).then_some(stripe)
    }

    pub(super) fn reads(&self) -> &[ShardRead] {
        &self.0
    }

    /// The memory for the blocks of all its reads.
    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(ShardRead::bytes).sum()
    }

    /// The blocks of each read. If they cannot be read together, each is read by itself.
    pub(super) async fn fetch(
        &self,
        context: &ClientContext,
        extent: &Extent,
    ) -> Vec<Result<Blocks, GetError>> {
        if let Some(blocks) = self.fetch_together(context, extent).await {
            return blocks.into_iter().map(|it| Ok(it.into())).collect();
        }
        let alone = |read| fetch_blocks(context, extent, read, ReadPath::DirectOrRebuilt);
        join_all(self.0.iter().map(alone)).await
    }

    async fn fetch_together(
        &self,
        context: &ClientContext,
        extent: &Extent,
    ) -> Option<Vec<VecDeque<Bytes>>> {
        let chunk = extent.chunk(self.0[0].chunk).ok()?;
        let table = context.groups.table();
        let reader = ChunkReader::new(context, &chunk, table.group(chunk.run.group)?)?;
        let mut claims = Vec::with_capacity(self.0.len());
        for read in &self.0 {
            let key = read.cache_key(&chunk);
            let claim = context.reads_in_flight.claim(key).ok();
            claims.push((key, claim.filter(|_| !context.read_cache.contains(&key))?));
        }
        let further = self.further_bytes(&chunk);
        let _memory = context.budget.reserve_for_rescue(further).await.ok()?;
        let rows = self.0[0].rows();
        let sources = reader.sources(&rows, self.is_worth_balancing(&reader));
        let gathered = reader.gather(rows, sources).await.ok()?;
        let deliver = |(read, (key, claim)): (&ShardRead, (_, Claim<'_>))| {
            let blocks = reader.blocks_of(&gathered, read.shard, read.rows()).into();
            context.read_cache.record_miss();
            context.read_cache.offer(key, &blocks, Some(claim));
            blocks
        };
        Some(self.0.iter().zip(claims).map(deliver).collect())
    }

    /// The memory for the rest of its chunk's rows, all of which may have to be read.
    fn further_bytes(&self, chunk: &ChunkLocation<'_>) -> usize {
        chunk.layout.profile().total_shards() * self.0[0].blocks * FRAMED_BLOCK_BYTES - self.bytes()
    }

    /// Whether it has k shards, and a parity shard is among the k best. On slow links a download starts several chunks
    /// before the first of them shows in the queues, so there each is a stripe, and chooses its disks when it runs.
    fn would_spread(&self, reader: &ChunkReader<'_>) -> bool {
        let needed = reader.chunk.layout.profile().data_shards();
        let best = || {
            reader
                .sources(&self.0[0].rows(), true)
                .into_iter()
                .take(needed)
        };
        self.0.len() == needed
            && self.is_worth_balancing(reader)
            && (reader.context.queues.reads_take_long() || best().any(|shard| shard >= needed))
    }

    fn is_worth_balancing(&self, reader: &ChunkReader<'_>) -> bool {
        let speed = |read: &ShardRead| {
            reader
                .context
                .queues
                .speed(reader.disk(read.shard), DiskUse::Read)
        };
        let mut speeds = self.0.iter().filter_map(speed);
        speeds.any(|speed| speed.latency >= MIN_BALANCED_LATENCY)
            && reader.context.queues.processors.idle_part() >= MIN_BALANCED_IDLE
    }
}
