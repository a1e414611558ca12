//! Asks a running cluster what there is, to compare it with a file.

use super::description::{ClusterDescription, Machine, ports};
use super::inspection::Inspection;
use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use messages::admin::ServerRole;
use messages::shard_store::DiskState;
use messages::{AdminService, Approvals};
use server::certificates::greeting::Greeter;
use std::collections::{BTreeMap, BTreeSet};
use types::cluster_settings::SettingsReport;
use types::profile::DiskClass;
use types::{ClusterId, DiskId, HostAddress, NodeId, Profile};

/// A cluster as it is.
#[derive(Clone, Debug, Default)]
pub(super) struct ClusterState {
    /// `None`: there is no cluster yet.
    pub(super) id: Option<ClusterId>,
    pub(super) servers: Vec<KnownServer>,
    /// The roles of removed and revoked servers.
    pub(super) former: BTreeSet<ServerRole>,
    /// The metadata servers that are members.
    pub(super) members: BTreeSet<NodeId>,
    /// Those of `members` that only answer reads.
    pub(super) readers: BTreeSet<NodeId>,
    /// Those of `members` that wait for their vote. Only `metadata add` gives it.
    pub(super) learners: BTreeSet<NodeId>,
    pub(super) disks: Vec<KnownDisk>,
    /// The shards on each removed disk that its server still has open, by server and folder.
    pub(super) removed: BTreeMap<(NodeId, String), u64>,
    /// Those of `disks` that were admitted as spinning.
    pub(super) spinning: BTreeSet<DiskId>,
    /// Of the disks that serve.
    pub(super) space: BTreeMap<DiskId, DiskSpace>,
    pub(super) shared_devices: Vec<String>,
    /// The profiles that have groups.
    pub(super) profiles: Vec<Profile>,
    /// The profile that the status shows. `None` if no server tells it.
    pub(super) profile: Option<Profile>,
    /// `None`: there is no cluster yet.
    pub(super) settings: Option<SettingsReport>,
    pub(super) lacks_recovery_key: bool,
    /// The admin addresses in the operator's profile.
    pub(super) admin: Vec<HostAddress>,
    /// Machines whose gateway shows another certificate than the file names.
    pub(super) other_certificates: BTreeSet<String>,
    /// Machines whose gateway does not answer.
    pub(super) silent_gateways: BTreeSet<String>,
    /// What the machines have of the servers. Empty unless they were asked.
    pub(super) inspections: BTreeMap<NodeId, Inspection>,
    /// The disks of revoked servers, by the machine in which they were found.
    pub(super) adoptable: BTreeMap<String, Vec<DiskId>>,
}

#[derive(Clone, Debug)]
pub(super) struct KnownServer {
    pub(super) node: NodeId,
    pub(super) role: ServerRole,
    pub(super) address: Option<String>,
    pub(super) rack: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct KnownDisk {
    pub(super) disk: DiskId,
    pub(super) node: NodeId,
    /// None while its server does not answer.
    pub(super) folder: Option<String>,
    pub(super) slots: u64,
    pub(super) draining: bool,
}

/// In bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct DiskSpace {
    pub(super) used: u64,
    pub(super) free: u64,
}

impl KnownServer {
    pub(super) fn recorded(&self) -> Option<HostAddress> {
        self.address.as_ref()?.parse().ok()
    }
}

impl ClusterState {
    /// Whoever had that address has none afterwards.
    pub(super) fn note_address(&mut self, node: NodeId, address: &HostAddress) {
        for server in &mut self.servers {
            if server.node == node || server.recorded().as_ref() == Some(address) {
                server.address = (server.node == node).then(|| address.to_string());
            }
        }
    }

    pub(super) fn class_of(&self, disk: DiskId) -> DiskClass {
        match self.spinning.contains(&disk) {
            true => DiskClass::Spinning,
            false => DiskClass::Flash,
        }
    }

    pub(super) fn has_groups(&self, class: DiskClass) -> bool {
        let mut used = self.disks.iter().filter(|disk| disk.slots > 0);
        self.profiles.iter().any(|profile| profile.class() == class)
            || used.any(|disk| self.class_of(disk.disk) == class)
    }

    /// The server that a machine runs in a role. Gateways that joined by hand have no recorded address; the operator's
    /// profile names them.
    pub(super) fn find(&self, machine: &Machine, role: ServerRole) -> Option<&KnownServer> {
        let address = machine.recorded(role);
        let mut of_role = self.servers.iter().filter(|server| server.role == role);
        let found = of_role
            .clone()
            .find(|server| server.recorded().as_ref() == Some(&address));
        found.or_else(|| {
            let in_profile = role == ServerRole::Gateway && self.admin.contains(&address);
            of_role.find(|server| in_profile && server.address.is_none())
        })
    }
}

/// The cluster of the operator's profile. `None`: there is no profile, and so no cluster yet.
pub(super) fn read(target: &Cluster, wanted: &ClusterDescription) -> Result<Option<ClusterState>> {
    if !target.file().exists() {
        return Ok(None);
    }
    let (servers, members, slots, settings) = target.ask(async |servers: &RemoteMetadata| {
        let all = AdminService::servers(servers).await;
        let all = all.context("asking for the servers")?;
        let members = servers.members().await;
        let members = members.context("asking for the metadata servers")?;
        let slots = AdminService::slots(servers).await;
        let slots = slots.context("asking for the disks")?;
        let settings = servers.cluster_settings().await;
        let settings = settings.context("asking for the settings")?;
        Ok((all, members, slots, settings))
    })?;
    let recovery = target.ask(recovery_commands::recovery::ask_status)?;
    let status = target.status().ok();
    let reports = || status.iter().flat_map(|status| &status.disks);
    let folders = reports().filter_map(|disk| Some((disk.disk, disk.folder.clone()?)));
    let folders: BTreeMap<DiskId, String> = folders.collect();
    let serving = reports().filter(|disk| disk.state == DiskState::Serving);
    let space = serving.map(|disk| {
        let (used, free) = (disk.used.get(), disk.free.get());
        (disk.disk, DiskSpace { used, free })
    });
    let removed = reports().filter(|disk| disk.removed);
    let removed = removed.filter_map(|it| Some(((it.node?, it.folder.clone()?), it.shards)));
    let answered = status.as_ref().filter(|status| status.health.is_some());
    let profile = answered.map(|status| status.profile);
    let classes = status.iter().flat_map(|status| &status.classes);
    let spinning = classes.filter(|of| of.class == DiskClass::Spinning);
    let readers = members.iter().filter(|member| member.reader);
    let learners = members.iter().filter(|it| !it.reader && !it.voter);
    let mut state = ClusterState {
        id: Some(target.cluster_id()?),
        spinning: spinning.flat_map(|of| &of.disks).copied().collect(),
        members: members.iter().map(|member| member.node).collect(),
        readers: readers.map(|member| member.node).collect(),
        learners: learners.map(|member| member.node).collect(),
        admin: target.connection_file()?.admin,
        settings: Some(settings),
        lacks_recovery_key: recovery.lacks_key,
        space: space.collect(),
        shared_devices: status.iter().flat_map(|it| it.shared_devices()).collect(),
        removed: removed.collect(),
        profile,
        profiles: slots.profiles,
        ..ClusterState::default()
    };
    let former = servers.iter().filter(|server| server.removed);
    state.former = former.filter_map(|it| it.role).collect();
    for server in servers.into_iter().filter(|server| !server.removed) {
        state.servers.extend(server.role.map(|role| KnownServer {
            node: server.node,
            role,
            address: server.address,
            rack: server.rack,
        }));
    }
    for disk in slots.disks {
        state.disks.push(KnownDisk {
            disk: disk.disk,
            node: disk.node,
            folder: folders.get(&disk.disk).cloned(),
            slots: disk.slots,
            draining: disk.draining,
        });
    }
    for machine in wanted.with_role(ServerRole::Gateway) {
        if state.find(machine, ServerRole::Gateway).is_some() {
            look_at_gateway(machine, &mut state)?;
        }
    }
    Ok(Some(state))
}

fn look_at_gateway(machine: &Machine, state: &mut ClusterState) -> Result<()> {
    let address = machine.at(ports(ServerRole::Gateway).listen);
    let Ok(shown) = host::runtime::block_on(Greeter::default().greet(&address)) else {
        state.silent_gateways.insert(machine.name.clone());
        return Ok(());
    };
    if let Some(files) = &machine.s3_certificate
        && files.chain()?.first() != Some(&shown)
    {
        state.other_certificates.insert(machine.name.clone());
    }
    Ok(())
}
