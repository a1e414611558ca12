//! What the cluster has, and the file leaves out. A lost line must not cost a server or a disk, so each is a refusal.

use super::planner::Planner;
use crate::description::{ClusterDescription, Machine, ROLES, ports};
use crate::refusal::Refusal;
use crate::state::{ClusterState, KnownServer};
use crate::steps::quoted;
use messages::admin::ServerRole;

impl Planner<'_> {
    pub(super) fn refuse_omissions(&mut self, wanted: &ClusterDescription, state: &ClusterState) {
        for machine in wanted.machines.iter().filter(|it| !it.leaving) {
            for known in ROLES.iter().filter_map(|role| state.find(machine, *role)) {
                if machine.roles.contains(&known.role) {
                    self.refuse_omitted_rack(machine, known);
                    self.refuse_omitted_disks(machine, known, state);
                } else {
                    self.refuse_omitted_role(machine, known, state);
                }
            }
        }
        for known in strangers(wanted, state) {
            let usual = ports(known.role).recorded(known.role);
            // No table can describe a server that has no address, or other ports.
            let Some(address) = known.recorded().filter(|it| it.port() == usual) else {
                self.plan.notes.push(stranger_note(known));
                continue;
            };
            let (node, role) = (known.node, ca::Role::from(known.role));
            let remedy = format!(
                "Add a table with host = \"{}\", and with leaving = true if it is to leave. If it is gone for good",
                address.host()
            );
            self.plan.refusals.push(Refusal::new(
                format!("{node}, a {role} server at {address}, is not in the file"),
                remedy,
                removal(known, state),
            ));
        }
    }

    /// A restore leaves the other servers as they are.
    pub(super) fn report_strangers(&mut self, wanted: &ClusterDescription, state: &ClusterState) {
        let notes = strangers(wanted, state).into_iter().map(stranger_note);
        self.plan.notes.extend(notes);
    }

    /// The commands that take a server out of the cluster, and stop it.
    pub(super) fn removal_from(
        &self,
        machine: &Machine,
        known: &KnownServer,
        state: &ClusterState,
    ) -> Vec<String> {
        let mut commands = removal(known, state);
        let server = self.server(machine, known.role);
        let [stop, set_aside] = server.retirement();
        commands.push(stop);
        if let (ServerRole::Metadata, Some(cluster)) = (known.role, state.id) {
            let erasure = server.erasure_command(cluster, known.node);
            commands.push(format!("{}: {erasure}", machine.name));
        }
        commands.push(set_aside);
        commands
    }

    fn refuse_omitted_role(
        &mut self,
        machine: &Machine,
        known: &KnownServer,
        state: &ClusterState,
    ) {
        let (name, node, role) = (&machine.name, known.node, ca::Role::from(known.role));
        let commands = self.removal_from(machine, known, state);
        self.plan.refusals.push(Refusal::new(
            format!("{name} has the {role} server {node}, and the file does not give it that role"),
            "Add the role, or remove the server for good",
            commands,
        ));
    }

    fn refuse_omitted_rack(&mut self, machine: &Machine, known: &KnownServer) {
        let (name, node) = (&machine.name, known.node);
        if let (None, Some(rack)) = (&machine.rack, &known.rack) {
            self.plan.refusals.push(Refusal::new(
                format!(
                    "{name}: {node} stands in rack {}, and the file names no rack",
                    quoted(rack)
                ),
                format!("Add rack = {rack:?}, or remove the rack"),
                vec![format!("strongroom server rack {}", node.number())],
            ));
        }
    }

    fn refuse_omitted_disks(
        &mut self,
        machine: &Machine,
        known: &KnownServer,
        state: &ClusterState,
    ) {
        for disk in state.disks.iter().filter(|disk| disk.node == known.node) {
            let Some(folder) = &disk.folder else { continue };
            let (name, id, number) = (&machine.name, disk.disk, disk.disk.number());
            let refusal = if !machine.disks.contains(folder) {
                Refusal::new(
                    format!("{name}: {folder} holds {id}, and the file does not list it"),
                    "List it again, and also in `drain` if it is to leave. Or take it out yourself",
                    vec![
                        format!("strongroom disk drain {number}"),
                        format!("strongroom disk remove {number}  # once it has no slots"),
                    ],
                )
            } else if disk.draining && !machine.drain.contains(folder) {
                Refusal::new(
                    format!(
                        "{name}: {folder} ({id}) is being drained, and the file does not say so"
                    ),
                    "Add it to `drain`, or end the drain",
                    vec![format!("strongroom disk drain {number} --cancel")],
                )
            } else {
                continue;
            };
            self.plan.refusals.push(refusal);
        }
    }
}

/// The servers that are on no machine of the file.
fn strangers<'s>(wanted: &ClusterDescription, state: &'s ClusterState) -> Vec<&'s KnownServer> {
    let mut strangers = Vec::from_iter(&state.servers);
    for machine in &wanted.machines {
        for found in ROLES.iter().filter_map(|role| state.find(machine, *role)) {
            strangers.retain(|it| it.node != found.node);
        }
    }
    strangers
}

fn stranger_note(known: &KnownServer) -> String {
    let (node, role) = (known.node, ca::Role::from(known.role));
    let at = known.address.as_ref().map(|at| format!(" at {at}"));
    format!(
        "{node}, a {role} server{}, is not in the file, and stays as it is",
        at.unwrap_or_default()
    )
}

fn removal(known: &KnownServer, state: &ClusterState) -> Vec<String> {
    let number = known.node.number();
    let used = state.disks.iter();
    let used = used.filter(|disk| disk.node == known.node && disk.slots > 0);
    let mut commands = Vec::from_iter(used.map(|it| {
        format!(
            "strongroom disk drain {}  # if need be, add servers first",
            it.disk.number()
        )
    }));
    let when = if commands.is_empty() {
        ""
    } else {
        "  # once its disks have no slots"
    };
    if known.role == ServerRole::Metadata && state.members.contains(&known.node) {
        commands.push(format!("strongroom metadata remove {number}"));
    }
    commands.push(format!("strongroom server rm {number}{when}"));
    commands
}
