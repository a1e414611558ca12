//! `strongroom disk`: lists disks, replaces lost ones, and takes others out of the cluster.

use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::client::server_names::{Among, ServerArg, named, server_cell};
use cli::output::display;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use cluster_status::status::disk_state_text;
use gateway::{RemoveOrphansRequest, ReplaceRequest, ReplacementDisk};
use host::stdout::write_line;
use messages::AdminService;
use messages::admin::ServerRole;
use types::size::MIB;
use types::{ByteCount, DiskId, NodeId};

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// List the disks
    Ls,
    /// Replace a lost disk by a new one in its empty folder, and rebuild its data. A disk of a revoked server is
    /// replaced in an empty folder of another server
    Replace {
        /// The lost disk, as `disk ls` shows it
        #[arg(value_name = "DISK")]
        disk: DiskId,
        /// Replace it even if some objects cannot be read without it: it is lost for good
        #[arg(long)]
        lost: bool,
        /// For a disk of a revoked server: the storage server with the empty folder
        #[arg(long, value_name = "SERVER")]
        server: Option<ServerArg>,
    },
    /// Move a disk of a revoked server, with all its data, to the server that it was put into
    Adopt {
        /// The disk, as `disk ls` shows it
        #[arg(value_name = "DISK")]
        disk: DiskId,
        /// The server that it was put into, as `server ls` shows it
        #[arg(value_name = "SERVER")]
        server: ServerArg,
    },
    /// Move all data of a disk to others, while it serves; `strongroom rebalance status` shows the progress
    Drain {
        /// The disk, as `disk ls` shows it
        #[arg(value_name = "DISK")]
        disk: DiskId,
        /// Stop a drain
        #[arg(long)]
        cancel: bool,
    },
    /// Remove a drained or healed disk from the cluster, so that it can be taken out of its server
    Remove {
        /// The disk, as `disk ls` shows it
        #[arg(value_name = "DISK")]
        disk: DiskId,
    },
    /// Remove orphaned shards that are too many to be removed without an operator; `check` names some of them
    Collect {
        /// The disk, as `disk ls` shows it
        #[arg(value_name = "DISK")]
        disk: DiskId,
        /// Their number, as `disk ls` shows it; if there are more by now, none is removed
        #[arg(value_name = "SHARDS")]
        orphans: u64,
    },
}

pub fn run(options: Options) -> Result<()> {
    let cluster = options.cluster;
    let storage = |server: ServerArg| server.resolve(&cluster, Among::Role(ServerRole::Storage));
    match options.action {
        Action::Ls => list(&cluster),
        Action::Replace { disk, lost, server } => replace(
            &cluster,
            disk,
            server.map(storage).transpose()?,
            ReplaceRequest { lost },
        ),
        Action::Adopt { disk, server } => adopt(&cluster, disk, storage(server)?),
        Action::Drain { disk, cancel } => drain(&cluster, disk, !cancel),
        Action::Remove { disk } => remove(&cluster, disk),
        Action::Collect { disk, orphans } => collect(&cluster, disk, orphans),
    }
}

fn list(cluster: &Cluster) -> Result<()> {
    let status = cluster.status().context("asking for the disks")?;
    if cluster.json {
        return write_json(&status.disks_json());
    }
    let heading = [
        "DISK", "STATE", "SHARDS", "USED MiB", "FREE MiB", "SERVER", "FOLDER", "SERIAL", "ENGINE",
        "CLASS", "WHY",
    ];
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    for disk in &status.disks {
        let (state, why) = disk_state_text(disk);
        let mebibytes = |count: ByteCount| (count.get() / MIB).to_string();
        rows.push(vec![
            disk.disk.number(),
            state.to_owned(),
            disk.shards.to_string(),
            mebibytes(disk.used),
            mebibytes(disk.free),
            or_dash(disk.node.map(server_cell)),
            or_dash(disk.folder.clone()),
            or_dash(disk.serial.clone()),
            disk.engine.clone(),
            or_dash(status.class_of(disk.disk).map(|it| it.to_string())),
            named(&why),
        ]);
    }
    write_line(&display::table(&rows))
}

fn replace(
    cluster: &Cluster,
    disk: DiskId,
    server: Option<NodeId>,
    request: ReplaceRequest,
) -> Result<()> {
    let path = format!("/disks/{}/replace", disk.get());
    let replaced = cluster
        .server_of_disk(disk, server)
        .and_then(|server| server.post(&path, &request));
    let replaced: ReplacementDisk = replaced.with_context(|| format!("replacing {disk}"))?;
    if cluster.json {
        return write_json(&replaced);
    }
    write_line(&format!(
        "{} has replaced {disk}; `strongroom status` shows how far its data is rebuilt",
        replaced.disk
    ))
}

fn adopt(cluster: &Cluster, disk: DiskId, server: NodeId) -> Result<()> {
    cluster.ask(async |servers: &RemoteMetadata| {
        let adopted = servers.adopt_disk(disk, server).await;
        adopted.with_context(|| format!("moving {disk} to {server}"))
    })?;
    let next = "the disk is adopted. Add its folder to `disks` in that server's configuration, and restart the server";
    done(cluster, disk, next)
}

/// Starts a drain, or stops it.
pub fn set_draining(cluster: &Cluster, disk: DiskId, drain: bool) -> Result<()> {
    cluster.ask(async |servers: &RemoteMetadata| {
        let drained = servers.drain_disk(disk, drain).await;
        drained.with_context(|| format!("draining {disk}"))
    })?;
    Ok(())
}

fn drain(cluster: &Cluster, disk: DiskId, drain: bool) -> Result<()> {
    set_draining(cluster, disk, drain)?;
    let next = match drain {
        true => {
            "its slots are moving to other disks; `strongroom rebalance status` shows how many are left"
        }
        false => "the drain is stopped; no more slots move to other disks",
    };
    done(cluster, disk, next)
}

fn remove(cluster: &Cluster, disk: DiskId) -> Result<()> {
    cluster.ask(async |servers: &RemoteMetadata| {
        let removed = servers.remove_disk(disk).await;
        removed.with_context(|| format!("removing {disk}"))
    })?;
    let next = "the disk is removed from the cluster. Once `strongroom disk ls` shows no shards on it, remove its folder from \
                its server's configuration, and restart that server. Then take the disk out";
    done(cluster, disk, next)
}

/// Prints the next step for people, and the disk for programs.
fn done(cluster: &Cluster, disk: DiskId, next: &str) -> Result<()> {
    match cluster.json {
        true => write_json(&serde_json::json!({ "disk": disk })),
        false => write_line(next),
    }
}

fn collect(cluster: &Cluster, disk: DiskId, orphans: u64) -> Result<()> {
    let path = format!("/disks/{}/collect", disk.get());
    let request = RemoveOrphansRequest { orphans };
    cluster
        .server_of_disk(disk, None)
        .and_then(|server| server.begin(&path, &request))
        .with_context(|| format!("removing orphaned shards from {disk}"))?;
    write_line("the shards are being removed; `strongroom disk ls` shows how many are left")
}
