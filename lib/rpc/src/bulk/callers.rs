//! The open connections of a listener: how many each caller may have, and which idle one gives way.
//!
//! A quarter of the listener's connections are divided equally among its callers, and each answer tells its caller the
//! number. More would only let more shards wait in the kernel, which drops packets when its memory for TCP runs short. Very
//! many callers may have up to half; the rest is for callers that do not know their number yet. Nothing forces a caller
//! to heed it, so when seven eighths of all connections are open, the one that has been idle longest is closed.

use ca::Identity;
use metrics::{Counter, Gauge, counter, gauge};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use tokio::sync::Notify;

/// With fewer connections, a caller's small reads would often wait behind its uploads.
const ENOUGH_FOR_A_CALLER: usize = 16;
/// The standing of a connection that has a request, or is about to bring its first one.
const BUSY: u64 = u64::MAX - 1;
/// The standing of a connection that was told to give way.
const GIVING_WAY: u64 = u64::MAX;

/// A request takes no lock here, unless connections are short.
pub(super) struct Callers {
    most: usize,
    seats: Mutex<HashMap<Identity, Vec<Arc<Standing>>>>,
    /// These two change only while `seats` is locked. Connections that were told to give way do not count.
    callers: AtomicUsize,
    staying: AtomicUsize,
    /// How often a connection became idle.
    clock: AtomicU64,
    open: Gauge,
    gave_way: Counter,
}

struct Standing {
    /// By the `clock`. Or [`BUSY`], or [`GIVING_WAY`].
    idle_since: AtomicU64,
    give_way: Notify,
}

/// One connection. Dropping it says that it is closed.
pub(super) struct Seat {
    callers: Arc<Callers>,
    caller: Identity,
    standing: Arc<Standing>,
}

impl Callers {
    pub(super) fn new(most: usize) -> Arc<Self> {
        gauge!("strongroom_shard_connections_limit").set(most as f64);
        Arc::new(Self {
            most,
            seats: Mutex::default(),
            callers: AtomicUsize::new(0),
            staying: AtomicUsize::new(0),
            clock: AtomicU64::new(0),
            open: gauge!("strongroom_shard_connections"),
            gave_way: counter!("strongroom_shard_connections_displaced_total"),
        })
    }

    pub(super) fn seat(self: &Arc<Self>, caller: Identity) -> Seat {
        let standing = Arc::new(Standing {
            idle_since: AtomicU64::new(BUSY),
            give_way: Notify::new(),
        });
        let mut seats = self.seats.lock();
        let own = seats.entry(caller.clone()).or_default();
        own.push(Arc::clone(&standing));
        self.callers.store(seats.len(), SeqCst);
        self.staying.fetch_add(1, SeqCst);
        drop(seats);
        self.open.increment(1);
        self.make_room();
        Seat {
            callers: Arc::clone(self),
            caller,
            standing,
        }
    }

    fn is_crowded(&self) -> bool {
        self.staying.load(SeqCst) >= self.most - self.most / 8
    }

    fn make_room(&self) {
        if !self.is_crowded() {
            return;
        }
        let seats = self.seats.lock();
        while self.is_crowded() {
            let all = seats.values().flatten();
            let idle = all.map(|seat| (seat.idle_since.load(SeqCst), seat));
            let Some((since @ ..BUSY, oldest)) = idle.min_by_key(|(since, _)| *since) else {
                return;
            };
            // A request may have begun on it meanwhile.
            if oldest.change(since, GIVING_WAY) {
                self.staying.fetch_sub(1, SeqCst);
                oldest.give_way.notify_one();
                self.gave_way.increment(1);
                return;
            }
        }
    }
}

impl Standing {
    fn change(&self, from: u64, to: u64) -> bool {
        self.idle_since
            .compare_exchange(from, to, SeqCst, SeqCst)
            .is_ok()
    }
}

impl Seat {
    pub(super) fn begin_request(&self) {
        if let since @ ..BUSY = self.standing.idle_since.load(SeqCst) {
            self.standing.change(since, BUSY);
        }
    }

    /// A request has its answer. Returns how many connections its caller may have.
    pub(super) fn end_request(&self) -> usize {
        let callers = &self.callers;
        if self
            .standing
            .change(BUSY, callers.clock.fetch_add(1, SeqCst))
        {
            callers.make_room();
        }
        let of_half = callers.most / 2 / callers.callers.load(SeqCst);
        (of_half / 2).max(of_half.min(ENOUGH_FOR_A_CALLER)).max(1)
    }

    /// Waits until the connection is to be closed, after the answer that it may be sending.
    pub(super) async fn displaced(&self) {
        self.standing.give_way.notified().await;
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let callers = &self.callers;
        let mut seats = callers.seats.lock();
        if self.standing.idle_since.load(SeqCst) != GIVING_WAY {
            callers.staying.fetch_sub(1, SeqCst);
        }
        let own = seats.get_mut(&self.caller).expect("it has this one");
        own.retain(|standing| !Arc::ptr_eq(standing, &self.standing));
        if own.is_empty() {
            seats.remove(&self.caller);
        }
        callers.callers.store(seats.len(), SeqCst);
        callers.open.decrement(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ca::Role;
    use futures::FutureExt;
    use types::{ClusterId, NodeId};

    fn gateway(node: u64) -> Identity {
        Identity::server(ClusterId::new([1; 16]), Role::Gateway, NodeId::new(node))
    }

    fn displaced(seats: &[Seat]) -> Vec<usize> {
        let is_displaced = |at: &usize| seats[*at].displaced().now_or_never().is_some();
        (0..seats.len()).filter(is_displaced).collect()
    }

    #[test]
    fn callers_share_a_quarter_of_the_connections_or_half() {
        let callers = Callers::new(96);
        let own = [1, 1].map(|node| callers.seat(gateway(node)));
        assert_eq!(own[0].end_request(), 24);
        let others = [2, 3, 4].map(|node| callers.seat(gateway(node)));
        assert_eq!(own[1].end_request(), 12);
        drop(others);
        assert_eq!(own[1].end_request(), 24);
        let _second = callers.seat(gateway(2));
        assert_eq!(own[1].end_request(), 16);
    }

    #[test]
    fn the_longest_idle_connection_gives_way_and_no_busy_one() {
        let callers = Callers::new(8);
        let mut seats: Vec<_> = (0..6).map(|_| callers.seat(gateway(1))).collect();
        for at in [4, 2, 3] {
            seats[at].end_request();
        }
        seats[4].begin_request();
        assert_eq!(displaced(&seats), [0; 0]);
        for expected in [&[2][..], &[3], &[]] {
            seats.push(callers.seat(gateway(2)));
            assert_eq!(displaced(&seats), expected);
        }
        drop(seats);
        assert_eq!(
            (callers.staying.load(SeqCst), callers.seats.lock().len()),
            (0, 0)
        );
    }
}
