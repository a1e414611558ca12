//! The open connections of a listener: how many each caller may have, and which idle one gives way.
//!
//! A quarter of the listener's connections are divided equally among its callers, and each answer tells its caller the
//! number. More would only let more shards wait in the kernel, which drops packets when its memory for TCP runs short. Very
//! many callers may have up to half; the rest is for callers that do not know their number yet. Callers of earlier builds
//! ignore it, so when seven eighths of all connections are open, the one that has been idle longest is closed.

use ca::Identity;
use metrics::{Counter, Gauge, counter, gauge};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::sync::Notify;

/// With fewer connections, a caller's small reads would often wait behind its uploads.
const ENOUGH_FOR_A_CALLER: usize = 16;

pub(super) struct Callers {
    most: usize,
    state: Mutex<State>,
    open: Gauge,
    gave_way: Counter,
}

#[derive(Default)]
struct State {
    /// Without those that were told to give way.
    open: usize,
    by_caller: HashMap<Identity, usize>,
    /// By the order in which they became idle.
    idle: BTreeMap<u64, Arc<Notify>>,
    next: u64,
}

/// One connection. Dropping it says that it is closed.
pub(super) struct Seat {
    callers: Arc<Callers>,
    caller: Identity,
    give_way: Arc<Notify>,
    standing: Mutex<Standing>,
}

#[derive(Clone, Copy)]
enum Standing {
    /// It has a request, or is about to bring its first one.
    Busy,
    Idle(u64),
    GivingWay,
}

impl Callers {
    pub(super) fn new(most: usize) -> Arc<Self> {
        gauge!("strongroom_shard_connections_limit").set(most as f64);
        Arc::new(Self {
            most,
            state: Mutex::default(),
            open: gauge!("strongroom_shard_connections"),
            gave_way: counter!("strongroom_shard_connections_displaced_total"),
        })
    }

    pub(super) fn seat(self: &Arc<Self>, caller: Identity) -> Seat {
        let mut state = self.state.lock();
        state.open += 1;
        *state.by_caller.entry(caller.clone()).or_default() += 1;
        self.open.increment(1);
        self.make_room(&mut state);
        Seat {
            callers: Arc::clone(self),
            caller,
            give_way: Arc::default(),
            standing: Mutex::new(Standing::Busy),
        }
    }

    fn make_room(&self, state: &mut State) {
        if state.open >= self.most - self.most / 8
            && let Some((_, oldest)) = state.idle.pop_first()
        {
            state.open -= 1;
            oldest.notify_one();
            self.gave_way.increment(1);
        }
    }
}

impl Seat {
    pub(super) fn begin_request(&self) {
        self.leave_idle(&mut self.callers.state.lock());
    }

    /// A request has its answer. Returns how many connections its caller may have.
    pub(super) fn end_request(&self) -> usize {
        let mut state = self.callers.state.lock();
        let mut standing = self.standing.lock();
        if let Standing::Busy = *standing {
            state.next += 1;
            let number = state.next;
            state.idle.insert(number, Arc::clone(&self.give_way));
            *standing = Standing::Idle(number);
            self.callers.make_room(&mut state);
        }
        let of_half = self.callers.most / 2 / state.by_caller.len();
        (of_half / 2).max(of_half.min(ENOUGH_FOR_A_CALLER)).max(1)
    }

    /// Waits until the connection is to be closed, after the answer that it may be sending.
    pub(super) async fn displaced(&self) {
        self.give_way.notified().await;
    }

    fn leave_idle(&self, state: &mut State) -> Standing {
        let mut standing = self.standing.lock();
        if let Standing::Idle(number) = *standing {
            *standing = match state.idle.remove(&number) {
                Some(_) => Standing::Busy,
                None => Standing::GivingWay,
            };
        }
        *standing
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut state = self.callers.state.lock();
        if let Standing::Busy = self.leave_idle(&mut state) {
            state.open -= 1;
        }
        let left = state
            .by_caller
            .get_mut(&self.caller)
            .expect("it has this one");
        *left -= 1;
        if *left == 0 {
            state.by_caller.remove(&self.caller);
        }
        self.callers.open.decrement(1);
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
        let state = callers.state.lock();
        assert_eq!(
            (state.open, state.idle.len(), state.by_caller.len()),
            (0, 0, 0)
        );
    }
}
