//! The steps and notes for servers that the cluster has already.

use super::planner::Planner;
use crate::description::{ClusterDescription, Machine};
use crate::inspection::Inspection;
use crate::refusal::Refusal;
use crate::state::{ClusterState, KnownDisk, KnownServer};
use crate::steps::{Action, Input, NUMBER};
use messages::admin::ServerRole;
use types::profile::DiskClass;
use types::{HostAddress, NodeId};

impl Planner<'_> {
    /// Finishes what was interrupted, and adds disks and certificates. Returns whether disks are new, or stand
    /// elsewhere.
    pub(super) fn complete(
        &mut self,
        machine: &Machine,
        known: &KnownServer,
        state: &ClusterState,
    ) -> bool {
        let stands_elsewhere = known.role != ServerRole::Gateway
            && machine.rack.is_some()
            && machine.rack != known.rack;
        if stands_elsewhere {
            self.set_rack(machine, &known.node.number());
        }
        match known.role {
            ServerRole::Metadata => {
                if !state.members.contains(&known.node) {
                    self.start(machine, known.role, &known.node.number());
                } else if state.learners.contains(&known.node) {
                    self.add_member(machine, &known.node.number());
                } else if machine.metadata_reader != state.readers.contains(&known.node) {
                    let is = if machine.metadata_reader {
                        "is no reader"
                    } else {
                        "is a reader"
                    };
                    let (name, node) = (&machine.name, known.node);
                    let commands = self.removal_from(machine, known, state);
                    self.plan.refusals.push(Refusal::new(
                        format!("{name}: {node} {is}, unlike in the file"),
                        "Change metadata_reader back, or remove the server, so that it joins anew",
                        commands,
                    ));
                }
                false
            }
            ServerRole::Gateway => {
                let silent = state.silent_gateways.contains(&machine.name);
                if silent || state.other_certificates.contains(&machine.name) {
                    self.copy_certificate(machine);
                }
                if silent {
                    self.start(machine, known.role, NUMBER);
                }
                false
            }
            ServerRole::Storage => self.add_disks(machine, known.node, state) || stands_elsewhere,
        }
    }

    fn add_disks(&mut self, machine: &Machine, node: NodeId, state: &ClusterState) -> bool {
        let role = ServerRole::Storage;
        let own: Vec<&KnownDisk> = state
            .disks
            .iter()
            .filter(|disk| disk.node == node)
            .collect();
        if own.is_empty() {
            // The folders with which it has joined may have been wrong.
            if machine.drain.is_empty() {
                self.configure_disks(machine, node, state, "gets the folders of the file");
            }
            self.start(machine, role, &node.number());
            return true;
        }
        if self.adopt(machine, &node.number()) {
            let restart = self.commands.restart.clone();
            self.service("restarts", &restart, (machine, role));
            return false;
        }
        if own.iter().any(|disk| disk.folder.is_none()) {
            // A first attempt has admitted only some of its folders, and the groups must wait for the others.
            let is_offline = matches!(state.inspections.get(&node), Some(Inspection::Offline));
            if is_offline && state.profiles.is_empty() {
                self.configure_disks(machine, node, state, "gets the folders of the file");
                self.admit(machine);
            }
            let start = self.commands.start.clone();
            self.service("starts, since it does not answer", &start, (machine, role));
            self.plan.is_partial = true;
            self.plan.notes.push(format!(
                "{}: its disks are compared with the file once it reports all of them",
                machine.name
            ));
            return false;
        }
        let is_known =
            |folder: &String| own.iter().any(|disk| disk.folder.as_ref() == Some(folder));
        let stay = machine
            .disks
            .iter()
            .filter(|disk| !machine.drain.contains(disk));
        let new: Vec<&str> = stay
            .filter(|disk| !is_known(disk))
            .map(String::as_str)
            .collect();
        if new.is_empty() {
            return false;
        }
        self.may_stop(machine, node);
        self.configure_disks(machine, node, state, &format!("gets {}", new.join(", ")));
        self.admit(machine);
        let restart = self.commands.restart.clone();
        self.service("restarts", &restart, (machine, role));
        true
    }

    /// Writes the file's folders into a storage server's configuration, except those whose drain has ended. Disks that the
    /// file leaves out stay.
    pub(super) fn configure_disks(
        &mut self,
        machine: &Machine,
        node: NodeId,
        state: &ClusterState,
        change: &str,
    ) {
        let role = ServerRole::Storage;
        let own = || state.disks.iter().filter(|disk| disk.node == node);
        let is_needed = |folder: &str| {
            machine.drain.iter().all(|drained| drained != folder)
                || own().any(|disk| disk.folder.as_deref() == Some(folder))
                || state
                    .removed
                    .get(&(node, folder.to_owned()))
                    .is_some_and(|shards| *shards > 0)
        };
        let config = format!("{}/storage.toml", self.commands.data(machine, role));
        let [flash, spinning] = DiskClass::ALL.map(|class| {
            let listed = machine
                .folders(class)
                .into_iter()
                .filter(|it| is_needed(it));
            let of_class = own().filter(|disk| state.class_of(disk.disk) == class);
            let unlisted = of_class
                .filter_map(|disk| disk.folder.as_ref())
                .filter(|it| !machine.disks.contains(it));
            let folders = listed.chain(unlisted.map(String::as_str));
            // A server reports the unlisted ones, so they may have characters that `sed` would obey.
            let text = Vec::from_iter(folders.map(|folder| serde_json::json!(folder).to_string()))
                .join(", ");
            text.replace('\\', r"\\")
                .replace('|', r"\|")
                .replace('&', r"\&")
        });
        // As `join` does, this leaves out an empty list.
        let spinning = match spinning.is_empty() {
            true => spinning,
            false => format!("\\nspinning_disks = [{spinning}]"),
        };
        let line = r"^disks = \[.*\]$";
        let edit = format!(r"/^spinning_disks = \[.*\]$/d; s|{line}|disks = [{flash}]{spinning}|");
        let command = format!(
            "{} && {}",
            self.commands.as_user(&["grep", "-q", line, &config]),
            self.commands.as_user(&["sed", "-i", &edit, &config])
        );
        let about = format!("{}: its configuration {change}", machine.name);
        self.there(about, (machine, role), command, Input::Nothing);
    }

    /// Points the operator's commands at the gateways.
    pub(super) fn set_admin(&mut self, wanted: &ClusterDescription, state: &ClusterState) {
        let gateways = wanted.with_role(ServerRole::Gateway);
        let gateways: Vec<HostAddress> = gateways
            .map(|machine| machine.recorded(ServerRole::Gateway))
            .collect();
        if gateways != state.admin {
            let about = "the operator's commands ask the gateways";
            self.step(about, Action::SetAdmin(gateways));
        }
    }
}
