//! The first key files of a metadata server.

use anyhow::{Context, Result};
use ca::Identity;
use host::server_folder::ServerFolder;
use metadata::server_secrets::{LogHistory, ServerSecrets};

/// Writes the keys of a new server.
pub fn write_server_secrets(
    home: &ServerFolder,
    identity: &Identity,
    secrets: ServerSecrets,
) -> Result<()> {
    let provider = seal::provider::default();
    let node = identity.node.context("a metadata server has an id")?;
    let (keys, cluster) = (crate::key_files(home), identity.cluster);
    ServerSecrets::open_or_make(&keys, &*provider, cluster, node, LogHistory::Empty, || {
        secrets
    })?;
    Ok(())
}
