//! Lookups that share calls.
//!
//! A call over HTTP/2 and TLS costs more than the lookup in it. So at most [`MAX_CALLS`] are in flight to each server:
//!
//! ```text
//! lookup --fewer in flight--> a call of its own, at once
//!    `--- waits; when a call ends, the next one carries all waiting lookups, up to MAX_LOOKUPS
//! ```
//!
//! Waiting gains nothing once a call is full. So further calls are sent, but only full ones: more on a larger machine.
//!
//! An idle gateway loses no time by this, and a busy one sends fewer and longer calls. What always holds: a lookup is
//! sent after it was requested, so that its answer is as linearizable as that of a call of its own; it waits only while
//! calls are in flight, and each of these ends by itself. No more lookups wait than the gateway has admitted requests.

use futures::FutureExt;
use machine::Machine;
use messages::MetadataService;
use messages::metadata::{
    LocatedObject, LocatedVersion, Lookup, MAX_LOOKUPS, MetadataError, MetadataFuture,
    ObjectVersion,
};
use messages::origin::Origins;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use types::{NodeId, ObjectKey};

/// Calls in flight to one server that need not be full. With four, eight readers hardly share a call.
/// With one, a slow lookup would delay all others.
const MAX_CALLS: usize = 2;
/// The same with the full ones, on the smallest machine.
const MAX_FULL_CALLS: usize = 4;

/// A kind of lookup. Only lookups of one kind share a call.
pub(crate) trait Query: Clone + Send + Sync + 'static {
    type Found: Clone + Send;

    fn key(&self) -> &ObjectKey;
    fn ask(self, metadata: &dyn MetadataService) -> MetadataFuture<'_, Self::Found>;
    fn ask_all(
        all: Vec<Self>,
        metadata: &dyn MetadataService,
    ) -> MetadataFuture<'_, Vec<LookupResult<Self>>>;
}

pub(crate) type LookupResult<Q> = Result<<Q as Query>::Found, MetadataError>;

/// Of a version as S3 names it, or of the current one with its name.
pub(crate) type VersionLookup = (Lookup, Option<ObjectVersion>);

impl Query for Lookup {
    type Found = LocatedObject;

    fn key(&self) -> &ObjectKey {
        &self.key
    }

    fn ask(self, metadata: &dyn MetadataService) -> MetadataFuture<'_, Self::Found> {
        metadata.lookup(self)
    }

    fn ask_all(
        all: Vec<Self>,
        metadata: &dyn MetadataService,
    ) -> MetadataFuture<'_, Vec<LookupResult<Self>>> {
        metadata.lookups(all)
    }
}

impl Query for VersionLookup {
    type Found = LocatedVersion;

    fn key(&self) -> &ObjectKey {
        &self.0.key
    }

    fn ask(self, metadata: &dyn MetadataService) -> MetadataFuture<'_, Self::Found> {
        metadata.lookup_version(self.0, self.1)
    }

    fn ask_all(
        all: Vec<Self>,
        metadata: &dyn MetadataService,
    ) -> MetadataFuture<'_, Vec<LookupResult<Self>>> {
        let (requests, names) = all.into_iter().unzip();
        metadata.lookup_versions(requests, names)
    }
}

/// A lookup that waits for a call.
struct QueuedLookup<Q: Query> {
    lookup: Q,
    /// Whose request it is for.
    origin: Origins,
    caller: oneshot::Sender<LookupResult<Q>>,
}

/// A client's lookups of one kind.
pub(crate) struct LookupBatcher<Q: Query> {
    shared: Arc<SharedQueue<Q>>,
    /// Tasks that send calls for several lookups. They end with the client.
    senders: Mutex<JoinSet<()>>,
    /// A lookup may be dropped outside the runtime, and its successor still needs a task.
    runtime: Handle,
}

struct SharedQueue<Q: Query> {
    metadata: Arc<dyn MetadataService>,
    state: Mutex<QueueState<Q>>,
    /// Calls in flight to one server, with the further full ones.
    most_calls: usize,
}

struct QueueState<Q: Query> {
    /// An entry for each server that ever got lookups.
    lanes: BTreeMap<Replica, Lane<Q>>,
}

/// The server whose share a lookup is. `None`: one server gets all.
type Replica = Option<NodeId>;

struct Lane<Q: Query> {
    in_flight: usize,
    waiting: VecDeque<QueuedLookup<Q>>,
}

/// How a lookup is sent.
enum LookupRoute<Q: Query> {
    /// In a call of its own, which counts as one of those in flight.
    OwnCall,
    /// Together with others.
    Batched(oneshot::Receiver<LookupResult<Q>>),
    /// The same, and it has filled a further call, which counts as in flight and has to be sent.
    FullCall(oneshot::Receiver<LookupResult<Q>>, Vec<QueuedLookup<Q>>),
}

impl<Q: Query> QueueState<Q> {
    fn lane(&mut self, replica: Replica) -> &mut Lane<Q> {
        self.lanes.entry(replica).or_insert_with(|| Lane {
            in_flight: 0,
            waiting: VecDeque::new(),
        })
    }
}

/// A call in flight. However it ends, the waiting lookups are sent next.
struct CallInFlight<'l, Q: Query>(&'l LookupBatcher<Q>, Replica);

impl<Q: Query> Drop for CallInFlight<'_, Q> {
    fn drop(&mut self) {
        let mut state = self.0.shared.state.lock();
        let lane = state.lane(self.1);
        if lane.waiting.is_empty() {
            lane.in_flight -= 1;
            return;
        }
        drop(state);
        self.0.send(self.1, None);
    }
}

impl<Q: Query> LookupBatcher<Q> {
    /// To be called inside the runtime in which the client's tasks run.
    pub(crate) fn new(metadata: Arc<dyn MetadataService>, machine: Machine) -> Self {
        Self {
            shared: Arc::new(SharedQueue {
                metadata,
                state: Mutex::new(QueueState {
                    lanes: BTreeMap::new(),
                }),
                most_calls: machine.scaled(MAX_FULL_CALLS),
            }),
            senders: Mutex::default(),
            runtime: Handle::current(),
        }
    }

    /// Looks an object up.
    pub(crate) async fn look_up(&self, lookup: Q) -> LookupResult<Q> {
        let metadata = &*self.shared.metadata;
        let replica = metadata.replica_for(lookup.key());
        let answer = match self.shared.route(&lookup, replica) {
            LookupRoute::OwnCall => {
                let _in_flight = CallInFlight(self, replica);
                return lookup.ask(metadata).await;
            }
            LookupRoute::Batched(answer) => answer,
            LookupRoute::FullCall(answer, queued) => {
                self.send(replica, Some(queued));
                answer
            }
        };
        match answer.await {
            Ok(answer) => answer,
            // The shared call brought no answer for this lookup.
            Err(_) => lookup.ask(metadata).await,
        }
    }

    fn send(&self, replica: Replica, first: Option<Vec<QueuedLookup<Q>>>) {
        let mut senders = self.senders.lock();
        while senders.try_join_next().is_some() {}
        let calls = send_batches(Arc::clone(&self.shared), replica, first);
        senders.spawn_on(calls, &self.runtime);
    }
}

/// Sends a call for the `first` lookups, and then calls for the waiting ones, one after the other.
async fn send_batches<Q: Query>(
    shared: Arc<SharedQueue<Q>>,
    replica: Replica,
    first: Option<Vec<QueuedLookup<Q>>>,
) {
    let mut queued = first.unwrap_or_else(|| shared.next_call(replica));
    while !queued.is_empty() {
        let (mut lookups, mut origins, mut callers) = (Vec::new(), Vec::new(), Vec::new());
        for QueuedLookup {
            lookup,
            origin,
            caller,
        } in queued
        {
            lookups.push(lookup);
            origins.push(origin);
            callers.push(caller);
        }
        let call = Origins::Several(origins).scope(shared.call(lookups));
        // After a panic each caller asks for itself. This task must go on, or its place among the calls is lost.
        let answers = AssertUnwindSafe(call).catch_unwind().await;
        for (caller, answer) in callers.into_iter().zip(answers.unwrap_or_default()) {
            drop(caller.send(answer));
        }
        queued = shared.next_call(replica);
    }
}

impl<Q: Query> SharedQueue<Q> {
    fn route(&self, lookup: &Q, replica: Replica) -> LookupRoute<Q> {
        let mut state = self.state.lock();
        let lane = state.lane(replica);
        if lane.in_flight < MAX_CALLS {
            lane.in_flight += 1;
            return LookupRoute::OwnCall;
        }
        let (caller, answer) = oneshot::channel();
        lane.waiting.push_back(QueuedLookup {
            lookup: lookup.clone(),
            origin: Origins::current(),
            caller,
        });
        if lane.waiting.len() >= MAX_LOOKUPS && lane.in_flight < self.most_calls {
            lane.in_flight += 1;
            return LookupRoute::FullCall(answer, lane.waiting.drain(..MAX_LOOKUPS).collect());
        }
        LookupRoute::Batched(answer)
    }

    /// A call has ended. Returns the lookups of the call that takes its place. Without any, the place is given up.
    fn next_call(&self, replica: Replica) -> Vec<QueuedLookup<Q>> {
        let mut state = self.state.lock();
        let lane = state.lane(replica);
        // Lookups that were given up meanwhile are not sent.
        lane.waiting.retain(|queued| !queued.caller.is_closed());
        let count = lane.waiting.len().min(MAX_LOOKUPS);
        if count == 0 || (lane.in_flight > MAX_CALLS && count < MAX_LOOKUPS) {
            lane.in_flight -= 1;
            return Vec::new();
        }
        lane.waiting.drain(..count).collect()
    }

    /// An answer to each lookup, in order; or none at all, and each has to be sent by itself.
    async fn call(&self, mut lookups: Vec<Q>) -> Vec<LookupResult<Q>> {
        let count = lookups.len();
        if count == 1 {
            let only = lookups.pop().expect("there is one");
            return vec![only.ask(&*self.metadata).await];
        }
        match Q::ask_all(lookups, &*self.metadata).await {
            Ok(answers) if answers.len() == count => answers,
            Ok(answers) => {
                let answers = answers.len();
                tracing::warn!(
                    answers,
                    lookups = count,
                    "a shared lookup was answered in part"
                );
                Vec::new()
            }
            Err(error) => vec![Err(error); count],
        }
    }
}
