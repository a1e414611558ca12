//! The servers: metadata, storage and gateway, each a process of its own. `strongroom dev` starts the same three in one
//! process.
//!
//! ```text
//! metadata.rs           one metadata server      metadata_settings.rs   its configuration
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
pub(crate) mod gateway;
pub(crate) mod gateway_part;
mod group_table_file;
mod machine_memory;
pub(crate) mod metadata;
pub(crate) mod metadata_args;
pub(crate) mod metadata_settings;
pub(crate) mod process_config;
mod processor_load;
mod remembered_servers;
mod server_addresses;
pub(crate) mod shared_settings;
pub(crate) mod storage;
pub(crate) mod storage_part;

pub(crate) use process_config::credentials;
pub(crate) use server_addresses::ServerAddresses;

use crate::traces::TraceExporter;
use anyhow::{Context, Result};
use std::path::Path;
use std::pin::{Pin, pin};
use types::{ClusterId, TenantId};

/// The tenant of users that are added here. There is no command that makes another.
pub(crate) const DEFAULT_TENANT: TenantId = TenantId::new(0);

/// Runs a server to its end, with logs, traces and as many open files as the system allows.
pub(crate) fn run_server(role: &str, serve: impl Future<Output = Result<()>>) -> Result<()> {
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

/// Runs a future on a runtime of its own.
pub(crate) fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let mut answer = None;
    run_to_end(pin!(async { answer = Some(work.await) }))?;
    answer.expect("the work has ended")
}

/// A busy thread looks for ready sockets after this many tasks. A task that moves a shard takes up to a millisecond, so
/// with tokio's 61 a small request beside large ones would wait tens of milliseconds at each hop.
const TASKS_BETWEEN_POLLS: u32 = 8;

/// Not generic, so that the runtime is compiled once.
fn run_to_end(work: Pin<&mut dyn Future<Output = ()>>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .event_interval(TASKS_BETWEEN_POLLS)
        .build()?;
    runtime.block_on(work);
    Ok(())
}

/// Reads a configuration file. Without one, every key is unset.
pub(crate) fn read_config<T: serde::de::DeserializeOwned + Default>(
    file: Option<&Path>,
) -> Result<T> {
    let Some(file) = file else {
        return Ok(T::default());
    };
    let text =
        std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))?;
    toml::from_str(&text).with_context(|| format!("in {}", file.display()))
}

/// The random id of a new cluster.
pub(crate) fn random_cluster_id() -> Result<ClusterId> {
    let mut id = [0; 16];
    getrandom::fill(&mut id)
        .map_err(std::io::Error::other)
        .context("drawing a cluster id")?;
    Ok(ClusterId::new(id))
}
