//! Whether the disks that a file leaves can hold the data and the profile. What cannot end is refused before any step.

use super::description::ClusterDescription;
use super::state::{ClusterState, DiskSpace};
use super::steps::{Action, Step};
use anyhow::{Result, bail, ensure};
use cli::output::display;
use messages::admin::ServerRole;
use metadata::disk_weights::DiskWeights;
use metadata::move_planner::{MoveRules, SlotLayout, find_stuck_group};
use metadata::racks::Racks;
use metadata::{fallback_profile, group_planner};
use std::collections::{BTreeMap, BTreeSet};
use types::cluster_settings::{Setting, SettingValue};
use types::placement::Disk;
use types::profile::DiskClass;
use types::{DiskId, GroupId, NodeId, Profile};

/// A disk takes slots while it has room for 16 more than its hundred.
const FILLS_TO_PERCENT: u64 = 86;

/// The disks of a cluster once the file is applied.
pub(super) struct FutureDisks<'a> {
    wanted: &'a ClusterDescription,
    state: &'a ClusterState,
    /// The present ones, and then the new ones under made-up ids.
    disks: Vec<Disk>,
    takers: BTreeSet<DiskId>,
    /// The disks with slots that the file drains, and the names of their machines.
    emptied: BTreeMap<DiskId, &'a str>,
    racks: Racks,
}

impl<'a> FutureDisks<'a> {
    pub(super) fn new(wanted: &'a ClusterDescription, state: &'a ClusterState) -> Self {
        let (mut disks, mut takers, mut emptied) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
        for known in &state.disks {
            let (id, node, class) = (known.disk, known.node, state.class_of(known.disk));
            disks.push(Disk { id, node, class });
            // Its server answers, and the disk does not.
            let is_dead = known.folder.is_some() && !state.space.contains_key(&id);
            if !known.draining && !is_dead {
                takers.insert(id);
            }
        }
        let mut racks = present_racks(state);
        for (made_up, machine) in (0..=u64::MAX).rev().zip(&wanted.machines) {
            let server = state.find(machine, ServerRole::Storage);
            let node = server.map_or(NodeId::new(made_up), |server| server.node);
            racks.extend(machine.rack.clone().map(|rack| (node, rack)));
            let own: Vec<_> = state
                .disks
                .iter()
                .filter(|disk| disk.node == node)
                .collect();
            for disk in &own {
                let is_drained =
                    (disk.folder.as_ref()).is_some_and(|it| machine.drain.contains(it));
                if machine.leaving || is_drained {
                    takers.remove(&disk.disk);
                    if disk.slots > 0 {
                        emptied.insert(disk.disk, &*machine.name);
                    }
                }
            }
            let folders: Option<Vec<&String>> =
                own.iter().map(|disk| disk.folder.as_ref()).collect();
            let Some(folders) = folders.filter(|_| !machine.leaving) else {
                continue;
            };
            for folder in &machine.disks {
                if !folders.contains(&folder) && !machine.drain.contains(folder) {
                    let id = DiskId::new(u64::MAX - disks.len() as u64);
                    let class = machine.class_of(folder);
                    disks.push(Disk { id, node, class });
                    takers.insert(id);
                }
            }
        }
        let racks = racks.into_iter().collect();
        Self {
            wanted,
            state,
            disks,
            takers,
            emptied,
            racks,
        }
    }

    /// Fails if a drain that the file asks for could not end.
    pub(super) fn check_drains(&self) -> Result<()> {
        if self.emptied.is_empty() {
            return Ok(());
        }
        let names: BTreeSet<&str> = self.emptied.values().copied().collect();
        let names = Vec::from_iter(names).join(", ");
        let refusal = format!(
            "nothing was changed, because the other disks cannot take the data from {names}"
        );
        for &profile in &self.state.profiles {
            let (shards, parity) = (profile.total_shards(), profile.parity_shards());
            ensure!(
                !self.is_stuck(profile),
                "{refusal}: {profile} takes {shards} disks, with at most {parity} on a server or in a rack. Add a server or disks to the file, and run `strongroom deploy apply` again"
            );
        }
        let mut classes = DiskClass::ALL.into_iter();
        classes.try_for_each(|class| self.check_room(class, &refusal))
    }

    /// Fails if the data of a class's drained disks does not fit on its other disks.
    fn check_room(&self, class: DiskClass, refusal: &str) -> Result<()> {
        let own = self.disks.iter().filter(|disk| disk.class == class);
        let own: BTreeSet<DiskId> = own.map(|disk| disk.id).collect();
        // The size of a new disk is not known yet.
        let space = |disk: &DiskId| self.state.space.get(disk);
        let Some(staying) = self
            .takers
            .intersection(&own)
            .map(space)
            .collect::<Option<Vec<&DiskSpace>>>()
        else {
            return Ok(());
        };
        let room = |disk: &&DiskSpace| {
            ((disk.used + disk.free) / 100 * FILLS_TO_PERCENT).saturating_sub(disk.used)
        };
        let room: u64 = staying.iter().map(room).sum();
        let data: u64 = self
            .emptied
            .keys()
            .filter(|disk| own.contains(disk))
            .filter_map(space)
            .map(|disk| disk.used)
            .sum();
        if data > room {
            let (data, room) = (display::size(data), display::size(room));
            bail!(
                "{refusal}: it is {data}, and they have room for {room}. Add disks to the file, or delete objects, and run `strongroom deploy apply` again"
            );
        }
        Ok(())
    }

    /// Tries the drains on groups as the present disks would get them. Operators cannot read the real ones.
    fn is_stuck(&self, profile: Profile) -> bool {
        let present = self.disks.iter().zip(&self.state.disks);
        let present = present.filter(|(_, known)| known.slots > 0);
        let present: Vec<Disk> = present.map(|(disk, _)| disk.clone()).collect();
        let (weights, racks) = (
            DiskWeights::default(),
            present_racks(self.state).into_iter().collect(),
        );
        let planned = group_planner::plan_groups(&present, profile, &weights, &racks);
        let groups = (1..).map(GroupId::new).zip(planned.unwrap_or_default());
        let groups = groups.map(|(id, members)| (id, group_planner::group(id, profile, members)));
        let layout = SlotLayout {
            disks: &self.disks,
            takers: &self.takers,
            drained: &self.emptied.keys().copied().collect(),
            balanced: &BTreeSet::new(),
            weights: &weights,
            racks: &self.racks,
            groups: &groups.collect(),
        };
        find_stuck_group(&layout, MoveRules::EXACT).is_some()
    }

    /// A note if the cluster's `spinning_profile` does not fit its spinning disks. The file warns of one that it names itself.
    pub(super) fn spinning_note(&self) -> Option<String> {
        let setting = Setting::SPINNING_PROFILE;
        let present = self.state.settings.as_ref()?.present(setting);
        let (None, Some(SettingValue::Profile(wanted))) =
            (self.wanted.settings.get(setting), present)
        else {
            return None;
        };
        let wanted = wanted.on(DiskClass::Spinning);
        let staying = self.disks.iter().filter(|it| self.takers.contains(&it.id));
        let staying: Vec<Disk> = staying.cloned().collect();
        let fitting = fallback_profile::closest_profile(&staying, wanted)?;
        let (shards, parity) = (wanted.total_shards(), wanted.parity_shards());
        (fitting != wanted && !self.state.profiles.contains(&wanted)).then(|| {
            format!(
                "spinning disks get a narrower coding than spinning_profile: {wanted} takes {shards} of them, with at most {parity} on a server"
            )
        })
    }

    /// What the file's profile needs beside its setting: a step that lays out its groups, and notes.
    ///
    /// # Errors
    /// When the file changes the profile to one that the disks cannot hold.
    pub(super) fn plan_profile(&self) -> Result<(Option<Step>, Vec<String>)> {
        let state = self.state;
        // New buckets are on spinning disks if the cluster has no others.
        let class = state.profile.map_or(DiskClass::Flash, Profile::class);
        let profile = self.wanted.profile.on(class);
        let names = |setting| self.wanted.settings.get(setting).is_some();
        let is_named = names(Setting::PROFILE)
            && (class == DiskClass::Flash || !names(Setting::SPINNING_PROFILE));
        let Some(in_use) = state
            .profile
            .filter(|it| is_named && *it != profile && !state.profiles.is_empty())
        else {
            return Ok((None, Vec::new()));
        };
        let staying = self
            .disks
            .iter()
            .filter(|disk| self.takers.contains(&disk.id));
        let staying: Vec<Disk> = staying.cloned().collect();
        let fits = fallback_profile::closest_profile(&staying, profile) == Some(profile);
        let (shards, parity) = (profile.total_shards(), profile.parity_shards());
        let needs = format!("{profile} takes {shards} disks, with at most {parity} on a server");
        let effect = format!(
            "{profile} is for new buckets; existing buckets and their objects keep their coding, unless you run: strongroom recode start --all --profile {profile}"
        );
        let setting = state
            .settings
            .as_ref()
            .and_then(|report| report.present(Setting::PROFILE));
        Ok(
            match (
                setting.map(|it| Some(it) == self.wanted.settings.get(Setting::PROFILE)),
                fits,
            ) {
                // Neither the cluster nor a server's file names a profile.
                (None, _) => (
                    None,
                    vec![format!(
                        "new buckets get {in_use}, not {profile}, until you run: strongroom settings set profile {profile}"
                    )],
                ),
                (Some(false), true) => (None, vec![effect]),
                (Some(false), false) => bail!(
                    "nothing was changed, because the servers cannot hold the file's profile: {needs}. Add servers to the file, or keep profile = \"{in_use}\", and run `strongroom deploy apply` again"
                ),
                // The cluster began too small for its profile.
                (Some(true), false) => (
                    None,
                    vec![format!(
                        "new buckets get {in_use} until the cluster has grown: {needs}"
                    )],
                ),
                (Some(true), true) if state.profiles.contains(&profile) => (None, Vec::new()),
                (Some(true), true) => {
                    let mut words = Vec::from(
                        ["group", "create", "--profile", &profile.to_string()].map(str::to_owned),
                    );
                    if class != DiskClass::Flash {
                        words.extend(["--class".to_owned(), class.to_string()]);
                    }
                    let about = format!("new buckets get {profile} in place of {in_use}");
                    let action = Action::Here(words);
                    (Some(Step { about, action }), vec![effect])
                }
            },
        )
    }
}

fn present_racks(state: &ClusterState) -> BTreeMap<NodeId, String> {
    let servers = state.servers.iter();
    servers
        .filter_map(|server| Some((server.node, server.rack.clone()?)))
        .collect()
}

#[cfg(test)]
mod tests;
