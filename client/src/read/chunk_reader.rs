//! Reads rows of shards from the disks of one chunk: of one shard, or of any k, from which the others are rebuilt.
//!
//! What always holds: a returned block has the length that the layout gives it, and blocks are rebuilt only from blocks
//! whose checksums matched.

use crate::context::ClientContext;
use crate::nodes::disk_health::DiskUse;
use crate::nodes::disk_queue::DiskRequest;
use crate::nodes::latency::{MIN_SLOW_AFTER, SILENT_AFTER};
use crate::read::blocks::Blocks;
use crate::read::plan::ChunkLocation;
use crate::read::source_choice::{Source, rank};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use messages::shard_store::{DiskCheck, ReadError, ReadShard};
use std::borrow::Borrow;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use types::DiskId;
use types::block::{self, CHECKSUM_BYTES, FRAMED_BLOCK_BYTES};
use types::placement::{Group, Slot};
use types::shard::ShardKey;

/// How often an overdue read without a hedge checks whether its disk has become silent.
const SILENCE_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How late a timer of an idle machine may be.
const TIMER_SLACK: Duration = Duration::from_millis(2);

pub(super) struct ChunkReader<'a> {
    pub(super) context: &'a ClientContext,
    pub(super) chunk: &'a ChunkLocation<'a>,
    pub(super) group: &'a Group,
}

/// Rows of one shard that are wanted from its disk.
pub(super) struct ShardRequest<'a> {
    shard: usize,
    rows: Range<usize>,
    disk: DiskRequest<'a>,
}

/// The same rows of at least k shards, by their index.
pub(super) struct GatheredRows {
    rows: Range<usize>,
    shards: Vec<Option<Vec<Bytes>>>,
}

/// Too few shards can be read for a rebuild.
pub(super) struct NotEnoughShards {
    pub(super) available: usize,
}

/// How blocks from a disk are verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BlockCheck {
    /// By their checksums, at their disk and here.
    Checksum,
    /// By their checksums at their disk, and later by tags or by a digest.
    AtDisk,
    /// Only by the tags of their segments, when these are decrypted.
    Tag,
}

/// Whether a shard's disk did not serve a moment ago.
pub(super) fn on_unhealthy_disk(context: &ClientContext, group: &Group, shard: usize) -> bool {
    let is_unhealthy = |disk| context.groups.disks.is_unhealthy(disk, DiskUse::Read);
    group
        .members
        .get(shard)
        .is_none_or(|member| is_unhealthy(member.disk))
}

impl<'a> ChunkReader<'a> {
    /// `None` if the group has not a disk for each shard.
    pub(super) fn new(
        context: &'a ClientContext,
        chunk: &'a ChunkLocation<'a>,
        group: &'a Group,
    ) -> Option<Self> {
        let is_whole = group.members.len() >= chunk.layout.profile().total_shards();
        is_whole.then_some(Self {
            context,
            chunk,
            group,
        })
    }

    pub(super) fn request(&self, shard: usize, rows: Range<usize>) -> ShardRequest<'a> {
        let bytes = rows.len() * FRAMED_BLOCK_BYTES;
        let disk = self
            .context
            .queues
            .request(self.disk(shard), DiskUse::Read, bytes);
        ShardRequest { shard, rows, disk }
    }

    /// `None` if the rows cannot be read.
    pub(super) async fn read(
        &self,
        request: &ShardRequest<'_>,
        check: BlockCheck,
    ) -> Option<Blocks> {
        let number = |value: usize| u32::try_from(value).expect("a shard has few blocks");
        let (shard, rows) = (request.shard, request.rows.clone());
        let (disk, key) = (self.disk(shard), self.key(shard));
        let read = ReadShard {
            disk,
            key,
            first_block: number(rows.start),
            blocks: number(rows.len()),
            check: match check {
                BlockCheck::Checksum | BlockCheck::AtDisk => DiskCheck::Checksums,
                BlockCheck::Tag => DiskCheck::Skipped,
            },
        };
        let within = self.context.config.shard_timeout;
        let framed = match request
            .disk
            .send(within, || self.context.shards.read(read))
            .await
        {
            Some(Ok(framed)) => framed,
            Some(Err(error)) => {
                tracing::debug!(%key, %disk, %error, "a read failed; the range is rebuilt");
                self.record_error(shard, &error);
                return None;
            }
            None => {
                tracing::debug!(%key, %disk, "a disk did not answer in time; the range is rebuilt");
                self.avoid(shard);
                return None;
            }
        };
        self.context.hedges.record_read(framed.len());
        if request.disk.shows_slow_disk(self.group) {
            self.avoid(shard);
        }
        if check == BlockCheck::Checksum {
            let checked = block::check(key, read.first_block, &framed);
            let warn = |error: &_| tracing::warn!(%disk, %error, "blocks were damaged on their way from the disk");
            checked.inspect_err(warn).ok()?;
        }
        let expected = rows.map(|row| self.chunk.layout.block_length(shard, row) + CHECKSUM_BYTES);
        let lengths = framed.chunks(FRAMED_BLOCK_BYTES).map(<[u8]>::len);
        lengths.eq(expected).then_some(Blocks::Framed(framed))
    }

    /// The shards that have blocks in these rows, best first. With `balanced`, near disks are better, and then those with
    /// less to do.
    pub(super) fn sources(&self, rows: &Range<usize>, balanced: bool) -> Vec<usize> {
        let layout = &self.chunk.layout;
        let missing = &self.chunk.run.missing;
        let source = |shard: usize| Source {
            shard,
            is_parity: shard >= layout.profile().data_shards(),
            is_unhealthy: self.on_unhealthy_disk(shard),
            is_missing: missing.iter().any(|Slot(slot)| usize::from(*slot) == shard),
            is_near: balanced && self.context.is_near(self.disk(shard)),
            backlog: match balanced {
                true => self.context.queues.backlog(self.disk(shard), DiskUse::Read),
                false => 0,
            },
        };
        let shards = 0..layout.profile().total_shards();
        let shards = shards.filter(|shard| layout.blocks(*shard) > rows.start);
        rank(
            shards.map(source).collect(),
            rows.len() * FRAMED_BLOCK_BYTES,
        )
    }

    /// Reads rows of the first `sources`, until there are k shards. Reads one more for each that fails or is hedged.
    pub(super) async fn gather(
        &self,
        rows: Range<usize>,
        sources: Vec<usize>,
    ) -> Result<GatheredRows, NotEnoughShards> {
        let layout = &self.chunk.layout;
        let needed = layout.profile().data_shards();
        // A shard without blocks in these rows counts as zeros.
        let zeros = |shard| (layout.blocks(shard) <= rows.start).then(Vec::new);
        let mut shards: Vec<_> = (0..layout.profile().total_shards()).map(zeros).collect();
        let mut available = shards.iter().flatten().count();
        let mut sources = sources.into_iter();
        let mut answers = FuturesUnordered::new();
        let (mut awaited, mut hedged) = (Vec::<Arc<ShardRequest<'_>>>::new(), Vec::new());
        while available < needed {
            for shard in sources
                .by_ref()
                .take(needed.saturating_sub(available + awaited.len()))
            {
                let request =
                    Arc::new(self.request(shard, rows.start..rows.end.min(layout.blocks(shard))));
                awaited.push(Arc::clone(&request));
                answers
                    .push(async move { (shard, self.read(&request, BlockCheck::Checksum).await) });
            }
            tokio::select! {
                biased;
                answer = answers.next() => {
                    let (shard, blocks) = answer.ok_or(NotEnoughShards { available })?;
                    awaited.retain(|request| request.shard != shard);
                    hedged.retain(|request: &Arc<ShardRequest<'_>>| request.shard != shard);
                    available += usize::from(blocks.is_some());
                    shards[shard] = blocks.map(|blocks| blocks.separate().into());
                }
                at = self.wait_to_hedge(&awaited, 1), if sources.len() > 0 => hedged.push(awaited.remove(at)),
            }
        }
        drop(answers);
        hedged
            .iter()
            .for_each(|request| self.record_overtaken(request));
        Ok(GatheredRows { rows, shards })
    }

    /// Rows of a shard: as they were read, or rebuilt.
    pub(super) fn blocks_of(
        &self,
        gathered: &GatheredRows,
        shard: usize,
        rows: Range<usize>,
    ) -> Vec<Bytes> {
        let block = |row: usize| {
            let at = row - gathered.rows.start;
            if let Some(read) = &gathered.shards[shard] {
                return read[at].clone();
            }
            let present = gathered.shards.iter().map(|blocks| {
                let blocks = blocks.as_ref()?;
                Some(blocks.get(at).map_or(&[][..], |block| block))
            });
            let mut out = vec![0; self.chunk.layout.block_length(shard, row)];
            let rebuilt =
                self.chunk
                    .coder
                    .rebuild_row(&present.collect::<Vec<_>>(), shard, &mut out);
            rebuilt.expect("k shards were gathered");
            metrics::counter!("strongroom_gateway_rebuilt_bytes_total").increment(out.len() as u64);
            Bytes::from(out)
        };
        rows.map(block).collect()
    }

    /// Waits until one of these reads is to be hedged, by reading as much of `others` shards. Returns its position.
    pub(super) async fn wait_to_hedge(
        &self,
        requests: &[impl Borrow<ShardRequest<'a>>],
        others: usize,
    ) -> usize {
        let mut pause = MIN_SLOW_AFTER;
        loop {
            let due = Instant::now() + pause;
            sleep_until(due).await;
            // If this task was woken late, the machine is busy, and the answer may be waiting for its turn as well.
            if due.elapsed() > TIMER_SLACK {
                sleep(due.elapsed()).await;
            }
            pause = self.context.config.shard_timeout;
            for (at, request) in requests.iter().enumerate() {
                match self.wait_before_hedge(request.borrow(), others) {
                    Some(wait) => pause = pause.min(wait),
                    None => return at,
                }
            }
        }
    }

    /// How long a read is left alone before this is asked again. `None`: it is to be hedged now, because it is overdue and
    /// the budget allows it, or because its disk is silent or unhealthy.
    fn wait_before_hedge(&self, request: &ShardRequest<'_>, others: usize) -> Option<Duration> {
        let slow_after = request.disk.slow_after();
        if request.disk.age() >= slow_after && self.on_unhealthy_disk(request.shard) {
            return None;
        }
        let left = request.disk.time_left(slow_after);
        if !left.is_zero() {
            return Some(left);
        }
        let bytes = others * request.rows.len() * FRAMED_BLOCK_BYTES;
        let is_silent = request.disk.silence() >= SILENT_AFTER.max(slow_after);
        if !is_silent && !self.context.hedges.try_take(bytes) {
            return Some(SILENCE_POLL_INTERVAL);
        }
        metrics::counter!("strongroom_gateway_hedged_reads_total").increment(1);
        None
    }

    /// A hedge has ended before this read. That alone says little about a disk that answers other reads.
    pub(super) fn record_overtaken(&self, request: &ShardRequest<'_>) {
        if !request.disk.disk_has_answered() || request.disk.shows_slow_disk(self.group) {
            self.avoid(request.shard);
        }
    }

    /// A disk that counted as unhealthy has served this read.
    pub(super) fn record_served(&self, request: &ShardRequest<'_>) {
        if !request.disk.shows_slow_disk(self.group) {
            let disks = &self.context.groups.disks;
            disks.mark_healthy(self.disk(request.shard), DiskUse::Read);
        }
    }

    pub(super) fn on_unhealthy_disk(&self, shard: usize) -> bool {
        on_unhealthy_disk(self.context, self.group, shard)
    }

    pub(super) fn disk(&self, shard: usize) -> DiskId {
        self.group.members[shard].disk
    }

    pub(super) fn key(&self, shard: usize) -> ShardKey {
        ShardKey::new(self.group.id, self.chunk.id, shard)
    }

    /// Makes reads prefer other disks for a while.
    fn avoid(&self, shard: usize) {
        let disk = self.disk(shard);
        tracing::debug!(%disk, "reads go around a disk for a while");
        self.context
            .groups
            .disks
            .mark_unhealthy(disk, DiskUse::Read);
    }

    fn record_error(&self, shard: usize, error: &ReadError) {
        match error {
            ReadError::DiskUnavailable { .. } => {
                self.avoid(shard);
                let disks = &self.context.groups.disks;
                disks.mark_unhealthy(self.disk(shard), DiskUse::Write);
            }
            ReadError::Io { .. } | ReadError::Busy { .. } => self.avoid(shard),
            _ => {}
        }
    }
}
