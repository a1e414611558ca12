//! The shard service of a storage server. It stores numbered, encrypted shards, and knows neither keys nor names.

use bytes::Bytes;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::collections::BTreeMap;
use types::id::{DiskId, NodeId};
use types::placement::Epoch;
use types::shard::{ChunkDescription, ShardKey};
use types::size::ByteCount;

/// A request to store one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutShard {
    /// The disk, according to the writer's group table.
    pub disk: DiskId,
    pub key: ShardKey,
    /// The group's epoch as the writer knows it.
    pub epoch: Epoch,
    /// The description of the whole chunk, which is stored with every shard.
    pub chunk: ChunkDescription,
    /// The blocks of the shard, each with its checksum. Never empty, because empty shards are not sent.
    pub payload: Bytes,
}

/// A request to read a range of blocks of one shard, with one I/O.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadShard {
    /// The disk, according to the reader's group table.
    pub disk: DiskId,
    pub key: ShardKey,
    pub first_block: u32,
    /// How many blocks. At least 1. A range that exceeds the shard is an error, not a short answer.
    pub blocks: u32,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub check: DiskCheck,
}

/// What a storage server checks of the blocks that it reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskCheck {
    /// Their checksums. It reports a damaged shard for repair, and restores a shard that is stored inverted.
    #[default]
    Checksums,
    /// Nothing. The reader checks the tags of their segments, and repeats the read with `Checksums` if one fails.
    Skipped,
}

/// Why a shard was not stored. Only `Ok` means that it is durable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PutError {
    /// This server does not serve the disk: it is absent, stopped, or on another server. Use another
    /// group.
    #[error("{disk} is not available")]
    DiskUnavailable { disk: DiskId },
    /// The disk has only its reserve left. Use another group. Deletes still work.
    #[error("{disk} is full")]
    Full {
        disk: DiskId,
        /// Its own shards fill it, so the cluster is filling up, and no chunk may go without this shard. Otherwise
        /// another program has taken even its reserve: a fault, which uploads tolerate as they do an absent disk.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        by_shards: bool,
    },
    /// The group has a newer epoch. Fetch the group table again.
    #[error("epoch {sent:?} of the group is over: this server knows {current:?}")]
    StaleEpoch {
        /// The epoch in the request.
        sent: Epoch,
        /// The epoch that the storage server knows.
        current: Epoch,
    },
    /// The disk has a different record with this key. Use a new chunk id: each is written only once.
    #[error("shard {key} was written before with other bytes")]
    Conflict { key: ShardKey },
    /// The request has a wrong length, or a block with a wrong checksum.
    #[error("shard {key} arrived damaged")]
    Damaged { key: ShardKey },
    /// Too many requests wait for this disk. Try again later, or use another group.
    #[error("{disk} is busy")]
    Busy { disk: DiskId },
    /// The disk failed the write and was stopped.
    #[error("{disk} failed")]
    DiskFailed { disk: DiskId },
    /// There was no answer, so that the shard may be stored or not. The caller's end produces this error; storage
    /// servers never send it.
    #[error("it is not known whether {disk} has stored the shard")]
    Unanswered { disk: DiskId },
}

/// Why blocks could not be read. In each case, the caller rebuilds the range from other shards.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ReadError {
    /// This server does not serve the disk.
    #[error("{disk} is not available")]
    DiskUnavailable { disk: DiskId },
    /// The disk does not have the shard. This starts a repair.
    #[error("shard {key} is not on this disk")]
    Missing { key: ShardKey },
    /// A block has a wrong checksum. This starts a repair.
    #[error("shard {key}: block {block} fails its checksum")]
    Corrupt {
        key: ShardKey,
        /// The number of the block.
        block: u32,
    },
    /// The range exceeds the shard.
    #[error("shard {key} has fewer blocks than asked for")]
    OutOfRange { key: ShardKey },
    /// Too many requests wait for this disk.
    #[error("{disk} is busy")]
    Busy { disk: DiskId },
    /// The device failed to read. This counts as an error of the disk.
    #[error("{disk} failed to read shard {key}")]
    Io { disk: DiskId, key: ShardKey },
}

impl ReadError {
    /// Whether the shard is missing or damaged and has to be repaired. The rest of the disk may be sound.
    pub fn needs_shard_repair(&self) -> bool {
        matches!(
            self,
            Self::Missing { .. } | Self::Corrupt { .. } | Self::Io { .. }
        )
    }
}

/// The state of one disk, as its server sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskReport {
    pub disk: DiskId,
    /// Whether it serves.
    pub state: DiskState,
    /// In which way it is slower than the storage server's other disks. It still serves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow: Option<String>,
    /// It serves, but is still being compared with the metadata: shards that it lost while it did not serve are not
    /// known yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uncompared: bool,
    /// It accepts no writes, but its shards can be read: it has failed, but is not lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub readable: bool,
    /// It serves, but has no room for more shards.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub full: bool,
    /// Its server still has it open, but the cluster does not list it. Only a status sets this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
    /// The number of orphans, if there are too many to remove them without an operator. None is removed then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub orphans: Option<u64>,
    /// The engine that does its I/O, and why it was chosen. Empty for a disk that does not serve.
    pub engine: String,
    /// How many live shards it has.
    pub shards: u64,
    /// Bytes in its volumes.
    pub used: ByteCount,
    /// Bytes that can still be written. In a status, the disk's [share](share_free_space) of them.
    pub free: ByteCount,
    /// The server that it is in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// Its folder on that server, or where the folder is expected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
    /// The serial number of its drive, as on the drive's label. For an absent disk, of the last known drive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
    /// The devices under its folder.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub devices: Vec<Device>,
    /// The number of its file system on the machine of `devices`. `None` up to version 0.5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file_system: Option<u64>,
}

/// Disks on one file system each report all its free space. This divides that space among those that serve, so that a sum
/// over disks counts it once.
pub fn share_free_space(disks: &mut [DiskReport]) {
    let mut sharing = BTreeMap::<_, Vec<&mut ByteCount>>::new();
    for disk in disks {
        if let (Some(device), Some(file_system)) = (disk.devices.first(), disk.file_system)
            && disk.state == DiskState::Serving
            && !disk.removed
        {
            let others = sharing.entry((&device.machine, file_system)).or_default();
            others.push(&mut disk.free);
        }
    }
    for disks in sharing.into_values() {
        let count = disks.len() as u64;
        for free in disks {
            *free = ByteCount::new(free.get() / count);
        }
    }
}

/// What fails as one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Device {
    /// The kernel's boot id, which the servers of a machine share.
    pub machine: String,
    /// Such as `nvme0n1`.
    pub name: String,
    /// Whether the root file system is on it.
    pub has_system: bool,
}

impl DiskReport {
    /// Whether it serves, and the metadata knows which shards it lacks.
    pub fn is_reconciled(&self) -> bool {
        self.state == DiskState::Serving && !self.uncompared
    }

    /// Whether its shards can be read.
    pub fn is_readable(&self) -> bool {
        self.state == DiskState::Serving || self.readable
    }

    /// For a disk that does not serve. Nothing is known about its shards.
    pub fn unavailable(disk: DiskId, state: DiskState) -> Self {
        Self {
            disk,
            state,
            slow: None,
            uncompared: false,
            readable: false,
            full: false,
            removed: false,
            orphans: None,
            engine: String::new(),
            shards: 0,
            used: ByteCount::ZERO,
            free: ByteCount::ZERO,
            node: None,
            folder: None,
            serial: None,
            devices: Vec::new(),
            file_system: None,
        }
    }
}

/// Whether a disk serves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DiskState {
    /// It can be read and written.
    Serving,
    /// Its folder is empty, missing or unreadable, with the reason.
    Absent(String),
    /// It failed while it served, and was stopped, with the reason.
    Failed(String),
    /// An I/O call has not returned for too long. The disk serves again when its calls return.
    Stalled(String),
}

/// Stores and reads shards. `Any` lets callers find out which implementation they have.
pub trait ShardStore: Any + Send + Sync {
    /// Stores a shard, and returns when it is durable. It is safe to repeat this with the same bytes.
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>>;

    /// Reads blocks with their checksums. The storage server verifies them as the request says.
    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>>;

    /// Reads the description of the chunk from a shard's record on the disk, and verifies it.
    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>>;

    /// The state of every disk of the storage server.
    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>>;
}
