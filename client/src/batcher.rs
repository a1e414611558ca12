//! Gathers short requests for one server, so that they share an exchange.
//!
//! ```text
//! request --its lane has a free turn--> by itself, at once
//!    `--- joins the lane's batch, which is sent when it gets a turn, when it is full, or after 3 to 24 ms
//! ```
//!
//! The longest wait grows with the requests of the lane: on busy processors, few would join a batch within 3 ms.
//!
//! So the busier a gateway is, the more requests share, and a lone request loses no time. A lane has the requests of one
//! user, so no request waits here for another user's. The first request of a batch starts a task, which ends when nobody
//! waits for it any more. A request that gets no answer from its batch is sent by itself.

use crate::fair::share::Share;
use crate::task::OwnedTask;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::time::timeout;

/// How long a batch of a lane with up to 8 requests waits for a turn. The exchanges before it may wait for a slow sync, a long path or a broken connection.
const LONGEST_WAIT: Duration = Duration::from_millis(3);
/// A batch waits this long for each request that its lane has, if that is longer.
const WAIT_PER_REQUEST: Duration = Duration::from_micros(375);
/// Further requests do not add to the wait, which is 24 ms then.
const MOST_WAITED_FOR: u32 = 64;

/// Requests, and where their answers go.
pub(crate) type Waiting<R, A> = Vec<(R, oneshot::Sender<A>)>;

/// A lane for each destination `D` and each user.
pub(crate) struct Lanes<D, R, A> {
    /// Exchanges of a lane that begin without waiting.
    turns: u32,
    /// The most requests of an exchange.
    most: usize,
    lanes: Mutex<LaneMap<D, R, A>>,
}

/// Each request holds its lane until it is answered, so the references of a lane count its requests.
type LaneMap<D, R, A> = HashMap<(D, u64), Weak<Lane<R, A>>>;

struct Lane<R, A> {
    turns: Arc<Semaphore>,
    batcher: Batcher<R, A>,
}

/// Requests that may share exchanges with each other.
pub(crate) struct Batcher<R, A> {
    most: usize,
    /// The batch that further requests join.
    open: Mutex<Option<OpenBatch<R, A>>>,
}

/// The task owns the batch, so requests that were given up do not stay here with their payloads.
struct OpenBatch<R, A> {
    batch: Weak<Batch<R, A>>,
    task: Weak<OwnedTask<()>>,
}

struct Batch<R, A> {
    /// `None` once it is sent.
    waiting: Mutex<Option<Waiting<R, A>>>,
    full: Notify,
}

impl<D: Eq + Hash, R: Clone + Send + 'static, A: Send + 'static> Lanes<D, R, A> {
    pub(crate) fn new(turns: u32, most: usize) -> Self {
        Self {
            turns,
            most,
            lanes: Mutex::new(HashMap::new()),
        }
    }

    /// Sends a request of the current user. `together` sends a batch that begins with this request.
    pub(crate) async fn send<F, G>(
        &self,
        destination: D,
        request: R,
        together: impl FnOnce(Waiting<R, A>) -> F + Send + 'static,
        by_itself: impl FnOnce(R) -> G,
    ) -> A
    where
        F: Future<Output = ()> + Send + 'static,
        G: Future<Output = A>,
    {
        let lane = self.lane(destination);
        let requests = Arc::strong_count(&lane);
        let turn = lane.turns.try_acquire().ok();
        if turn.is_none() {
            let turns = Arc::clone(&lane.turns).acquire_owned();
            let departure = async move { timeout(longest_wait(requests), turns).await };
            let answered = lane.batcher.send(request.clone(), departure, together);
            if let Some(answer) = answered.await {
                return answer;
            }
        }
        let answer = by_itself(request).await;
        drop(turn);
        answer
    }

    fn lane(&self, destination: D) -> Arc<Lane<R, A>> {
        let key = (destination, Share::current().user);
        let mut lanes = self.lanes.lock();
        if let Some(lane) = lanes.get(&key).and_then(Weak::upgrade) {
            return lane;
        }
        // Lanes that have ended are removed before the map would grow, so that a request does not scan it each time.
        if lanes.len() == lanes.capacity() {
            lanes.retain(|_, lane| lane.strong_count() > 0);
            let live = lanes.len();
            lanes.reserve(live);
        }
        let lane = Arc::new(Lane {
            turns: Arc::new(Semaphore::new(self.turns as usize)),
            batcher: Batcher::new(self.most),
        });
        lanes.insert(key, Arc::downgrade(&lane));
        lane
    }
}

/// How long a batch waits for its turns, in a lane with so many requests.
fn longest_wait(requests: usize) -> Duration {
    let requests = u32::try_from(requests).map_or(MOST_WAITED_FOR, |it| it.min(MOST_WAITED_FOR));
    LONGEST_WAIT.max(WAIT_PER_REQUEST * requests)
}

impl<R: Send + 'static, A: Send + 'static> Batcher<R, A> {
    pub(crate) fn new(most: usize) -> Self {
        Self {
            most,
            open: Mutex::new(None),
        }
    }

    /// `None` if the request has to be sent by itself. If the request begins a batch, that batch goes to `together` when it
    /// is full or `departure` ends. The output of `departure` is kept until the exchange is over.
    pub(crate) async fn send<T, F>(
        &self,
        request: R,
        departure: impl Future<Output = T> + Send + 'static,
        together: impl FnOnce(Waiting<R, A>) -> F + Send + 'static,
    ) -> Option<A>
    where
        T: Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let (reply, answered) = oneshot::channel();
        let _task = self.join(request, reply, move |batch| {
            OwnedTask::spawn(async move {
                let _turn = tokio::select! {
                    biased;
                    turn = departure => Some(turn),
                    () = batch.full.notified() => None,
                };
                let waiting = batch.close();
                if !waiting.is_empty() {
                    together(waiting).await;
                }
            })
        });
        answered.await.ok()
    }

    /// Joins the open batch, or begins one. Returns its task.
    fn join(
        &self,
        request: R,
        reply: oneshot::Sender<A>,
        spawn: impl FnOnce(Arc<Batch<R, A>>) -> OwnedTask<()>,
    ) -> Arc<OwnedTask<()>> {
        let mut open = self.open.lock();
        if let Some(open) = &*open
            && let Some(task) = open.task.upgrade()
            && let Some(batch) = open.batch.upgrade()
        {
            let mut waiting = batch.waiting.lock();
            if let Some(waiting) = &mut *waiting
                && waiting.len() < self.most
            {
                waiting.push((request, reply));
                if waiting.len() == self.most {
                    batch.full.notify_one();
                }
                return task;
            }
        }
        let batch = Arc::new(Batch {
            waiting: Mutex::new(Some(vec![(request, reply)])),
            full: Notify::new(),
        });
        let joinable = Arc::downgrade(&batch);
        let task = Arc::new(spawn(batch));
        *open = Some(OpenBatch {
            batch: joinable,
            task: Arc::downgrade(&task),
        });
        task
    }
}

impl<R, A> Batch<R, A> {
    /// Takes the requests that were not given up meanwhile.
    fn close(&self) -> Waiting<R, A> {
        let mut waiting = self.waiting.lock().take().unwrap_or_default();
        waiting.retain(|(_, reply)| !reply.is_closed());
        waiting
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use tokio::time::{Instant, sleep};

    /// The size of the exchange in which a request is answered. An exchange takes `time`.
    async fn answer(lanes: &Lanes<(), (), usize>, time: Duration) -> usize {
        let together = move |waiting: Waiting<(), usize>| async move {
            sleep(time).await;
            let size = waiting.len();
            for ((), reply) in waiting {
                reply.send(size).unwrap();
            }
        };
        let by_itself = move |()| async move {
            sleep(time).await;
            1
        };
        lanes.send((), (), together, by_itself).await
    }

    /// When each of `count` requests is answered, in ms, and the size of its exchange. An exchange takes `millis`.
    async fn answers(count: usize, millis: u64) -> Vec<(u128, usize)> {
        let (lanes, began) = (&Lanes::new(1, 3), Instant::now());
        let request = |_| async move {
            let size = answer(lanes, Duration::from_millis(millis)).await;
            (began.elapsed().as_millis(), size)
        };
        join_all((0..count).map(request)).await
    }

    /// A lone request and a full batch go at once. Another batch waits for a turn, but not for long.
    #[tokio::test(start_paused = true)]
    async fn batches_by_cases() {
        assert_eq!(answers(1, 1).await, [(1, 1)]);
        assert_eq!(answers(3, 1).await, [(1, 1), (2, 2), (2, 2)]);
        assert_eq!(answers(4, 1).await, [(1, 1), (1, 3), (1, 3), (1, 3)]);
        assert_eq!(answers(3, 50).await, [(50, 1), (53, 2), (53, 2)]);
    }

    /// The mean size of the later exchanges, if a request arrives each millisecond and an exchange takes `millis`.
    async fn steady_size(turns: u32, millis: u64) -> usize {
        let lanes: Lanes<(), (), usize> = Lanes::new(turns, 32);
        let (lanes, time) = (&lanes, Duration::from_millis(millis));
        let request = |number| async move {
            sleep(Duration::from_millis(number)).await;
            answer(lanes, time).await
        };
        let sizes = join_all((0..1000).map(request)).await;
        sizes[500..].iter().sum::<usize>() / 500
    }

    /// Exchanges grow with the requests that are under way. With few, each request still goes by itself.
    #[tokio::test(start_paused = true)]
    async fn a_busy_lane_has_few_exchanges() {
        assert_eq!(steady_size(16, 8).await, 1);
        let size = steady_size(2, 50).await;
        assert!(size >= 16, "at least half full: {size}");
    }
}
