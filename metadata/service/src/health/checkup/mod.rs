//! The checkup: the leader finds out now whether every gateway can write and read, and whether every metadata server
//! keeps up (`docs/design/repair.md`).
//!
//! Nothing is probed while nobody asks. The leader proposes nothing for a checkup; each gateway renews its session.
//! A probe stores no object, which would need a bucket, a key, usage and audit records, and would leave dead shards.
//!
//! | file | job |
//! | --- | --- |
//! | `gateways` | what the leader has heard from gateways, and what follows for each |
//! | `vitals` | the reports of servers about their own work, and the answers to them |
//! | `troubles` | who is to blame for what they report |
//! | `disk_times` | which data disks hang or are slow |
//! | `job_reports` | the background jobs of all servers |
//! | `near_gateways` | which gateways stand beside disks |
//! | `stopping` | whether servers may stop now |

pub(crate) mod disk_times;
pub(crate) mod gateways;
pub(crate) mod job_reports;
pub(crate) mod near_gateways;
mod stopping;
pub(crate) mod troubles;
mod vitals;

use super::Health;
use crate::fleet::healing::Maintenances;
use gateways::ExpectedGateway;
use messages::admin::ServerRole;
use messages::checkup::{Checkup, GatewayCheck, GatewayState, Part, ProbeReport, ReplicaCheck};
use messages::jobs::ServerJobs;
use messages::metadata::MetadataError;
use messages::trouble::{Symptom, Trouble};
use metadata_state::apply::SESSION_TTL_MS;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{KEKS, NODES, SESSIONS};
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use types::NodeId;

/// How long gateways have for a probe, and replicas to catch up, before the checkup says what it knows.
const CHECKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// Between two looks at what the gateways have reported.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Health {
    pub(crate) async fn next_probe(
        &self,
        gateway: NodeId,
        report: ProbeReport,
    ) -> Result<Option<u64>, MetadataError> {
        let roll_call = pin!(self.roll_call.notified());
        let asked = report.asked;
        let wanted = {
            let mut heard = self.heard.lock();
            let away = heard.gateways.hear(gateway, report, Instant::now());
            self.fleet.note_interruption(Part::Server(gateway), away);
            heard.gateways.wanted()
        };
        if wanted == asked {
            drop(timeout(gateways::QUESTION_LASTS, roll_call).await);
        }
        Ok(self.heard.lock().gateways.wanted())
    }

    pub(crate) async fn checkup(&self, max_age_ms: u64) -> Result<Checkup, MetadataError> {
        let gateways = self.check_gateways(Duration::from_millis(max_age_ms));
        let (refusal, gateways, mut replicas, flapping, jobs) = tokio::join!(
            self.refusal_of_requests(),
            gateways,
            self.check_replicas(CHECKUP_TIMEOUT),
            self.fleet.flapping(),
            self.jobs_of_cluster()
        );
        let (jobs, mut gateways) = (jobs?, gateways?);
        if let Some(why) = refusal? {
            let working = gateways
                .iter_mut()
                .filter(|it| it.state == GatewayState::Works);
            working.for_each(|it| it.state = GatewayState::Fails(why.clone()));
        }
        replicas
            .iter_mut()
            .for_each(|it| it.trail_full &= self.core.is_audited());
        let is_lookup = |it: &Trouble| it.symptom == Symptom::LookupFails;
        let (failed_lookups, troubles) = self.troubles().into_iter().partition(is_lookup);
        Ok(Checkup {
            gateways,
            replicas,
            flapping: flapping?,
            troubles,
            failed_lookups,
            failing_jobs: jobs.iter().flat_map(ServerJobs::failing).collect(),
            panicked_jobs: jobs.iter().flat_map(ServerJobs::panicked).collect(),
        })
    }

    /// A request also needs a bucket's key and an audit record, which the probe of a gateway does not.
    async fn refusal_of_requests(&self) -> Result<Option<String>, MetadataError> {
        let keyring = std::sync::Arc::clone(&self.core.keyring);
        let unopened = self.core.read(move |store| {
            let first = KEKS.entries(store, &[]).next().transpose()?;
            Ok(first.and_then(|((bucket, version), row)| {
                keyring.rewrap(bucket, version, &row.wrapped).err()
            }))
        });
        Ok(match unopened.await? {
            Some(error) => Some(format!(
                "the leader cannot use the key of a bucket: {error}"
            )),
            None => match timeout(CHECKUP_TIMEOUT, self.audit.probe()).await {
                Ok(probed) => probed.err().map(|error| error.to_string()),
                Err(_) => Some("the audit trail is too slow".to_owned()),
            },
        })
    }

    /// Empty if the log is not Raft's.
    pub(crate) async fn check_replicas(&self, limit: Duration) -> Vec<ReplicaCheck> {
        match self.core.raft_node() {
            Some(node) => node.check_replicas(limit).await,
            None => Vec::new(),
        }
    }

    async fn check_gateways(&self, max_age: Duration) -> Result<Vec<GatewayCheck>, MetadataError> {
        let began = Instant::now();
        let roll_call =
            self.heard
                .lock()
                .gateways
                .begin(began, max_age, self.core.log.wall_now().0);
        self.roll_call.notify_waiters();
        let expected = self.expected_gateways().await?;
        loop {
            let now = Instant::now();
            let is_over = now >= began + CHECKUP_TIMEOUT;
            let checks = self
                .heard
                .lock()
                .gateways
                .checks(&expected, roll_call, now, is_over);
            match checks {
                Some(checks) => return Ok(checks),
                None => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// The state of each gateway as last known, without a probe.
    pub(crate) async fn known_gateways(&self) -> Result<Vec<GatewayCheck>, MetadataError> {
        let expected = self.expected_gateways().await?;
        Ok(self
            .heard
            .lock()
            .gateways
            .last_known(&expected, Instant::now()))
    }

    async fn expected_gateways(&self) -> Result<Vec<ExpectedGateway>, MetadataError> {
        let heard = self.heard.lock().gateways.heard();
        self.core
            .read(move |store| read_expected(store, &heard))
            .await
    }
}

/// The servers that have joined as gateways, and those that act as one with a certificate that was made by hand.
fn read_expected(store: &Store, heard: &[NodeId]) -> Result<Vec<ExpectedGateway>, StoreError> {
    let now_ms = cluster_time_ms(store)?;
    let mut renewed = BTreeMap::<NodeId, Option<u64>>::new();
    for row in SESSIONS.scan(store, &[]) {
        let (_, session) = row?;
        if session.expires_ms > now_ms {
            let known = renewed.entry(session.gateway).or_default();
            *known = (*known).max(Some(session.expires_ms.saturating_sub(SESSION_TTL_MS)));
        }
    }
    for row in NODES.entries(store, &[]) {
        let (node, row) = row?;
        if row.removed.is_some() {
            renewed.remove(&node);
        } else if row.role == Some(ServerRole::Gateway) || heard.contains(&node) {
            renewed.entry(node).or_default();
        }
    }
    let maintenances = Maintenances::read(store)?;
    let expected = renewed.into_iter().map(|(node, at_ms)| ExpectedGateway {
        node,
        renewed_ago: at_ms.map(|at_ms| Duration::from_millis(now_ms.saturating_sub(at_ms))),
        in_maintenance: maintenances.cover(node),
    });
    Ok(expected.collect())
}
