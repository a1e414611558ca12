//! Short reads for one storage server that are wanted at the same moment share an exchange.
//!
//! No read waits for a timer, or for an earlier exchange. The first one starts a task, which lets the other ready tasks of
//! its thread run, and then sends all that have joined. So the busier a gateway is, the more reads share. The task ends
//! when nobody waits for it any more.

use crate::task::OwnedTask;
use bytes::Bytes;
use parking_lot::Mutex;
use rpc::bulk::{BulkRequest, ConnectionPool};
use rpc::{Method, StatusCode};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use types::codec;
use types::wire::shard_http::Resource;
use types::wire::shard_reads::{AnswerDecoder, MAX_BLOCKS, MAX_READS};
use types::wire::shard_store::{ReadError, ReadShard};

/// A server of a build without such exchanges is asked again after this time. It may have been upgraded.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// A read, and where its result goes. If that is dropped, the reader has to send the read by itself.
type Waiting = (ReadShard, oneshot::Sender<Result<Bytes, ReadError>>);

pub(super) struct ReadBatches {
    pool: Arc<ConnectionPool>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The batch that further reads join.
    open: Option<Batch>,
    refused: Option<Instant>,
}

struct Batch {
    /// `None` once it is sent.
    reads: Arc<Mutex<Option<Vec<Waiting>>>>,
    task: Weak<OwnedTask<()>>,
}

impl ReadBatches {
    pub(super) fn new(pool: Arc<ConnectionPool>) -> Self {
        Self {
            pool,
            state: Arc::default(),
        }
    }

    /// `None` if the read has to be sent by itself.
    pub(super) async fn read(&self, read: ReadShard) -> Option<Result<Bytes, ReadError>> {
        if read.blocks > MAX_BLOCKS {
            return None;
        }
        let (answer, answered) = oneshot::channel();
        let _task = self.join((read, answer))?;
        answered.await.ok()
    }

    fn join(&self, waiting: Waiting) -> Option<Arc<OwnedTask<()>>> {
        let mut state = self.state.lock();
        if state
            .refused
            .is_some_and(|at| at.elapsed() < ASK_AGAIN_AFTER)
        {
            return None;
        }
        if let Some(batch) = &state.open
            && let Some(task) = batch.task.upgrade()
            && let Some(reads) = &mut *batch.reads.lock()
            && reads.len() < MAX_READS
        {
            reads.push(waiting);
            return Some(task);
        }
        let reads = Arc::new(Mutex::new(Some(vec![waiting])));
        let (pool, shared, joined) = (
            Arc::clone(&self.pool),
            Arc::clone(&self.state),
            Arc::clone(&reads),
        );
        let task = Arc::new(OwnedTask::spawn(async move {
            tokio::task::yield_now().await;
            let reads = joined.lock().take().unwrap_or_default();
            if reads.len() > 1 {
                exchange(&pool, reads, &shared).await;
            }
        }));
        state.open = Some(Batch {
            reads,
            task: Arc::downgrade(&task),
        });
        Some(task)
    }
}

async fn exchange(pool: &ConnectionPool, waiting: Vec<Waiting>, state: &Mutex<State>) {
    let reads: Vec<ReadShard> = waiting.iter().map(|(read, _)| *read).collect();
    let request = BulkRequest {
        method: Method::POST,
        target: Resource::Reads.path(),
        body: vec![codec::encode(&reads).into()],
    };
    let mut waiting: Vec<_> = waiting.into_iter().map(Some).collect();
    let (mut decoder, mut left, mut last) = (AnswerDecoder::default(), reads.len(), None);
    let take = |mut piece: &[u8]| {
        while let Some((number, result)) = decoder
            .next(&mut piece)
            .map_err(|error| error.to_string())?
        {
            let reader = waiting.get_mut(usize::from(number)).and_then(Option::take);
            let (_, answer) = reader.ok_or("an answer belongs to no read")?;
            left -= 1;
            match left {
                // Its reader would end this task before the end of the body, and so close the connection.
                0 => last = Some((answer, result)),
                _ => drop(answer.send(result)),
            }
        }
        Ok(())
    };
    let ended = pool.call_in_pieces(&request, take).await;
    if let Some((answer, result)) = last {
        drop(answer.send(result));
    }
    match ended {
        Ok((StatusCode::NOT_FOUND, _)) => state.lock().refused = Some(Instant::now()),
        Ok(_) => {}
        Err(error) => {
            tracing::debug!(%error, "a storage server did not answer");
            for (read, answer) in waiting.into_iter().flatten() {
                drop(answer.send(Err(ReadError::DiskUnavailable { disk: read.disk })));
            }
        }
    }
}
