//! The connections between gateways, the storage server and the metadata servers. In bad weather, messages are slow or
//! lost, answers to successful calls get lost, and ends are disconnected for a while.
//!
//! A call that has arrived is carried out, even if the caller no longer waits.

use crate::faults::Faults;
use crate::invariant::Event;
use crate::plant::Plant;
use crate::trace::Trace;
use crate::watch::Watch;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::ShardStore;
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use metadata::raft::MessageFaults;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use storage_node::Node;
use strongroom_tests::Dice;
use types::block;
use types::placement::{Epoch, Slot};
use types::shard::ChunkDescription;
use types::{DiskId, NodeId, ShardKey};

/// One of so many messages is lost.
pub(crate) const LOST: u64 = 150;
/// One of so many messages that change visible data is lost. These tests are the most useful ones.
pub(crate) const LOST_CHANGE: u64 = 15;
/// A connection breaks after so many pieces on average.
const BROKEN: u64 = 600;
/// One of so many messages is slow.
const SLOW: u64 = 12;
/// One of so many slow messages is very slow.
const VERY: u64 = 10;
/// One of so many answers to a reader is wrong.
const LIES: u64 = 60;
/// One of so many lists of deletions is an earlier one.
const LATE: u64 = 4;
/// After this time, a caller gives up waiting for a lost answer of the storage server. It is longer than a client's
/// timeout.
const GIVEN_UP: Duration = Duration::from_secs(30);

const SMALL_FRAME: usize = 1500;

/// An end of a wire.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum End {
    Gateway(u64),
    Storage,
    Metadata(u64),
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gateway(number) => write!(f, "gateway {number}"),
            Self::Storage => f.write_str("storage"),
            Self::Metadata(number) => write!(f, "metadata {number}"),
        }
    }
}

/// A fault that leaves its ends reachable in other ways.
#[derive(Clone, Copy)]
pub(crate) enum BadLink {
    /// Nothing passes from the first end to the second.
    OneWay(End, End),
    BothWays(End, End),
    /// Only small frames pass to and from this end. Function calls have no frames.
    SmallFrames(End),
}

/// All connections.
pub(crate) struct Wires {
    dice: Mutex<Dice>,
    /// Whether the weather is bad.
    bad: Mutex<bool>,
    cut: Mutex<BTreeSet<End>>,
    held: Mutex<BTreeSet<End>>,
    bad_link: Mutex<Option<BadLink>>,
    pub(crate) faults: Faults,
    pub(crate) trace: Trace,
    pub(crate) watch: Watch,
}

impl Wires {
    pub(crate) fn new(dice: Dice, faults: Faults, trace: Trace, watch: Watch) -> Self {
        Self {
            dice: Mutex::new(dice),
            bad: Mutex::default(),
            cut: Mutex::default(),
            held: Mutex::default(),
            bad_link: Mutex::default(),
            faults,
            trace,
            watch,
        }
    }

    /// Starts or ends the loss of messages.
    pub(crate) fn bad_weather(&self, bad: bool) {
        *self.bad.lock() = bad;
    }

    pub(crate) fn is_weather_bad(&self) -> bool {
        *self.bad.lock()
    }

    /// Disconnects one end from all others, or connects it again.
    pub(crate) fn cut_off(&self, end: End, cut: bool) {
        self.trace.note(format_args!("{end}: cut off: {cut}"));
        let mut off = self.cut.lock();
        if cut {
            off.insert(end);
        } else {
            off.remove(&end);
        }
    }

    pub(crate) fn set_bad_link(&self, link: Option<BadLink>) {
        self.trace
            .note(format_args!("a link is bad: {}", link.is_some()));
        *self.bad_link.lock() = link;
    }

    fn loses(&self, from: End, to: End, frame: usize) -> bool {
        let on_link = self.bad_link.lock().is_some_and(|link| match link {
            BadLink::OneWay(one, other) => (one, other) == (from, to),
            BadLink::BothWays(one, other) => [(one, other), (other, one)].contains(&(from, to)),
            BadLink::SmallFrames(end) => frame > SMALL_FRAME && [from, to].contains(&end),
        });
        on_link || self.is_cut(from) || self.is_cut(to)
    }

    /// Suspends one end, or lets it continue. Its messages arrive afterwards.
    pub(crate) fn hold(&self, end: End, holds: bool) {
        self.trace
            .note(format_args!("{end}: stands still: {holds}"));
        let mut held = self.held.lock();
        if holds {
            held.insert(end);
        } else {
            held.remove(&end);
        }
    }

    /// Waits until neither end is suspended.
    async fn both_go_on(&self, from: End, to: End) {
        let held = || {
            let held = self.held.lock();
            held.contains(&from) || held.contains(&to)
        };
        while held() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Carries a message of one kind. Returns false if it is lost, as one of so many is.
    async fn pass(&self, from: End, to: End, lost: u64, kind: &'static str) -> bool {
        let (lost, millis) = self.weather(lost);
        if millis > 0 {
            self.slow(millis).await;
        }
        self.both_go_on(from, to).await;
        if lost {
            self.faults.note(kind);
        }
        let arrives = !lost && !self.loses(from, to, 0);
        self.trace
            .note(format_args!("{from} -> {to}: arrives: {arrives}"));
        arrives
    }

    /// Carries some bytes through a connection, in frames of up to this length. Waits while they are lost.
    ///
    /// # Errors
    /// If the connection breaks.
    pub(crate) async fn flow(&self, from: End, to: End, frame: usize) -> io::Result<()> {
        let (lost, millis) = self.weather(BROKEN);
        if millis > 0 {
            self.slow(millis).await;
        }
        self.trace.note(format_args!("{from} => {to}: {lost}"));
        if lost {
            self.faults.note("broken connection");
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        while self.loses(from, to, frame) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        self.both_go_on(from, to).await;
        Ok(())
    }

    async fn slow(&self, millis: u64) {
        if millis > 1 {
            self.faults.note("slow message");
        }
        tokio::time::sleep(Duration::from_millis(millis)).await;
    }

    /// The wrong bit in an answer of the storage server. In bad weather, one of so many answers has one.
    fn lie(&self) -> Option<u64> {
        let mut dice = self.dice.lock();
        let lies = *self.bad.lock() && dice.below(LIES) == 0;
        lies.then(|| {
            self.faults.note("lying storage server");
            dice.below(1 << 20)
        })
    }

    /// Whether a storage server gets a deletion late, which happens sometimes in bad weather.
    pub(crate) fn is_late(&self) -> bool {
        let late = *self.bad.lock() && self.dice.lock().below(LATE) == 0;
        if late {
            self.faults.note("late deletion");
        }
        late
    }

    fn is_cut(&self, end: End) -> bool {
        self.cut.lock().contains(&end)
    }

    /// Whether a message is lost, as one of so many is, and its delay in milliseconds.
    fn weather(&self, lost: u64) -> (bool, u64) {
        if !*self.bad.lock() {
            return (false, 0);
        }
        let mut dice = self.dice.lock();
        let lost = dice.below(lost) == 0;
        let longest = match (dice.below(SLOW), dice.below(VERY)) {
            (0, 0) => 4000,
            (0, _) => 40,
            _ => 1,
        };
        (lost, dice.below(longest))
    }

    /// Carries a call and its answer. One of so many answers is lost; then this returns `None`.
    pub(crate) async fn carry<T: Send + 'static>(
        self: &Arc<Self>,
        from: End,
        to: End,
        lost: u64,
        call: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let [question, answer] = match to {
            End::Storage => [
                "lost question to the storage server",
                "lost answer of the storage server",
            ],
            _ => [
                "lost question to a metadata server",
                "lost answer of a metadata server",
            ],
        };
        let wires = Arc::clone(self);
        let carried = tokio::spawn(async move {
            if !wires.pass(from, to, lost, question).await {
                return None;
            }
            let answered = call.await;
            let arrives = wires.pass(to, from, lost, answer).await;
            arrives.then_some(answered)
        });
        match carried.await {
            Ok(answer) => answer,
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        }
    }
}

impl MessageFaults for Wires {
    fn pass(&self, from: NodeId, to: NodeId) -> BoxFuture<'_, bool> {
        let (from, to) = (End::Metadata(from.get()), End::Metadata(to.get()));
        let kind = "lost message between metadata servers";
        Wires::pass(self, from, to, LOST, kind).boxed()
    }
}

/// Blocks with a flipped bit and matching checksums. No damaged disk produces them, only a wrong answer.
fn lied(key: ShardKey, first: u32, answer: &Bytes, bit: u64) -> Bytes {
    let blocks = block::verify_and_strip(key, first, answer).expect("the node has checked it");
    let mut lied = Vec::with_capacity(answer.len());
    for (number, block) in (first..).zip(blocks) {
        let mut block = block.to_vec();
        if number == first {
            let at = usize::try_from(bit / 8).expect("it is small") % block.len();
            block[at] ^= 1 << (bit % 8);
        }
        block::frame(key, number, &block, &mut lied);
    }
    lied.into()
}

/// The storage server, as a gateway reaches it.
pub(crate) struct Shards {
    pub(crate) node: Arc<Node>,
    pub(crate) wires: Arc<Wires>,
    pub(crate) from: End,
    pub(crate) plant: Option<Plant>,
}

impl Shards {
    async fn ask<T: Send + 'static>(
        &self,
        call: impl Future<Output = T> + Send + 'static,
        unheard: T,
    ) -> T {
        let carried = self.wires.carry(self.from, End::Storage, LOST, call);
        match carried.await {
            Some(answer) => answer,
            None => {
                tokio::time::sleep(GIVEN_UP).await;
                unheard
            }
        }
    }
}

impl ShardStore for Shards {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        let (node, disk) = (Arc::clone(&self.node), request.disk);
        let (watch, key) = (self.wires.watch.clone(), request.key);
        let stored = Event::stored(disk, key, &request.chunk);
        let overwrites = self.plant == Some(Plant::ReusedChunks);
        let put = async move {
            let mut put = node.put(request.clone()).await;
            if overwrites && matches!(put, Err(PutError::Conflict { .. })) {
                let (slot, chunks) = (Slot(key.index), key.chunk..=key.chunk);
                let epoch = Epoch(u64::MAX);
                let gone = node.delete(disk, key.group, slot, chunks, epoch).await;
                drop(gone);
                put = node.put(request).await;
            }
            if put.is_ok() {
                watch.report(&stored);
            }
            put
        };
        self.ask(put, Err(PutError::DiskUnavailable { disk }))
            .boxed()
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        let (node, disk) = (Arc::clone(&self.node), request.disk);
        let lie = self.wires.lie();
        let (key, first) = (request.key, request.first_block);
        let read = async move {
            let answer = node.read(request).await?;
            Ok(lie.map_or_else(|| answer.clone(), |bit| lied(key, first, &answer, bit)))
        };
        self.ask(read, Err(ReadError::DiskUnavailable { disk }))
            .boxed()
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        let node = Arc::clone(&self.node);
        let described = async move { node.describe(disk, key).await };
        self.ask(described, Err(ReadError::DiskUnavailable { disk }))
            .boxed()
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        let node = Arc::clone(&self.node);
        self.ask(async move { node.report().await }, Vec::new())
            .boxed()
    }
}
