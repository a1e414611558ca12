//! Reads the segments of a whole blob in order, as they are sealed.
//!
//! There is no key, and so no tag to check. Instead each data shard, whether read or rebuilt, must have the BLAKE3 that
//! more than half of the chunk's records name. So no single disk is trusted.

use crate::budget::Reservation;
use crate::context::ClientContext;
use crate::error::GetError;
use crate::read::chunk_reader::on_unhealthy_disk;
use crate::read::extent::inconsistent_answer;
use crate::read::fetch::{ReadPath, fetch_from_disks};
use crate::read::plan::{ChunkLayouts, ChunkLocation, ReadPlan, ShardRead};
use bytes::Bytes;
use erasure::BlobLayout;
use futures::future::join_all;
use std::collections::VecDeque;
use tokio::time::timeout;
use types::block::strip_checksums;
use types::id::BlobId;
use types::manifest::ChunkRun;
use types::placement::Group;
use types::profile::{Cut, Profile};
use types::shard::{ChunkDescription, ShardDigest, ShardKey};
use types::size::{ByteCount, ByteOffset};

pub(crate) struct SealedBlobReader<'a> {
    context: &'a ClientContext,
    blob: BlobId,
    runs: &'a [ChunkRun],
    layouts: ChunkLayouts,
    plan: ReadPlan,
    /// The digests of the shards of the chunk that is being read.
    digests: Vec<ShardDigest>,
    /// The rest of one shard, and its memory.
    segments: VecDeque<Bytes>,
    memory: Option<Reservation>,
}

impl<'a> SealedBlobReader<'a> {
    pub(crate) fn new(
        context: &'a ClientContext,
        blob: BlobId,
        length: ByteCount,
        profile: Profile,
        runs: &'a [ChunkRun],
    ) -> Self {
        let layouts = ChunkLayouts::new(BlobLayout::new(profile, length), runs);
        Self {
            context,
            blob,
            runs,
            plan: ReadPlan::new(layouts.clone(), ByteOffset::ZERO, length),
            layouts,
            digests: Vec::new(),
            segments: VecDeque::new(),
            memory: None,
        }
    }

    /// The next segment. Its memory stays reserved until the next call.
    pub(crate) async fn next_segment(&mut self) -> Result<Bytes, GetError> {
        if self.segments.is_empty() {
            self.memory = None;
            let read = self.plan.next(usize::MAX).ok_or_else(inconsistent_answer)?;
            self.memory = Some(self.context.budget.reserve_for_read(read.bytes()).await?);
            self.segments = self.read_segments(&read).await?;
        }
        self.segments.pop_front().ok_or_else(inconsistent_answer)
    }

    async fn read_segments(&mut self, read: &ShardRead) -> Result<VecDeque<Bytes>, GetError> {
        let mut runs = self.runs.iter();
        let run = runs.find(|run| run.indexes().contains(&read.chunk));
        let run = run.ok_or_else(inconsistent_answer)?;
        let layout = self.layouts.layout(read.chunk);
        let chunk = ChunkLocation {
            coder: &self.context.coder(layout.profile()),
            run,
            id: run.first_chunk.plus(read.chunk - run.first_index),
            layout,
        };
        if read.shard == 0 {
            self.digests = self.agreed_digests(&chunk, read.first_segment).await?;
        }
        if layout.cut() == Cut::Segments {
            return self.read_shard(&chunk, read).await;
        }
        let mut shards = Vec::new();
        for piece in read.pieces(&layout) {
            shards.push(self.read_shard(&chunk, &piece).await?);
        }
        Ok(strip_checksums(&read.join(&layout, &shards)).into())
    }

    async fn read_shard(
        &self,
        chunk: &ChunkLocation<'_>,
        read: &ShardRead,
    ) -> Result<VecDeque<Bytes>, GetError> {
        let ChunkLocation { layout, run, .. } = chunk;
        // If the shard is not what the records say, its own disk is at fault, or one from which it was rebuilt.
        let others = (0..layout.profile().total_shards()).filter(|shard| *shard != read.shard);
        let suspects = [read.shard]
            .into_iter()
            .chain(others)
            .map(ReadPath::Without);
        for way in [ReadPath::Checked].into_iter().chain(suspects) {
            let blocks = match fetch_from_disks(self.context, chunk, read, way).await {
                Err(GetError::Unavailable { .. }) if way != ReadPath::Checked => continue,
                blocks => blocks?.separate(),
            };
            let mut hasher = blake3::Hasher::new();
            for block in &blocks {
                hasher.update(block);
            }
            if ShardDigest(*hasher.finalize().as_bytes()) == self.digests[read.shard] {
                return Ok(blocks);
            }
            let shard = ShardKey::new(run.group, chunk.id, read.shard);
            tracing::warn!(%shard, "a shard does not have the digest that the records of its chunk name");
        }
        Err(unverified(chunk))
    }

    /// After a failure, tries again with a newer group table, if there is one.
    async fn agreed_digests(
        &self,
        chunk: &ChunkLocation<'_>,
        first_segment: u64,
    ) -> Result<Vec<ShardDigest>, GetError> {
        let profile = chunk.layout.profile();
        let is_this_chunk = |it: &ChunkDescription| {
            (it.blob, it.first_segment, it.profile) == (self.blob, first_segment, profile)
                && it.data_lengths == chunk.layout.data_lengths()
                && it.digests.len() == profile.total_shards()
        };
        let mut table = self.context.groups.table();
        loop {
            if let Some(group) = table.group(chunk.run.group) {
                let records = self.records(chunk, group).await;
                let votes = |one| records.iter().filter(|other| *other == one).count();
                let agreed = records.iter().find(|one| 2 * votes(*one) > records.len());
                if let Some(agreed) = agreed.filter(|it| is_this_chunk(it)) {
                    return Ok(agreed.digests.clone());
                }
            }
            let seen = table.version;
            table = self.context.groups.refresh(seen).await?;
            if table.version == seen {
                return Err(unverified(chunk));
            }
        }
    }

    /// What the disks of a chunk record about it. Disks that did not serve a moment ago are asked only if fewer than k
    /// others answer: one that hangs would delay every chunk.
    async fn records(&self, chunk: &ChunkLocation<'_>, group: &Group) -> Vec<ChunkDescription> {
        let (context, profile) = (self.context, chunk.layout.profile());
        let shards = 0..profile.total_shards().min(group.members.len());
        let (unhealthy, healthy): (Vec<_>, Vec<_>) = shards
            .filter(|shard| chunk.layout.blocks(*shard) > 0)
            .partition(|shard| on_unhealthy_disk(context, group, *shard));
        let enough = (healthy.len() + unhealthy.len()).saturating_sub(profile.parity_shards());
        let describe = |shard: usize| async move {
            let key = ShardKey::new(group.id, chunk.id, shard);
            let record = context.shards.describe(group.members[shard].disk, key);
            timeout(context.config.shard_timeout, record)
                .await
                .ok()?
                .ok()
        };
        let mut records = Vec::new();
        for shards in [healthy, unhealthy] {
            if records.len() < enough.max(2) {
                let answers = join_all(shards.into_iter().map(describe)).await;
                records.extend(answers.into_iter().flatten());
            }
        }
        records
    }
}

fn unverified(chunk: &ChunkLocation<'_>) -> GetError {
    GetError::Unavailable {
        available: 0,
        needed: chunk.layout.profile().data_shards(),
    }
}
