//! What an operator may do to the disks of a running cluster: replace one, check all, remove orphans, scrub.

use super::bench;
use crate::disk_folders::folders::{self, DiskFolders};
use anyhow::{Context, Result, bail};
use client::{ScrubReport, StorageNodes};
use cluster_status::disk_check::DiskCheck;
use futures::FutureExt;
use futures::future::BoxFuture;
use gateway::{
    CheckRequest, ClusterSetup, MeasuredDisk, MeasuredLink, RemoveOrphansRequest, ReplaceRequest,
    ScrubRequest,
};
use messages::metadata::MetadataError;
use messages::shard_store::{DiskReport, DiskState};
use messages::{ScrubService, ShardStore, UpkeepService};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage_node::Node;
use storage_node::upkeep::UpkeepWorker;
use types::placement::Disk;
use types::profile::DiskClass;
use types::{DiskId, NodeId};

/// How long the slots of a lost disk may take to move. Then the command fails with the reason, and can be run again.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The operations of a process that has disks.
pub(crate) struct DiskOperations {
    pub(crate) node: Arc<Node>,
    /// All disks of the cluster.
    pub(crate) all_disks: Arc<dyn ShardStore>,
    pub(crate) keeper: Arc<UpkeepWorker>,
    pub(crate) upkeep: Arc<dyn UpkeepService>,
    pub(crate) folders: DiskFolders,
    /// Held while a folder gets a new disk.
    pub(crate) admitting: tokio::sync::Mutex<()>,
    pub(crate) server: NodeId,
    pub(crate) setup: Option<Arc<dyn ClusterSetup>>,
    /// The check that runs, or ran last.
    pub(crate) check: Mutex<Option<DiskCheck>>,
}

impl DiskOperations {
    pub(super) async fn replace(&self, lost: DiskId, request: ReplaceRequest) -> Result<DiskId> {
        let _turn = self.admitting.lock().await;
        let class = self.class_of(lost).await?;
        let reports = self.node.report().await;
        let report = reports.iter().find(|report| report.disk == lost);
        let free_folder = || self.folders.free_folder(class.unwrap_or(DiskClass::Flash));
        let folder = match report.map(|report| &report.state) {
            Some(DiskState::Serving) => {
                bail!("{lost} serves; only a lost disk can be replaced")
            }
            // A disk that was adopted since the start has served from a folder that counts as free.
            Some(_) => self.folders.folder_of(lost).or_else(free_folder).context(
                "the disk has no folder here, and no other folder of its class is empty",
            )?,
            // The metadata servers check whether its server was revoked.
            None => free_folder().with_context(|| {
                format!(
                    "there is no {lost} on this server, and no empty folder of its class for one of a revoked server"
                )
            })?,
        };
        let configured = self.folders.configured.class_of(&folder);
        if let Some(class) = class.filter(|class| *class != configured) {
            bail!(
                "{lost} is a {class} disk, and {} is configured for a {configured} one. Correct the configuration, or wait until \
                 {lost} is healed and remove it: strongroom disk remove {}",
                folder.display(),
                lost.number()
            );
        }
        folders::ensure_empty(&folder)?;
        if !request.lost {
            self.ensure_replaceable(lost).await?;
        }
        // A replacement that was interrupted continues with the disk that it began with.
        let id = match self.upkeep.successor(lost).await? {
            Some(id) => id,
            None => self.upkeep.reserve_disk_id().await?,
        };
        let disk = Disk {
            id,
            node: self.server,
            class: configured,
        };
        // Before the folder is stamped: if the metadata servers refuse, the folder is still empty.
        self.hand_over(lost, disk).await?;
        self.folders.replace(&folder, id)?;
        self.node.retire(lost).await;
        let admitted = self.node.admit(folder, id).await;
        admitted.with_context(|| {
            format!("{id} has replaced {lost}, but its folder cannot be used; replace {id} in turn")
        })?;
        Ok(id)
    }

    /// `None`: the cluster does not have the disk.
    pub(super) async fn class_of(&self, disk: DiskId) -> Result<Option<DiskClass>> {
        let disks = self.upkeep.table(0).await?.unwrap_or_default().disks;
        Ok(disks.iter().find(|it| it.id == disk).map(|it| it.class))
    }

    /// A replaced disk is never read again, should it turn up. So a disk is only given up if the others have
    /// everything.
    async fn ensure_replaceable(&self, lost: DiskId) -> Result<()> {
        let away = disks_away(&self.all_disks.report().await, lost);
        let health = self.upkeep.health(away).await?;
        match health.tolerates {
            Some(short @ ..0) => bail!(
                "some objects cannot be read: {} disks too few serve, and {lost} may have what the others lack. \
                 Bring disks back first. If {lost} is lost for good: strongroom disk replace {lost} --lost",
                -short
            ),
            _ if health.is_recounting => {
                bail!("the repairs are being counted; try again in a minute")
            }
            _ => Ok(()),
        }
    }

    /// Moves the slots of a lost disk to another. This may take longer than one call.
    async fn hand_over(&self, lost: DiskId, new: Disk) -> Result<()> {
        let deadline = Instant::now() + HAND_OVER_TIMEOUT;
        loop {
            match self.upkeep.replace_disk(lost, new.clone()).await {
                Err(MetadataError::Unavailable(why)) if Instant::now() < deadline => {
                    tracing::info!(%lost, why, "not all slots of the lost disk have moved yet");
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                done => return Ok(done?),
            }
        }
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, Option<DiskCheck>> {
        self.check.lock()
    }

    /// Ends a check that runs.
    pub(crate) fn shutdown(&self) {
        if let Some(check) = &*self.lock() {
            check.abort();
        }
    }
}

impl gateway::AdminOperations for DiskOperations {
    fn inventory(&self, disk: DiskId) -> Result<messages::inventory::DiskInventory, String> {
        (self.node.disk_inventory(disk)).map_err(|error| error.to_string())
    }

    fn replace(
        &self,
        lost: DiskId,
        request: ReplaceRequest,
    ) -> BoxFuture<'_, Result<DiskId, String>> {
        async move {
            self.replace(lost, request)
                .await
                .map_err(|error| format!("{error:#}"))
        }
        .boxed()
    }

    fn remove_orphans(
        &self,
        disk: DiskId,
        request: RemoveOrphansRequest,
    ) -> BoxFuture<'_, Result<(), String>> {
        let released = self.keeper.release_orphans(disk, request.orphans);
        std::future::ready(released.map_err(|error| error.to_string())).boxed()
    }

    fn begin_check(&self, request: CheckRequest) -> BoxFuture<'_, Result<(), String>> {
        async move {
            let reports = self.node.report().await;
            let mut check = self.lock();
            if check.as_ref().is_some_and(|check| !check.is_finished()) {
                return Err("a check is already running; wait until it ends".to_owned());
            }
            *check = Some(DiskCheck::start(Arc::clone(&self.keeper), reports, request));
            Ok(())
        }
        .boxed()
    }

    fn begin_scrub(&self, request: ScrubRequest) -> BoxFuture<'_, Result<(), String>> {
        async move {
            let begun = self.keeper.begin_scrub(request.disk).await;
            begun.map_err(|error| error.to_string())
        }
        .boxed()
    }

    fn scrub_progress(&self) -> BoxFuture<'_, serde_json::Value> {
        async move {
            let report = ScrubReport {
                disks: self.keeper.scrubbed().await,
                silent: Vec::new(),
            };
            serde_json::to_value(report).expect("numbers and text")
        }
        .boxed()
    }

    fn bench_disks(&self, time: Duration) -> BoxFuture<'_, Result<Vec<MeasuredDisk>, String>> {
        bench::disks(&self.node, self.server, &*self.upkeep, time).boxed()
    }

    fn setup(&self) -> Option<Arc<dyn ClusterSetup>> {
        self.setup.clone()
    }

    fn check_progress(&self) -> serde_json::Value {
        let status = self.lock().as_ref().map(DiskCheck::status);
        serde_json::to_value(status).expect("numbers and text")
    }
}

/// The disks whose data cannot be read once `lost` is given up.
fn disks_away(reports: &[DiskReport], lost: DiskId) -> Vec<DiskId> {
    let away = reports.iter().filter(|disk| !disk.is_readable());
    let mut away: Vec<DiskId> = away.map(|disk| disk.disk).collect();
    if !away.contains(&lost) {
        away.push(lost);
    }
    away
}

/// What a gateway does for an operator: it passes on what storage servers do for gateways. For the rest it names the
/// server that has the disk.
pub(crate) struct RemoteDisks(pub(crate) Arc<StorageNodes>);

impl RemoteDisks {
    fn refuse<T: Send + 'static>(&self, disk: DiskId) -> BoxFuture<'_, Result<T, String>> {
        let why = match self.0.node_of_disk(disk) {
            Some(node) => format!(
                "{disk} is in {node}, and a gateway cannot change it. `strongroom disk` asks {node} itself: check that it runs. \
                 If it was revoked, choose another storage server with --server"
            ),
            None => format!("there is no {disk}; list the disks with `strongroom disk ls`"),
        };
        std::future::ready(Err(why)).boxed()
    }
}

impl gateway::AdminOperations for RemoteDisks {
    fn bench_links<'a>(
        &'a self,
        servers: &'a [NodeId],
        sending: bool,
        time: Duration,
    ) -> BoxFuture<'a, Result<Vec<MeasuredLink>, String>> {
        bench::links(&self.0, servers, sending, time)
            .map(Ok)
            .boxed()
    }

    fn replace(&self, lost: DiskId, _: ReplaceRequest) -> BoxFuture<'_, Result<DiskId, String>> {
        self.refuse(lost)
    }

    fn remove_orphans(
        &self,
        disk: DiskId,
        _: RemoveOrphansRequest,
    ) -> BoxFuture<'_, Result<(), String>> {
        self.refuse(disk)
    }

    fn begin_scrub(&self, request: ScrubRequest) -> BoxFuture<'_, Result<(), String>> {
        async move {
            let begun = self.0.begin_scrub(request.disk).await;
            begun.map_err(|error| error.to_string())
        }
        .boxed()
    }

    fn scrub_progress(&self) -> BoxFuture<'_, serde_json::Value> {
        async {
            let report = self.0.scrub_status().await;
            serde_json::to_value(report).expect("numbers and text")
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk that takes no writes but can be read still has its data: it does not keep another one from being
    /// replaced.
    #[test]
    fn a_readable_disk_is_not_away() {
        let report = |disk, state| DiskReport::unavailable(DiskId::new(disk), state);
        let failed = || DiskState::Failed("a sync failed".to_owned());
        let mut read_only = report(2, failed());
        read_only.readable = true;
        let disks = [
            report(1, DiskState::Serving),
            read_only,
            report(3, failed()),
            report(4, DiskState::Absent("its folder is empty".to_owned())),
        ];
        let away = disks_away(&disks, DiskId::new(4));
        assert_eq!(away, [3, 4].map(DiskId::new));
        // A lost disk counts as away even if it can be read: it is given up.
        assert_eq!(
            disks_away(&disks, DiskId::new(2)),
            [3, 4, 2].map(DiskId::new)
        );
    }
}
