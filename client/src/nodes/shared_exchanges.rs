//! Which short reads and writes for one storage server share an exchange, and when it is sent.
//!
//! ```text
//! read  --> lets the other ready tasks of its thread run --> with all reads for the server that have joined
//! write --a turn is free--> by itself, at once
//!   `--- waits for a turn, a full batch or 20 ms --> with the other writes of its user to its disk
//! ```
//!
//! So the busier a gateway is, the more requests share. No read waits for a timer or an earlier exchange. A write waits only
//! behind writes of its own user to its own disk. So neither a slow disk nor another user delays it here.

use super::batcher::{BatchRoute, Batched, Batcher};
use crate::fair::share::Share;
use bytes::Bytes;
use parking_lot::Mutex;
use rpc::bulk::{BulkRequest, ConnectionPool};
use rpc::{CallError, Method};
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use types::wire::shard_batches::{MAX_PAYLOAD_BYTES, MAX_READ_BLOCKS, encode_writes};
use types::wire::shard_http::Resource;
use types::wire::shard_store::{PutError, PutShard, ReadError, ReadShard};
use types::{DiskId, codec};

/// Exchanges of a lane that need not be full: one that the disk syncs, and one that waits there for the next sync.
const TURNS: usize = 2;
/// How long a write waits for a turn. The exchanges before it may be on a long path, or on broken connections.
const LONGEST_WAIT: Duration = Duration::from_millis(20);

pub(super) struct SharedReads(Batcher<ReadShard>);

pub(super) struct SharedWrites {
    route: Arc<BatchRoute>,
    /// By disk and user. A lane lives as long as it has writes.
    lanes: Mutex<HashMap<(DiskId, u64), Weak<WriteLane>>>,
}

/// The short writes of one user to one disk.
struct WriteLane {
    turns: Arc<Semaphore>,
    batcher: Batcher<PutShard>,
}

impl SharedReads {
    pub(super) fn new(pool: Arc<ConnectionPool>) -> Self {
        Self(Batcher::new(BatchRoute::new(pool)))
    }

    /// `None` if the read has to be sent by itself.
    pub(super) async fn read(&self, read: ReadShard) -> Option<Result<Bytes, ReadError>> {
        if read.blocks > MAX_READ_BLOCKS {
            return None;
        }
        self.0.send(read, tokio::task::yield_now()).await
    }
}

impl SharedWrites {
    pub(super) fn new(pool: Arc<ConnectionPool>) -> Self {
        Self {
            route: BatchRoute::new(pool),
            lanes: Mutex::default(),
        }
    }

    /// Writes a shard together with others, or with `by_itself`.
    pub(super) async fn put<F: Future<Output = Result<(), PutError>>>(
        &self,
        put: PutShard,
        by_itself: impl FnOnce(PutShard) -> F,
    ) -> Result<(), PutError> {
        let is_short = put.payload.len() <= MAX_PAYLOAD_BYTES;
        let lane = is_short.then(|| self.lane(put.disk));
        let turn = lane.as_ref().and_then(|lane| lane.turns.try_acquire().ok());
        if let Some(lane) = &lane
            && turn.is_none()
        {
            let turns = Arc::clone(&lane.turns);
            let departure = async move { timeout(LONGEST_WAIT, turns.acquire_owned()).await };
            if let Some(result) = lane.batcher.send(put.clone(), departure).await {
                return result.map(drop);
            }
        }
        let result = by_itself(put).await;
        drop(turn);
        result
    }

    fn lane(&self, disk: DiskId) -> Arc<WriteLane> {
        let key = (disk, Share::current().user);
        let mut lanes = self.lanes.lock();
        if let Some(lane) = lanes.get(&key).and_then(Weak::upgrade) {
            return lane;
        }
        // Lanes that have ended are removed before the map would grow, so that a write does not scan it each time.
        if lanes.len() == lanes.capacity() {
            lanes.retain(|_, lane| lane.strong_count() > 0);
            let live = lanes.len();
            lanes.reserve(live);
        }
        let lane = Arc::new(WriteLane {
            turns: Arc::new(Semaphore::new(TURNS)),
            batcher: Batcher::new(Arc::clone(&self.route)),
        });
        lanes.insert(key, Arc::downgrade(&lane));
        lane
    }
}

impl Batched for ReadShard {
    type Error = ReadError;
    const FEWEST: usize = 2;

    fn encode(reads: &[Self]) -> BulkRequest {
        BulkRequest {
            method: Method::POST,
            target: Resource::Reads.path(),
            body: vec![codec::encode(&reads).into()],
        }
    }

    fn error_after(&self, _: &CallError) -> Option<ReadError> {
        Some(ReadError::DiskUnavailable { disk: self.disk })
    }
}

impl Batched for PutShard {
    type Error = PutError;
    /// A write that is left alone still has the turn of its batch.
    const FEWEST: usize = 1;

    fn encode(puts: &[Self]) -> BulkRequest {
        let disk = puts[0].disk;
        let is_for_disk = |put: &Self| put.disk == disk;
        assert!(puts.iter().all(is_for_disk), "a lane has one disk");
        BulkRequest {
            method: Method::POST,
            target: Resource::Writes(disk).path(),
            body: encode_writes(puts),
        }
    }

    /// A server of an earlier build closes the connection without reading the body, and its 404 may get lost in that.
    fn error_after(&self, failure: &CallError) -> Option<PutError> {
        let away = PutError::DiskUnavailable { disk: self.disk };
        matches!(failure, CallError::NotSent { .. }).then_some(away)
    }
}
