//! Admits an empty disk in one of a storage server's folders without an operator, where `admit_empty_disks` allows it.
//!
//! The disk replaces the one that belongs into its folder, with all the checks of `strongroom disk replace`. If the cluster
//! has none there, it is a further disk. A folder whose disk serves is never looked at.

use super::disk_operations::DiskOperations;
use crate::disk_folders::new_disk::ensure_new_disk;
use anyhow::Result;
use futures::future::join_all;
use gateway::ReplaceRequest;
use messages::ShardStore;
use messages::shard_store::DiskState;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use types::DiskId;
use types::placement::Disk;

const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// After a failed admission. Each attempt may use up the id of a disk.
const RETRY_INTERVAL: Duration = Duration::from_secs(600);

/// Watches each folder on its own, since looking at a dying disk may hang. `allowed` is the key in the server's
/// configuration; without it, the cluster's setting decides.
pub(crate) async fn run(operations: Arc<DiskOperations>, allowed: Option<bool>) {
    if allowed == Some(false) {
        return;
    }
    let folders = operations.folders.configured.all().iter();
    join_all(folders.map(|folder| watch(&operations, folder, allowed))).await;
}

async fn watch(operations: &DiskOperations, folder: &Path, allowed: Option<bool>) {
    let mut last_refusal = String::new();
    loop {
        tokio::time::sleep(LOOK_INTERVAL).await;
        let present = operations.folders.disk_in(folder);
        if operations.serves(present).await || allowed.is_none() && !operations.is_allowed().await {
            continue;
        }
        let path = folder.to_owned();
        let checked = tokio::task::spawn_blocking(move || ensure_new_disk(&path)).await;
        let shown = folder.display();
        if let Err(why) = checked
            .map_err(anyhow::Error::from)
            .and_then(|checked| checked)
        {
            let why = format!("{why:#}");
            if why != last_refusal {
                tracing::info!(folder = %shown, why, "this folder is not taken for a new disk");
                last_refusal = why;
            }
            continue;
        }
        last_refusal.clear();
        if let Err(error) = operations.admit_found(folder, present).await {
            let error = format!("{error:#}");
            tracing::warn!(folder = %shown, error, "an empty disk was not admitted; it is tried again in ten minutes");
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}

impl DiskOperations {
    async fn serves(&self, disk: Option<DiskId>) -> bool {
        let reports = self.node.report().await;
        let mut reports = reports.iter();
        reports.any(|it| Some(it.disk) == disk && (it.state == DiskState::Serving || it.readable))
    }

    async fn is_allowed(&self) -> bool {
        self.upkeep.admits_empty_disks().await == Ok(true)
    }

    async fn admit_found(&self, folder: &Path, present: Option<DiskId>) -> Result<()> {
        let lost = match present {
            Some(disk) => self.class_of(disk).await?.map(|_| disk),
            None => None,
        };
        let disk = match lost {
            Some(lost) => self.replace(lost, ReplaceRequest { lost: false }).await?,
            None => self.add(folder, present).await?,
        };
        tracing::info!(folder = %folder.display(), %disk, "an empty disk was found and admitted");
        if let Err(error) = self.upkeep.note_found_disk(disk, lost).await {
            tracing::warn!(%disk, %error, "the log of events may lack the new disk");
        }
        Ok(())
    }

    /// Makes a further disk of a folder. `removed` is the disk that the folder had.
    async fn add(&self, folder: &Path, removed: Option<DiskId>) -> Result<DiskId> {
        let _turn = self.admitting.lock().await;
        anyhow::ensure!(
            self.folders.disk_in(folder) == removed,
            "an operator has put a disk there meanwhile"
        );
        let id = self.upkeep.reserve_disk_id().await?;
        let (node, class) = (self.server, self.folders.configured.class_of(folder));
        // Before the folder is stamped: if this ends early, the cluster has a lost disk there, which is replaced.
        self.upkeep.admit_disk(Disk { id, node, class }).await?;
        self.folders.replace(folder, id)?;
        if let Some(removed) = removed {
            self.node.retire(removed).await;
        }
        self.node.admit(folder.to_owned(), id).await?;
        Ok(id)
    }
}
