//! Audits: checks that every server has the rows that the log defines.
//!
//! ```text
//! leader    proposes an audit: an entry at which each server records its digest
//!           asks each server for it; the digest of most voters is right; tells all servers
//! server    if its digest differs, condemns its rows and stops; its next start rebuilds them
//! server    between audits, verifies its stored rows a slice at a time against the digest that it updated as it wrote them
//!           (`store/verification.rs`); if they differ, it condemns them as well
//! ```
//!
//! So together they check the stored rows, though the digest at an audit is not computed from the stored rows of that
//! moment. If no digest is that of most voters, no server is condemned, and an alarm goes to the operator.

use crate::network::{PeerLink, PeerLinks};
use crate::peers::members::current_members;
use crate::replicated_log::LogError;
use crate::state_machine::audit_records::{AuditRecords, RowDigest};
use crate::state_machine::{ApplyLock, RaftHandle};
use crate::storage::snapshot::SnapshotStore;
use crate::storage::throttle::Throttle;
use crate::time::{millis, wall_now};
use crate::type_config::EncodedProposal;
use futures::future::join_all;
use messages::admin::{AuditFinding, AuditReport, ServerAudit};
use messages::metadata::WallTime;
use messages::usage::WalkProgress;
use metadata_state::command::{Command, Proposal};
use metadata_state::feature_level;
use metadata_state::reply::Reply;
use metadata_state::store::{SLICE_BYTES, StoreError, VerificationStep};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::ByteCount;
use types::NodeId;

/// Rows of up to so many slices, 1 MiB, are verified before every audit.
const FEW_SLICES: u64 = 16;
/// All rows are verified at least once in so many audits: a week.
const MAX_AUDITS_UNVERIFIED: u32 = 7 * 24;

/// When a server last verified its stored rows.
#[derive(Default)]
struct LastExamination {
    slices: u64,
    /// The bytes that the store had written then.
    written: u64,
    audits_since: u32,
}

impl LastExamination {
    /// Rows are verified again once as many bytes were written as they have. So the cost follows the changes.
    fn is_outdated(&self, written: u64) -> bool {
        self.slices <= FEW_SLICES
            || written - self.written >= self.slices * SLICE_BYTES as u64
            || self.audits_since >= MAX_AUDITS_UNVERIFIED
    }
}

/// Runs audits while a server runs.
pub(crate) struct Auditor {
    pub(crate) id: u64,
    pub(crate) raft: RaftHandle,
    pub(crate) links: PeerLinks,
    pub(crate) gate: Arc<ApplyLock>,
    pub(crate) audits: Arc<AuditRecords>,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) patience: Duration,
}

impl Auditor {
    /// Repeats audits: of its own stored rows, and of all servers while it leads.
    pub(crate) async fn run(self: Arc<Self>, every: Duration) {
        let mut last = LastExamination::default();
        let interrupted_at = {
            let _open = self.gate.read_beside().await;
            self.audits.store.verified_bytes()
        };
        if let Some(bytes) = interrupted_at {
            last.slices = self.verify_from(bytes).await;
        } else if !self.audits.store.is_verified() {
            // After a crash, removals wait for this.
            last.slices = self.examine().await;
        }
        loop {
            tokio::time::sleep(every).await;
            let written = self.audits.store.bytes_written();
            last.audits_since += 1;
            if last.is_outdated(written) {
                last = LastExamination {
                    slices: self.examine().await,
                    written,
                    audits_since: 0,
                };
            }
            if self.raft.is_leader() {
                match self.audit().await {
                    Ok(report) => tracing::debug!(?report, "the rows were audited"),
                    Err(error) => tracing::debug!(%error, "the rows are audited later"),
                }
            }
        }
    }

    /// Verifies all stored rows while entries are applied, and condemns them if they are wrong. Returns how many slices
    /// the rows have, or 0 if they were not found right.
    pub(crate) async fn examine(&self) -> u64 {
        {
            // While rows are loaded, the store would block this thread, which may have to bring them.
            let _open = self.gate.read_beside().await;
            self.audits.store.begin_verification();
        }
        self.verify_from(0).await
    }

    /// Goes on with a verification that has read so many bytes.
    async fn verify_from(&self, bytes: u64) -> u64 {
        let slices = self.verify_slices(bytes).await;
        self.audits.store.note_verification(None);
        slices
    }

    async fn verify_slices(&self, before: u64) -> u64 {
        let likely = self.snapshots.likely_row_bytes().await.map(ByteCount::get);
        let (mut read, began) = (before, Instant::now());
        let store = &self.audits.store;
        let mut rests = Throttle::new(&self.gate.served);
        while self.fetch().await.is_ok() {
            let examined = {
                let _open = self.gate.read_beside().await;
                let step = store.verify_next_slice();
                read = store.verified_bytes().unwrap_or(read);
                step
            };
            match examined {
                Ok(VerificationStep::Slice) => {}
                Ok(VerificationStep::Equal) => {
                    *self.audits.examined_at() = Some(Instant::now());
                    return read / SLICE_BYTES as u64;
                }
                // The rows were loaded from a snapshot meanwhile, which was verified.
                Ok(VerificationStep::Replaced) | Err(StoreError::Closed) => break,
                Ok(VerificationStep::Differs) => {
                    self.audits.condemn("its stored rows are not what it wrote");
                    break;
                }
                Err(error) => {
                    self.audits
                        .condemn(&format!("its stored rows cannot be read: {error}"));
                    break;
                }
            }
            let progress = |all| WalkProgress::resumed(before, read, all, millis(began.elapsed()));
            store.note_verification(likely.map(progress));
            rests.pause().await;
        }
        0
    }

    /// Has the engine load the rows that are verified next, while nothing waits for it.
    async fn fetch(&self) -> io::Result<()> {
        let store = Arc::clone(&self.audits.store);
        let from = {
            let _open = self.gate.read_beside().await;
            store.unverified_from()
        };
        self.gate
            .apart
            .run(move || store.prefetch_from_each(from))
            .await
    }

    /// Has all servers compare their rows at one entry.
    pub(crate) async fn audit(&self) -> Result<AuditReport, LogError> {
        let entry = self.propose().await?;
        let (peers, voters) = self.members();
        let limit = self.patience;
        let own = async { (self.id, self.audits.noted(entry, limit).await) };
        let asked = peers
            .iter()
            .map(|(id, link)| async move { (*id, link.digest_at(entry, limit).await) });
        let (own, others) = futures::join!(own, join_all(asked));
        let noted: BTreeMap<u64, _> = others.into_iter().chain([own]).collect();
        let digests = noted
            .iter()
            .filter_map(|(id, noted)| Some((*id, noted.as_ref()?.digest)));
        let digests: BTreeMap<u64, RowDigest> = digests.collect();
        let right = majority_digest(&digests, &voters);
        match right {
            Some(right) => {
                let told = peers.values().map(|link| link.verdict(entry, right, limit));
                join_all(told).await;
                self.audits.judge(entry, right).await;
            }
            None => tracing::error!(
                entry,
                answered = digests.len(),
                "ALARM: no digest is that of most metadata servers: their rows differ, or too few answer"
            ),
        }
        let servers = noted.into_iter().map(|(id, noted)| ServerAudit {
            node: NodeId::new(id),
            finding: finding(noted.map(|noted| noted.digest), right),
            examined_ms: noted.and_then(|noted| noted.examined_ms),
        });
        let servers: Vec<ServerAudit> = servers.collect();
        report_findings(&servers);
        Ok(AuditReport { entry, servers })
    }

    /// Proposes an audit, and returns its index in the log.
    async fn propose(&self) -> Result<u64, LogError> {
        let proposal = Proposal {
            wall: WallTime(0),
            command: Command::Audit,
        };
        let encoded = EncodedProposal(types::codec::encode(&proposal).into());
        let written = self.raft.client_write(encoded);
        let written = tokio::time::timeout(self.patience, written).await;
        let written = written.map_err(|_| LogError::Unavailable("no quorum".into()))?;
        let response = written.map_err(|error| LogError::Unavailable(error.to_string()))?;
        match response.data.0 {
            Some(Reply::Done) => Ok(response.log_id.index),
            other => Err(LogError::Unavailable(format!(
                "the audit was not done: {other:?}"
            ))),
        }
    }

    /// Links to the other servers, and the ids of the voters.
    fn members(&self) -> (BTreeMap<u64, PeerLink>, BTreeSet<u64>) {
        let (members, voters) = current_members(&self.raft);
        let peers = members.into_iter().filter(|(id, _)| *id != self.id);
        let peers = peers.map(|(id, address)| (id, self.links.to(id, &address)));
        (peers.collect(), voters)
    }

    /// The highest feature level that each server knows. `None` for a server that does not answer.
    pub(crate) async fn levels(&self) -> BTreeMap<NodeId, Option<u32>> {
        let (peers, _) = self.members();
        let asked = peers.iter().map(|(id, link)| async move {
            let level = link.level(self.patience).await;
            (NodeId::new(*id), level)
        });
        let mut levels: BTreeMap<_, _> = join_all(asked).await.into_iter().collect();
        levels.insert(NodeId::new(self.id), Some(feature_level::KNOWN));
        levels
    }
}

/// The digest that most voters have, if there is one.
fn majority_digest(
    digests: &BTreeMap<u64, RowDigest>,
    voters: &BTreeSet<u64>,
) -> Option<RowDigest> {
    let mut votes: BTreeMap<RowDigest, usize> = BTreeMap::new();
    for (id, digest) in digests {
        if voters.contains(id) {
            *votes.entry(*digest).or_default() += 1;
        }
    }
    let most = votes
        .into_iter()
        .find(|(_, votes)| *votes > voters.len() / 2);
    most.map(|(digest, _)| digest)
}

/// Reports the result for each server that answered, and the time of the audit.
fn report_findings(servers: &[ServerAudit]) {
    for one in servers {
        let equal = match one.finding {
            AuditFinding::Equal => 1.0,
            AuditFinding::Silent => continue,
            _ => 0.0,
        };
        let server = one.node.get().to_string();
        metrics::gauge!("strongroom_metadata_rows_equal", "server" => server).set(equal);
    }
    let now = wall_now().0 as f64 / 1000.0;
    metrics::gauge!("strongroom_metadata_audited_timestamp_seconds").set(now);
}

fn finding(own: Option<RowDigest>, right: Option<RowDigest>) -> AuditFinding {
    match (own, right) {
        (None, _) => AuditFinding::Silent,
        (Some(_), None) => AuditFinding::Undecided,
        (Some(own), Some(right)) if own == right => AuditFinding::Equal,
        (Some(_), Some(_)) => AuditFinding::Odd,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A digest needs the majority of all voters, and not of those that answered. Learners do not count.
    #[test]
    fn most_of_the_voters_are_right() {
        let voters = BTreeSet::from([1, 2, 3]);
        let digests = |all: &[(u64, u8)]| {
            let all = all.iter().map(|(id, of)| (*id, [*of; 32]));
            all.collect::<BTreeMap<_, _>>()
        };
        let of = |all: &[(u64, u8)]| majority_digest(&digests(all), &voters);
        assert_eq!(of(&[(1, 7), (2, 7), (3, 8)]), Some([7; 32]));
        assert_eq!(of(&[(1, 8), (2, 7), (3, 7)]), Some([7; 32]));
        assert_eq!(of(&[(1, 7), (3, 7)]), Some([7; 32]));
        assert_eq!(of(&[(1, 7), (2, 8)]), None);
        assert_eq!(of(&[(1, 7), (2, 8), (3, 9)]), None);
        assert_eq!(of(&[(1, 7), (4, 7), (5, 7)]), None);
        assert_eq!(
            majority_digest(&digests(&[(1, 7)]), &BTreeSet::from([1])),
            Some([7; 32])
        );
    }

    /// Many rows are verified again after a week, or after they may all have been rewritten. A few are verified always.
    #[test]
    fn an_idle_server_verifies_its_rows_once_a_week() {
        let gibibyte = (1 << 30) / SLICE_BYTES as u64;
        for (slices, written, audits_since, expected) in [
            (0, 0, 1, true),
            (FEW_SLICES, 0, 1, true),
            (gibibyte, 100 << 20, 167, false),
            (gibibyte, 100 << 20, 168, true),
            (gibibyte, 1 << 30, 1, true),
        ] {
            let last = LastExamination {
                slices,
                written: 7,
                audits_since,
            };
            assert_eq!(
                last.is_outdated(7 + written),
                expected,
                "{slices} {written}"
            );
        }
    }
}
