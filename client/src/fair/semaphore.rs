//! A limited number of bytes, handed out in fair order.
//!
//! Who finds no room waits in a [`FairQueue`]. Even the first in line would have to wait for a large request of somebody
//! else to end. So there is an *express* part beside the regular one, for users who hold little and do not wait. The two
//! parts are counted apart, so that express requests cannot starve regular ones.
//!
//! While there is room and nobody waits, taking and returning bytes needs no lock that all cores share. No wake-up is lost
//! by that: a request counts itself as waiting and then looks for room, and a permit makes room and then looks for
//! waiting requests. Both use `SeqCst`, so at least one of them sees the other.

use crate::fair::holdings::{Holder, Holdings};
use crate::fair::queue::FairQueue;
use crate::fair::share::Share;
use machine::Machine;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use tokio::sync::oneshot;

/// Clones share the bytes.
#[derive(Clone)]
pub(crate) struct FairSemaphore(Arc<State>);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) regular: usize,
    pub(crate) express: usize,
    /// A user may use the express part while it holds no more than this in both parts.
    pub(crate) modest: usize,
    /// Whether a request that is larger than the regular part is served when that part is unused.
    pub(crate) oversized: bool,
}

struct State {
    regular: Part,
    express: Part,
    modest: usize,
    holdings: Holdings,
    line: Mutex<Line>,
    /// These three change only while `line` is locked.
    waiting: AtomicUsize,
    waiting_bytes: AtomicUsize,
    served: AtomicU64,
}

struct Part {
    limit: AtomicUsize,
    used: AtomicUsize,
    oversized: bool,
}

#[derive(Default)]
struct Line {
    queue: FairQueue<(u64, oneshot::Sender<Permit>)>,
    arrivals: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Parts {
    regular: usize,
    express: usize,
}

/// Bytes that were handed out. Dropping it returns them.
pub(crate) struct Permit {
    semaphore: FairSemaphore,
    holder: Holder,
    parts: Parts,
}

/// A place in the queue. Dropping it leaves the queue.
struct Place<'a> {
    semaphore: &'a FairSemaphore,
    share: &'a Share,
    /// `None` once it was served.
    arrival: Option<u64>,
}

impl FairSemaphore {
    /// For something that few requests use at the same moment, such as one disk.
    pub(crate) fn new(limits: Limits) -> Self {
        Self::for_all_cores(limits, Machine::SMALLEST)
    }

    /// For something that every request of the process uses.
    pub(crate) fn for_all_cores(limits: Limits, machine: Machine) -> Self {
        Self(Arc::new(State {
            regular: Part::new(limits.regular, limits.oversized),
            express: Part::new(limits.express, false),
            modest: limits.modest,
            holdings: Holdings::new(machine),
            line: Mutex::default(),
            waiting: AtomicUsize::new(0),
            waiting_bytes: AtomicUsize::new(0),
            served: AtomicU64::new(0),
        }))
    }

    /// Waits for bytes. The wait does not end if they exceed the limits.
    pub(crate) async fn acquire(&self, share: &Arc<Share>, bytes: usize) -> Permit {
        if let Some(permit) = self.try_acquire(share, bytes) {
            return permit;
        }
        share.note_wait();
        let (serve, served) = oneshot::channel();
        let mut place = Place {
            semaphore: self,
            share,
            arrival: Some(self.enqueue(share, bytes, serve)),
        };
        let permit = served
            .await
            .expect("only its place takes it out of the queue");
        place.arrival = None;
        permit
    }

    /// Takes bytes if that needs no wait.
    pub(crate) fn try_acquire(&self, share: &Share, bytes: usize) -> Option<Permit> {
        if !self.has_waiting() && self.0.regular.take(bytes) {
            return Some(self.grant(share, Parts::regular(bytes)));
        }
        if bytes > self.0.modest {
            return None;
        }
        // The lock lasts until the bytes count as the user's, so that two of its requests do not both pass as modest.
        let line = self.0.line.lock();
        let is_express = !line.queue.has(share)
            && self.is_modest_among_others(share, bytes)
            && self.0.express.take(bytes);
        is_express.then(|| self.grant(share, Parts::express(bytes)))
    }

    /// Takes bytes without waiting: if half of all bytes stay free then, or if the user stays within its part of that half.
    pub(crate) fn try_acquire_spare(&self, share: &Share, bytes: usize) -> Option<Permit> {
        let half = self.total() / 2;
        if self.free() < bytes + half && !self.0.holdings.is_within_part(share, bytes, half) {
            return None;
        }
        self.try_acquire(share, bytes)
    }

    pub(crate) fn set_regular_limit(&self, bytes: usize) {
        self.0.regular.limit.store(bytes, SeqCst);
        self.offer_room();
    }

    pub(crate) fn used(&self) -> usize {
        self.0.regular.used.load(SeqCst) + self.0.express.used.load(SeqCst)
    }

    /// Bytes that are neither used nor waited for.
    pub(crate) fn free(&self) -> usize {
        self.total().saturating_sub(self.backlog())
    }

    /// Bytes that are used or waited for.
    pub(crate) fn backlog(&self) -> usize {
        self.used() + self.0.waiting_bytes.load(SeqCst)
    }

    pub(crate) fn has_waiting(&self) -> bool {
        self.0.waiting.load(SeqCst) > 0
    }

    /// How many requests were served from the queue so far.
    pub(crate) fn served(&self) -> u64 {
        self.0.served.load(SeqCst)
    }

    fn total(&self) -> usize {
        self.0.regular.limit.load(SeqCst) + self.0.express.limit.load(SeqCst)
    }

    fn is_modest_among_others(&self, share: &Share, bytes: usize) -> bool {
        let held = self.0.holdings.held_by(share);
        held < self.used() && held + bytes <= self.0.modest
    }

    /// The bytes are taken from their part already.
    fn grant(&self, share: &Share, parts: Parts) -> Permit {
        Permit {
            semaphore: self.clone(),
            holder: self.0.holdings.add(share, parts.sum()),
            parts,
        }
    }

    /// Returns the number of its arrival.
    fn enqueue(&self, share: &Arc<Share>, bytes: usize, serve: oneshot::Sender<Permit>) -> u64 {
        let mut line = self.0.line.lock();
        line.arrivals += 1;
        let arrival = line.arrivals;
        line.queue.push(share, bytes, (arrival, serve));
        self.0.waiting.fetch_add(1, SeqCst);
        self.0.waiting_bytes.fetch_add(bytes, SeqCst);
        // It may be its turn at once, and it may fit where the request before it did not.
        self.serve_waiting(line);
        arrival
    }

    fn note_dequeued(&self, bytes: usize) {
        self.0.waiting.fetch_sub(1, SeqCst);
        self.0.waiting_bytes.fetch_sub(bytes, SeqCst);
    }

    fn offer_room(&self) {
        if self.has_waiting() {
            self.serve_waiting(self.0.line.lock());
        }
    }

    fn serve_waiting(&self, mut line: MutexGuard<'_, Line>) {
        let mut granted = Vec::new();
        while let Some((share, bytes, (_, serve))) =
            line.queue.pop_if(|bytes| self.0.regular.take(bytes))
        {
            self.note_dequeued(bytes);
            self.0.served.fetch_add(1, SeqCst);
            granted.push((serve, self.grant(&share, Parts::regular(bytes))));
        }
        // A permit that nobody takes any more is dropped, and that needs the lock.
        drop(line);
        for (serve, permit) in granted {
            drop(serve.send(permit));
        }
    }
}

impl Part {
    fn new(limit: usize, oversized: bool) -> Self {
        Self {
            limit: AtomicUsize::new(limit),
            used: AtomicUsize::new(0),
            oversized,
        }
    }

    /// Takes the bytes if they fit.
    fn take(&self, bytes: usize) -> bool {
        let limit = self.limit.load(SeqCst);
        let with = |used| {
            let fits = used + bytes <= limit || (self.oversized && used == 0);
            fits.then_some(used + bytes)
        };
        self.used.try_update(SeqCst, SeqCst, with).is_ok()
    }
}

impl Parts {
    fn regular(bytes: usize) -> Self {
        Self {
            regular: bytes,
            express: 0,
        }
    }

    fn express(bytes: usize) -> Self {
        Self {
            regular: 0,
            express: bytes,
        }
    }

    fn sum(self) -> usize {
        self.regular + self.express
    }
}

impl Permit {
    pub(crate) fn bytes(&self) -> usize {
        self.parts.sum()
    }

    /// Adds `more`, which must be of the same semaphore.
    pub(crate) fn join(&mut self, mut more: Self) {
        assert!(
            Arc::ptr_eq(&self.semaphore.0, &more.semaphore.0),
            "one semaphore"
        );
        if self.bytes() == 0 {
            self.holder = more.holder;
        } else if more.holder != self.holder {
            let holdings = &self.semaphore.0.holdings;
            holdings.hand_over(more.holder, self.holder, more.bytes());
        }
        let parts = std::mem::take(&mut more.parts);
        self.parts.regular += parts.regular;
        self.parts.express += parts.express;
    }

    /// Moves up to `bytes` into a permit of their own.
    pub(crate) fn split(&mut self, bytes: usize) -> Self {
        let express = bytes.min(self.parts.express);
        let regular = (bytes - express).min(self.parts.regular);
        self.parts.express -= express;
        self.parts.regular -= regular;
        Self {
            semaphore: self.semaphore.clone(),
            holder: self.holder,
            parts: Parts { regular, express },
        }
    }

    /// Returns what exceeds `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        drop(self.split(self.bytes().saturating_sub(bytes)));
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if self.bytes() == 0 {
            return;
        }
        let state = &self.semaphore.0;
        state.holdings.release(self.holder, self.bytes());
        state.regular.used.fetch_sub(self.parts.regular, SeqCst);
        state.express.used.fetch_sub(self.parts.express, SeqCst);
        self.semaphore.offer_room();
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let Some(arrival) = self.arrival else {
            return;
        };
        let mut line = self.semaphore.0.line.lock();
        if let Some((bytes, _)) = line.queue.remove(self.share, |(one, _)| *one == arrival) {
            self.semaphore.note_dequeued(bytes);
            self.semaphore.serve_waiting(line);
        }
    }
}

impl std::fmt::Debug for FairSemaphore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "FairSemaphore({} bytes used)", self.used())
    }
}

impl std::fmt::Debug for Permit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Permit({} bytes)", self.bytes())
    }
}

#[cfg(test)]
mod tests;
