//! The storage servers and gateways of a cluster, for what only they know: their disks, their work and their metrics.
//!
//! The metadata servers say where they are. A storage server is asked at its `listen` address, a gateway at the admin
//! address that it has joined with. The addresses in the connection file serve where these do not: for monitors, whom
//! `listen` addresses do not admit, and for servers whose address the cluster does not know.

use super::admin_api::{AdminApi, PROBE_TIMEOUT, first_answer, in_turn};
use super::cluster::Cluster;
use super::server_names;
use anyhow::{Context, Result, anyhow, ensure};
use ca::{Identity, Role};
use client::{RemoteMetadata, ScrubReport};
use cluster_status::status::ClusterStatus;
use messages::AdminService;
use messages::admin::{DiskSlots, ServerInfo, ServerRole};
use messages::shard_store::{DiskReport, DiskState};
use std::collections::BTreeMap;
use std::iter;
use std::time::Duration;
use types::{DiskId, HostAddress, NodeId};

/// Longer than the metadata servers are waited for anyway.
const NO_HURRY: Duration = Duration::from_secs(60);

/// Long enough for an election. An operator has to see quickly that the metadata servers do not answer.
const STATUS_TIMEOUT: Duration = Duration::from_secs(4);

/// A storage server or a gateway, as the metadata servers know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub node: NodeId,
    pub role: Role,
    pub disks: Vec<DiskId>,
    /// `None` if the server did not say it when it joined.
    pub address: Option<HostAddress>,
    /// A server that was revoked or removed is never asked: it may be in foreign hands.
    pub removed: bool,
}

impl Member {
    fn address_to_ask(&self) -> Result<HostAddress> {
        let node = self.node;
        ensure!(!self.removed, "{node} was removed from the cluster");
        let address = self.address.clone();
        address.with_context(|| format!("the cluster does not know the address of {node}"))
    }
}

/// The servers to ask about all disks.
#[derive(Default)]
pub struct DiskServers {
    /// Without a member: one server that is asked in the place of all.
    pub answering: Vec<(AdminApi, Option<Member>)>,
    /// With the reason.
    pub away: Vec<(Member, String)>,
}

impl Cluster {
    /// Gateways first. Empty if the servers in the connection file cannot say where the metadata servers are.
    pub fn members(&self) -> Result<Vec<Member>> {
        self.members_within(NO_HURRY)
    }

    fn members_within(&self, timeout: Duration) -> Result<Vec<Member>> {
        if self.metadata_addresses()?.is_empty() {
            return Ok(Vec::new());
        }
        let asked = self.ask_as(&self.caller()?.0, async |servers: &RemoteMetadata| {
            let both = async { tokio::try_join!(servers.slots(), servers.servers()) };
            let (slots, all) = tokio::time::timeout(timeout, both).await??;
            Ok(members_of(&slots.disks, &all))
        });
        asked.context("asking the metadata servers for the other servers")
    }

    pub fn server_of(&self, member: &Member) -> Result<AdminApi> {
        let Member { node, role, .. } = *member;
        let address = member.address_to_ask()?;
        let (own, caller) = self.caller()?;
        ensure!(
            role == Role::Gateway || caller.role == Role::Operator,
            "{node} admits only operators at {address}; add its admin address to {}",
            self.file().display()
        );
        let identity = Identity::server(caller.cluster, role, node);
        Ok(AdminApi::new(address, Some(identity), own))
    }

    /// The servers in the connection file, and the other gateways if the metadata servers name them in time.
    pub fn gateways(&self, timeout: Duration) -> Result<Vec<AdminApi>> {
        let mut all = self.listed()?;
        let members = self.members_within(timeout).unwrap_or_default();
        for member in members.iter().filter(|one| one.role == Role::Gateway) {
            if let Ok(gateway) = self.server_of(member)
                && all.iter().all(|known| known.address != gateway.address)
            {
                all.push(gateway);
            }
        }
        Ok(all)
    }

    /// The answer of the first server that has one: of those in the connection file, then of the others.
    pub fn first_answer<T>(&self, ask: impl FnMut(AdminApi) -> Result<T>) -> Result<T> {
        self.renew_if_due()?;
        let others = iter::once_with(|| self.in_turn(&self.members().unwrap_or_default()));
        let listed = in_turn(self.listed()?, PROBE_TIMEOUT);
        first_answer(listed.chain(others.flatten()), ask)
    }

    /// The same for an answer that is about the server itself: no other takes the place of those in the connection file.
    pub fn first_listed<T>(&self, ask: impl FnMut(AdminApi) -> Result<T>) -> Result<T> {
        let listed = self.listed()?;
        if listed.is_empty() {
            return self.first_answer(ask);
        }
        self.renew_if_due()?;
        first_answer(in_turn(listed, PROBE_TIMEOUT), ask)
    }

    fn in_turn(&self, members: &[Member]) -> impl Iterator<Item = Result<AdminApi>> + use<> {
        let servers = members.iter().filter_map(|one| self.server_of(one).ok());
        in_turn(servers.collect(), PROBE_TIMEOUT)
    }

    /// The status of the whole cluster. Any gateway or storage server knows it.
    pub fn status(&self) -> Result<ClusterStatus> {
        self.renew_if_due()?;
        let (mut known, mut members) = (None::<ClusterStatus>, None);
        let others = iter::once_with(|| {
            let found: &Result<Vec<Member>> = members.insert(self.members_within(STATUS_TIMEOUT));
            // The storage server of `dev --disks 0` cannot reach servers that have not joined with a token.
            let knows = |one: &&Member| one.role == Role::Gateway || !one.disks.is_empty();
            let knowing: Vec<Member> = found.iter().flatten().filter(knows).cloned().collect();
            self.in_turn(&knowing)
        });
        let listed = in_turn(self.listed()?, PROBE_TIMEOUT);
        let complete = first_answer(listed.chain(others.flatten()), |server| {
            let status: ClusterStatus = server.get("/status")?;
            server_names::remember(&status.server_names);
            let is_complete = status.knows_all_disks();
            known = Some(status.completing(known.take()));
            ensure!(is_complete, "{} does not know all disks", server.address);
            Ok(())
        });
        let (mut status, members) = match (known, complete, members) {
            (Some(status), _, Some(members)) if !status.knows_all_disks() => (status, members),
            (Some(status), ..) => return Ok(status),
            (None, failed, _) => {
                let why = failed.err().unwrap_or_else(|| anyhow!("no answer"));
                let file = self.file().display();
                return Err(why.context(format!(
                    "no server answers; start the cluster, or correct the addresses in {file}"
                )));
            }
        };
        match members {
            Err(_) => status.refused = Some("the metadata servers do not answer".to_owned()),
            Ok(members) => {
                let asked = |member: &&Member| member.removed || self.server_of(member).is_ok();
                for member in members.iter().filter(asked) {
                    add_absent_disks(&mut status.disks, member);
                }
            }
        }
        Ok(status)
    }

    /// Every storage server that has disks. If none can be asked itself, another server is asked in their place.
    pub fn disk_servers(&self) -> Result<DiskServers> {
        let members = self.members();
        let members = members.inspect_err(|error| eprintln!("strongroom: {error:#}"));
        let mut found = DiskServers::default();
        let (mut asked, mut servers) = (Vec::new(), Vec::new());
        let members = members.unwrap_or_default().into_iter();
        for member in members.filter(|member| !member.disks.is_empty()) {
            match self.server_of(&member) {
                Ok(server) => {
                    servers.push(server);
                    asked.push(member);
                }
                Err(error) => found.away.push((member, format!("{error:#}"))),
            }
        }
        for (member, server) in asked.into_iter().zip(in_turn(servers, PROBE_TIMEOUT)) {
            match server {
                Ok(server) => found.answering.push((server, Some(member))),
                Err(error) => found.away.push((member, format!("{error:#}"))),
            }
        }
        if found.answering.is_empty() {
            let other = self.first_answer(knowing_disks);
            let other = other.context("no storage server answers")?;
            (found.answering, found.away) = (vec![(other, None)], Vec::new());
        }
        Ok(found)
    }

    /// The storage server that has a disk, or the one that the operator has chosen. If it cannot be asked, a server of
    /// the connection file is.
    pub fn server_of_disk(&self, disk: DiskId, chosen: Option<NodeId>) -> Result<AdminApi> {
        let members = self.members()?;
        let mut storage = members.iter().filter(|one| one.role == Role::Storage);
        let reach = |member: &Member| self.server_of(member)?.probe(PROBE_TIMEOUT);
        if let Some(node) = chosen {
            return reach(storage.find(|one| one.node == node).with_context(|| {
                format!("{node} is no storage server; list them with `strongroom server ls`")
            })?);
        }
        let listed = || first_answer(in_turn(self.listed()?, PROBE_TIMEOUT), knowing_disks);
        if members.is_empty() {
            return listed();
        }
        let member = storage.find(|one| one.disks.contains(&disk));
        let member = member.with_context(|| {
            format!("there is no {disk}; list the disks with `strongroom disk ls`")
        })?;
        reach(member).or_else(|error| match listed() {
            Ok(other) => {
                if member.address.is_some() {
                    eprintln!("strongroom: {error:#}; asking {} instead", other.address);
                }
                Ok(other)
            }
            Err(_) if member.removed => Err(anyhow!(
                "{error}; choose the server with the empty folder: strongroom disk replace {disk} --server SERVER"
            )),
            Err(_) => Err(error),
        })
    }
}

/// Passes over a metadata server, which has no scrub to report.
fn knowing_disks(server: AdminApi) -> Result<AdminApi> {
    let report: Option<ScrubReport> = server.get("/scrub")?;
    ensure!(report.is_some(), "{} has no disks", server.address);
    Ok(server)
}

fn add_absent_disks(reports: &mut Vec<DiskReport>, member: &Member) {
    let why = match member.removed {
        true => format!("{} was removed from the cluster", member.node),
        false => format!("{} does not answer", member.node),
    };
    for disk in &member.disks {
        if reports.iter().all(|report| report.disk != *disk) {
            let mut absent = DiskReport::unavailable(*disk, DiskState::Absent(why.clone()));
            absent.node = Some(member.node);
            reports.push(absent);
        }
    }
    reports.sort_by_key(|report| report.disk);
}

fn members_of(disks: &[DiskSlots], servers: &[ServerInfo]) -> Vec<Member> {
    let storage = |node| Member {
        node,
        role: Role::Storage,
        disks: Vec::new(),
        address: None,
        removed: false,
    };
    let mut members = BTreeMap::new();
    for server in servers {
        if server.role != Some(ServerRole::Metadata) {
            let member = Member {
                role: server.role.map_or(Role::Storage, Role::from),
                address: server.address.as_deref().and_then(|at| at.parse().ok()),
                removed: server.removed,
                ..storage(server.node)
            };
            members.insert(server.node, member);
        }
    }
    for DiskSlots { disk, node, .. } in disks {
        let member = members.entry(*node).or_insert_with(|| storage(*node));
        member.disks.push(*disk);
    }
    let mut members: Vec<Member> = members.into_values().collect();
    members.sort_by_key(|member| member.role != Role::Gateway);
    members
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::metadata::WallTime;

    /// Each disk is with its server, also if the cluster has no row for that server. Gateways come first.
    #[test]
    fn members_have_their_disks() {
        let disk = |(disk, node)| DiskSlots {
            disk: DiskId::new(disk),
            node: NodeId::new(node),
            slots: 0,
            draining: false,
            capacity: None,
            failing: false,
        };
        let server = |(node, role, removed)| ServerInfo {
            node: NodeId::new(node),
            role: Some(role),
            address: Some(format!("host:{node}")),
            admitted: WallTime(0),
            removed,
            removed_at: None,
            held: false,
            label: None,
            rack: None,
        };
        let servers = [
            (1, ServerRole::Metadata, false),
            (4, ServerRole::Storage, true),
            (7, ServerRole::Gateway, false),
        ];
        let found = members_of(&[(1, 4), (2, 5), (3, 4)].map(disk), &servers.map(server));
        let told = |one: &Member| {
            let port = one.address.as_ref().map(HostAddress::port);
            (one.node.get(), one.role, one.disks.len(), port, one.removed)
        };
        let expected = [
            (7, Role::Gateway, 0, Some(7), false),
            (4, Role::Storage, 2, Some(4), true),
            (5, Role::Storage, 1, None, false),
        ];
        assert_eq!(found.iter().map(told).collect::<Vec<_>>(), expected);

        // A removed server is not asked even if its address is known.
        let refused = found[1].address_to_ask().unwrap_err().to_string();
        assert_eq!(refused, "server4 was removed from the cluster");
        assert!(found[0].address_to_ask().is_ok() && found[2].address_to_ask().is_err());
    }
}
