//! The servers: metadata, storage and gateway, each a process of its own. `strongroom dev` starts the same three in one
//! process.
//!
//! ```text
//! metadata.rs           one metadata server      metadata_settings.rs   its configuration
//! metadata_memory.rs    what its process gives back to the system
//! retirement.rs         what it erases once the cluster has removed it
//! shared_settings.rs    the part of it that a restored or joining server takes over
//! audit_sinks/          its audit records, for an archive and a SIEM
//! storage.rs            one storage server       storage_part.rs        disks and their upkeep
//! gateway.rs            one gateway              gateway_part.rs        S3 and the admin API
//! event_targets.rs      the targets of event notifications in a gateway's configuration
//! process_config.rs     configuration that storage servers and gateways have in common
//! remembered_servers.rs the metadata servers that a process knew last, for its next start
//! group_table_file.rs   copies of the group table, for a restore of the metadata
//! ```
//!
//! A server gets its id, its certificate and the addresses of others when it joins (`strongroom join`), or from the
//! operator of a `strongroom dev`.

mod audit_sinks;
pub(crate) mod event_targets;
mod free_space;
pub mod gateway;
pub(crate) mod gateway_part;
mod group_table_file;
mod identity_providers;
mod listener_probe;
pub mod metadata;
pub mod metadata_args;
mod metadata_memory;
pub mod metadata_settings;
pub(crate) mod process_config;
mod processor_load;
mod remembered_servers;
mod retirement;
mod row_engine;
pub mod shared_settings;
pub mod storage;
pub(crate) mod storage_part;

use crate::traces::TraceExporter;
use anyhow::{Context, Result};
use host::runtime::block_on;
use types::ClusterId;

/// Runs a server to its end, with logs, traces and as many open files as the system allows.
pub(crate) fn run_server<T>(role: &str, serve: impl Future<Output = Result<T>>) -> Result<T> {
    let traces = TraceExporter::start(role)?;
    crate::logging::start(traces.as_ref());
    crate::panics::watch();
    rpc::pulse::watch().context("starting a thread")?;
    match disk::descriptors::raise_limit() {
        Ok(files) => tracing::debug!(files, "limit of open files"),
        Err(error) => tracing::warn!("the limit of open files was not raised: {error}"),
    }
    block_on(serve)
}

/// The random id of a new cluster.
pub fn random_cluster_id() -> Result<ClusterId> {
    let mut id = [0; 16];
    getrandom::fill(&mut id)
        .map_err(std::io::Error::other)
        .context("drawing a cluster id")?;
    Ok(ClusterId::new(id))
}
