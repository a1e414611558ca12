//! Asks each member now whether it has applied what its leader has. A server that answers heartbeats may still be of
//! no use to a quorum.

use crate::node::RaftNode;
use disk::WriteTimer;
use futures::future::{BoxFuture, join_all};
use messages::admin::MetadataMember;
use messages::checkup::{ReplicaCheck, ReplicaProgress};
use messages::trouble::Vitals;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use types::NodeId;

/// Between two questions to a server that is behind. A commit reaches a sound follower within this time.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

impl RaftNode {
    /// The voters and readers, as this leader finds them. Each has `limit` to catch up.
    pub fn check_replicas(&self, limit: Duration) -> BoxFuture<'_, Vec<ReplicaCheck>> {
        Box::pin(async move {
            let wanted = self.status().applied.unwrap_or(0);
            let mut members = self.members();
            members.retain(|member| member.voter || member.reader);
            join_all(
                members
                    .iter()
                    .map(|member| self.check_replica(member, wanted, limit)),
            )
            .await
        })
    }

    /// What the members have last said about themselves and their links, this one included, and when they were asked.
    pub fn vitals(&self) -> (Vec<(NodeId, Vitals)>, Instant) {
        self.peers.vitals()
    }

    /// Calls wait for these writes, too. So this server is unfit to lead while they hang or are slow.
    pub fn depend_on(&self, writes: Arc<WriteTimer>) {
        self.peers.own.watch(writes);
    }

    /// The servers that this leader has sent what they had lost, since the last call.
    pub fn take_restored(&self) -> Vec<NodeId> {
        self.peers
            .take_restored()
            .into_iter()
            .map(NodeId::new)
            .collect()
    }

    async fn check_replica(
        &self,
        member: &MetadataMember,
        wanted: u64,
        limit: Duration,
    ) -> ReplicaCheck {
        let mut check = ReplicaCheck {
            node: member.node,
            voter: member.voter,
            leader: member.leader,
            full: member.full,
            trail_full: false,
            state: ReplicaProgress::Silent,
        };
        let id = member.node.get();
        if id == self.id {
            (check.full, check.state) = (
                !self
                    .room
                    .fits_proposals_unless_hung(self.peers.own.waiting())
                    .await,
                ReplicaProgress::Current,
            );
            check.trail_full = self.peers.own.standing().trail_full;
            return check;
        }
        let (link, deadline) = (
            self.peers.link_to(id, &member.address),
            Instant::now() + limit,
        );
        while let Ok(condition) = link
            .condition(deadline.saturating_duration_since(Instant::now()))
            .await
        {
            let applied = condition.applied.unwrap_or(0);
            check.full = !condition.room;
            check.trail_full = condition.standing.as_ref().is_some_and(|it| it.trail_full);
            check.state = match (condition.lost(), wanted.saturating_sub(applied)) {
                (Some(_), _) => ReplicaProgress::Restoring,
                (None, 0) => ReplicaProgress::Current,
                (None, lacking) => ReplicaProgress::Behind(lacking),
            };
            if !matches!(check.state, ReplicaProgress::Behind(_))
                || Instant::now() + POLL_INTERVAL >= deadline
            {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        check
    }
}
