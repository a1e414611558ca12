//! Asks the machines what the cluster does not know of its servers: their configuration, certificate and root key.

use super::description::{ClusterDescription, ROLES};
use super::remote::{Server, on_each, servers_of};
use super::root_key;
use super::server_config::FoundConfig;
use anyhow::{Context, Result, ensure};
use ca::{Identity, PeerCertificate};
use messages::admin::ServerRole;
use rustls::pki_types::CertificateDer;
use std::collections::{BTreeMap, BTreeSet};
use types::{ClusterId, NodeId};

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

/// The server that the cluster expects on a machine.
pub(super) struct ExpectedServer {
    pub(super) node: NodeId,
    /// False for a gateway without a recorded address, which may be any such gateway.
    pub(super) is_certain: bool,
}

/// Looks at the servers that the cluster has. Fails if a machine shows the folder of another server.
pub(super) fn inspect(
    wanted: &ClusterDescription,
    cluster: ClusterId,
    known: impl Fn(Server<'_>) -> Option<ExpectedServer> + Sync,
) -> Result<BTreeMap<NodeId, Inspection>> {
    let mut servers = servers_of(wanted);
    // A machine leaves with all its servers, whichever roles the file gives it.
    for machine in wanted.machines.iter().filter(|machine| machine.leaving) {
        let unlisted = ROLES.into_iter().filter(|it| !machine.roles.contains(it));
        let commands = &wanted.commands;
        servers.extend(unlisted.map(|role| Server {
            commands,
            machine,
            role,
        }));
    }
    let found = on_each(&servers, |server| {
        let Some(known) = known(server) else {
            return Ok(None);
        };
        let certificate = server.certificate();
        if let Some((_, holder)) = &certificate {
            refuse_stranger(server, &holder.identity, cluster, &known)?;
        }
        if server.machine.leaving {
            return Ok(None);
        }
        let found = look(server, certificate, wanted);
        let found = found.unwrap_or_else(|error| Inspection::Unknown(error.to_string()));
        Ok(Some((known.node, found)))
    })?;
    Ok(found.into_iter().flatten().collect())
}

/// The steps would stop, erase or certify whichever server is in the folder.
fn refuse_stranger(
    server: Server<'_>,
    found: &Identity,
    cluster: ClusterId,
    known: &ExpectedServer,
) -> Result<()> {
    let is_same_node = !known.is_certain || found.node == Some(known.node);
    ensure!(
        found.cluster == cluster && found.role == server.role.into() && is_same_node,
        "nothing was changed, because {} is the certificate of {}, and not of {} of this cluster. Correct `shell` or \
         `data` in [commands]. If the machine has another use now, revoke its former server and run `strongroom deploy apply` again:\n  \
         strongroom server revoke {}",
        server.certificate_file(),
        found.uri(),
        known.node,
        known.node.number()
    );
    if let Some(node) = found.node {
        ensure!(
            node == known.node || !server.machine.leaving,
            "nothing was changed, because the cluster has no address of {node}, and would remove {} in its place. Stop the \
             gateway, delete its machine from the file, and remove it yourself:\n  strongroom server rm {}",
            known.node,
            node.number()
        );
    }
    Ok(())
}

fn look(
    server: Server<'_>,
    certificate: Option<(CertificateDer<'static>, PeerCertificate)>,
    wanted: &ClusterDescription,
) -> Result<Inspection> {
    if !server.listens() {
        return Ok(Inspection::Offline);
    }
    let config = server.read_config();
    let Some(config) =
        config.with_context(|| format!("{} cannot be read", server.config_file()))?
    else {
        return Ok(Inspection::Elsewhere);
    };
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
