//! Which short reads and writes for one storage server share an exchange, and when it is sent.
//!
//! A read lets the other ready tasks of its thread run, and then goes with all reads for the server that have joined. It
//! waits neither for a timer nor for an earlier exchange. Writes have a [lane](crate::batcher) for each disk, so a slow
//! disk delays no write to another one.

use crate::batcher::{Batcher, Lanes, Waiting};
use bytes::Bytes;
use futures::TryFutureExt;
use messages::shard_batches::{
    AnswerDecoder, MAX_PAYLOAD_BYTES, MAX_READ_BLOCKS, MAX_REQUESTS, encode_writes,
};
use messages::shard_http::Resource;
use messages::shard_store::{PutError, PutShard, ReadError, ReadShard};
use rpc::bulk::{BulkRequest, ConnectionPool};
use rpc::{CallError, Method, StatusCode};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::task::yield_now;
use types::{DiskId, codec};

/// One exchange that the disk syncs, and one that waits there for the next sync.
const WRITE_TURNS: u32 = 2;

pub(super) struct SharedReads {
    pool: Arc<ConnectionPool>,
    batcher: Batcher<ReadShard, Result<Bytes, ReadError>>,
}

pub(super) struct SharedWrites {
    pool: Arc<ConnectionPool>,
    lanes: Lanes<DiskId, PutShard, Result<Bytes, PutError>>,
}

/// A request that can share an exchange with others of its type.
trait Batched: Sized + Send + Sync + 'static {
    type Error: DeserializeOwned + Clone + Send + 'static;
    /// Fewer requests are sent by themselves.
    const FEWEST: usize;

    fn encode(requests: &[Self]) -> BulkRequest;

    /// The result if the exchange fails before this request is answered. `None`: the request is sent by itself.
    fn error_after(&self, failure: &CallError) -> Option<Self::Error>;
}

type Outcome<R> = Result<Bytes, <R as Batched>::Error>;
type Reply<R> = oneshot::Sender<Outcome<R>>;

impl SharedReads {
    pub(super) fn new(pool: Arc<ConnectionPool>) -> Self {
        Self {
            pool,
            batcher: Batcher::new(MAX_REQUESTS),
        }
    }

    /// `None` if the read has to be sent by itself.
    pub(super) async fn read(&self, read: ReadShard) -> Option<Result<Bytes, ReadError>> {
        if read.blocks > MAX_READ_BLOCKS {
            return None;
        }
        let pool = Arc::clone(&self.pool);
        let together = move |waiting| exchange::<ReadShard>(pool, waiting);
        self.batcher.send(read, yield_now(), together).await
    }
}

impl SharedWrites {
    pub(super) fn new(pool: Arc<ConnectionPool>) -> Self {
        Self {
            pool,
            lanes: Lanes::new(WRITE_TURNS, MAX_REQUESTS),
        }
    }

    /// Writes a shard together with others, or with `by_itself`.
    pub(super) async fn put<F: Future<Output = Result<(), PutError>>>(
        &self,
        put: PutShard,
        by_itself: impl FnOnce(PutShard) -> F,
    ) -> Result<(), PutError> {
        if put.payload.len() > MAX_PAYLOAD_BYTES {
            return by_itself(put).await;
        }
        let (disk, pool) = (put.disk, Arc::clone(&self.pool));
        let together = move |waiting| exchange::<PutShard>(pool, waiting);
        let by_itself = move |put: PutShard| by_itself(put).map_ok(|()| Bytes::new());
        let stored = self.lanes.send(disk, put, together, by_itself);
        stored.await.map(drop)
    }
}

impl Batched for ReadShard {
    type Error = ReadError;
    const FEWEST: usize = 2;

    fn encode(reads: &[Self]) -> BulkRequest {
        BulkRequest {
            method: Method::POST,
            target: Resource::Reads.path(),
            flag: None,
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
            flag: None,
            body: encode_writes(puts),
        }
    }

    /// If the exchange broke off, the write is sent again by itself. Storing the same shard twice does no harm.
    fn error_after(&self, failure: &CallError) -> Option<PutError> {
        let away = PutError::DiskUnavailable { disk: self.disk };
        matches!(failure, CallError::NotSent { .. }).then_some(away)
    }
}

async fn exchange<R: Batched>(pool: Arc<ConnectionPool>, waiting: Waiting<R, Outcome<R>>) {
    if waiting.len() < R::FEWEST {
        return;
    }
    let (requests, replies): (Vec<R>, Vec<Reply<R>>) = waiting.into_iter().unzip();
    let mut replies: Vec<Option<Reply<R>>> = replies.into_iter().map(Some).collect();
    let request = R::encode(&requests);
    let (mut decoder, mut left, mut last) = (AnswerDecoder::default(), requests.len(), None);
    let take = |mut piece: &[u8]| {
        while let Some((number, result)) = decoder
            .next::<R::Error>(&mut piece)
            .map_err(|error| error.to_string())?
        {
            let reply = replies.get_mut(usize::from(number)).and_then(Option::take);
            let reply = reply.ok_or("an answer belongs to no request")?;
            left -= 1;
            match left {
                // Its caller would end this task before the end of the body, and so close the connection.
                0 => last = Some((reply, result)),
                _ => drop(reply.send(result)),
            }
        }
        Ok(())
    };
    let ended = pool.call_in_pieces(&request, take).await;
    if let Some((reply, result)) = last {
        drop(reply.send(result));
    }
    let refusal = match &ended {
        Ok((StatusCode::OK, _)) => return,
        Ok((_, body)) => codec::decode::<R::Error>(body).ok(),
        Err(error) => {
            tracing::debug!(%error, "a storage server did not answer");
            None
        }
    };
    for (request, reply) in requests.iter().zip(replies) {
        let error = match &ended {
            Ok(_) => refusal.clone(),
            Err(failure) => request.error_after(failure),
        };
        if let (Some(reply), Some(error)) = (reply, error) {
            drop(reply.send(Err(error)));
        }
    }
}
