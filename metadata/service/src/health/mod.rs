//! Whether the cluster works: the answer to `status`, the checkup of gateways and replicas, and the watch for events.

pub(crate) mod checkup;
mod events;

use crate::fleet::Fleet;
use crate::fleet::rack_tolerance::Voters;
use crate::recoder::Recoder;
use crate::recovery::Recovery;
use crate::transfers::Transfers;
use checkup::disk_times::DiskTimes;
use checkup::gateways::GatewayRoll;
use checkup::job_reports::JobReports;
use checkup::near_gateways::NearGateways;
use checkup::troubles::ComplaintBoard;
use messages::healing::HealingStatus;
use messages::metadata::MetadataError;
use messages::row_cache::RowCacheState;
use messages::upkeep::ClusterHealth;
use metadata_audit::Audit;
use metadata_core::Core;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Notify;
use types::cluster_settings::Setting;
use types::{DiskId, NodeId};

/// Collects what servers report, and what the other parts know.
pub struct Health {
    core: Arc<Core>,
    audit: Arc<Audit>,
    recovery: Arc<Recovery>,
    fleet: Arc<Fleet>,
    transfers: Arc<Transfers>,
    recoder: Arc<Recoder>,
    heard: Mutex<Heard>,
    /// Ends the open questions of all gateways, so that each shows that it is there.
    roll_call: Notify,
}

/// What this server has heard from others since it leads.
#[derive(Default)]
struct Heard {
    silent_members: Vec<NodeId>,
    voters: Voters,
    /// Those that operators should know about.
    row_caches: Vec<(NodeId, RowCacheState)>,
    gateways: GatewayRoll,
    complaints: ComplaintBoard,
    disk_times: DiskTimes,
    jobs: JobReports,
    near_gateways: NearGateways,
}

impl Health {
    pub(crate) fn new(
        core: &Arc<Core>,
        audit: &Arc<Audit>,
        recovery: &Arc<Recovery>,
        fleet: &Arc<Fleet>,
        transfers: &Arc<Transfers>,
        recoder: &Arc<Recoder>,
    ) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            audit: Arc::clone(audit),
            recovery: Arc::clone(recovery),
            fleet: Arc::clone(fleet),
            transfers: Arc::clone(transfers),
            recoder: Arc::clone(recoder),
            heard: Mutex::default(),
            roll_call: Notify::default(),
        })
    }

    /// What `status` shows while these disks are away.
    pub(crate) async fn health(&self, away: Vec<DiskId>) -> Result<ClusterHealth, MetadataError> {
        let recovery = self.recovery.recovery().await?;
        let sites = self.transfers.sites_health().await?;
        let is_set = self.core.settings.cluster().get(Setting::PROFILE).is_some();
        let profile = is_set.then(|| self.core.settings.profile());
        let class_profiles = self.core.profiles_with_spinning().await?;
        let voters = self.heard.lock().voters.clone();
        let of_data = self
            .fleet
            .health_of_data(away.into_iter().collect(), voters)
            .await?;
        let healing = HealingStatus {
            recoding: self.recoder.recoding_summary().await?,
            ..self.fleet.healing_status_with(&of_data.repairs).await?
        };
        Ok(self.with_members(ClusterHealth {
            healing: (healing != HealingStatus::default()).then_some(healing),
            recovery,
            sites,
            profile,
            class_profiles,
            ..of_data
        }))
    }

    /// Adds which metadata servers are away, or rebuild their rows.
    fn with_members(&self, health: ClusterHealth) -> ClusterHealth {
        let heard = self.heard.lock();
        ClusterHealth {
            silent_members: heard.silent_members.clone(),
            row_caches: heard.row_caches.clone(),
            ..health
        }
    }

    /// What healing, moves and repairs do now, or why they wait.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn healing_status(&self) -> Result<HealingStatus, MetadataError> {
        Ok(self.health(Vec::new()).await?.healing.unwrap_or_default())
    }
}
