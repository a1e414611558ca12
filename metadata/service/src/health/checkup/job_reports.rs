//! The leader collects the records of all servers' jobs.
//!
//! An error may name a file or an address, so only operators get its text. The checkup has only a failing job's name.

use crate::health::Health;
use futures::future::join_all;
use messages::admin::{MetadataMember, ServerRole};
use messages::jobs::{JobRecord, ServerJobs};
use messages::metadata::MetadataError;
use metadata_core::peer_calls::JOBS_PATH;
use metadata_raft::RaftNode;
use metadata_state::store::Store;
use metadata_state::tables::NODES;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use types::{NodeId, codec};

/// Servers report each second.
const FRESH_FOR: Duration = Duration::from_secs(6);
/// How long a metadata server may take.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Of one report.
const MAX_JOBS: usize = 64;

/// What storage servers and gateways have last reported.
#[derive(Debug, Default)]
pub(crate) struct JobReports(BTreeMap<(NodeId, ServerRole), (Instant, Vec<JobRecord>)>);

/// `None`: not known.
type KnownJobs = BTreeMap<(NodeId, ServerRole), Option<Vec<JobRecord>>>;

impl JobReports {
    pub(super) fn hear(
        &mut self,
        server: NodeId,
        role: ServerRole,
        jobs: &[JobRecord],
        now: Instant,
    ) {
        let jobs = jobs.iter().take(MAX_JOBS).cloned().map(JobRecord::bounded);
        self.0.insert((server, role), (now, jobs.collect()));
    }

    fn known(&self, now: Instant) -> KnownJobs {
        let fresh = |at: Instant, jobs: &[JobRecord]| {
            (now < at + FRESH_FOR && !jobs.is_empty()).then(|| jobs.to_vec())
        };
        self.0
            .iter()
            .map(|(of, (at, jobs))| (*of, fresh(*at, jobs)))
            .collect()
    }
}

impl Health {
    /// Every server is listed, also if nothing is known of its jobs.
    pub(crate) async fn jobs_of_cluster(&self) -> Result<Vec<ServerJobs>, MetadataError> {
        let read = |store: &Store| {
            NODES
                .entries(store, &[])
                .collect::<Result<BTreeMap<_, _>, _>>()
        };
        let servers = self.core.read(read).await?;
        let mut known = self.heard.lock().jobs.known(Instant::now());
        for (server, row) in &servers {
            if let Some(role @ (ServerRole::Storage | ServerRole::Gateway)) = row.role {
                known.entry((*server, role)).or_default();
            }
        }
        known.retain(|(server, _), _| servers.get(server).is_none_or(|row| row.removed.is_none()));
        if let Some(node) = self.core.raft_node() {
            let members = node.members();
            let answers = join_all(
                members
                    .iter()
                    .map(|member| self.jobs_of_member(node, member)),
            )
            .await;
            known.extend(
                members
                    .iter()
                    .map(|member| (member.node, ServerRole::Metadata))
                    .zip(answers),
            );
        }
        let listed =
            known
                .into_iter()
                .map(|((server, role), jobs)| ServerJobs { server, role, jobs });
        Ok(listed.collect())
    }

    async fn jobs_of_member(
        &self,
        node: &RaftNode,
        member: &MetadataMember,
    ) -> Option<Vec<JobRecord>> {
        if member.node == node.id() {
            return Some(self.core.jobs.records());
        }
        let peer = node.channel_to(member.node, &member.address)?;
        let answer = peer.call(JOBS_PATH, codec::encode(&()), TIMEOUT).await;
        codec::decode(&answer.ok()?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::jobs::{JobState, MAX_TEXT_BYTES};

    /// A server cannot fill the leader's memory, and what it said before it went silent is not shown as current.
    #[test]
    fn reports_are_bounded_and_expire() {
        let job = JobRecord {
            name: "x".repeat(9000),
            state: JobState::Idle,
            seconds: 0,
            note: None,
            failures: 0,
            last_error: None,
        };
        let (mut reports, now) = (JobReports::default(), Instant::now());
        let of = (NodeId::new(4), ServerRole::Storage);
        reports.hear(of.0, of.1, &vec![job; 1000], now);
        let jobs = reports.known(now)[&of].clone().unwrap();
        assert_eq!((jobs.len(), jobs[0].name.len()), (MAX_JOBS, MAX_TEXT_BYTES));
        assert_eq!(reports.known(now + FRESH_FOR)[&of], None);
    }
}
