//! Sends fewer messages to followers while the leader is busy, by holding back those that no quorum waits for.
//!
//! ```text
//! the fastest followers that make a quorum   get entries and heartbeats at once
//! any other follower                         gets one message of each kind in `PACE`, with all that has gathered
//! only a new commit index                    waits up to `PACE` for entries that carry it
//! ```
//!
//! With three servers, a round of reads or a commit then costs the exchange with one follower, not two.
//!
//! What always holds: a message is only delayed, or replaced by a later one that says all that it said. Raft tolerates
//! both, so no promise depends on a clock or on which followers are chosen. A wrong choice costs up to [`PACE`].

use crate::type_config::TypeConfig;
use futures::{Stream, StreamExt, stream};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::raft::AppendEntriesRequest;
use openraft::type_config::alias::WatchReceiverOf;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// The longest time for which a message is held back.
const PACE: Duration = Duration::from_millis(10);

type Append = AppendEntriesRequest<TypeConfig>;
type Servers = WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>;

/// What a link to a follower carries. Each kind has its own choice, since a follower may only be slow to store entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Traffic {
    Entries,
    Heartbeats,
}

/// Decides which messages of one server wait.
#[derive(Default)]
pub(super) struct Pacing {
    state: Mutex<PacingState>,
    /// Wakes the messages that wait.
    changed: Notify,
}

#[derive(Default)]
struct PacingState {
    /// `None`: the server does not run.
    servers: Option<Servers>,
    entries: Ranking,
    heartbeats: Ranking,
    /// Until then nothing waits.
    suspended_until: Option<Instant>,
}

/// How fast followers answer.
#[derive(Default)]
struct Ranking {
    /// Smoothed. A follower is missing if its last message has failed, or if it is behind.
    times: BTreeMap<u64, Duration>,
    /// The followers whose messages never wait. `None`: no message waits.
    chosen: Option<BTreeSet<u64>>,
}

impl Pacing {
    /// Follows the members of this server from now on.
    pub(super) fn follow(&self, servers: Option<Servers>) {
        self.state().servers = servers;
    }

    /// Learns how long a follower took. `None`: a quorum cannot count on it now.
    pub(super) fn note(&self, traffic: Traffic, follower: u64, took: Option<Duration>) {
        let mut state = self.state();
        let voters = state.servers.as_ref().and_then(other_voters);
        if state
            .ranking(traffic)
            .note(follower, took, voters.as_deref())
        {
            self.changed.notify_waiters();
        }
    }

    /// Sends everything at once for a moment, because a follower waits with a read until it has applied an entry.
    pub(super) fn suspend(&self) {
        self.state().suspended_until = Some(Instant::now() + PACE);
        self.changed.notify_waiters();
    }

    /// Waits until a follower may get the next message after one that was sent at `last`.
    pub(super) async fn turn(&self, traffic: Traffic, follower: u64, last: Instant) {
        self.wait(last + PACE, |state| {
            state.ranking(traffic).is_spare(follower)
        })
        .await;
    }

    /// The messages for a follower, paced. Each is taken from `input` as late as possible, so that it has the most
    /// entries.
    pub(super) fn paced(
        self: Arc<Self>,
        follower: u64,
        input: impl Stream<Item = Append> + Send + Unpin + 'static,
    ) -> impl Stream<Item = Append> + Send + Unpin + 'static {
        let start = (self, input.fuse(), None);
        Box::pin(stream::unfold(
            start,
            move |(pacing, mut input, last)| async move {
                if let Some(last) = last {
                    pacing.turn(Traffic::Entries, follower, last).await;
                }
                let mut append = input.next().await?;
                let deadline = Instant::now() + PACE;
                // Openraft takes the answer to a later message of a stream as the answer to all earlier ones.
                while append.entries.is_empty() {
                    tokio::select! {
                        biased;
                        later = input.next() => match later {
                            Some(later) => append = later,
                            None => break,
                        },
                        () = pacing.wait(deadline, |_| true) => break,
                    }
                }
                let last = (!is_full(&append)).then(Instant::now);
                Some((append, (pacing, input, last)))
            },
        ))
    }

    /// Waits until the deadline, while `is_held` and pacing is not suspended.
    async fn wait(&self, deadline: Instant, is_held: impl Fn(&mut PacingState) -> bool) {
        loop {
            let changed = self.changed.notified();
            let waits = {
                let (mut state, now) = (self.state(), Instant::now());
                now < deadline
                    && state.suspended_until.is_none_or(|until| until <= now)
                    && is_held(&mut state)
            };
            if !waits || timeout_at(deadline, changed).await.is_err() {
                return;
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, PacingState> {
        self.state.lock()
    }
}

impl PacingState {
    fn ranking(&mut self, traffic: Traffic) -> &mut Ranking {
        match traffic {
            Traffic::Entries => &mut self.entries,
            Traffic::Heartbeats => &mut self.heartbeats,
        }
    }
}

impl Ranking {
    /// Chooses again. `voters` are those beside the leader. Returns whether the choice has changed.
    fn note(&mut self, follower: u64, took: Option<Duration>, voters: Option<&[u64]>) -> bool {
        match took {
            Some(took) => {
                let smoothed = self.times.entry(follower).or_insert(took);
                *smoothed = (*smoothed * 7 + took) / 8;
            }
            None => drop(self.times.remove(&follower)),
        }
        let chosen = voters.and_then(|voters| self.fastest(voters));
        let has_changed = chosen != self.chosen;
        self.chosen = chosen;
        has_changed
    }

    /// The fastest voters that make a quorum with the leader. A chosen one stays until another is twice as fast.
    fn fastest(&self, voters: &[u64]) -> Option<BTreeSet<u64>> {
        let rank = |voter: &u64| {
            let handicap = if self.is_spare(*voter) { 2 } else { 1 };
            Some((*self.times.get(voter)? * handicap, *voter))
        };
        let mut ranked: Vec<_> = voters.iter().filter_map(rank).collect();
        ranked.sort_unstable();
        let needed = ranked.get(..voters.len().div_ceil(2))?;
        Some(needed.iter().map(|(_, voter)| *voter).collect())
    }

    fn is_spare(&self, follower: u64) -> bool {
        self.chosen
            .as_ref()
            .is_some_and(|chosen| !chosen.contains(&follower))
    }
}

/// Whether more entries may be waiting than the message has room for.
pub(super) fn is_full(append: &Append) -> bool {
    append.entries.len() as u64 >= crate::config::MAX_PAYLOAD_ENTRIES
}

/// The voters beside this server. `None` during a change of members, or if this server has no vote.
fn other_voters(servers: &Servers) -> Option<Vec<u64>> {
    let servers = servers.borrow_watched();
    let [voters] = servers
        .membership_config
        .membership()
        .get_joint_config()
        .as_slice()
    else {
        return None;
    };
    let others = voters.iter().copied().filter(|id| *id != servers.id);
    voters.contains(&servers.id).then(|| others.collect())
}

#[cfg(test)]
mod tests;
