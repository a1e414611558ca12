//! What a file may say, but its operator has probably not meant.

use super::{Machine, voters, with_role};
use messages::admin::ServerRole;
use metadata::fallback_profile::closest_profile;
use metadata::racks::Racks;
use std::collections::BTreeMap;
use types::cluster_settings::{Setting, SettingValue, SettingValues};
use types::placement::Disk;
use types::profile::DiskClass;
use types::{DiskId, NodeId, Profile};

pub(super) fn warnings(
    profile: Profile,
    settings: &SettingValues,
    machines: &[Machine],
) -> Vec<String> {
    let mut warnings = Vec::new();
    let metadata = voters(machines).count();
    match metadata {
        1 => warnings.push(
            "there is one metadata server: while it is offline, nothing is served. Three servers tolerate one failure".to_owned(),
        ),
        3 | 5 => {}
        count => warnings.push(format!(
            "there are {count} metadata servers. Three tolerate one failure, five tolerate two, and other numbers are no better"
        )),
    }
    for class in DiskClass::ALL {
        let staying = |machine: &Machine| {
            let folders = machine.folders(class).into_iter();
            folders
                .filter(|it| machine.drain.iter().all(|drained| drained != it))
                .count()
        };
        let disks: usize = with_role(machines, ServerRole::Storage).map(staying).sum();
        let profile = match (class, settings.get(Setting::SPINNING_PROFILE)) {
            (DiskClass::Spinning, Some(SettingValue::Profile(own))) => own,
            _ => profile,
        };
        let storage = with_role(machines, ServerRole::Storage);
        let sizes = Vec::from_iter(storage.map(|machine| (machine, staying(machine))));
        warnings.extend(rack_warning(&sizes, profile.on(class)));
        let shards = profile.total_shards();
        if (1..shards).contains(&disks) {
            warnings.push(format!(
                "the profile {profile} takes {shards} disks, and there are {disks} {class} ones: the closest one that fits is used"
            ));
        }
    }
    let mut racks: BTreeMap<&str, usize> = BTreeMap::new();
    for machine in voters(machines) {
        if let Some(rack) = &machine.rack {
            *racks.entry(rack).or_default() += 1;
        }
    }
    for (rack, count) in racks
        .iter()
        .filter(|(_, count)| metadata > 1 && 2 * **count >= metadata)
    {
        warnings.push(format!(
            "{count} of {metadata} metadata servers are in rack {rack}: without it, nothing is served"
        ));
    }
    warnings
}

/// If the file names racks, and they are too few to tolerate the loss of one. `machines` has their numbers of disks.
fn rack_warning(machines: &[(&Machine, usize)], profile: Profile) -> Option<String> {
    let (mut disks, mut racks, class) = (Vec::new(), Vec::new(), profile.class());
    for (node, (machine, count)) in (0..).map(NodeId::new).zip(machines) {
        racks.extend(machine.rack.clone().map(|rack| (node, rack)));
        for _ in 0..*count {
            let id = DiskId::new(disks.len() as u64);
            disks.push(Disk { id, node, class });
        }
    }
    let (racks, profile) = (Racks::from_iter(racks), closest_profile(&disks, profile)?);
    let (shards, parity) = (profile.total_shards(), profile.parity_shards());
    let sizes = racks.sizes(disks.iter());
    let fitting: usize = sizes.iter().map(|size| parity.min(*size)).sum();
    (racks.are_named() && sizes.len() > 1 && fitting < shards).then(|| {
        format!(
            "data on {class} disks does not tolerate the loss of a rack: {profile} takes {shards} disks, with at most {parity} in a rack"
        )
    })
}
