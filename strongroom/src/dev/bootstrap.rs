//! What each start of `strongroom dev` does in the metadata.
//!
//! The first start stamps and admits the disks, and lays out the groups. Any step may be interrupted, and the next
//! start does it again. Once there are groups, no disk is stamped here.

use crate::dev::cluster::DEV_NODE;
use crate::dev::metadata_servers::{ELECTION_TIMEOUT, MetadataServers, POLL_INTERVAL};
use crate::dev::root_user;
use crate::dev::settings::ClusterSettings;
use crate::disks::discovery::{StorageIdentity, describe_new_disk, read_or_stamp};
use crate::disks::folders::{self, ensure_no_shards};
use anyhow::{Context, Result, bail};
use metadata::BootstrapError;
use metadata::MetadataServer;
use std::path::{Path, PathBuf};
use tokio::time::Instant;
use types::placement::{Disk, GroupTable};
use types::wire::metadata::MetadataError;
use types::wire::upkeep::MAX_TASKS;
use types::wire::{MetadataService, UpkeepService};

/// Returns the groups that there are afterwards. If the leader changes meanwhile, it begins again with the new one;
/// each step finds what was done before.
pub(super) async fn bootstrap(
    data: &Path,
    settings: &ClusterSettings,
    servers: &MetadataServers,
) -> Result<GroupTable> {
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    loop {
        let leader = servers.leader().await?;
        match bootstrap_on_leader(&leader, data, settings).await {
            Err(error)
                if servers.can_change_leader()
                    && is_retryable(&error)
                    && Instant::now() < deadline =>
            {
                tracing::warn!("the leader has changed; continuing with the new one: {error:#}");
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            other => return other,
        }
    }
}

async fn bootstrap_on_leader(
    metadata: &MetadataServer,
    data: &Path,
    settings: &ClusterSettings,
) -> Result<GroupTable> {
    // All servers are in this process, so all run this build.
    let raised = metadata.raise_level().await;
    raised.context("raising the feature level")?;
    root_user::ensure_root_user(&data.join("credentials"), metadata)
        .await
        .context("making user root")?;
    let table = group_table(metadata).await?;
    if table.groups.is_empty() {
        let folders = folders::disk_paths(data, settings.disks);
        admit_disks(&folders, settings, metadata, &table).await?;
        if settings.disks == 0 {
            // The operator runs `strongroom group create` once all disks are there.
            return Ok(table);
        }
    }
    // Also if there are groups: an interrupted start may have left some of this undone.
    metadata
        .create_groups(settings.profile)
        .await
        .context("laying out the groups")?;
    group_table(metadata).await
}

/// Whether another leader may succeed.
fn is_retryable(error: &anyhow::Error) -> bool {
    let service = error.downcast_ref::<MetadataError>();
    let bootstrap = error.downcast_ref::<BootstrapError>();
    matches!(service, Some(MetadataError::Unavailable(_)))
        || matches!(
            bootstrap,
            Some(BootstrapError::Service(MetadataError::Unavailable(_)))
        )
}

async fn group_table(metadata: &MetadataServer) -> Result<GroupTable> {
    let table = metadata
        .group_table(0)
        .await
        .context("reading the group table")?;
    Ok(table.unwrap_or_default())
}

/// Stamps and admits every folder of a cluster that has no groups yet, and so no data.
async fn admit_disks(
    folders: &[PathBuf],
    settings: &ClusterSettings,
    metadata: &MetadataServer,
    table: &GroupTable,
) -> Result<()> {
    // Ids for the metadata servers, of which the first is also this process's. After an interrupted start this issues
    // further ids, which nobody uses.
    for _ in 0..settings.metadata {
        let admitted = metadata.admit_node().await;
        admitted.context("admitting this server")?;
    }
    let owner = StorageIdentity {
        cluster: settings.cluster,
        node: DEV_NODE,
    };
    let (mut found, mut notes) = (0, Vec::new());
    for folder in folders {
        let context = || format!("admitting {}", folder.display());
        let id = read_or_stamp(folder, owner, table, metadata)
            .await
            .with_context(context)?;
        ensure_no_shards(folder).with_context(context)?;
        found += usize::from(table.disks.iter().any(|disk| disk.id == id));
        let disk = Disk {
            id,
            node: DEV_NODE,
            class: settings.profile.class(),
        };
        metadata.admit_disk(disk).await.with_context(context)?;
        notes.push(describe_new_disk(folder, id).await.with_context(context)?);
    }
    for notes in notes.chunks(MAX_TASKS as usize) {
        metadata.note_disks(notes.to_vec()).await?;
    }
    if found < table.disks.len() {
        bail!(
            "the first start was interrupted, and {} of the disks that it admitted are gone; \
             nothing was stored yet: remove the data folder and start again",
            table.disks.len() - found
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A start continues with the next leader if the service was unavailable, and after no other error, whatever its
    /// context.
    #[test]
    fn only_an_unavailable_service_is_retried() {
        let unavailable = || MetadataError::Unavailable("no leader".to_owned());
        let wrapped = |error: Result<()>| error.context("making user root").context("starting");
        for (error, again) in [
            (wrapped(Err(unavailable().into())), true),
            (
                wrapped(Err(BootstrapError::Service(unavailable()).into())),
                true,
            ),
            (wrapped(Err(MetadataError::RowDamaged.into())), false),
            (wrapped(Err(anyhow::anyhow!("it is not empty"))), false),
        ] {
            let error = error.expect_err("an error");
            assert_eq!(is_retryable(&error), again, "{error:#}");
        }
    }
}
