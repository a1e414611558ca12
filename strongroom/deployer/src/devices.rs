//! Looks at folders before they become disks: refuses those that are missing, and names those that share a file system.
//! Running servers also see shared drives.

use super::description::{ClusterDescription, Machine};
use super::remote::{Server, on_each, servers_of};
use super::state::ClusterState;
use super::steps::quoted;
use anyhow::{Result, ensure};
use cluster_status::devices::sharing;
use messages::admin::ServerRole::Storage;
use std::collections::BTreeMap;

pub(super) fn notes(
    wanted: &ClusterDescription,
    state: Option<&ClusterState>,
) -> Result<Vec<String>> {
    let mut servers = servers_of(wanted);
    servers.retain(|Server { machine, role, .. }| {
        let has_new = machine.disks.iter().any(|it| is_new(it, machine, state));
        *role == Storage && !machine.leaving && has_new
    });
    let mut notes = on_each(&servers, |server| of_machine(server, state))?.concat();
    notes.extend(state.into_iter().flat_map(|it| it.shared_devices.clone()));
    Ok(notes)
}

/// Whether a folder is known to hold no disk of the machine's server.
fn is_new(folder: &String, machine: &Machine, state: Option<&ClusterState>) -> bool {
    let node = state.and_then(|it| it.find(machine, Storage));
    let disks = state.into_iter().flat_map(|it| &it.disks);
    let mut own = disks.filter(|it| node.is_some_and(|known| known.node == it.node));
    !machine.drain.contains(folder)
        && own.all(|it| it.folder.as_ref().is_some_and(|it| it != folder))
}

fn of_machine(server: Server<'_>, state: Option<&ClusterState>) -> Result<Vec<String>> {
    let (name, folders) = (&server.machine.name, &server.machine.disks);
    let words = Vec::from_iter(folders.iter().map(|it| quoted(it))).join(" ");
    let script =
        format!("for folder in / {words}; do stat -L -c %d \"$folder\" 2>/dev/null || echo; done");
    let Ok(printed) = server.as_user(&["sh", "-c", &script]) else {
        return Ok(vec![format!(
            "{name} cannot be asked whether its disks are mounted"
        )]);
    };
    let printed = String::from_utf8_lossy(&printed);
    for (device, folder) in printed.lines().skip(1).zip(folders) {
        ensure!(
            !device.is_empty() || !is_new(folder, server.machine, state),
            "nothing was changed, because the server finds no folder {folder}; mount its disk there, or correct the file. Then run `strongroom deploy apply` again"
        );
    }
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
    Ok(by_device.into_iter().map(note).collect())
}
