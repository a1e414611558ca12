//! The classes of disks that a file asks for, beside those with which disks were admitted.

use super::description::{ClusterDescription, Machine};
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

/// A note for each disk that the file lists under another class than its own.
pub(super) fn notes(wanted: &ClusterDescription, state: &ClusterState) -> Vec<String> {
    let mut notes = Vec::new();
    for machine in wanted.with_role(ServerRole::Storage) {
        for KnownDisk { disk, folder, .. } in disks_of(machine, state) {
            let stays = |it: &&String| machine.disks.contains(it) && !machine.drain.contains(it);
            let Some(folder) = folder.as_ref().filter(stays) else {
                continue;
            };
            let (admitted, listed) = (state.class_of(*disk), machine.class_of(folder));
            if admitted != listed {
                notes.push(format!(
                    "{}: {folder} ({disk}) was admitted as {admitted}, and stays so. To make it {listed}, drain it, empty its \
                     folder, and apply the file without the drain",
                    machine.name
                ));
            }
        }
    }
    notes
}

fn disks_of<'s>(machine: &Machine, state: &'s ClusterState) -> Vec<&'s KnownDisk> {
    let node = state.find(machine, ServerRole::Storage).map(|it| it.node);
    let own = state.disks.iter().filter(|disk| Some(disk.node) == node);
    own.collect()
}
