//! A limited number of bytes, handed out in fair order.
//!
//! Who finds no room waits in a [`FairQueue`]. Even the first in line would have to wait for a large request of somebody
//! else to end. So there is an *express* part beside the regular one, for users who hold little and do not wait. The two
//! parts are counted apart, so that express requests cannot starve regular ones.

use crate::fair::queue::FairQueue;
use crate::fair::share::Share;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Clones share the bytes.
#[derive(Clone)]
pub(crate) struct FairSemaphore(Arc<Mutex<State>>);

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
    limits: Limits,
    used: Parts,
    waiting_bytes: usize,
    /// By user. Those who hold nothing have no entry.
    held: HashMap<u64, Holding>,
    queue: FairQueue<(u64, oneshot::Sender<Permit>)>,
    arrivals: u64,
    served: u64,
}

struct Holding {
    bytes: usize,
    weight: f64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Parts {
    regular: usize,
    express: usize,
}

/// Bytes that were handed out. Dropping it returns them.
pub(crate) struct Permit {
    semaphore: FairSemaphore,
    user: u64,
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
    pub(crate) fn new(limits: Limits) -> Self {
        Self(Arc::new(Mutex::new(State {
            limits,
            used: Parts::default(),
            waiting_bytes: 0,
            held: HashMap::new(),
            queue: FairQueue::default(),
            arrivals: 0,
            served: 0,
        })))
    }

    /// Waits for bytes. The wait does not end if they exceed the limits.
    pub(crate) async fn acquire(&self, share: &Arc<Share>, bytes: usize) -> Permit {
        let (arrival, served) = {
            let mut state = self.0.lock();
            if let Some(parts) = state.room_for(share, bytes) {
                return self.grant(&mut state, share, parts);
            }
            share.note_wait();
            let (serve, served) = oneshot::channel();
            state.arrivals += 1;
            state.waiting_bytes += bytes;
            let arrival = state.arrivals;
            state.queue.push(share, bytes, (arrival, serve));
            // It may be its turn at once, and it may fit where the request before it did not.
            self.serve_waiting(state);
            (arrival, served)
        };
        let mut place = Place {
            semaphore: self,
            share,
            arrival: Some(arrival),
        };
        let permit = served
            .await
            .expect("only its place takes it out of the queue");
        place.arrival = None;
        permit
    }

    /// Takes bytes if that needs no wait.
    pub(crate) fn try_acquire(&self, share: &Share, bytes: usize) -> Option<Permit> {
        let mut state = self.0.lock();
        let parts = state.room_for(share, bytes)?;
        Some(self.grant(&mut state, share, parts))
    }

    /// Takes bytes without waiting: if half of all bytes stay free then, or if the user stays within its part of that half.
    pub(crate) fn try_acquire_spare(&self, share: &Share, bytes: usize) -> Option<Permit> {
        let mut state = self.0.lock();
        let half = state.total() / 2;
        if state.free() < bytes + half && !state.is_within_part(share, bytes, half) {
            return None;
        }
        let parts = state.room_for(share, bytes)?;
        Some(self.grant(&mut state, share, parts))
    }

    pub(crate) fn set_regular_limit(&self, bytes: usize) {
        let mut state = self.0.lock();
        state.limits.regular = bytes;
        self.serve_waiting(state);
    }

    pub(crate) fn used(&self) -> usize {
        self.0.lock().used.sum()
    }

    /// Bytes that are neither used nor waited for.
    pub(crate) fn free(&self) -> usize {
        self.0.lock().free()
    }

    /// Bytes that are used or waited for.
    pub(crate) fn backlog(&self) -> usize {
        let state = self.0.lock();
        state.used.sum() + state.waiting_bytes
    }

    pub(crate) fn has_waiting(&self) -> bool {
        !self.0.lock().queue.is_empty()
    }

    /// How many requests were served from the queue so far.
    pub(crate) fn served(&self) -> u64 {
        self.0.lock().served
    }

    fn grant(&self, state: &mut State, share: &Share, parts: Parts) -> Permit {
        state.used.regular += parts.regular;
        state.used.express += parts.express;
        if parts.sum() > 0 {
            let weight = share.weight();
            let holding = state.held.entry(share.user);
            holding.or_insert(Holding { bytes: 0, weight }).bytes += parts.sum();
        }
        Permit {
            semaphore: self.clone(),
            user: share.user,
            parts,
        }
    }

    fn serve_waiting(&self, mut state: MutexGuard<'_, State>) {
        let mut granted = Vec::new();
        loop {
            let (limits, used) = (state.limits, state.used);
            let next = state.queue.pop_if(|bytes| limits.fits_regular(used, bytes));
            let Some((share, bytes, (_, serve))) = next else {
                break;
            };
            state.waiting_bytes -= bytes;
            state.served += 1;
            granted.push((serve, self.grant(&mut state, &share, Parts::regular(bytes))));
        }
        // A permit that nobody takes any more is dropped, and that needs the lock.
        drop(state);
        for (serve, permit) in granted {
            drop(serve.send(permit));
        }
    }
}

impl Limits {
    fn fits_regular(&self, used: Parts, bytes: usize) -> bool {
        used.regular + bytes <= self.regular || (self.oversized && used.regular == 0)
    }
}

impl State {
    fn total(&self) -> usize {
        self.limits.regular + self.limits.express
    }

    fn held_by(&self, share: &Share) -> usize {
        self.held.get(&share.user).map_or(0, |held| held.bytes)
    }

    /// Whether a user would hold no more of `whole` than its weight gives it among those who hold something.
    fn is_within_part(&self, share: &Share, bytes: usize, whole: usize) -> bool {
        let others = self.held.iter().filter(|(user, _)| **user != share.user);
        let others: f64 = others.map(|(_, held)| held.weight).sum();
        let part = share.weight() / (share.weight() + others);
        (self.held_by(share) + bytes) as f64 <= whole as f64 * part
    }

    fn free(&self) -> usize {
        self.total()
            .saturating_sub(self.used.sum() + self.waiting_bytes)
    }

    /// Where a request can be served without waiting.
    fn room_for(&self, share: &Share, bytes: usize) -> Option<Parts> {
        if self.queue.is_empty() && self.limits.fits_regular(self.used, bytes) {
            return Some(Parts::regular(bytes));
        }
        let express = self.used.express + bytes <= self.limits.express;
        (express && self.is_modest_among_others(share, bytes)).then_some(Parts {
            regular: 0,
            express: bytes,
        })
    }

    fn is_modest_among_others(&self, share: &Share, bytes: usize) -> bool {
        let held = self.held_by(share);
        held < self.used.sum() && held + bytes <= self.limits.modest && !self.queue.has(share)
    }
}

impl Parts {
    fn regular(bytes: usize) -> Self {
        Self {
            regular: bytes,
            express: 0,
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
        if more.user != self.user && self.bytes() > 0 && more.bytes() > 0 {
            let held = &mut self.semaphore.0.lock().held;
            release(held, more.user, more.bytes());
            held.get_mut(&self.user).expect("it holds some").bytes += more.bytes();
        } else if self.bytes() == 0 {
            self.user = more.user;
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
            user: self.user,
            parts: Parts { regular, express },
        }
    }

    /// Returns what exceeds `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        drop(self.split(self.bytes().saturating_sub(bytes)));
    }
}

fn release(held: &mut HashMap<u64, Holding>, user: u64, bytes: usize) {
    let left = &mut held.get_mut(&user).expect("the user holds them").bytes;
    *left -= bytes;
    if *left == 0 {
        held.remove(&user);
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if self.bytes() == 0 {
            return;
        }
        let mut state = self.semaphore.0.lock();
        state.used.regular -= self.parts.regular;
        state.used.express -= self.parts.express;
        release(&mut state.held, self.user, self.bytes());
        self.semaphore.serve_waiting(state);
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let Some(arrival) = self.arrival else {
            return;
        };
        let mut state = self.semaphore.0.lock();
        if let Some((bytes, _)) = state.queue.remove(self.share, |(one, _)| *one == arrival) {
            state.waiting_bytes -= bytes;
            self.semaphore.serve_waiting(state);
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
mod tests {
    use super::*;
    use futures::FutureExt;
    use types::TenantId;

    fn semaphore() -> (FairSemaphore, [Arc<Share>; 3]) {
        let limits = Limits {
            regular: 100,
            express: 10,
            modest: 8,
            oversized: false,
        };
        let users = [(); 3].map(|()| Share::new(TenantId::new(1)));
        (FairSemaphore::new(limits), users)
    }

    /// A modest user passes a full queue, but only with a little, and all modest users together with a little more.
    #[test]
    fn modest_users_do_not_wait() {
        let (semaphore, [storm, first, second]) = semaphore();
        let at_once = |share, bytes| semaphore.acquire(share, bytes).now_or_never();
        let all = at_once(&storm, 100).unwrap();
        assert!(at_once(&storm, 1).is_none());
        let little = at_once(&first, 8).unwrap();
        assert!(!first.take_waited() && storm.take_waited());
        assert!(at_once(&first, 1).is_none());
        assert!(at_once(&second, 3).is_none());
        assert!(at_once(&second, 2).is_some());
        drop((all, little));
        assert_eq!(semaphore.backlog(), 0);
        assert!(semaphore.0.lock().held.is_empty());
    }

    /// A request that gives up makes way for the next one, and returns its bytes if it was served meanwhile.
    #[test]
    fn giving_up_leaves_nothing() {
        let (semaphore, [user, ..]) = semaphore();
        let mut held = semaphore.acquire(&user, 60).now_or_never().unwrap();
        let mut large = Box::pin(semaphore.acquire(&user, 50));
        let mut small = Box::pin(semaphore.acquire(&user, 20));
        assert!(large.as_mut().now_or_never().is_none());
        assert!(small.as_mut().now_or_never().is_none());
        drop(large);
        assert_eq!(semaphore.used(), 80);
        drop(small);
        held.shrink_to(10);
        assert_eq!(semaphore.backlog(), 10);
    }
}
