//! The classes of disks that a file asks for, beside those with which disks were admitted.

use super::description::{ClusterDescription, Machine};
use super::refusal::Refusal;
use super::state::{ClusterState, KnownDisk};
use messages::admin::ServerRole;
use std::collections::BTreeSet;
use types::profile::DiskClass;

/// The classes that have disks once the file is applied. The folders of a silent server are not known, and add none.
pub(super) fn after(wanted: &ClusterDescription, state: &ClusterState) -> BTreeSet<DiskClass> {
    let staying = state.disks.iter().filter(|disk| !disk.draining);
    let mut classes: BTreeSet<_> = staying.map(|disk| state.class_of(disk.disk)).collect();
    for machine in wanted.with_role(ServerRole::Storage) {
        let own = disks_of(machine, state);
        let is_new = |folder: &&String| {
            let is_other = |disk: &&KnownDisk| disk.folder.as_ref().is_some_and(|it| it != *folder);
            !machine.drain.contains(folder) && own.iter().all(is_other)
        };
        let new = machine.disks.iter().filter(is_new);
        classes.extend(new.map(|folder| machine.class_of(folder)));
    }
    classes
}

/// A refusal for each disk that the file lists under another class than its own.
pub(super) fn refusals(wanted: &ClusterDescription, state: &ClusterState) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    for machine in wanted.with_role(ServerRole::Storage) {
        for KnownDisk { disk, folder, .. } in disks_of(machine, state) {
            let stays = |it: &&String| machine.disks.contains(it) && !machine.drain.contains(it);
            let Some(folder) = folder.as_ref().filter(stays) else {
                continue;
            };
            let (admitted, listed) = (state.class_of(*disk), machine.class_of(folder));
            if admitted != listed {
                let name = &machine.name;
                refusals.push(Refusal::new(
                    format!("{name}: {folder} ({disk}) was admitted as {admitted}, and the file lists it as {listed}"),
                    "List it as before. Or add it to `drain`, empty its folder once it has left, and remove it from `drain`",
                    Vec::new(),
                ));
            }
        }
    }
    refusals
}

fn disks_of<'s>(machine: &Machine, state: &'s ClusterState) -> Vec<&'s KnownDisk> {
    let node = state.find(machine, ServerRole::Storage).map(|it| it.node);
    let own = state.disks.iter().filter(|disk| Some(disk.node) == node);
    own.collect()
}
