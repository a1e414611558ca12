//! Keeps a cluster restorable across `apply`: no new cluster is made over its disks, and "healthy" includes the copy of
//! the metadata on them.

use super::data_disks::DataDisks;
use super::description::ClusterDescription;
use super::remote::{Server, reach};
use anyhow::{Result, bail, ensure};
use cli::attention_if;
use cli::client::cluster::Cluster;
use cluster_status::recovery::missing_key;
use messages::admin::ServerRole;
use messages::disk_copy::DiskCopyStatus;
use messages::recovery::RecoveryStatus;
use recovery_commands::backup::key_folder::KeyFolder;
use recovery_commands::recovery::{ask_status, keeping_advice};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Fails if `apply` would make a new cluster on machines that have the disks of another one.
pub(super) fn refuse_used_disks(wanted: &ClusterDescription, target: &Cluster) -> Result<()> {
    if target.file().exists() {
        return Ok(());
    }
    let (mut servers, _) = reach(wanted);
    servers.retain(|server| server.role == ServerRole::Storage);
    let Some(cluster) = DataDisks::find(&servers)?.cluster() else {
        return Ok(());
    };
    let first = wanted.voters().next().map(|machine| Server {
        commands: &wanted.commands,
        machine,
        role: ServerRole::Metadata,
    });
    // If that server is of their cluster, `apply` only fetches the connection file again.
    let certificate = first.and_then(|server| server.certificate());
    ensure!(
        certificate.is_some_and(|(_, holder)| holder.identity.cluster == cluster),
        "the disks hold the data of cluster {cluster}, and there is no connection file {}. Name that cluster's file with \
         --cluster. If its metadata servers are lost, run `strongroom deploy restore`. For a new cluster, empty the disks",
        target.file().display()
    );
    Ok(())
}

/// Waits until the copy on the disks has everything up to now. Returns what the operator should know of the key.
pub(super) fn await_copy(target: &Cluster, timeout: Duration) -> Result<Option<String>> {
    let began = Instant::now();
    loop {
        let waited = began.elapsed();
        let status = target.ask(ask_status)?;
        if let Some(warning) = missing_key(&status) {
            eprintln!("note: {warning}");
            attention_if(
                true,
                "the file is applied, but the cluster has no recovery key; run: strongroom recovery new-key",
            )?;
        }
        match obstacle(&status, waited) {
            None => {
                let folder = KeyFolder::of(target)?;
                let file = status.keys.recovery_key.map(|key| folder.file(key));
                return Ok(file.filter(|it| it.exists()).map(|it| keeping_advice(&it)));
            }
            Some(why) if waited > timeout => bail!(
                "the data disks have no current copy of the metadata after {} s: {why}. `strongroom recovery status` \
                 shows its progress; then apply the file again",
                timeout.as_secs()
            ),
            Some(_) => std::thread::sleep(POLL_INTERVAL),
        }
    }
}

/// Why the copy lacks something that is older than `age`. `None` also if the cluster keeps no copy.
fn obstacle(status: &RecoveryStatus, age: Duration) -> Option<&str> {
    let Some(DiskCopyStatus::On(copy)) = &status.disk_copy else {
        return None;
    };
    let is_whole = copy.complete_at.is_some() && Duration::from_millis(copy.behind_ms) <= age;
    (!is_whole).then(|| copy.obstacle.as_deref().unwrap_or("it is being written"))
}
