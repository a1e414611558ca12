//! Names the folders that share a file system, before they become disks. Running servers also see shared drives.

use super::description::ClusterDescription;
use super::remote::{Server, on_each, servers_of};
use super::state::ClusterState;
use super::steps::quoted;
use anyhow::Result;
use cluster_status::devices::sharing;
use messages::admin::ServerRole::Storage;
use std::collections::BTreeMap;

pub(super) fn notes(
    wanted: &ClusterDescription,
    state: Option<&ClusterState>,
) -> Result<Vec<String>> {
    let mut servers = servers_of(wanted);
    servers.retain(|Server { machine, role, .. }| {
        let node = state
            .and_then(|it| it.find(machine, Storage))
            .map(|it| it.node);
        let own = || {
            state
                .into_iter()
                .flat_map(|it| &it.disks)
                .filter(|it| Some(it.node) == node)
        };
        let is_new = |folder: &String| {
            !machine.drain.contains(folder)
                && own().all(|it| it.folder.as_ref().is_some_and(|it| it != folder))
        };
        *role == Storage && !machine.leaving && machine.disks.iter().any(is_new)
    });
    let mut notes = on_each(&servers, |server| Ok(of_machine(server)))?.concat();
    notes.extend(state.into_iter().flat_map(|it| it.shared_devices.clone()));
    Ok(notes)
}

fn of_machine(server: Server<'_>) -> Vec<String> {
    let (name, folders) = (&server.machine.name, &server.machine.disks);
    let words = Vec::from_iter(folders.iter().map(|it| quoted(it))).join(" ");
    let script =
        format!("for folder in / {words}; do stat -L -c %d \"$folder\" 2>/dev/null || echo; done");
    let Ok(printed) = server.as_user(&["sh", "-c", &script]) else {
        return vec![format!(
            "{name} cannot be asked whether its disks are mounted"
        )];
    };
    let printed = String::from_utf8_lossy(&printed);
    let mut devices = printed.lines();
    let (system, mut by_device) = (devices.next(), BTreeMap::<_, Vec<String>>::new());
    for (device, folder) in devices
        .zip(folders)
        .filter(|(device, _)| !device.is_empty())
    {
        by_device
            .entry(Some(device))
            .or_default()
            .push(folder.clone());
    }
    by_device.retain(|device, folders| *device == system || folders.len() > 1);
    let note = |(device, folders): (_, Vec<_>)| {
        sharing(&folders, device == system, &format!("a device of {name}"))
    };
    by_device.into_iter().map(note).collect()
}
