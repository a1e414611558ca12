//! `strongroom dev`: the three roles of a cluster in one process, kept in one folder.
//!
//! The roles are those of `role/`, with their settings. Two things are special. The gateway and the storage server call
//! the others by functions. The first start does what `init`, `join` and `group create` do for other clusters.
//!
//! ```text
//! cluster.rs            starts and stops the roles
//! options.rs            the flags
//! settings.rs           DIR/cluster.toml
//! metadata_files.rs     makes the folders of the metadata servers
//! metadata_servers.rs   keeps them running, and calls them
//! certificates.rs       of the gateway, the storage server and the operators
//! bootstrap.rs          disks, groups and the first user (root_user.rs)
//! admin_routes.rs       what the admin address does in the metadata
//! ```
//!
//! It prints its endpoints and `ready`, and runs until SIGINT or SIGTERM. Then it drains and stops. A second signal
//! stops it at once, which loses nothing that was acknowledged.

mod admin_routes;
mod bootstrap;
mod certificates;
mod cluster;
mod metadata_files;
mod metadata_servers;
mod options;
pub(crate) mod root_user;
mod settings;

pub use options::Options;

use crate::dev::cluster::DevCluster;
use anyhow::{Context, Result, bail};
use host::shutdown_signal::ShutdownSignal;
use host::stdout::write_endpoints;

/// Runs the cluster to its end.
pub fn run(options: Options) -> Result<()> {
    crate::role::run_server("dev", serve(options))
}

async fn serve(options: Options) -> Result<()> {
    // First, so that a signal during the start is not lost.
    let mut stop = ShutdownSignal::new()?;
    let cluster = tokio::select! {
        started = DevCluster::start(options) => started.context("starting the cluster")?,
        () = stop.received() => return Ok(()),
    };
    write_endpoints(&cluster.endpoints())?;

    tokio::select! {
        () = stop.received() => {}
        why = cluster.failed() => bail!("the metadata server has stopped: {why}"),
    }
    stop.wait_for(cluster.stop()).await;
    Ok(())
}
