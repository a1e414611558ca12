//! A gateway or a storage server tells the leader what it notices in its own work (`docs/design/repair.md#gray-failures`).

use crate::{Nearness, RemoteMetadata, StorageNodes};
use messages::jobs::JobRecord;
use messages::trouble::{DiskWriteTime, GatewayVitals, Trouble, Vitals};
use messages::{MetadataService, UpkeepService};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use types::NodeId;

const INTERVAL: Duration = Duration::from_secs(1);
const LOCAL_SERVERS_INTERVAL: Duration = Duration::from_secs(5);
/// An election or the search for a detour takes less.
const LEADER_MISSED_AFTER: Duration = Duration::from_secs(8);

pub struct VitalsReporter {
    node: NodeId,
    metadata: Arc<RemoteMetadata>,
    storage: Arc<StorageNodes>,
    jobs: Box<dyn Fn() -> Vec<JobRecord> + Send + Sync>,
}

/// Whether clients should use a gateway, as far as the leader's answers show.
pub struct GatewayFitness(Mutex<(Instant, Option<Trouble>)>);

impl VitalsReporter {
    pub fn new(
        node: NodeId,
        metadata: Arc<RemoteMetadata>,
        storage: Arc<StorageNodes>,
        jobs: impl Fn() -> Vec<JobRecord> + Send + Sync + 'static,
    ) -> Self {
        Self {
            node,
            metadata,
            storage,
            jobs: Box::new(jobs),
        }
    }

    /// Does not end.
    pub async fn run_for_storage(self, disks: impl Fn() -> Vec<DiskWriteTime>) {
        loop {
            let report = self.metadata.note_vitals(self.node, self.vitals(), disks());
            // The next report replaces one that has failed.
            drop(report.await);
            sleep(INTERVAL).await;
        }
    }

    /// Does not end. Asking the servers that the leader misses may take seconds, so it holds up no report.
    pub async fn run_for_gateway(self, fitness: Arc<GatewayFitness>, nearness: Arc<Nearness>) {
        let (missed, mut to_ask) = watch::channel(Vec::new());
        let found = Mutex::new(Vec::new());
        let report = async {
            loop {
                let readable = std::mem::take(&mut *found.lock());
                let report = GatewayVitals {
                    vitals: self.vitals(),
                    readable,
                    near: nearness.report(),
                };
                let answer = self.metadata.note_gateway_vitals(self.node, report).await;
                if let Ok(advice) = answer {
                    *fitness.0.lock() = (Instant::now(), advice.step_aside);
                    missed.send_replace(advice.silent_servers);
                    nearness.set_gateways(advice.near_gateways);
                }
                sleep(INTERVAL).await;
            }
        };
        let ask = async {
            while to_ask.changed().await.is_ok() {
                let servers = to_ask.borrow_and_update().clone();
                let readable = self.storage.readable_disks(&servers).await;
                *found.lock() = readable;
            }
        };
        let look_around = async {
            loop {
                nearness.set_servers(self.storage.local_servers().await);
                sleep(LOCAL_SERVERS_INTERVAL).await;
            }
        };
        futures::join!(report, ask, look_around);
    }

    fn vitals(&self) -> Vitals {
        self.storage.look_up_ahead();
        let mut vitals = self.metadata.0.vitals();
        vitals.complaints.extend(self.storage.complaints());
        vitals.complaints.extend(rpc::pulse::complaint());
        vitals.failed_lookups = rpc::failed_lookups();
        vitals.jobs = (self.jobs)();
        vitals
    }
}

impl Default for GatewayFitness {
    fn default() -> Self {
        Self(Mutex::new((Instant::now(), None)))
    }
}

impl GatewayFitness {
    /// # Errors
    /// Why clients should use another gateway.
    pub fn check(&self) -> Result<(), String> {
        match &*self.0.lock() {
            (answered, _) if answered.elapsed() >= LEADER_MISSED_AFTER => {
                Err("no leader of the metadata servers answers".to_owned())
            }
            (_, Some(trouble)) => Err(trouble.to_string()),
            (_, None) => Ok(()),
        }
    }
}
