//! Chooses the disk that takes over a slot. Healing, drains and rebalancing all choose here.
//!
//! The target is as far from the group's other disks as the cluster allows. If no such disk can take the slot, a server
//! may get up to m disks of the group, as a last resort. No server and no rack gets more than m, unless the slot comes
//! from one that had as many. So a group that tolerates the loss of any server or rack still does afterwards.
//!
//! These limits nest (disk, server, rack), so the order of choices does not matter: if the remaining disks allow a
//! layout, every slot finds a target.

use crate::placement::disk_weights::DiskLoad;
use crate::placement::slot_layout::SlotLayout;
use crate::placement::spread::Together;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use types::id::{DiskId, GroupId};
use types::placement::{Group, Slot};
use types::profile::{DiskClass, Profile};

/// A target among `layout.takers` for each of these slots, so that as many disks and servers as possible rebuild them at
/// the same time, each in proportion to its capacity. `None`: no disk can take that slot.
///
/// `layout.drained` should name the lost disks; `layout.balanced` is not used. Several slots of one group may be named.
/// The cost is one pass over the groups, and little for each slot.
pub fn choose_targets(
    layout: &SlotLayout<'_>,
    slots: impl IntoIterator<Item = (GroupId, Slot)>,
) -> Vec<Option<DiskId>> {
    let mut chooser = TargetChooser::new(layout, TargetOrder::LeastBusy, usize::MAX);
    let mut changed: HashMap<GroupId, Group> = HashMap::new();
    let choose = |(id, slot): (GroupId, Slot)| {
        let group = layout.groups.get(&id)?;
        let group = changed.entry(id).or_insert_with(|| group.clone());
        let vacancy = chooser.vacancy(group, slot);
        let to = chooser.find(&vacancy, vacancy.last_resort(), DiskLoad::MOST, |_| true)?;
        chooser.note(group, slot, to);
        group.members[usize::from(slot.0)].disk = to;
        Some(to)
    };
    slots.into_iter().map(choose).collect()
}

/// Which of the disks that are equally far from a group's other disks comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TargetOrder {
    /// The one that holds least for its size. It moves the fewest bytes in the end.
    Emptiest,
    /// The one that receives least for its size, then the one whose server does. It is fastest.
    LeastBusy,
}

/// The loads of all disks while moves are planned. A moving slot counts for its target.
pub(super) struct TargetChooser<'a> {
    layout: SlotLayout<'a>,
    order: TargetOrder,
    max_incoming: usize,
    disks: Vec<DiskTally>,
    positions: HashMap<DiskId, usize>,
    servers: Vec<ServerTally>,
    /// The disks of each class that may get more slots, the best first.
    takers: BTreeMap<DiskClass, BTreeSet<Rank>>,
    best: HashMap<Profile, Together>,
    /// What a slot of each class counts on average.
    usual_slots: BTreeMap<DiskClass, u64>,
}

/// The loads that decide, and the disk's position.
type Rank = ([DiskLoad; 3], usize);

pub(super) struct DiskTally {
    pub(super) id: DiskId,
    pub(super) weight: u64,
    /// What its slots count.
    pub(super) held: u64,
    pub(super) class: DiskClass,
    site: Site,
    incoming: usize,
    rank: Option<Rank>,
}

impl DiskTally {
    pub(super) fn load_with(&self, more: u64) -> DiskLoad {
        DiskLoad::new(self.held + more, self.weight)
    }
}

#[derive(Default)]
struct ServerTally {
    disks: Vec<usize>,
    weight: u64,
    incoming: u64,
}

/// Where a disk is, by positions.
#[derive(Clone, Copy)]
struct Site {
    disk: usize,
    server: usize,
    rack: usize,
}

/// A slot that looks for another disk.
pub(super) struct Vacancy {
    profile: Profile,
    from: DiskId,
    others: Vec<Site>,
    /// The group's disks beside the slot's present disk, including that disk.
    pub(super) now: Together,
    /// The best that the cluster allows.
    pub(super) best: Together,
    /// The group does not tolerate the loss of a rack, and the cluster has too few racks to change that.
    ignores_racks: bool,
}

impl Vacancy {
    /// Limits under which the group tolerates what it did before.
    pub(super) fn no_worse(&self) -> Together {
        let in_rack = match self.ignores_racks {
            true => self.profile.total_shards(),
            false => self.profile.parity_shards(),
        };
        let on_server = 1;
        self.now.at_least(Together { in_rack, on_server })
    }

    /// The same, but a server may have up to m disks of the group.
    pub(super) fn last_resort(&self) -> Together {
        let parity = self.profile.parity_shards();
        self.no_worse().at_least(Together {
            in_rack: parity,
            on_server: parity,
        })
    }
}

impl<'a> TargetChooser<'a> {
    pub(super) fn new(layout: &SlotLayout<'a>, order: TargetOrder, max_incoming: usize) -> Self {
        let mut chooser = Self {
            layout: *layout,
            order,
            max_incoming,
            disks: Vec::new(),
            positions: HashMap::new(),
            servers: Vec::new(),
            takers: BTreeMap::new(),
            best: HashMap::new(),
            usual_slots: BTreeMap::new(),
        };
        chooser.add_disks();
        chooser.add_groups();
        for disk in 0..chooser.disks.len() {
            chooser.rank(disk);
        }
        for group in layout.groups.values() {
            if let Some(moving) = group.moving {
                chooser.note(group, moving.slot, moving.to);
            }
        }
        chooser
    }

    fn add_disks(&mut self) {
        let (mut servers, mut racks) = (BTreeMap::new(), BTreeMap::new());
        for (at, disk) in self.layout.disks.iter().enumerate() {
            let (next_server, next_rack) = (servers.len(), racks.len());
            let rack = self.layout.racks.of(disk.node);
            let site = Site {
                disk: at,
                // A group has disks of one class, so each class of a server has a tally of its own.
                server: *servers
                    .entry((disk.node, disk.class))
                    .or_insert(next_server),
                rack: *racks.entry(rack).or_insert(next_rack),
            };
            let weight = self.layout.weights.weight(disk.id);
            self.servers.resize_with(servers.len(), Default::default);
            let server = &mut self.servers[site.server];
            server.disks.push(at);
            server.weight = server.weight.saturating_add(weight);
            self.positions.insert(disk.id, at);
            self.disks.push(DiskTally {
                id: disk.id,
                weight,
                held: 0,
                class: disk.class,
                site,
                incoming: 0,
                rank: None,
            });
        }
    }

    fn add_groups(&mut self) {
        let layout = self.layout;
        let mut sums = BTreeMap::<DiskClass, (u64, u64)>::new();
        for group in layout.groups.values() {
            let size = layout.weights.slot_size(group);
            let (sizes, counted) = sums.entry(group.profile.class()).or_default();
            (*sizes, *counted) = (*sizes + size, *counted + u64::from(size > 0));
            for member in &group.members {
                if let Some(at) = self.positions.get(&member.disk) {
                    self.disks[*at].held += size;
                }
            }
            self.best.entry(group.profile).or_insert_with(|| {
                let disks = layout.disks.iter();
                let staying = disks.filter(|disk| !layout.drained.contains(&disk.id));
                Together::least(staying, group.profile, layout.racks)
            });
        }
        let means = sums.into_iter();
        let means = means
            .filter_map(|(class, (sizes, counted))| Some((class, sizes.checked_div(counted)?)));
        self.usual_slots = means.collect();
    }

    pub(super) fn usual_slot(&self, class: DiskClass) -> u64 {
        self.usual_slots.get(&class).copied().unwrap_or(1)
    }

    /// `None`: the disk is not admitted.
    pub(super) fn disk(&self, disk: DiskId) -> Option<&DiskTally> {
        self.positions.get(&disk).map(|at| &self.disks[*at])
    }

    /// The best that the cluster allows for a profile that has groups.
    pub(super) fn best(&self, profile: Profile) -> Together {
        self.best[&profile]
    }

    /// Whether [`Self::find`] has any disk to look at.
    pub(super) fn has_taker_below(&self, class: DiskClass, below: DiskLoad) -> bool {
        let first = self.takers.get(&class).and_then(BTreeSet::first);
        first.is_some_and(|(loads, _)| loads[0] < below)
    }

    /// The slots with more of the group's disks beside them than `limit`, those of the fullest disks first.
    pub(super) fn crowded_slots(&self, group: &Group, limit: Together) -> Vec<Slot> {
        let disks = group.slots();
        let disks = disks.filter_map(|(slot, member)| Some((slot, self.disk(member.disk)?)));
        let mut disks: Vec<(Slot, &DiskTally)> = disks.collect();
        let sites: Vec<Site> = disks.iter().map(|(_, disk)| disk.site).collect();
        disks.retain(|(_, disk)| !together(&sites, disk.site).is_within(limit));
        disks.sort_by_key(|(_, disk)| Reverse(disk.load_with(0)));
        disks.into_iter().map(|(slot, _)| slot).collect()
    }

    pub(super) fn vacancy(&self, group: &Group, slot: Slot) -> Vacancy {
        let site = |disk| self.disk(disk).map(|disk| disk.site);
        let from = group.members[usize::from(slot.0)].disk;
        let others = group.members.iter().map(|member| member.disk);
        // Another slot that is moving may end on either disk.
        let arriving = group.moving.filter(|moving| moving.slot != slot);
        let others = others.chain(arriving.map(|moving| moving.to));
        let others: Vec<Site> = others
            .filter(|disk| *disk != from)
            .filter_map(site)
            .collect();
        let alone = Together {
            in_rack: 1,
            on_server: 1,
        };
        let now = site(from).map_or(alone, |from| together(&others, from));
        let (best, parity) = (self.best(group.profile), group.profile.parity_shards());
        let overfills = |site: &Site| {
            let members = group.members.iter();
            let members = members.filter_map(|member| self.disk(member.disk));
            members.filter(|it| it.site.rack == site.rack).count() > parity
        };
        Vacancy {
            profile: group.profile,
            from,
            now,
            best,
            ignores_racks: best.in_rack > parity && others.iter().any(overfills),
            others,
        }
    }

    /// The taker within `limit` that is farthest from the group's other disks. Its load with one more usual slot is
    /// below `below`, in the order [`TargetOrder::Emptiest`].
    pub(super) fn find(
        &self,
        vacancy: &Vacancy,
        limit: Together,
        below: DiskLoad,
        accepts: impl Fn(&DiskTally) -> bool,
    ) -> Option<DiskId> {
        let takers = self.takers.get(&vacancy.profile.class())?.iter();
        let mut found: Option<(Together, DiskId)> = None;
        for (_, at) in takers.take_while(|(loads, _)| loads[0] < below) {
            let disk = &self.disks[*at];
            let after = together(&vacancy.others, disk.site);
            let crowding = after.at_least(vacancy.best);
            if after.is_within(limit)
                && found.is_none_or(|(least, _)| crowding < least)
                && disk.id != vacancy.from
                && vacancy.others.iter().all(|other| other.disk != *at)
                && accepts(disk)
            {
                found = Some((crowding, disk.id));
                if crowding == vacancy.best {
                    break;
                }
            }
        }
        found.map(|(_, disk)| disk)
    }

    /// Counts a move as begun.
    pub(super) fn note(&mut self, group: &Group, slot: Slot, to: DiskId) {
        let size = self.layout.weights.slot_size(group);
        let from = group.members[usize::from(slot.0)].disk;
        if let Some(&from) = self.positions.get(&from) {
            self.disks[from].held = self.disks[from].held.saturating_sub(size);
            self.rank(from);
        }
        let Some(&to) = self.positions.get(&to) else {
            return;
        };
        self.disks[to].held += size;
        self.disks[to].incoming += 1;
        let server = self.disks[to].site.server;
        self.servers[server].incoming += 1;
        match self.order {
            TargetOrder::Emptiest => self.rank(to),
            TargetOrder::LeastBusy => {
                for beside in self.servers[server].disks.clone() {
                    self.rank(beside);
                }
            }
        }
    }

    /// Puts a disk where its loads belong, if it may get slots.
    fn rank(&mut self, at: usize) {
        let usual_slot = self.usual_slot(self.disks[at].class);
        let disk = &mut self.disks[at];
        let takers = self.takers.entry(disk.class).or_default();
        if let Some(old) = disk.rank.take() {
            takers.remove(&old);
        }
        if !self.layout.takers.contains(&disk.id) || disk.incoming >= self.max_incoming {
            return;
        }
        let server = &self.servers[disk.site.server];
        let load = disk.load_with(usual_slot);
        let loads = match self.order {
            TargetOrder::Emptiest => [load; 3],
            TargetOrder::LeastBusy => [
                DiskLoad::new(disk.incoming as u64 + 1, disk.weight),
                DiskLoad::new(server.incoming + 1, server.weight),
                load,
            ],
        };
        disk.rank = Some((loads, at));
        takers.insert((loads, at));
    }
}

/// How many of a group's disks are beside one at this site, including itself.
fn together(group: &[Site], site: Site) -> Together {
    let (mut in_rack, mut on_server) = (1, 1);
    for other in group.iter().filter(|other| other.disk != site.disk) {
        in_rack += usize::from(other.rack == site.rack);
        on_server += usize::from(other.server == site.server);
    }
    Together { in_rack, on_server }
}

#[cfg(test)]
mod tests;
