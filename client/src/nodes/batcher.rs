//! Gathers short requests for one storage server, and sends them in one exchange.
//!
//! The first request of a batch starts a task. The task waits for the batch's departure, or until the batch is full, and
//! then sends all that have joined. It ends when nobody waits for it any more. A request that gets no result from the
//! exchange is sent by itself, so every request must be safe to repeat.

use crate::task::OwnedTask;
use bytes::Bytes;
use parking_lot::Mutex;
use rpc::bulk::{BulkRequest, ConnectionPool};
use rpc::{CallError, StatusCode};
use serde::de::DeserializeOwned;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use types::codec;
use types::wire::shard_batches::{AnswerDecoder, MAX_REQUESTS};

/// A server of a build without such exchanges is asked again after this time. It may have been upgraded.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// A request that can share an exchange with others of its type.
pub(super) trait Batched: Sized + Send + Sync + 'static {
    type Error: DeserializeOwned + Clone + Send + 'static;
    /// Fewer requests are sent by themselves. At least 1.
    const FEWEST: usize;

    fn encode(requests: &[Self]) -> BulkRequest;

    /// The result if the exchange fails before this request is answered. `None`: the request is sent by itself.
    fn error_after(&self, failure: &CallError) -> Option<Self::Error>;
}

/// Where the result of a request goes. If this is dropped, the request has to be sent by itself.
type Reply<R> = oneshot::Sender<Result<Bytes, <R as Batched>::Error>>;
type Waiting<R> = Vec<(R, Reply<R>)>;

/// The way to one server for one type of batches.
pub(super) struct BatchRoute {
    pool: Arc<ConnectionPool>,
    /// When the server last said that it does not know them.
    refused: Mutex<Option<Instant>>,
}

/// Requests that may share exchanges with each other.
pub(super) struct Batcher<R: Batched> {
    route: Arc<BatchRoute>,
    /// The batch that further requests join.
    open: Mutex<Option<OpenBatch<R>>>,
}

/// The task owns the batch, so requests that were given up do not stay here with their payloads.
struct OpenBatch<R: Batched> {
    batch: Weak<Batch<R>>,
    task: Weak<OwnedTask<()>>,
}

struct Batch<R: Batched> {
    /// `None` once it is sent.
    waiting: Mutex<Option<Waiting<R>>>,
    full: Notify,
}

impl BatchRoute {
    pub(super) fn new(pool: Arc<ConnectionPool>) -> Arc<Self> {
        Arc::new(Self {
            pool,
            refused: Mutex::default(),
        })
    }

    fn is_refused(&self) -> bool {
        let refused = *self.refused.lock();
        refused.is_some_and(|at| at.elapsed() < ASK_AGAIN_AFTER)
    }
}

impl<R: Batched> Batcher<R> {
    pub(super) fn new(route: Arc<BatchRoute>) -> Self {
        Self {
            route,
            open: Mutex::new(None),
        }
    }

    /// `None` if the request has to be sent by itself. If the request begins a batch, that batch is sent when `departure`
    /// ends, and keeps its output until the exchange is over.
    pub(super) async fn send<T: Send + 'static>(
        &self,
        request: R,
        departure: impl Future<Output = T> + Send + 'static,
    ) -> Option<Result<Bytes, R::Error>> {
        if self.route.is_refused() {
            return None;
        }
        let (reply, answered) = oneshot::channel();
        let _task = self.join(request, reply, departure);
        answered.await.ok()
    }

    fn join<T: Send + 'static>(
        &self,
        request: R,
        reply: Reply<R>,
        departure: impl Future<Output = T> + Send + 'static,
    ) -> Arc<OwnedTask<()>> {
        let mut open = self.open.lock();
        if let Some(open) = &*open
            && let Some(task) = open.task.upgrade()
            && let Some(batch) = open.batch.upgrade()
        {
            let mut waiting = batch.waiting.lock();
            if let Some(waiting) = &mut *waiting
                && waiting.len() < MAX_REQUESTS
            {
                waiting.push((request, reply));
                if waiting.len() == MAX_REQUESTS {
                    batch.full.notify_one();
                }
                return task;
            }
        }
        let batch = Arc::new(Batch {
            waiting: Mutex::new(Some(vec![(request, reply)])),
            full: Notify::new(),
        });
        let (route, joinable) = (Arc::clone(&self.route), Arc::downgrade(&batch));
        let task = Arc::new(OwnedTask::spawn(async move {
            let _turn = tokio::select! {
                biased;
                turn = departure => Some(turn),
                () = batch.full.notified() => None,
            };
            let mut waiting = batch.waiting.lock().take().unwrap_or_default();
            waiting.retain(|(_, reply)| !reply.is_closed());
            if waiting.len() >= R::FEWEST {
                exchange::<R>(&route, waiting).await;
            }
        }));
        *open = Some(OpenBatch {
            batch: joinable,
            task: Arc::downgrade(&task),
        });
        task
    }
}

async fn exchange<R: Batched>(route: &BatchRoute, waiting: Waiting<R>) {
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
    let ended = route.pool.call_in_pieces(&request, take).await;
    if let Some((reply, result)) = last {
        drop(reply.send(result));
    }
    let refusal = match &ended {
        Ok((StatusCode::OK, _)) => return,
        Ok((StatusCode::NOT_FOUND, _)) => {
            *route.refused.lock() = Some(Instant::now());
            return;
        }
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
