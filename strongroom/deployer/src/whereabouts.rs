//! Finds servers that do not answer where the cluster has recorded them. A server is its certificate, not its address.
//!
//! What a machine shows is not verified. So an address is recorded only once the server answers there.

use super::description::{ClusterDescription, ports};
use super::remote::{Server, on_each, servers_of};
use super::state::KnownServer;
use super::steps::Arrival;
use anyhow::{Result, bail};
use ca::PeerCertificate;
use cli::client::cluster::Cluster;
use std::collections::BTreeMap;
use types::{HostAddress, NodeId};

pub(super) struct FoundServer<'a> {
    pub(super) server: Server<'a>,
    pub(super) node: NodeId,
    pub(super) recorded: Option<HostAddress>,
    pub(super) certificate: PeerCertificate,
    pub(super) pem: String,
}

/// Looks for those of `known` that neither are known to serve nor answer. Without any, it runs no command on a machine.
pub(super) fn find<'a>(
    wanted: &'a ClusterDescription,
    known: &[KnownServer],
    serves: impl Fn(NodeId) -> bool + Sync,
    target: &Cluster,
) -> Result<Vec<FoundServer<'a>>> {
    let (servers, cluster) = (servers_of(wanted), target.cluster_id()?);
    let in_place = on_each(&servers, |server| {
        let (address, admin) = (
            server.machine.recorded(server.role),
            server.machine.at(ports(server.role).admin),
        );
        let answers = |node| target.answers_at(admin, server.role.into(), node);
        let there = known
            .iter()
            .find(|it| it.recorded().as_ref() == Some(&address));
        Ok(there
            .map(|it| it.node)
            .filter(|node| server.listens() && (serves(*node) || answers(*node))))
    })?;
    let missing = Vec::from_iter(known.iter().filter(|it| !in_place.contains(&Some(it.node))));
    let open = servers
        .iter()
        .zip(&in_place)
        .filter(|(server, node)| node.is_none() && missing.iter().any(|it| it.role == server.role));
    let identify = |server: Server<'a>| {
        let (der, certificate) = server.certificate()?;
        let held = &certificate.identity;
        let known = missing.iter().find(|it| {
            it.role == server.role
                && (held.cluster, held.role, held.node) == (cluster, it.role.into(), Some(it.node))
        })?;
        let (node, recorded, pem) = (known.node, known.recorded(), ca::to_pem(&der));
        Some(FoundServer {
            server,
            node,
            recorded,
            certificate,
            pem,
        })
    };
    let open = Vec::from_iter(open.map(|(server, _)| *server));
    let mut found = BTreeMap::new();
    for one in on_each(&open, |server| Ok(identify(server)))?
        .into_iter()
        .flatten()
    {
        let (node, machine) = (one.node, one.server.machine);
        if let Some(recorded) = &one.recorded
            && recorded.port() != one.address().port()
        {
            bail!(
                "{} has {node}, which joined as {recorded}; `deploy` knows only the usual ports. Take that role out of the file, \
                 or let the server join anew after: strongroom server rm {}",
                machine.name,
                node.number()
            );
        }
        if let Some(other) = found.insert(node, one) {
            bail!(
                "{} and {} both hold {node}. On the machine that has the copy, stop that server and move its folder away, as with:\n  {}",
                other.server.machine.name,
                machine.name,
                other.server.retirement().join("\n  ")
            );
        }
    }
    Ok(found.into_values().collect())
}

impl FoundServer<'_> {
    pub(super) fn address(&self) -> HostAddress {
        self.server.machine.recorded(self.server.role)
    }

    pub(super) fn is_named(&self) -> bool {
        self.certificate.names.contains(&self.address().host())
    }

    pub(super) fn arrival(&self) -> Arrival {
        let Server { machine, role, .. } = self.server;
        Arrival {
            node: self.node,
            role,
            address: self.address(),
            admin: machine.at(ports(role).admin),
        }
    }

    /// Whether the file gives it another `host`, or it is down and has another `listen`.
    pub(super) fn has_moved(&self) -> bool {
        let Self { server, .. } = self;
        let listens_elsewhere = || {
            let config = server.read_config().ok().flatten();
            let listen = config.and_then(|it| it.listen(server.role));
            listen.is_some_and(|it| !server.machine.is_reached_on(&it))
        };
        self.recorded != Some(self.address()) || !server.listens() && listens_elsewhere()
    }
}
