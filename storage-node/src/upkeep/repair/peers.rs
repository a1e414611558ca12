//! The disks that shards are rebuilt from, and which of them are not worth waiting for.

use super::decode::shard_key;
use super::vote::is_well_formed;
use bytes::Bytes;
use futures::future::join_all;
use messages::ShardStore;
use messages::shard_store::{ReadError, ReadShard};
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use types::placement::Group;
use types::shard::ChunkDescription;
use types::{ByteCount, ChunkId, DiskId, ShardKey};

/// How long another disk may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// A disk that did not answer is not copied from for this long.
const UNRESPONSIVE_PERIOD: Duration = Duration::from_secs(30);

/// Whether shards are on the disks of their slots. The order is from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Presence {
    There,
    Lacking,
    /// A disk does not answer.
    Unknown,
}

/// All disks of the cluster. No call waits for ever.
pub(crate) struct Peers {
    disks: Arc<dyn ShardStore>,
    /// As the leader has last said.
    away: Mutex<BTreeSet<DiskId>>,
    /// Disks that did not answer, and when that was.
    unresponsive: Mutex<HashMap<DiskId, Instant>>,
}

impl Peers {
    pub(super) fn new(disks: Arc<dyn ShardStore>) -> Self {
        Self {
            disks,
            away: Mutex::default(),
            unresponsive: Mutex::default(),
        }
    }

    pub(crate) fn set_away(&self, disks: Vec<DiskId>) {
        *self.away.lock() = disks.into_iter().collect();
    }

    pub(crate) fn is_away(&self, disk: DiskId) -> bool {
        self.away.lock().contains(&disk)
    }

    /// The slots of a group whose disks are away.
    pub(super) fn away_in(&self, group: &Group) -> Vec<u8> {
        let away = group.slots().filter(|(_, it)| self.is_away(it.disk));
        away.map(|(slot, _)| slot.0).collect()
    }

    pub(super) fn note_unresponsive(&self, disk: DiskId) {
        self.unresponsive.lock().insert(disk, Instant::now());
    }

    /// Whether a disk did not answer recently. Its shards are rebuilt instead of copied.
    pub(super) fn is_unresponsive(&self, disk: DiskId) -> bool {
        self.unresponsive
            .lock()
            .get(&disk)
            .is_some_and(|at| at.elapsed() < UNRESPONSIVE_PERIOD)
    }

    pub(super) async fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> Result<ChunkDescription, ReadError> {
        let answer = timeout(ANSWER_TIMEOUT, self.disks.describe(disk, key)).await;
        answer.unwrap_or(Err(ReadError::DiskUnavailable { disk }))
    }

    pub(super) async fn read(&self, request: ReadShard) -> Result<Bytes, ReadError> {
        let disk = request.disk;
        let answer = timeout(ANSWER_TIMEOUT, self.disks.read(request)).await;
        answer.unwrap_or(Err(ReadError::DiskUnavailable { disk }))
    }

    /// Whether the disk of a slot has a chunk's record.
    pub(crate) async fn find(&self, group: &Group, chunk: ChunkId, index: u8) -> Presence {
        let record = self.record(group, chunk, index).await;
        record.err().unwrap_or(Presence::There)
    }

    /// Whether all disks have the same record as the disk of slot `index`, except those whose shard has no bytes.
    pub(crate) async fn find_all(&self, group: &Group, chunk: ChunkId, index: u8) -> Presence {
        let first = match self.record(group, chunk, index).await {
            Ok(first) => first,
            Err(presence) => return presence,
        };
        let mut records = Vec::new();
        for (other, _) in group.slots() {
            if other.0 != index && first.payload_length(other.0) > ByteCount::ZERO {
                records.push(self.record(group, chunk, other.0));
            }
        }
        let records = join_all(records).await.into_iter();
        let presences = records.map(|record| match record {
            Ok(record) if record == first => Presence::There,
            Ok(_) => Presence::Lacking,
            Err(presence) => presence,
        });
        presences.max().unwrap_or(Presence::There)
    }

    /// A shard's record on the disk of its slot.
    pub(super) async fn record(
        &self,
        group: &Group,
        chunk: ChunkId,
        index: u8,
    ) -> Result<ChunkDescription, Presence> {
        let disk = group.members[usize::from(index)].disk;
        if self.is_away(disk) {
            return Err(Presence::Unknown);
        }
        match self.describe(disk, shard_key(group, chunk, index)).await {
            Ok(record) if is_well_formed(&record, group.profile) => Ok(record),
            Err(error) if !error.needs_shard_repair() => Err(Presence::Unknown),
            _ => Err(Presence::Lacking),
        }
    }
}
