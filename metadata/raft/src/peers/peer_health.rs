//! Watches the other servers, and acts on what it finds.
//!
//! ```text
//! every second   the leader asks each server for its condition; the others ask the voters, while somebody leads
//! unfit          the leader hands over to a voter that is fit (`fitness.rs`)
//! resting        this server stands for election only if its log stands still (`fitness/own_standing.rs`)
//! no room        on most voters' disks --> this server refuses proposals, before logs grow that nobody can commit
//! far behind     --> the leader notes its progress (`catch_up.rs`), and keeps the layers that it needs next
//! lost state     --> the leader sends its snapshot
//! lost log       --> the leader makes a new snapshot, and sends it with its vote
//! no leader      for ten seconds --> a server asks the others anyway, and logs why they do not answer
//! ```
//!
//! The way to a handover never waits for this server's disk.

use crate::fitness::own_standing::OwnStanding;
use crate::fitness::{PeerHealth, UnfitReason, VoterHealth, close};
use crate::network::{LogRestart, LostData, PeerLink, PeerLinks, ServerCondition, read_index};
use crate::peers::catch_up::{CatchUp, Position};
use crate::peers::members::{best_successor, current_members};
use crate::state_machine::RaftHandle;
use crate::state_machine::snapshot_schedule::take_snapshot;
use crate::storage::disk_space::DiskSpace;
use crate::storage::snapshot::SnapshotStore;
use crate::time::WallClock;
use crate::type_config::{StoredVote, TypeConfig};
use messages::trouble::Vitals;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};
use types::NodeId;
use types::background::essential;

/// How often a server asks the others.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a server may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long it may take to make a snapshot. The next attempt goes on waiting for it.
const RESTORED_WITHIN: Duration = Duration::from_secs(600);
/// A leader adds an entry every second. A log that has not grown for this long has none that works.
const STANDS_STILL_AFTER: Duration = Duration::from_secs(4);
/// How long there may be no leader before it is logged, and how long until it is logged again.
const LEADERLESS: Duration = Duration::from_secs(10);
const TOLD_AGAIN: Duration = Duration::from_secs(60);
/// How long to wait after a handover that failed.
const PAUSE: Duration = Duration::from_secs(5);

type OpenraftState = openraft::RaftState<TypeConfig>;
/// A server with its condition, and how many milliseconds its clock is ahead. Or with why it does not answer.
type PeerAnswer = (u64, Result<(ServerCondition, i64), String>);

pub(crate) struct PeerMonitor {
    id: u64,
    raft: RaftHandle,
    links: PeerLinks,
    snapshots: Arc<SnapshotStore>,
    room: Arc<DiskSpace>,
    pub(crate) wall_clock: WallClock,
    pub(crate) own: Arc<OwnStanding>,
    /// The servers that have answered, including this one, and when they were asked.
    known: Mutex<(BTreeMap<u64, PeerHealth>, Instant)>,
    most_are_full: AtomicBool,
    /// Of each member that has answered, while this server leads.
    catch_ups: Mutex<BTreeMap<u64, CatchUp>>,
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
        own: Arc<OwnStanding>,
    ) -> Self {
        Self {
            id,
            raft,
            links,
            snapshots,
            room,
            wall_clock,
            own,
            known: Mutex::new((BTreeMap::new(), Instant::now())),
            most_are_full: AtomicBool::new(false),
            catch_ups: Mutex::default(),
            restored: Mutex::default(),
        }
    }

    pub(crate) fn known(&self, id: u64) -> Option<PeerHealth> {
        self.held().0.get(&id).cloned()
    }

    /// Of each server that has answered the last question, and when that was asked.
    pub(crate) fn vitals(&self) -> (Vec<(NodeId, Vitals)>, Instant) {
        let (known, asked) = &*self.held();
        let vitals = |one: &PeerHealth| one.standing.clone().unwrap_or_default().vitals;
        let all = known
            .iter()
            .map(|(id, one)| (NodeId::new(*id), vitals(one)));
        (all.collect(), *asked)
    }

    /// Whether this leader knows that most disks are almost full.
    pub(crate) fn most_are_full(&self) -> bool {
        self.most_are_full.load(Ordering::Relaxed)
    }

    /// Whether a member has answered this leader's last question, and makes progress with what it lacks.
    pub(crate) fn is_catching_up(&self, id: u64) -> bool {
        let answers = self.held().0.contains_key(&id);
        answers && (self.catch_ups.lock().get(&id)).is_some_and(CatchUp::is_under_way)
    }

    pub(crate) fn link_to(&self, id: u64, address: &str) -> PeerLink {
        self.links.to(id, address)
    }

    pub(crate) fn take_restored(&self) -> BTreeSet<u64> {
        std::mem::take(&mut self.restored.lock())
    }

    fn held(&self) -> MutexGuard<'_, (BTreeMap<u64, PeerHealth>, Instant)> {
        self.known.lock()
    }

    /// Runs until its owner ends it.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut interval = tokio::time::interval(POLL_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut restoring = JoinSet::new();
        let mut not_before = Instant::now();
        let mut complain_at = Instant::now() + LEADERLESS;
        let mut grown = (self.last_entry(), Instant::now());
        let mut reported = Vec::new();
        loop {
            interval.tick().await;
            while restoring.try_join_next().is_some() {}
            if self.hears_a_leader() {
                complain_at = Instant::now() + LEADERLESS;
            } else if Instant::now() >= complain_at {
                self.log_unreachable_peers().await;
                complain_at = Instant::now() + TOLD_AGAIN;
            }
            if self.last_entry() != grown.0 {
                grown = (self.last_entry(), Instant::now());
            }
            let (leads, is_led) = (
                self.raft.is_leader(),
                grown.1.elapsed() < STANDS_STILL_AFTER,
            );
            let (mut members, voters) = current_members(&self.raft);
            // A server that waits for what it has lost takes a question for the sign of a leader.
            members.retain(|id, _| leads || is_led && voters.contains(id));
            let lost = self.look(members, &voters).await;
            let may_stand = !is_led || !self.own.standing().resting;
            if may_stand != self.raft.runtime_config().is_elect_enabled() {
                self.raft.runtime_config().elect(may_stand);
            }
            if !leads {
                // Another leader reports them now.
                report_health(
                    std::mem::take(&mut reported)
                        .iter()
                        .map(|id| (id, &PeerHealth::WELL)),
                );
                self.most_are_full.store(false, Ordering::Relaxed);
                continue;
            }
            if Instant::now() >= not_before && self.give_way_if_unfit(&voters).await {
                not_before = Instant::now() + PAUSE;
            }
            reported = self.report(&voters);
            if restoring.is_empty()
                && let Some((peer, address, lost)) = lost
            {
                restoring.spawn(essential(
                    "restore of a peer",
                    Arc::clone(&self).restore(peer, address, lost),
                ));
            }
        }
    }

    /// Asks these servers, and judges this one beside them. Returns one that has lost data, with its address and what it has
    /// lost.
    async fn look(
        &self,
        members: BTreeMap<u64, String>,
        voters: &BTreeSet<u64>,
    ) -> Option<(u64, String, LostData)> {
        let (mut known, mut lost, began) = (BTreeMap::new(), None, Instant::now());
        let answers = self.ask(members.clone()).await;
        self.note_catch_ups(&answers);
        for (id, asked) in answers {
            let Ok((condition, wall_ms)) = asked else {
                continue;
            };
            if let Some(what) = condition.lost() {
                lost = Some((id, members[&id].clone(), what));
            }
            let ServerCondition {
                room,
                row_cache,
                standing,
                ..
            } = condition;
            known.insert(
                id,
                PeerHealth {
                    room,
                    wall_ms,
                    row_cache,
                    standing,
                },
            );
        }
        let links = Vitals {
            complaints: members
                .keys()
                .filter_map(|id| self.links.complaint(*id))
                .collect(),
            reached: known.keys().copied().map(NodeId::new).collect(),
            jobs: Vec::new(),
            failed_lookups: rpc::failed_lookups(),
        };
        let volumes = voters.iter().filter_map(|id| known.get(id)?.volume_time());
        self.own.look(links, volumes.min()).await;
        let room = self
            .room
            .fits_proposals_unless_hung(self.own.waiting())
            .await;
        let standing = Some(self.own.standing());
        known.insert(
            self.id,
            PeerHealth {
                room,
                standing,
                ..PeerHealth::WELL
            },
        );
        if (VoterHealth {
            voters,
            known: &known,
        })
        .lasting_symptom(self.id)
        .is_some()
        {
            self.own.note_unsound();
        }
        *self.held() = (known, began);
        lost
    }

    fn note_catch_ups(&self, answers: &[PeerAnswer]) {
        let own = self.raft.metrics().borrow_watched().last_applied;
        let (leads, is_held_up) = (self.raft.is_leader(), self.snapshots.take_merge_progress());
        let mut all = self.catch_ups.lock();
        all.retain(|id, _| leads && answers.iter().any(|(asked, _)| asked == id));
        for (id, answer) in answers.iter().filter(|_| leads) {
            let Ok((condition, _)) = answer else { continue };
            let applied = condition.applied.unwrap_or(0);
            let now = Position {
                snapshot_steps: condition.snapshot_steps,
                applied,
                lag: own.map_or(0, |at| at.index).saturating_sub(applied),
            };
            let catch_up = all.entry(*id).or_insert_with(|| CatchUp::new(now));
            catch_up.note(now, is_held_up);
        }
        let is_followed = all.values().any(CatchUp::is_under_way);
        (self.snapshots.is_followed).store(is_followed, Ordering::Relaxed);
    }

    /// What only a leader reports. Returns the servers that it has reported on.
    fn report(&self, voters: &BTreeSet<u64>) -> Vec<u64> {
        let known = &self.held().0.clone();
        let full = VoterHealth { voters, known }.most_are_full();
        if full != self.most_are_full.swap(full, Ordering::Relaxed) {
            tracing::error!(full, "most metadata disks are almost full, or no longer");
        }
        report_health(known.iter());
        known.keys().copied().collect()
    }

    fn last_entry(&self) -> Option<u64> {
        self.raft.metrics().borrow_watched().last_log_index
    }

    /// Asks the others for their conditions.
    async fn ask(&self, members: BTreeMap<u64, String>) -> Vec<PeerAnswer> {
        let others = members.into_iter().filter(|(id, _)| *id != self.id);
        let asked = others.map(|(id, address)| async move {
            let link = self.links.to(id, &address);
            let condition = link.condition(ANSWER_TIMEOUT).await;
            let now = self.wall_clock.now().0;
            (
                id,
                condition.map(|told| {
                    let ahead = difference(told.wall.0, now);
                    (told, ahead)
                }),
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

    /// Hands leadership to a fit voter if this server is unfit. Returns whether it has tried.
    async fn give_way_if_unfit(&self, voters: &BTreeSet<u64>) -> bool {
        let known = &self.held().0.clone();
        let volume_time = self.own.volume_time().unwrap_or_default();
        let Some((why, heirs)) = (VoterHealth { voters, known }).successors(self.id, volume_time)
        else {
            return false;
        };
        let heir = best_successor(&self.raft.metrics().borrow_watched(), heirs.into_iter());
        let Some(heir) = heir else { return false };
        if let UnfitReason::Unsound(_) = why {
            self.own
                .note_gave_way(self.raft.metrics().borrow_watched().current_term);
        }
        // A Raft that waits for the disk takes no orders. It sends no heartbeats either, so the others elect a leader.
        let asked =
            tokio::time::timeout(ANSWER_TIMEOUT, self.raft.trigger().transfer_leader(heir)).await;
        // Only now, since the process's own log may lie on the volume that hangs.
        tracing::error!(?why, heir, "this server is unfit to lead, and hands over");
        if !matches!(asked, Ok(Ok(()))) {
            tracing::warn!("leadership was not handed over");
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
                self.restored.lock().insert(peer);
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
        link.restore(&file, anew).await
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

fn report_health<'k>(known: impl Iterator<Item = (&'k u64, &'k PeerHealth)>) {
    for (id, one) in known {
        let server = id.to_string();
        let full = u8::from(one.is_full());
        metrics::gauge!("strongroom_metadata_disk_full", "server" => server.clone()).set(full);
        metrics::gauge!("strongroom_metadata_wall_clock_ahead_seconds", "server" => server)
            .set(one.wall_ms as f64 / 1000.0);
    }
}
