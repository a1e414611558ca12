//! The steps that take disks and servers out of the cluster.

use super::planner::Planner;
use crate::description::{Machine, ROLES};
use crate::remote::Server;
use crate::state::ClusterState;
use crate::steps::{Input, Step};
use ca::{Identity, Role};
use messages::admin::ServerRole;
use types::{ClusterId, NodeId};

impl Planner<'_> {
    pub(super) fn drain(&mut self, machine: &Machine, node: NodeId, state: &ClusterState) {
        for disk in state.disks.iter().filter(|disk| disk.node == node) {
            let Some(folder) = &disk.folder else { continue };
            let (name, number) = (disk.disk, disk.disk.number());
            let wanted = machine.drain.contains(folder);
            match (wanted, disk.draining, disk.slots) {
                (true, false, _) => {
                    let about = format!("{}: {folder} moves its data to other disks", machine.name);
                    self.here(about, &["disk", "drain", &number]);
                }
                (true, true, 0) => {
                    let about = format!("{}: {folder} is empty and leaves the cluster", machine.name);
                    self.here(about, &["disk", "remove", &number]);
                    self.await_deletion(machine, folder);
                }
                (true, true, slots) => self.plan.notes.push(format!(
                    "{}: {folder} ({name}) still has {slots} slots to move; apply the file again once it has none",
                    machine.name
                )),
                (false, ..) => {}
            }
        }
        self.close_removed(machine, node, state);
    }

    /// Readers with an older group table may still need the shards that have moved.
    fn await_deletion(&mut self, machine: &Machine, folder: &str) {
        self.plan.notes.push(format!(
            "{}: apply the file again once `strongroom disk ls` shows no shards in {folder}",
            machine.name
        ));
    }

    /// Takes the folders of removed, empty disks out of their server's configuration.
    fn close_removed(&mut self, machine: &Machine, node: NodeId, state: &ClusterState) {
        let mut empty = Vec::new();
        for folder in &machine.drain {
            match state.removed.get(&(node, folder.clone())) {
                Some(0) => empty.push(folder.as_str()),
                Some(_) => self.await_deletion(machine, folder),
                None => {}
            }
        }
        if empty.is_empty() {
            return;
        }
        let own = Vec::from_iter(state.disks.iter().filter(|disk| disk.node == node));
        if own.is_empty() || own.iter().any(|disk| disk.folder.is_none()) {
            return self.plan.notes.push(format!(
                "{}: keeps {} open while its other disks are missing. If it has none, set leaving = true",
                machine.name,
                empty.join(", ")
            ));
        }
        self.may_stop(machine, node);
        self.configure_disks(machine, node, state, &format!("loses {}", empty.join(", ")));
        let commands = self.commands;
        self.service(
            "restarts",
            &commands.restart,
            (machine, ServerRole::Storage),
        );
        self.plan.notes.push(format!(
            "{}: after its restart, unmount {}, and delete that from the file",
            machine.name,
            empty.join(", ")
        ));
    }

    /// Takes a machine's servers out of the cluster, as far as that is possible now.
    pub(super) fn dismiss(&mut self, machine: &Machine, state: &ClusterState) {
        for role in ROLES.into_iter().rev() {
            let Some(server) = state.find(machine, role) else {
                continue;
            };
            let number = server.node.number();
            let disks = state.disks.iter().filter(|disk| disk.node == server.node);
            let mut slots = 0;
            for disk in disks {
                slots += disk.slots;
                if !disk.draining && disk.slots > 0 {
                    let about = format!(
                        "{}: {} moves its data to other disks",
                        machine.name, disk.disk
                    );
                    self.here(about, &["disk", "drain", &disk.disk.number()]);
                }
            }
            if slots > 0 {
                self.plan.notes.push(format!(
                    "{}: its disks have {slots} slots to move; apply the file again once they have none",
                    machine.name
                ));
                continue;
            }
            // A storage server has no slots by now.
            if role != ServerRole::Storage {
                self.may_stop(machine, server.node);
            }
            if state.members.contains(&server.node) {
                let about = format!("{}: is no metadata server any more", machine.name);
                self.here(about, &["metadata", "remove", &number]);
            }
            let about = format!(
                "{}: {} leaves the cluster for good",
                machine.name, server.node
            );
            self.here(about, &["server", "rm", &number]);
            self.plan.replaces_ring_key |= role == ServerRole::Metadata;
            let stop = self.commands.stop.clone();
            self.service("stops", &stop, (machine, role));
            if let (ServerRole::Metadata, Some(cluster)) = (role, state.id) {
                let erasure = self.server(machine, role).erasure(cluster, server.node);
                self.plan.steps.push(erasure);
            }
        }
    }
}

impl Server<'_> {
    /// Has a removed and stopped metadata server erase what it has not erased by itself, and name what stays.
    pub(crate) fn erasure(&self, cluster: ClusterId, node: NodeId) -> Step {
        let command = self.erasure_command(cluster, node);
        self.step("erases its keys, rows and log", command, Input::Nothing)
    }

    pub(super) fn erasure_command(&self, cluster: ClusterId, node: NodeId) -> String {
        let config = self.config_file();
        let is_gone = self.commands.as_user(&["test", "!", "-e", &config]);
        let removed = Identity::server(cluster, Role::Metadata, node).uri();
        let words = ["metadata", "--config", &config, "--removed", &removed];
        format!("{is_gone} || {}", self.commands.program(&words))
    }
}
