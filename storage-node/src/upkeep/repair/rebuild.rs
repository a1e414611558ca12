//! Rebuilds one lost shard from k others of its chunk.
//!
//! No single disk is trusted. The description of the chunk is what a majority of its records say. Every shard
//! that is used must match its digest in that description, and so must the result. A disk whose record or
//! data contradicts it is outvoted and named.

use super::decode::{DecodeOutcome, LostShard, RebuildError, ShardDecoder, SourceError, shard_key};
use super::peers::{Peers, Presence};
use super::vote::{elect_description, is_well_formed};
use crate::disks::open_disk::disk_metrics::disk_label;
use crate::disks::open_disk::throttle::{BackgroundThrottle, Redundancy};
use bytes::Bytes;
use erasure::ErasureCoder;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use messages::ShardStore;
use messages::shard_store::{DiskCheck, ReadError, ReadShard};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use types::block;
use types::placement::Group;
use types::shard::ChunkDescription;
use types::{ByteCount, ChunkId, DiskId, Profile, ShardKey};

/// A rebuilt shard, ready to be stored.
#[derive(Debug)]
pub(crate) struct RebuiltShard {
    /// Description of the chunk, for the shard's record.
    pub(crate) chunk: ChunkDescription,
    /// The blocks with their checksums. Empty if the shard has no bytes; then it is not stored.
    pub(crate) payload: Bytes,
    /// Its part of the memory for rebuilding, until it is stored.
    _memory: Option<OwnedSemaphorePermit>,
}

/// Shards that are missing, damaged or contradicted, with their disks.
pub(crate) type BadShards = Vec<(DiskId, ShardKey)>;

/// Rebuilds shards from what other disks hold.
pub(crate) struct ShardRebuilder {
    pub(crate) peers: Peers,
    coders: Mutex<HashMap<Profile, Arc<ErasureCoder>>>,
    /// In KiB. Whoever asks first gets it first.
    memory: Arc<Semaphore>,
    memory_limit: u32,
}

impl ShardRebuilder {
    /// Creates a rebuilder that reads through `peers`. All shards that are rebuilt at once use at most
    /// `memory`. A single shard may use more.
    pub(crate) fn new(peers: Arc<dyn ShardStore>, memory: ByteCount) -> Self {
        let most = u32::try_from(memory.get() >> 10).unwrap_or(u32::MAX >> 3);
        Self {
            peers: Peers::new(peers),
            coders: Mutex::default(),
            memory: Arc::new(Semaphore::new(most as usize)),
            memory_limit: most,
        }
    }

    /// Rebuilds shard `wanted` of a chunk for a disk, in pieces. If another disk still holds the slot, the
    /// shard is copied from there. Memory is reserved before anything is read: for this shard and k others.
    /// Bad shards that are found on the way are added to `bad`, even after an error.
    ///
    /// # Errors
    /// When too few others can be read, or they contradict each other.
    pub(crate) async fn rebuild(
        &self,
        group: &Group,
        chunk: ChunkId,
        (wanted, disk): (u8, DiskId),
        throttle: &BackgroundThrottle,
        bad: &mut BadShards,
    ) -> Result<RebuiltShard, RebuildError> {
        // A server that hangs would delay every shard. Its disks are only asked if the others are not enough.
        let (wanted, away) = ((wanted, disk), self.peers.away_in(group));
        match self
            .rebuild_without(&away, group, chunk, wanted, throttle, bad)
            .await
        {
            Err(_) if !away.is_empty() => {
                self.rebuild_without(&[], group, chunk, wanted, throttle, bad)
                    .await
            }
            rebuilt => rebuilt,
        }
    }

    /// Does not ask the disks of the slots in `skipped`.
    async fn rebuild_without(
        &self,
        skipped: &[u8],
        group: &Group,
        chunk: ChunkId,
        (wanted, disk): (u8, DiskId),
        throttle: &BackgroundThrottle,
        bad: &mut BadShards,
    ) -> Result<RebuiltShard, RebuildError> {
        let described = self.describe_all(group, chunk, wanted, skipped, bad).await;
        let (description, dissenters) = elect_description(described)?;
        for index in dissenters.contradicting {
            let (disk, key) = disk_and_key(group, chunk, index);
            tracing::error!(
                %disk, %key,
                "the shard's record contradicts most records of its chunk; the shard will be rebuilt"
            );
            metrics::counter!("strongroom_outvoted_total", "disk" => disk_label(disk)).increment(1);
            bad.push((disk, key));
        }
        let lost = LostShard {
            group,
            chunk,
            wanted,
            description,
        };
        let (payload, memory) = if lost.blocks(wanted) == 0 {
            (Bytes::new(), None)
        } else {
            let memory = self.reserve_memory(&lost).await;
            let has = group.members[usize::from(wanted)].disk;
            let answers = !skipped.contains(&wanted) && !self.peers.is_unresponsive(has);
            let copied = match has != disk && answers {
                true => self.copy_shard(&lost, throttle).await,
                false => Err(SourceError::Unavailable),
            };
            if copied == Err(SourceError::Bad) {
                bad.push(disk_and_key(group, chunk, wanted));
            }
            let payload = match copied {
                Ok(copied) => copied,
                Err(_) => {
                    self.rebuild_from_sources(&lost, &dissenters.unusable, throttle, bad)
                        .await?
                }
            };
            (payload.into(), Some(memory))
        };
        Ok(RebuiltShard {
            chunk: lost.description,
            payload,
            _memory: memory,
        })
    }

    /// Whether the slot's disk is known to lack an intact shard.
    pub(crate) async fn is_lost(
        &self,
        group: &Group,
        chunk: ChunkId,
        wanted: u8,
        throttle: &BackgroundThrottle,
    ) -> bool {
        match self.peers.record(group, chunk, wanted).await {
            Ok(description) => {
                let lost = LostShard {
                    group,
                    chunk,
                    wanted,
                    description,
                };
                self.copy_shard(&lost, throttle).await == Err(SourceError::Bad)
            }
            Err(presence) => presence == Presence::Lacking,
        }
    }

    /// Waits for the memory that a rebuild needs. No shard is longer than shard 0.
    async fn reserve_memory(&self, lost: &LostShard<'_>) -> OwnedSemaphorePermit {
        let shards = lost.group.profile.data_shards() as u64 + 1;
        let bytes = shards * lost.description.payload_length(0).get();
        let kib = u32::try_from(bytes.div_ceil(1024)).unwrap_or(u32::MAX);
        let memory = Arc::clone(&self.memory);
        let reserved = memory.acquire_many_owned(kib.min(self.memory_limit)).await;
        reserved.expect("the semaphore is never closed")
    }

    /// Copies the shard's blocks from the slot's disk, if they match their digest.
    async fn copy_shard(
        &self,
        lost: &LostShard<'_>,
        throttle: &BackgroundThrottle,
    ) -> Result<Vec<u8>, SourceError> {
        let (wanted, rows) = (lost.wanted, lost.blocks(lost.wanted));
        let mut digest = blake3::Hasher::new();
        let mut payload = Vec::with_capacity(lost.description.payload_length(wanted).as_usize());
        let (class, mut first) = (lost.group.profile.class(), 0);
        while first < rows {
            let count = throttle
                .blocks_per_rebuild_piece(class, Redundancy::Spare)
                .min(rows - first);
            let read = throttle
                .run_rebuild_piece(
                    Redundancy::Spare,
                    self.read_blocks(lost, wanted, first, count),
                )
                .await;
            let blocks = read.inspect_err(|why| {
                if *why == SourceError::Unavailable {
                    let disk = lost.group.members[usize::from(wanted)].disk;
                    self.peers.note_unresponsive(disk);
                }
            })?;
            for (row, block) in (first..).zip(&blocks) {
                digest.update(block);
                block::frame(lost.key(wanted), row, block, &mut payload);
            }
            first += count;
        }
        let expected = lost.description.digests[usize::from(wanted)];
        match *digest.finalize().as_bytes() == expected.0 {
            true => Ok(payload),
            false => Err(SourceError::Bad),
        }
    }

    /// Decodes the shard's blocks from any k shards that match their digests.
    async fn rebuild_from_sources(
        &self,
        lost: &LostShard<'_>,
        unresponsive: &[u8],
        throttle: &BackgroundThrottle,
        bad: &mut BadShards,
    ) -> Result<Vec<u8>, RebuildError> {
        let others = (0..).take(lost.group.members.len());
        let others = others.filter(|index| *index != lost.wanted);
        // Shards without bytes are not stored, but can be used as sources.
        let (empty, stored): (Vec<u8>, Vec<u8>) =
            others.partition(|index| lost.blocks(*index) == 0);
        let mut sources = stored;
        sources.retain(|index| !unresponsive.contains(index));
        let needed = lost.group.profile.data_shards();
        loop {
            let from: Vec<u8> = empty.iter().chain(&sources).copied().take(needed).collect();
            if from.len() < needed {
                return Err(RebuildError::TooFew {
                    available: from.len(),
                    needed,
                });
            }
            let redundancy = match empty.len() + sources.len() > needed {
                true => Redundancy::Spare,
                false => Redundancy::Exhausted,
            };
            let unusable = match self.decode_from(lost, &from, redundancy, throttle).await {
                DecodeOutcome::Verified(payload) => return Ok(payload),
                // All sources match the majority's description, but the result does not. So the description
                // contradicts itself.
                DecodeOutcome::Contradiction => return Err(RebuildError::NoMajority),
                DecodeOutcome::BadSources(unusable) => unusable,
            };
            for (index, why) in unusable {
                sources.retain(|source| *source != index);
                if why == SourceError::Bad {
                    bad.push(disk_and_key(lost.group, lost.chunk, index));
                }
            }
        }
    }

    /// Reads the descriptions in all other records, by index.
    async fn describe_all(
        &self,
        group: &Group,
        chunk: ChunkId,
        wanted: u8,
        skipped: &[u8],
        bad: &mut BadShards,
    ) -> Vec<(u8, Option<ChunkDescription>)> {
        let others = (0..).zip(&group.members).filter(|(i, _)| *i != wanted);
        let mut asked: FuturesUnordered<_> = others
            .map(async |(index, member)| {
                let key = shard_key(group, chunk, index);
                let disk = member.disk;
                let answer = match skipped.contains(&index) {
                    true => Err(ReadError::DiskUnavailable { disk }),
                    false => self.peers.describe(disk, key).await,
                };
                (index, disk, key, answer)
            })
            .collect();
        let mut described = Vec::new();
        while let Some((index, disk, key, answer)) = asked.next().await {
            let answer = match answer {
                Ok(description) if is_well_formed(&description, group.profile) => Some(description),
                Ok(_) | Err(ReadError::Corrupt { .. } | ReadError::Io { .. }) => {
                    bad.push((disk, key));
                    None
                }
                Err(_) => None,
            };
            described.push((index, answer));
        }
        described
    }

    /// Decodes from k shards, a piece at a time.
    async fn decode_from(
        &self,
        lost: &LostShard<'_>,
        from: &[u8],
        redundancy: Redundancy,
        throttle: &BackgroundThrottle,
    ) -> DecodeOutcome {
        let coder = self.coder(lost.group.profile);
        let mut decoder = ShardDecoder::new(lost, from, &coder);
        let rows = decoder.rows();
        let (class, mut first) = (lost.group.profile.class(), 0);
        while first < rows {
            let count = throttle
                .blocks_per_rebuild_piece(class, redundancy)
                .min(rows - first);
            let piece = async {
                let read = from
                    .iter()
                    .map(|index| self.read_blocks(lost, *index, first, count));
                let blocks = collect_usable(from, join_all(read).await)?;
                for row in 0..count {
                    let block = |shard: &Vec<Bytes>| shard.get(row as usize).cloned();
                    let blocks: Vec<Bytes> = blocks
                        .iter()
                        .map(|s| block(s).unwrap_or_default())
                        .collect();
                    decoder.add_row(&blocks);
                    // Other tasks of this thread wait for one row at most.
                    tokio::task::yield_now().await;
                }
                Ok(())
            };
            if let Err(unusable) = throttle.run_rebuild_piece(redundancy, piece).await {
                return DecodeOutcome::BadSources(unusable);
            }
            first += count;
        }
        decoder.finish()
    }

    /// Reads blocks of a shard, as many as it has in this range.
    async fn read_blocks(
        &self,
        lost: &LostShard<'_>,
        index: u8,
        first: u32,
        count: u32,
    ) -> Result<Vec<Bytes>, SourceError> {
        let count = lost.blocks(index).saturating_sub(first).min(count);
        if count == 0 {
            return Ok(Vec::new());
        }
        let key = lost.key(index);
        let request = ReadShard {
            disk: lost.group.members[usize::from(index)].disk,
            key,
            first_block: first,
            blocks: count,
            check: DiskCheck::Checksums,
        };
        let framed = match self.peers.read(request).await {
            Ok(framed) => framed,
            Err(error) if error.needs_shard_repair() => return Err(SourceError::Bad),
            Err(_) => return Err(SourceError::Unavailable),
        };
        block::verify_and_strip(key, first, &framed).map_err(|_| SourceError::Bad)
    }

    fn coder(&self, profile: Profile) -> Arc<ErasureCoder> {
        let mut coders = self.coders.lock();
        let coder = coders.entry(profile);
        Arc::clone(coder.or_insert_with(|| Arc::new(ErasureCoder::new(profile))))
    }
}

/// What was read from all sources. Or the sources that failed.
fn collect_usable<T>(
    from: &[u8],
    read: Vec<Result<T, SourceError>>,
) -> Result<Vec<T>, Vec<(u8, SourceError)>> {
    let mut usable = Vec::with_capacity(read.len());
    let mut unusable = Vec::new();
    for (index, answer) in from.iter().zip(read) {
        match answer {
            Ok(blocks) => usable.push(blocks),
            Err(why) => unusable.push((*index, why)),
        }
    }
    if unusable.is_empty() {
        Ok(usable)
    } else {
        Err(unusable)
    }
}

fn disk_and_key(group: &Group, chunk: ChunkId, index: u8) -> (DiskId, ShardKey) {
    let disk = group.members[usize::from(index)].disk;
    (disk, shard_key(group, chunk, index))
}
