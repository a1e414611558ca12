//! Disks in memory. They refuse what a storage server refuses.

use super::calls::LEASE_STRIDE;
use super::links::Links;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::ShardStore;
use messages::shard_store::{DiskCheck, DiskReport, PutError, PutShard, ReadError, ReadShard};
use std::collections::HashMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use types::block::{self, FRAMED_BLOCK_BYTES};
use types::placement::Epoch;
use types::shard::ChunkDescription;
use types::{ChunkId, DiskId, GroupId, ShardKey};

/// A fault of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// It is not there.
    Absent,
    /// It accepts no more shards.
    Full,
    /// The same, because of its own shards.
    Filled,
    /// It never answers.
    Silent,
    /// It takes about twice as long as the others.
    Slow,
    /// Its blocks are damaged, and it reports that if it checks them.
    Corrupt,
    /// It stores its shards inverted, and restores the blocks that it checks.
    Inverts,
    /// It returns damaged blocks, whose checksums do not match.
    Flips,
    /// The same for the second block of each read alone.
    FlipsSecond,
    /// It returns wrong blocks with matching checksums.
    Lies,
    /// It fails all reads.
    Failing,
    /// It refuses requests because it has too many.
    Busy,
}

#[derive(Default)]
pub(crate) struct Disks {
    state: Mutex<State>,
    /// The number of reads.
    pub(crate) reads: AtomicU64,
    /// Those of them whose checksums the disk checks.
    pub(crate) checked_reads: AtomicU64,
    /// Milliseconds that disk 0 takes to answer. Each further disk takes a hundredth more.
    pub(crate) latency: AtomicU64,
    pub(crate) links: Links,
}

#[derive(Default)]
struct State {
    shards: HashMap<(DiskId, ShardKey), PutShard>,
    faults: HashMap<DiskId, Fault>,
    /// Epochs of groups, if they differ from the writer's.
    epochs: HashMap<GroupId, Epoch>,
    /// The chunk whose first shard is refused, by its position in the lease.
    refuse: Option<u64>,
    refused: Option<(GroupId, ChunkId)>,
}

impl Disks {
    pub(crate) fn fault(&self, disk: u64, fault: Fault) {
        let mut state = self.state.lock().unwrap();
        state.faults.insert(DiskId::new(disk), fault);
    }

    pub(crate) fn heal(&self) {
        let mut state = self.state.lock().unwrap();
        state.faults.clear();
        state.epochs.clear();
    }

    pub(crate) fn set_epoch(&self, group: u64, epoch: u64) {
        let mut state = self.state.lock().unwrap();
        state.epochs.insert(GroupId::new(group), Epoch(epoch));
    }

    /// Refuses shard 0 of the chunk with the nth id of its lease.
    pub(crate) fn refuse_chunk(&self, nth: u64) {
        self.state.lock().unwrap().refuse = Some(nth);
    }

    /// The chunk whose first shard was refused, and its group.
    pub(crate) fn refused(&self) -> Option<(GroupId, ChunkId)> {
        self.state.lock().unwrap().refused
    }

    /// The number of stored shards of a group.
    pub(crate) fn shards_of(&self, group: u64) -> usize {
        let state = self.state.lock().unwrap();
        let keys = state.shards.keys();
        keys.filter(|(_, key)| key.group == GroupId::new(group))
            .count()
    }

    /// Whether any payload contains `needle`.
    pub(crate) fn contain(&self, needle: &[u8]) -> bool {
        let state = self.state.lock().unwrap();
        let mut payloads = state.shards.values().map(|shard| &shard.payload);
        payloads.any(|payload| payload.windows(needle.len()).any(|window| window == needle))
    }

    /// Moves all shards of one disk to another.
    pub(crate) fn move_disk(&self, from: u64, to: u64) {
        let (from, to) = (DiskId::new(from), DiskId::new(to));
        let mut state = self.state.lock().unwrap();
        let moved: Vec<_> = state
            .shards
            .extract_if(|(disk, _), _| *disk == from)
            .collect();
        let moved = moved
            .into_iter()
            .map(|((_, key), shard)| ((to, key), shard));
        state.shards.extend(moved);
    }

    /// Checks every stored shard against the digest in its header.
    pub(crate) fn check_digests(&self) {
        for ((_, key), shard) in &self.state.lock().unwrap().shards {
            let sealed = block::verify_and_strip(*key, 0, &shard.payload)
                .unwrap()
                .concat();
            let digest = shard.chunk.digests[usize::from(key.index)];
            assert_eq!(blake3::hash(&sealed).as_bytes(), &digest.0, "{key}");
        }
    }
}

impl State {
    fn put(&mut self, request: PutShard) -> Result<(), PutError> {
        let (disk, key) = (request.disk, request.key);
        if key.index == 0 && self.refuse == Some(key.chunk.get() % LEASE_STRIDE) {
            self.refused = Some((key.group, key.chunk));
            return Err(PutError::DiskFailed { disk });
        }
        match self.faults.get(&disk) {
            Some(Fault::Absent) => return Err(PutError::DiskUnavailable { disk }),
            Some(fault @ (Fault::Full | Fault::Filled)) => {
                let by_shards = matches!(fault, Fault::Filled);
                return Err(PutError::Full { disk, by_shards });
            }
            Some(Fault::Busy) => return Err(PutError::Busy { disk }),
            _ => {}
        }
        if let Some(current) = self.epochs.get(&key.group).copied()
            && current > request.epoch
        {
            let sent = request.epoch;
            return Err(PutError::StaleEpoch { sent, current });
        }
        let expected = request.chunk.payload_length(key.index).as_usize();
        if request.payload.len() != expected
            || block::verify_and_strip(key, 0, &request.payload).is_err()
        {
            return Err(PutError::Damaged { key });
        }
        match self.shards.get(&(disk, key)) {
            Some(there) if *there != request => Err(PutError::Conflict { key }),
            _ => {
                // A copy, because a disk does not keep the writer's buffer.
                let payload = Bytes::copy_from_slice(&request.payload);
                let shard = PutShard { payload, ..request };
                self.shards.insert((disk, key), shard);
                Ok(())
            }
        }
    }

    fn read(&self, request: ReadShard) -> Result<Bytes, ReadError> {
        let ReadShard { disk, key, .. } = request;
        let fault = self.faults.get(&disk);
        let block = request.first_block;
        match fault {
            Some(Fault::Absent) => return Err(ReadError::DiskUnavailable { disk }),
            Some(Fault::Failing) => return Err(ReadError::Io { disk, key }),
            Some(Fault::Busy) => return Err(ReadError::Busy { disk }),
            Some(Fault::Corrupt) if request.check == DiskCheck::Checksums => {
                return Err(ReadError::Corrupt { key, block });
            }
            _ => {}
        }
        let shard = self.shards.get(&(disk, key));
        let payload = &shard.ok_or(ReadError::Missing { key })?.payload;
        let start = request.first_block as usize * FRAMED_BLOCK_BYTES;
        let end = start + request.blocks as usize * FRAMED_BLOCK_BYTES;
        let blocks = payload.len().div_ceil(FRAMED_BLOCK_BYTES);
        if (request.first_block + request.blocks) as usize > blocks {
            return Err(ReadError::OutOfRange { key });
        }
        let framed = payload.slice(start..end.min(payload.len()));
        Ok(match fault {
            Some(Fault::Flips | Fault::Corrupt) => flipped(&framed),
            Some(Fault::Inverts) if request.check == DiskCheck::Skipped => {
                framed.iter().map(|byte| !byte).collect()
            }
            Some(Fault::Lies) => {
                let sealed = block::verify_and_strip(key, block, &framed)
                    .unwrap()
                    .concat();
                let mut lie = Vec::new();
                block::frame(key, block, &flipped(&sealed), &mut lie);
                lie.into()
            }
            Some(Fault::FlipsSecond) if request.blocks > 1 => {
                let mut bytes = framed.to_vec();
                bytes[FRAMED_BLOCK_BYTES + 20] ^= 0x10;
                bytes.into()
            }
            // As from the network, the reader gets memory of its own.
            _ => Bytes::copy_from_slice(&framed),
        })
    }
}

fn flipped(bytes: &[u8]) -> Bytes {
    let mut bytes = bytes.to_vec();
    for at in (100.min(bytes.len() - 1)..bytes.len()).step_by(FRAMED_BLOCK_BYTES) {
        bytes[at] ^= 0x10;
    }
    bytes.into()
}

impl ShardStore for Disks {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        async move {
            if self.has(request.disk, Fault::Silent) {
                return std::future::pending().await;
            }
            self.work(request.disk).await;
            self.links.carry(request.disk, request.payload.len()).await;
            self.state.lock().unwrap().put(request)
        }
        .boxed()
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        let is_checked = request.check == DiskCheck::Checksums;
        self.checked_reads
            .fetch_add(is_checked.into(), Ordering::Relaxed);
        async move {
            if self.has(request.disk, Fault::Silent) {
                return std::future::pending().await;
            }
            self.work(request.disk).await;
            let framed = self.state.lock().unwrap().read(request)?;
            self.links.carry(request.disk, framed.len()).await;
            Ok(framed)
        }
        .boxed()
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        let state = self.state.lock().unwrap();
        let shard = state.shards.get(&(disk, key));
        let found = shard.map(|shard| shard.chunk.clone());
        std::future::ready(found.ok_or(ReadError::Missing { key })).boxed()
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        async { Vec::new() }.boxed()
    }
}

impl Disks {
    /// Lets some time pass before an answer.
    async fn work(&self, disk: DiskId) {
        tokio::task::yield_now().await;
        let latency = self.latency.load(Ordering::Relaxed);
        if latency > 0 {
            let slow = u64::from(self.has(disk, Fault::Slow));
            let more = latency * disk.get() / 100 + slow * latency;
            tokio::time::sleep(Duration::from_millis(latency + more)).await;
        }
    }

    fn has(&self, disk: DiskId, fault: Fault) -> bool {
        self.state.lock().unwrap().faults.get(&disk) == Some(&fault)
    }
}
