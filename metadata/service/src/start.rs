//! Starts the service and its periodic tasks.

use crate::keyring::Keyring;
use crate::server::{MetadataServer, ServerConfig};
use crate::{leader, upkeep};
use metadata_raft::replicated_log::ReplicatedLog;
use std::sync::Arc;
use types::background::essential;

impl MetadataServer {
    /// Starts the service on a running log. Cluster time moves on while this server leads.
    pub fn start(log: impl ReplicatedLog, keys: Keyring, config: ServerConfig) -> Arc<Self> {
        Self::start_on(Arc::new(log), keys, config)
    }

    /// This is not generic, so that the tasks are compiled once.
    fn start_on(log: Arc<dyn ReplicatedLog>, keys: Keyring, config: ServerConfig) -> Arc<Self> {
        let server = Self::new(log, keys, config);
        let stopped = server.stop.subscribe();
        server.tasks.lock().extend([
            tokio::spawn(essential(
                "cluster time",
                leader::clock::run(server.clone(), stopped.clone()),
            )),
            tokio::spawn(essential(
                "lifecycle rules",
                leader::lifecycle::run(server.clone(), stopped.clone()),
            )),
            tokio::spawn(essential(
                "recoding",
                leader::recoding::run(server.clone(), stopped.clone()),
            )),
            tokio::spawn(essential(
                "retention of recoded shards",
                leader::recoding::run_retention(server.clone(), stopped.clone()),
            )),
            tokio::spawn(essential(
                "moves of slots",
                upkeep::slot_moves::run(server.clone(), stopped),
            )),
        ]);
        server
    }
}
