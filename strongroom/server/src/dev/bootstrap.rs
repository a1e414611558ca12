//! What each start of `strongroom dev` does in the metadata.
//!
//! The first start stamps and admits the disks, and lays out the groups. Any step may be interrupted, and the next
//! start does it again. Once there are groups, no disk is stamped here.

use crate::dev::metadata_servers::{ELECTION_TIMEOUT, MetadataServers, POLL_INTERVAL};
use crate::dev::root_user::ensure_root_user;
use crate::dev::settings::{ClusterSettings, DEV_NODE};
use crate::disk_folders::configured::ConfiguredFolders;
use crate::disk_folders::discovery::{StorageIdentity, admit_empty_folders};
use crate::disk_folders::folders;
use anyhow::{Context, Result};
use messages::metadata::MetadataError;
use messages::{AccountService, AdminService, MetadataService};
use metadata::{BootstrapError, Replica};
use std::path::Path;
use tokio::time::Instant;

/// If the leader changes meanwhile, this begins again with the new one; each step finds what was done before.
pub(super) async fn bootstrap(
    data: &Path,
    settings: &ClusterSettings,
    servers: &MetadataServers,
    accounts: &dyn AccountService,
) -> Result<()> {
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    loop {
        // A server that has joined leads, so the first start is long over.
        let Some(leader) = servers.leader().await? else {
            return Ok(());
        };
        if leader
            .replica
            .server()
            .core
            .older_level()
            .await
            .is_ok_and(|it| it.is_some())
        {
            // The server writes a backup and raises the level, or logs what it waits for.
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        }
        let steps = async {
            let leader = &leader.replica;
            // Servers that have joined may run another build.
            if servers.are_all_members_local(leader) {
                let raised = leader.server().core.raise_level().await;
                raised.context("raising the feature level")?;
                let begun = leader.server().reclaimer.begin_usage().await;
                begun.context("beginning to count usage")?;
                let audited = leader.registrar().turn_on_audit().await;
                audited.context("turning on the audit")?;
            }
            let published = servers.publish_addresses(leader).await;
            published.context("recording the addresses of the metadata servers")?;
            make_groups(leader, data, settings).await?;
            let root = ensure_root_user(&data.join("credentials"), accounts, leader.server()).await;
            root.context("making user root")
        };
        match steps.await {
            Err(error)
                if settings.metadata > 1 && is_retryable(&error) && Instant::now() < deadline =>
            {
                tracing::warn!("the leader has changed; continuing with the new one: {error:#}");
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            other => return other,
        }
    }
}

async fn make_groups(leader: &Replica, data: &Path, settings: &ClusterSettings) -> Result<()> {
    let metadata = &**leader.server();
    // The ids of the metadata servers. The first is also that of the gateway and of the storage server.
    for _ in leader.registrar().servers().await?.len()..settings.metadata.into() {
        let admitted = metadata.fleet.admit_node().await;
        admitted.context("admitting this server")?;
    }
    if settings.disks == 0 {
        // The operator runs `strongroom group create` once all disks are there.
        return Ok(());
    }
    let table = metadata.group_table(0).await?.unwrap_or_default();
    if table.groups.is_empty() {
        let owner = StorageIdentity {
            cluster: settings.cluster,
            node: DEV_NODE,
        };
        let folders = ConfiguredFolders::flash(folders::disk_paths(data, settings.disks));
        let admitted = admit_empty_folders(&folders, owner, metadata).await;
        admitted.context("making the disks of a new cluster")?;
    }
    // Also if there are groups: an interrupted start may have left some of this undone.
    let created = metadata.fleet.create_groups(settings.profile).await;
    created.context("laying out the groups")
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
