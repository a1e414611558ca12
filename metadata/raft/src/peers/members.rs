//! Who the members are, and how far each is behind its leader.

use crate::state_machine::RaftHandle;
use crate::type_config::{Membership, TypeConfig};
use openraft::RaftMetrics;
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};

/// A learner votes once it lacks at most this many entries: a second of a busy cluster.
pub(crate) const MAX_LAG_TO_VOTE: u64 = 1000;

/// The members as a server knows them, committed or not: their addresses, and which of them vote.
pub(crate) fn current_members(raft: &RaftHandle) -> (BTreeMap<u64, String>, BTreeSet<u64>) {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let membership = metrics.membership_config.membership();
    (addresses(membership), membership.voter_ids().collect())
}

pub(crate) fn addresses(membership: &Membership) -> BTreeMap<u64, String> {
    let nodes = membership.nodes();
    nodes.map(|(id, node)| (*id, node.addr.clone())).collect()
}

/// The candidate that is least behind. A server that is far behind cannot win an election, so nobody would lead after a
/// handover to it.
pub(crate) fn best_successor(
    metrics: &RaftMetrics<TypeConfig>,
    among: impl Iterator<Item = u64>,
) -> Option<u64> {
    let close = among.map(|id| (entries_behind(metrics, id), id));
    let close = close.filter(|(behind, _)| *behind <= MAX_LAG_TO_VOTE);
    close.min().map(|(_, id)| id)
}

/// How many entries a server lacks, as far as its leader knows.
pub(crate) fn entries_behind(metrics: &RaftMetrics<TypeConfig>, id: u64) -> u64 {
    let last = metrics.last_log_index.map_or(0, |index| index + 1);
    let replication = metrics.replication.as_ref();
    let matched = replication.and_then(|all| *all.get(&id)?);
    last - matched.map_or(0, |at| at.index + 1).min(last)
}
