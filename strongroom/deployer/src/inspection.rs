//! Asks the machines what the cluster does not know of its servers: their configuration, certificate and root key.

use super::description::ClusterDescription;
use super::remote::{Server, on_each, servers_of};
use super::root_key;
use super::server_config::FoundConfig;
use anyhow::{Context, Result};
use messages::admin::ServerRole;
use std::collections::{BTreeMap, BTreeSet};
use types::NodeId;

/// What was found of a server that the cluster has, and the file keeps.
#[derive(Clone, Debug)]
pub(crate) enum Inspection {
    /// It does not run, so it is compared once it has started.
    Offline,
    /// Its machine cannot be asked, and why.
    Unknown(String),
    /// It runs, but not from the folder that the file names.
    Elsewhere,
    Found(ServerFiles),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ServerFiles {
    pub(crate) config: FoundConfig,
    /// In PEM.
    pub(crate) certificate: String,
    /// Those in the certificate, in lower case.
    pub(crate) names: BTreeSet<String>,
    pub(crate) lacks_root_key: bool,
}

/// `node_of` gives the id of a server that the cluster has.
pub(super) fn inspect(
    wanted: &ClusterDescription,
    node_of: impl Fn(Server<'_>) -> Option<NodeId> + Sync,
) -> Result<BTreeMap<NodeId, Inspection>> {
    let mut servers = servers_of(wanted);
    servers.retain(|server| !server.machine.leaving);
    let found = on_each(&servers, |server| {
        let Some(node) = node_of(server) else {
            return Ok(None);
        };
        let found = look(server, wanted);
        let found = found.unwrap_or_else(|error| Inspection::Unknown(error.to_string()));
        Ok(Some((node, found)))
    })?;
    Ok(found.into_iter().flatten().collect())
}

fn look(server: Server<'_>, wanted: &ClusterDescription) -> Result<Inspection> {
    if !server.listens() {
        return Ok(Inspection::Offline);
    }
    let config = server.read_config();
    let Some(config) =
        config.with_context(|| format!("{} cannot be read", server.config_file()))?
    else {
        return Ok(Inspection::Elsewhere);
    };
    let certificate = server.certificate();
    let (der, held) =
        certificate.with_context(|| format!("{} cannot be read", server.certificate_file()))?;
    let lacks_root_key = server.role == ServerRole::Metadata
        && root_key::is_missing(&wanted.metadata, server).context("its root key is not known")?;
    Ok(Inspection::Found(ServerFiles {
        config,
        certificate: ca::to_pem(&der),
        names: BTreeSet::from_iter(held.names.iter().map(|it| it.to_ascii_lowercase())),
        lacks_root_key,
    }))
}
