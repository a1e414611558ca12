//! The health of the other servers, as the leader knows it, and whether the leader itself is fit to lead.
//!
//! ```text
//! every second   the leader asks each server for its condition: room on its disk, wall clock
//! unfit          the leader's disk is almost full, or its clock differs from most others
//!                --> it hands over to a voter without these problems
//! no room        on most voters' disks --> this server refuses proposals, before logs grow that nobody can commit
//! lost state     --> the leader sends its snapshot
//! lost log       --> the leader makes a new snapshot, and sends it with its vote
//! no leader      for ten seconds --> a server asks the others anyway, and logs why they do not answer
//! ```
//!
//! Cluster time is made of ticks, so no wall clock changes it. But the leader's clock sets the time of an object, the
//! day of its expiry, the end of a retention and the lifetime of a certificate. A server alone cannot know that its
//! clock is wrong. So the leader compares clocks, and the majority is right. A voter that does not answer counts against
//! the majority.

use crate::network::{
    LogRestart, LostData, PeerLink, PeerLinks, RaftHandle, ServerCondition, read_index,
};
use crate::peers::members::{best_successor, current_members};
use crate::state_machine::snapshot_schedule::take_snapshot;
use crate::storage::disk_space::DiskSpace;
use crate::storage::snapshot::SnapshotStore;
use crate::time::WallClock;
use crate::type_config::{StoredVote, TypeConfig};
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};
use types::background::essential;

/// How often the leader asks the others.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a server may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long it may take to make and send a snapshot.
const RESTORED_WITHIN: Duration = Duration::from_secs(600);
/// Wall clocks that differ by at most this much count as equal.
const MAX_CLOCK_SKEW_MS: u64 = 10_000;
/// How long there may be no leader before it is logged, and how long until it is logged again.
const LEADERLESS: Duration = Duration::from_secs(10);
const TOLD_AGAIN: Duration = Duration::from_secs(60);
/// How long to wait after a handover that failed.
const PAUSE: Duration = Duration::from_secs(5);

type OpenraftState = openraft::RaftState<TypeConfig>;

/// What is known about a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeerHealth {
    /// Whether its disk has room for proposals.
    pub(crate) room: bool,
    /// How many milliseconds its wall clock is ahead of the asking server's.
    pub(crate) wall_ms: i64,
    pub(crate) row_cache: Option<types::wire::row_cache::RowCacheState>,
}

impl PeerHealth {
    const WELL: Self = Self {
        room: true,
        wall_ms: 0,
        row_cache: None,
    };
}

/// Why a leader should hand over if another server can lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnfitReason {
    /// Its disk is almost full.
    Full,
    /// Its wall clock differs from most others.
    Clock,
}

/// Whether two wall clocks count as equal.
fn close(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= MAX_CLOCK_SKEW_MS
}

/// What is known about the voters, including the leader.
struct VoterHealth<'a> {
    voters: &'a BTreeSet<u64>,
    known: &'a BTreeMap<u64, PeerHealth>,
}

impl VoterHealth<'_> {
    fn of(&self) -> impl Iterator<Item = (u64, PeerHealth)> {
        let known = |voter: &u64| Some((*voter, *self.known.get(voter)?));
        self.voters.iter().filter_map(known)
    }

    /// Whether most clocks agree with this one.
    fn is_right(&self, wall_ms: i64) -> bool {
        let alike = self.of().filter(|(_, one)| close(one.wall_ms, wall_ms));
        alike.count() > self.voters.len() / 2
    }

    /// The voters that are fit to lead.
    fn fit(&self) -> BTreeSet<u64> {
        let fit = |one: &PeerHealth| one.room && self.is_right(one.wall_ms);
        let fit = self.of().filter(|(_, one)| fit(one));
        fit.map(|(id, _)| id).collect()
    }

    /// Why a server is unfit. `None` if no other voter is fit.
    fn unfit(&self, id: u64) -> Option<UnfitReason> {
        let own = self.known.get(&id)?;
        if self.fit().is_empty() {
            None
        } else if !own.room {
            Some(UnfitReason::Full)
        } else if !self.is_right(own.wall_ms) {
            Some(UnfitReason::Clock)
        } else {
            None
        }
    }

    /// Whether most disks are almost full.
    fn most_are_full(&self) -> bool {
        let full = self.of().filter(|(_, one)| !one.room).count();
        self.voters.len() - full <= self.voters.len() / 2
    }
}

/// Watches the other servers while this one leads.
pub(crate) struct PeerMonitor {
    id: u64,
    raft: RaftHandle,
    links: PeerLinks,
    snapshots: Arc<SnapshotStore>,
    room: Arc<DiskSpace>,
    pub(crate) wall_clock: WallClock,
    /// All servers, including this one. Empty while another server leads.
    known: Mutex<BTreeMap<u64, PeerHealth>>,
    most_are_full: AtomicBool,
    /// The servers that were sent what they had lost, until the log of events has taken them.
    restored: Mutex<BTreeSet<u64>>,
}

impl PeerMonitor {
    pub(crate) fn new(
        id: u64,
        raft: RaftHandle,
        links: PeerLinks,
        snapshots: Arc<SnapshotStore>,
        room: Arc<DiskSpace>,
        wall_clock: WallClock,
    ) -> Self {
        Self {
            id,
            raft,
            links,
            snapshots,
            room,
            wall_clock,
            known: Mutex::default(),
            most_are_full: AtomicBool::new(false),
            restored: Mutex::default(),
        }
    }

    /// What this leader knows about a server.
    pub(crate) fn known(&self, id: u64) -> Option<PeerHealth> {
        self.held().get(&id).copied()
    }

    /// Whether this leader knows that most disks are almost full.
    pub(crate) fn most_are_full(&self) -> bool {
        self.most_are_full.load(Ordering::Relaxed)
    }

    pub(super) fn link_to(&self, id: u64, address: &str) -> PeerLink {
        self.links.to(id, address)
    }

    pub(super) fn take_restored(&self) -> BTreeSet<u64> {
        std::mem::take(&mut self.restored.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<u64, PeerHealth>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs until its owner ends it.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut interval = tokio::time::interval(POLL_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut restoring = JoinSet::new();
        let mut not_before = Instant::now();
        let mut complain_at = Instant::now() + LEADERLESS;
        loop {
            interval.tick().await;
            while restoring.try_join_next().is_some() {}
            if self.hears_a_leader() {
                complain_at = Instant::now() + LEADERLESS;
            } else if Instant::now() >= complain_at {
                self.log_unreachable_peers().await;
                complain_at = Instant::now() + TOLD_AGAIN;
            }
            if !self.raft.is_leader() {
                let known = std::mem::take(&mut *self.held());
                // Another leader reports them now.
                report_health(known.keys().map(|id| (*id, PeerHealth::WELL)));
                self.most_are_full.store(false, Ordering::Relaxed);
                continue;
            }
            let lost = self.ask_all_peers().await;
            if restoring.is_empty()
                && let Some((peer, address, lost)) = lost
            {
                restoring.spawn(essential(
                    "restore of a peer",
                    Arc::clone(&self).restore(peer, address, lost),
                ));
            }
            if Instant::now() >= not_before && self.yield_leadership_if_unfit().await {
                not_before = Instant::now() + PAUSE;
            }
        }
    }

    /// Asks all servers. Returns one that has lost data, with its address and what it has lost.
    async fn ask_all_peers(&self) -> Option<(u64, String, LostData)> {
        let (members, voters) = current_members(&self.raft);
        let mut lost = None;
        let mut known = BTreeMap::new();
        let room = self.room.fits_proposals().await;
        known.insert(
            self.id,
            PeerHealth {
                room,
                ..PeerHealth::WELL
            },
        );
        for (id, asked) in self.ask(members.clone()).await {
            let Ok((condition, wall_ms)) = asked else {
                continue;
            };
            let (room, row_cache) = (condition.room, condition.row_cache);
            known.insert(
                id,
                PeerHealth {
                    room,
                    wall_ms,
                    row_cache,
                },
            );
            if let Some(what) = condition.lost() {
                let address = members.get(&id).cloned();
                lost = Some((id, address.unwrap_or_default(), what));
            }
        }
        let judged = VoterHealth {
            voters: &voters,
            known: &known,
        };
        let full = judged.most_are_full();
        if full != self.most_are_full.swap(full, Ordering::Relaxed) {
            tracing::error!(full, "most metadata disks are almost full, or no longer");
        }
        report_health(known.iter().map(|(id, one)| (*id, *one)));
        *self.held() = known;
        lost
    }

    /// The conditions of the others, and how many milliseconds their clocks are ahead. Or why they do not answer.
    async fn ask(
        &self,
        members: BTreeMap<u64, String>,
    ) -> Vec<(u64, Result<(ServerCondition, i64), String>)> {
        let others = members.into_iter().filter(|(id, _)| *id != self.id);
        let asked = others.map(|(id, address)| async move {
            let link = self.links.to(id, &address);
            let condition = link.condition(ANSWER_TIMEOUT).await;
            let now = self.wall_clock.now().0;
            (
                id,
                condition.map(|told| (told, difference(told.wall.0, now))),
            )
        });
        futures::future::join_all(asked).await
    }

    fn hears_a_leader(&self) -> bool {
        let metrics = self.raft.metrics();
        metrics.borrow_watched().current_leader.is_some()
    }

    /// Logs why the others do not answer, for the operator who looks for the reason.
    async fn log_unreachable_peers(&self) {
        let (members, _) = current_members(&self.raft);
        if members.is_empty() {
            return;
        }
        for (peer, asked) in self.ask(members).await {
            let answer = asked.err().unwrap_or_else(|| "it answers".to_owned());
            tracing::error!(peer, answer, "nobody leads, as far as this server hears");
        }
    }

    /// Hands leadership to a fit voter if this server is unfit. Returns whether it did.
    async fn yield_leadership_if_unfit(&self) -> bool {
        let (_, voters) = current_members(&self.raft);
        let known = self.held().clone();
        let judged = VoterHealth {
            voters: &voters,
            known: &known,
        };
        let Some(why) = judged.unfit(self.id) else {
            return false;
        };
        let heir = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            best_successor(&metrics, judged.fit().into_iter())
        };
        let Some(heir) = heir else { return false };
        tracing::error!(?why, heir, "this server is unfit to lead, and hands over");
        if let Err(error) = self.raft.trigger().transfer_leader(heir).await {
            tracing::warn!(%error, "leadership was not handed over");
        }
        true
    }

    /// Whether the other voters' wall clocks confirm this server's: at least one agrees, and no more disagree than
    /// agree. Without other voters it counts as confirmed.
    pub(crate) async fn wall_is_confirmed(&self) -> bool {
        let (mut members, voters) = current_members(&self.raft);
        members.retain(|id, _| voters.contains(id));
        if members.keys().all(|id| *id == self.id) {
            return true;
        }
        let told = self.ask(members).await.into_iter();
        let told: Vec<i64> = told.filter_map(|(_, asked)| Some(asked.ok()?.1)).collect();
        let agree = told.iter().filter(|off| close(**off, 0)).count();
        agree > 0 && agree * 2 >= told.len()
    }

    /// Sends a peer what it has lost.
    async fn restore(self: Arc<Self>, peer: u64, address: String, lost: LostData) {
        match self.restored(peer, &address, lost).await {
            Ok(()) => {
                tracing::warn!(peer, ?lost, "a server was sent what it had lost");
                self.restored
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .insert(peer);
            }
            Err(error) => tracing::warn!(peer, ?lost, error, "a server's state was not restored"),
        }
    }

    async fn restored(&self, peer: u64, address: &str, lost: LostData) -> Result<(), String> {
        let needs = match lost {
            LostData::State { needs } => needs,
            LostData::All { .. } => self.next_entry().await?,
        };
        let reaches = async || {
            let current = self.snapshots.current().await?;
            (current.label.applied?.index >= needs).then_some(current)
        };
        let file = match reaches().await {
            Some(file) => file,
            None => {
                let made =
                    take_snapshot(&self.raft, &self.snapshots, &self.room, RESTORED_WITHIN).await;
                made.map_err(|error| error.to_string())?;
                let made = reaches().await;
                made.ok_or_else(|| format!("it needs entry {needs}, which is not committed yet"))?
            }
        };
        let anew = match lost {
            LostData::State { .. } => None,
            LostData::All { wait } => {
                let vote = self.confirmed_vote().await?;
                Some(LogRestart { wait, vote })
            }
        };
        let link = self.links.to(peer, address);
        link.restore(&file, anew, RESTORED_WITHIN).await
    }

    /// Waits until the next proposed entry is committed, and returns its index.
    async fn next_entry(&self) -> Result<u64, String> {
        // Raft is asked directly, because metrics may be a moment old.
        let last = |state: &OpenraftState| state.log_ids.last().map(|last| last.index);
        let last = self.raft.with_raft_state(last).await;
        let last = last.map_err(|error| error.to_string())?;
        let next = last.map_or(0, |last| last + 1);
        let applied = self.raft.wait(Some(RESTORED_WITHIN));
        let applied = applied.applied_index_at_least(Some(next), "a lost log");
        applied.await.map_err(|error| error.to_string())?;
        Ok(next)
    }

    /// The vote by which this server leads. A quorum has just confirmed it.
    async fn confirmed_vote(&self) -> Result<StoredVote, String> {
        let vote = async || {
            let vote = |state: &OpenraftState| StoredVote::from(state.vote_ref());
            let vote = self.raft.with_raft_state(vote).await;
            vote.map_err(|error| error.to_string())
        };
        let before = vote().await?;
        let confirmed = read_index(&self.raft).await;
        confirmed.map_err(|error| error.to_string())?;
        match vote().await? {
            after if after == before => Ok(after),
            _ => Err("another server leads by now".to_owned()),
        }
    }
}

fn difference(one: u64, other: u64) -> i64 {
    let size = i64::try_from(one.abs_diff(other)).unwrap_or(i64::MAX);
    if one < other { -size } else { size }
}

fn report_health(known: impl Iterator<Item = (u64, PeerHealth)>) {
    for (id, one) in known {
        let server = id.to_string();
        let full = if one.room { 0.0 } else { 1.0 };
        metrics::gauge!("strongroom_metadata_disk_full", "server" => server.clone()).set(full);
        metrics::gauge!("strongroom_metadata_wall_clock_ahead_seconds", "server" => server)
            .set(one.wall_ms as f64 / 1000.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEARS: i64 = 14 * 365 * 24 * 3_600_000;

    fn known(all: &[(u64, bool, i64)]) -> BTreeMap<u64, PeerHealth> {
        let one = |&(id, room, wall_ms): &(u64, bool, i64)| {
            (
                id,
                PeerHealth {
                    room,
                    wall_ms,
                    row_cache: None,
                },
            )
        };
        all.iter().map(one).collect()
    }

    /// A leader hands over when its disk is full or its clock is wrong, and only to a voter without these problems. A
    /// clock is wrong if most others disagree with it, and never because of a single server.
    #[test]
    fn who_gives_way_to_whom() {
        let voters = BTreeSet::from([1, 2, 3]);
        // Server 1 leads.
        for (told, unfit, fit) in [
            (
                vec![(1, true, 0), (2, true, 5), (3, true, -900)],
                None,
                vec![1, 2, 3],
            ),
            (
                vec![(1, false, 0), (2, true, 0), (3, false, 0)],
                Some(UnfitReason::Full),
                vec![2],
            ),
            (
                vec![(1, false, 0), (2, false, 0), (3, false, 0)],
                None,
                vec![],
            ),
            (
                vec![(1, true, 0), (2, true, -YEARS), (3, true, -YEARS)],
                Some(UnfitReason::Clock),
                vec![2, 3],
            ),
            (
                vec![(1, true, 0), (2, true, YEARS), (3, true, 0)],
                None,
                vec![1, 3],
            ),
            // Two clocks that differ: either may be wrong.
            (vec![(1, true, 0), (2, true, YEARS)], None, vec![]),
            (
                vec![(1, true, 0), (2, true, YEARS), (3, true, -YEARS)],
                None,
                vec![],
            ),
            // The voter with the right clock is full.
            (
                vec![(1, true, 0), (2, false, -YEARS), (3, true, -YEARS)],
                Some(UnfitReason::Clock),
                vec![3],
            ),
            (vec![(1, true, 0)], None, vec![]),
        ] {
            let known = known(&told);
            let judged = VoterHealth {
                voters: &voters,
                known: &known,
            };
            assert_eq!(judged.unfit(1), unfit, "{told:?}");
            assert_eq!(judged.fit(), fit.into_iter().collect(), "{told:?}");
        }
    }

    /// Proposals are refused when most disks are full. A voter that has not answered counts as having room.
    #[test]
    fn when_most_are_full() {
        let voters = BTreeSet::from([1, 2, 3]);
        for (told, full) in [
            (vec![(1, true, 0), (2, false, 0), (3, true, 0)], false),
            (vec![(1, true, 0), (2, false, 0), (3, false, 0)], true),
            (vec![(1, true, 0), (2, false, 0)], false),
        ] {
            let known = known(&told);
            let judged = VoterHealth {
                voters: &voters,
                known: &known,
            };
            assert_eq!(judged.most_are_full(), full, "{told:?}");
        }
    }
}
