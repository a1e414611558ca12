//! Membership: adds and removes servers, one step at a time, and hands over leadership.
//!
//! ```text
//! joined --add--> learner: gets log and snapshot, does not vote
//!                    `--add again, once it has caught up--> voter
//!                    `--if its row says so, it stays a learner: a reader
//! voter  --remove--> gone; a leader hands over first
//! ```
//!
//! A change must not cost the quorum. So a server that is far behind does not vote yet, and a voter is removed only if
//! the remaining voters that answer are a majority. Raft makes one change at a time.

use crate::node::RaftNode;
use crate::peers::members::{
    MAX_LAG_TO_VOTE, addresses, best_successor, current_members, entries_behind,
};
use crate::proposer::{LEASE_POLL, awaits_lease};
use crate::time::millis;
use crate::type_config::TypeConfig;
use futures::future::BoxFuture;
use messages::admin::{AddMemberProgress, MetadataMember};
use metadata_state::store::StoreError;
use metadata_state::tables::NODES;
use openraft::async_runtime::instant::Instant;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{BasicNode, ChangeMembers, RaftMetrics};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{HostAddress, NodeId};

/// A server counts as reachable if it has answered the leader within this many election timeouts.
const REACHABLE_ELECTION_TIMEOUTS: u32 = 2;

/// Why the membership did not change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// The change would not be safe, or there is nothing to change.
    #[error("{0}")]
    Refused(String),
    /// Another server leads, or there is no quorum. The change may have been made nevertheless.
    #[error("{0}")]
    Unavailable(String),
}

impl RaftNode {
    /// The last committed membership that this server knows: the log entry that set it, and its members' addresses.
    pub fn membership(&self) -> (u64, BTreeMap<u64, String>) {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let known = &metrics.committed_membership_config;
        let version = known.log_id().map_or(0, |at| at.index);
        (version, addresses(known.membership()))
    }

    /// The members as this server sees them. Only a leader knows how far behind the others are.
    pub fn members(&self) -> Vec<MetadataMember> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let member = |(id, address)| {
            let own = id == self.id;
            let known = self.peers.known(id);
            MetadataMember {
                node: NodeId::new(id),
                address,
                voter: voters.contains(&id),
                reader: !voters.contains(&id) && self.is_reader(id).unwrap_or(false),
                leader: metrics.current_leader == Some(id),
                behind: if own { 0 } else { entries_behind(&metrics, id) },
                catching_up: self.peers.is_catching_up(id),
                silent_ms: if own {
                    Some(0)
                } else {
                    silent_for(&metrics, id).map(millis)
                },
                full: known.as_ref().is_some_and(|known| !known.room),
                clock_ahead_ms: known.as_ref().map_or(0, |known| known.wall_ms),
                row_cache: match own {
                    true => self.applied_rows().cache_state(),
                    false => known.and_then(|known| known.row_cache),
                },
                troubles: Vec::new(),
            }
        };
        addresses(membership).into_iter().map(member).collect()
    }

    /// Adds a server as a learner. Makes a learner that has caught up a voter, unless it is a reader.
    ///
    /// # Errors
    /// When this server does not lead, or another change is under way.
    pub fn add_member<'a>(
        &'a self,
        node: NodeId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<AddMemberProgress, MembershipError>> {
        Box::pin(async move {
            let id = node.get();
            if current_members(&self.raft).1.contains(&id) {
                return Ok(AddMemberProgress::Voter);
            }
            self.add_learner(node, address).await?;
            let behind = {
                let metrics = self.raft.metrics();
                let metrics = metrics.borrow_watched();
                let behind = entries_behind(&metrics, id);
                if !self.answers(&metrics, id) || behind > MAX_LAG_TO_VOTE {
                    return Ok(AddMemberProgress::Learning { behind });
                }
                behind
            };
            let is_reader = self.is_reader(id);
            if is_reader.map_err(|error| MembershipError::Unavailable(error.to_string()))? {
                return Ok(AddMemberProgress::Reader);
            }
            tracing::info!(%node, behind, "the metadata server has caught up, and votes from now on");
            let voter = ChangeMembers::AddVoterIds(BTreeSet::from([id]));
            self.change(voter, true).await?;
            Ok(AddMemberProgress::Voter)
        })
    }

    /// Has a server get log and snapshot, unless it is a member already.
    ///
    /// # Errors
    /// When this server does not lead, or another change is under way.
    pub fn add_learner<'a>(
        &'a self,
        node: NodeId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<(), MembershipError>> {
        Box::pin(async move {
            if !current_members(&self.raft).0.contains_key(&node.get()) {
                let learner = BTreeMap::from([(node.get(), BasicNode::new(address))]);
                self.change(ChangeMembers::AddNodes(learner), true).await?;
            }
            Ok(())
        })
    }

    /// Whether the applied rows say that a server only reads.
    fn is_reader(&self, id: u64) -> Result<bool, StoreError> {
        let row = NODES.get(&*self.store, &NodeId::new(id))?;
        Ok(row.is_some_and(|row| row.reader))
    }

    /// Removes a server. A leader cannot remove itself: it hands over, and the caller asks its successor.
    ///
    /// # Errors
    /// When it is the last voter, the remaining voters would have no quorum, or this server does not lead.
    pub fn remove_member(&self, node: NodeId) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            let id = node.get();
            let (members, voters) = current_members(&self.raft);
            if !members.contains_key(&id) {
                return Ok(());
            }
            if !voters.contains(&id) {
                let learner = ChangeMembers::RemoveNodes(BTreeSet::from([id]));
                return self.change(learner, false).await;
            }
            self.hear_from(&voters).await;
            self.quorum_without(id, &voters)?;
            if id == self.id {
                let next = self.transfer_leadership(None).await?;
                let text = format!("{node} has handed leadership to {next}: ask that server");
                return Err(MembershipError::Unavailable(text));
            }
            let voter = ChangeMembers::RemoveVoters(BTreeSet::from([id]));
            self.change(voter, false).await
        })
    }

    /// Records where members listen now. A wrong address cannot lead to another member, since TLS checks who answers.
    ///
    /// # Errors
    /// When this server does not lead, or another change is under way.
    pub fn set_addresses(
        &self,
        addresses: BTreeMap<NodeId, HostAddress>,
    ) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            let (members, _) = current_members(&self.raft);
            let moved: BTreeMap<u64, BasicNode> = addresses
                .into_iter()
                .map(|(node, address)| (node.get(), BasicNode::new(address)))
                .filter(|(id, node)| members.get(id).is_some_and(|known| *known != node.addr))
                .collect();
            if moved.is_empty() {
                return Ok(());
            }
            self.change(ChangeMembers::SetNodes(moved), true).await
        })
    }

    /// Makes a change, and stops waiting after `patience`. The change may still be made then.
    async fn change(
        &self,
        change: ChangeMembers<u64, BasicNode>,
        retain: bool,
    ) -> Result<(), MembershipError> {
        let changed = async {
            loop {
                match self.raft.change_membership(change.clone(), retain).await {
                    Err(RaftError::APIError(error)) if is_too_early(&error) => {
                        tokio::time::sleep(LEASE_POLL).await;
                    }
                    changed => return changed,
                }
            }
        };
        match tokio::time::timeout(self.patience, changed).await {
            Ok(changed) => changed.map(drop).map_err(failed),
            Err(_) => {
                let text = "no quorum answered in time";
                Err(MembershipError::Unavailable(text.to_owned()))
            }
        }
    }

    /// Hands leadership to a reachable voter: the requested one, or a sound one that is least behind. Returns the
    /// new leader.
    ///
    /// # Errors
    /// When this server does not lead, there is no such voter, or it does not take over in time.
    pub fn transfer_leadership(
        &self,
        to: Option<NodeId>,
    ) -> BoxFuture<'_, Result<NodeId, MembershipError>> {
        Box::pin(async move {
            let (_, voters) = current_members(&self.raft);
            let heir = {
                let metrics = self.raft.metrics();
                let metrics = metrics.borrow_watched();
                if metrics.current_leader != Some(self.id) {
                    let text = format!("{} does not lead", NodeId::new(self.id));
                    return Err(MembershipError::Unavailable(text));
                }
                if to == Some(NodeId::new(self.id)) {
                    return Ok(NodeId::new(self.id));
                }
                let there = voters.iter().copied().filter(|voter| {
                    *voter != self.id
                        && to.is_none_or(|to| to.get() == *voter)
                        && self.answers(&metrics, *voter)
                });
                let is_rested = |id: &u64| self.peers.known(*id).is_none_or(|it| !it.is_resting());
                best_successor(&metrics, there.clone().filter(is_rested))
                    .or_else(|| best_successor(&metrics, there))
            };
            let Some(heir) = heir else {
                let text = match to {
                    Some(to) => format!("{to} is no voter that answers and has caught up"),
                    None => "no other voter answers and has caught up".to_owned(),
                };
                return Err(MembershipError::Refused(text));
            };
            let asked = self.raft.trigger().transfer_leader(heir).await;
            asked.map_err(|error| MembershipError::Unavailable(error.to_string()))?;
            let moved = |metrics: &RaftMetrics<TypeConfig>| {
                metrics
                    .current_leader
                    .is_some_and(|leader| leader != self.id)
            };
            let waiting = self.raft.wait(Some(self.election * 3));
            let led = waiting.metrics(moved, "another leader").await;
            let led = led.map_err(|error| MembershipError::Unavailable(error.to_string()))?;
            let leader = led.current_leader.map(NodeId::new);
            leader.ok_or_else(|| MembershipError::Unavailable("nobody leads".to_owned()))
        })
    }

    /// Whether a server has answered this leader recently. This server itself counts as having answered.
    fn answers(&self, metrics: &RaftMetrics<TypeConfig>, id: u64) -> bool {
        id == self.id
            || silent_for(metrics, id)
                .is_some_and(|silent| silent < self.election * REACHABLE_ELECTION_TIMEOUTS)
    }

    /// Gives a new leader time for the first answers of these servers. Until then they would all count as silent.
    async fn hear_from(&self, servers: &BTreeSet<u64>) {
        let has_heard = |metrics: &RaftMetrics<TypeConfig>| {
            let is_known = |id: &u64| *id == self.id || silent_for(metrics, *id).is_some();
            metrics.heartbeat.is_none() || servers.iter().all(is_known)
        };
        let waiting = self.raft.wait(Some(self.election));
        // A server that is still silent then is away.
        drop(waiting.metrics(has_heard, "first answers").await);
    }

    /// Checks that the remaining voters have a quorum without one of them, judging by those that have answered
    /// recently.
    fn quorum_without(&self, gone: u64, voters: &BTreeSet<u64>) -> Result<(), MembershipError> {
        let stay: Vec<u64> = voters.iter().copied().filter(|id| *id != gone).collect();
        if stay.is_empty() {
            let text = "it is the last voter: add another first";
            return Err(MembershipError::Refused(text.to_owned()));
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let there = stay.iter().filter(|id| self.answers(&metrics, **id));
        let there = there.count();
        if there <= stay.len() / 2 {
            let text = format!(
                "of the {} voters that would be left {there} answer, which is no majority",
                stay.len()
            );
            return Err(MembershipError::Refused(text));
        }
        Ok(())
    }
}

/// How long a server has not answered its leader.
fn silent_for(metrics: &RaftMetrics<TypeConfig>, id: u64) -> Option<Duration> {
    let answered = metrics.heartbeat.as_ref()?.get(&id)?.as_ref()?;
    Some(answered.elapsed())
}

/// Whether this server leads, and accepts the change once a quorum has confirmed it and has stored its first entry.
fn is_too_early(error: &ClientWriteError<TypeConfig>) -> bool {
    use ChangeMembershipError::UncommittedLeaderLog;
    awaits_lease(error)
        || matches!(
            error,
            ClientWriteError::ChangeMembershipError(UncommittedLeaderLog(_))
        )
}

fn failed(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> MembershipError {
    match error {
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
            MembershipError::Refused(error.to_string())
        }
        error => MembershipError::Unavailable(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::type_config::LogPosition;

    /// The server that is least behind takes over, and never one that is far behind.
    #[test]
    fn who_is_far_behind_does_not_take_over() {
        let at = |index| LogPosition {
            term: 1,
            leader: 1,
            index,
        };
        let mut metrics = RaftMetrics::new_initial(1);
        metrics.last_log_index = Some(5000);
        let matched = [(1, 5000), (2, 4500), (3, 4900), (4, 3999)];
        let matched = matched.map(|(id, index)| (id, Some(at(index).into())));
        metrics.replication = Some(matched.into());
        let heir = |among: &[u64]| best_successor(&metrics, among.iter().copied());
        assert_eq!(heir(&[2, 3, 4]), Some(3));
        assert_eq!(heir(&[2, 4]), Some(2));
        assert_eq!(heir(&[4, 5]), None);
    }
}
