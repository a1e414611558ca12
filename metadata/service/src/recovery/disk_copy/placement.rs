//! Which disks get a file of the copy. No I/O.
//!
//! A file has one replica more than the data has parity shards, in as many racks and servers as there are. So it
//! tolerates every loss that the data does.

use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DISKS, DRAINS, GROUPS, NODES};
use std::collections::{BTreeMap, BTreeSet};
use types::profile::DiskClass;
use types::{DiskId, NodeId};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CopyDisk {
    pub(super) node: NodeId,
    pub(super) rack: Option<String>,
    pub(super) is_spinning: bool,
    pub(super) has_slots: bool,
    /// It is being drained, or its server was revoked.
    pub(super) is_leaving: bool,
}

/// The disks of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskMap {
    pub(super) disks: BTreeMap<DiskId, CopyDisk>,
    /// The most parity shards of any group.
    pub(super) parity: usize,
}

impl DiskMap {
    pub(crate) fn read(store: &Store) -> Result<Self, StoreError> {
        let (mut fleet, mut members) = (Self::default(), BTreeSet::new());
        for row in GROUPS.scan(store, &[]) {
            let (_, group) = row?;
            fleet.parity = fleet.parity.max(group.profile.parity_shards());
            members.extend(group.members.iter().map(|member| member.disk));
        }
        for row in DISKS.scan(store, &[]) {
            let (_, disk) = row?;
            let server = NODES.get(store, &disk.node)?;
            let is_revoked = server.as_ref().is_some_and(|row| row.removed.is_some());
            let copy_disk = CopyDisk {
                node: disk.node,
                rack: server.and_then(|row| row.rack),
                is_spinning: disk.class == DiskClass::Spinning,
                has_slots: members.contains(&disk.id),
                is_leaving: is_revoked || DRAINS.contains(store, &disk.id)?,
            };
            fleet.disks.insert(disk.id, copy_disk);
        }
        Ok(fleet)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = DiskId> + '_ {
        self.disks.keys().copied()
    }

    /// The disks that may have files.
    pub(super) fn staying(&self) -> impl Iterator<Item = DiskId> + '_ {
        let staying = self.disks.iter().filter(|(_, disk)| !disk.is_leaving);
        staying.map(|(id, _)| *id)
    }

    /// The disks of which most must have an anchor. Dead disks that were healed are not among them.
    pub(super) fn voting(&self) -> Vec<DiskId> {
        let staying = self.staying();
        staying.filter(|id| self.disks[id].has_slots).collect()
    }

    pub(super) fn replicas(&self) -> usize {
        (self.parity + 1).min(self.staying().count())
    }

    /// Whether the disks that take files are enough for tips and for an anchor.
    pub(super) fn can_keep_copy(&self, takes_files: impl Fn(&DiskId) -> bool) -> bool {
        let voting = self.voting();
        let votes = voting.iter().filter(|disk| takes_files(disk)).count();
        self.staying().filter(&takes_files).count() >= self.replicas()
            && (voting.is_empty() || 2 * votes > voting.len())
    }

    /// The disks with slots that have not answered, if a well spread file could have all its replicas on them.
    pub(super) fn could_hide_a_file(&self, answering: &BTreeSet<DiskId>) -> Option<Vec<DiskId>> {
        let mut silent = self.voting();
        let best = self.spread(&self.choose(&[0; 32], &silent.iter().copied().collect(), &[]));
        silent.retain(|disk| !answering.contains(disk));
        let is_enough = (self.spread(&silent).iter().zip(best)).all(|(has, best)| *has >= best);
        (is_enough && !silent.is_empty()).then_some(silent)
    }

    /// The disks for a file, among `usable`. Disks that have it keep it, unless others spread it better. Fewer than
    /// [`Self::replicas`] if there are not enough.
    pub(super) fn choose(
        &self,
        file: &[u8; 32],
        usable: &BTreeSet<DiskId>,
        holders: &[DiskId],
    ) -> Vec<DiskId> {
        let seed = u64::from_be_bytes(*file.first_chunk().expect("a digest is longer"));
        let mut chosen: Vec<(DiskId, &CopyDisk)> = Vec::new();
        for _ in 0..self.replicas() {
            let rank = |(id, disk): &(DiskId, &CopyDisk)| {
                let others = || chosen.iter().map(|(_, other)| other);
                let in_rack = others().filter(|it| it.rack.is_some() && it.rack == disk.rack);
                let in_server = others().filter(|it| it.node == disk.node);
                let crowding = (in_rack.count(), in_server.count());
                (
                    crowding,
                    !holders.contains(id),
                    disk.is_spinning,
                    mix(seed, *id),
                )
            };
            let free = usable
                .iter()
                .filter_map(|id| Some((*id, self.disks.get(id)?)));
            let free = free.filter(|(id, disk)| {
                !disk.is_leaving && chosen.iter().all(|(other, _)| other != id)
            });
            let best = free.min_by_key(rank);
            chosen.extend(best);
        }
        let mut chosen: Vec<DiskId> = chosen.into_iter().map(|(id, _)| id).collect();
        chosen.sort();
        chosen
    }

    /// How many staying disks, racks and servers these disks are. Files that have the spread of [`Self::choose`] stay.
    pub(super) fn spread(&self, disks: &[DiskId]) -> [usize; 3] {
        let known = disks.iter().filter_map(|id| self.disks.get(id));
        let known: Vec<&CopyDisk> = known.filter(|disk| !disk.is_leaving).collect();
        let racks = known.iter().map(|it| it.rack.as_ref().ok_or(it.node));
        let servers = known.iter().map(|it| it.node);
        let (racks, servers) = (BTreeSet::from_iter(racks), BTreeSet::from_iter(servers));
        [known.len(), racks.len(), servers.len()]
    }
}

/// The finalizer of SplitMix64: each file has its own order of the disks.
fn mix(seed: u64, disk: DiskId) -> u64 {
    let mixed = seed ^ disk.get().wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ mixed >> 31
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fleet(racks: u64, servers: u64, disks: u64) -> DiskMap {
        let disk = |number: u64| CopyDisk {
            node: NodeId::new(number % servers),
            rack: (racks > 0).then(|| (number % servers % racks).to_string()),
            is_spinning: false,
            has_slots: true,
            is_leaving: false,
        };
        let disks = (0..disks).map(|number| (DiskId::new(number), disk(number)));
        DiskMap {
            disks: disks.collect(),
            parity: 2,
        }
    }

    /// A file is on m + 1 disks, in as many racks and servers as there are, and all disks get files.
    #[test]
    fn replicas_are_spread() {
        for (racks, servers, disks, spread) in [
            (0, 1, 2, [2, 1, 1]),
            (0, 1, 6, [3, 1, 1]),
            (0, 2, 6, [3, 2, 2]),
            (0, 3, 6, [3, 3, 3]),
            (2, 6, 12, [3, 2, 3]),
            (3, 9, 18, [3, 3, 3]),
        ] {
            let fleet = fleet(racks, servers, disks);
            let (usable, mut used) = (fleet.staying().collect(), BTreeSet::new());
            for file in 0..100 {
                let chosen = fleet.choose(&[file; 32], &usable, &[]);
                assert_eq!(fleet.spread(&chosen), spread, "{racks} {servers} {disks}");
                used.extend(chosen);
            }
            assert_eq!(used, usable);
        }
    }

    /// The copy needs m + 1 disks, and most of them.
    #[test]
    fn the_copy_needs_most_disks() {
        for (disks, taking, can) in [(3, 3, true), (3, 2, false), (6, 4, true), (6, 3, false)] {
            let takes_files = |disk: &DiskId| disk.get() < taking;
            assert_eq!(
                fleet(0, 3, disks).can_keep_copy(takes_files),
                can,
                "{disks} {taking}"
            );
        }
    }

    /// A listing is in doubt only if the silent disks are as many and as spread as the replicas of a file.
    #[test]
    fn only_spread_silent_disks_hide_a_file() {
        for (servers, silent, hides) in [
            (3, &[0, 3, 1, 4][..], false),
            (3, &[0, 1, 2], true),
            (1, &[0, 1], false),
            (1, &[0, 1, 2], true),
            (3, &[], false),
        ] {
            let fleet = fleet(0, servers, 6);
            let answering = fleet.all().filter(|disk| !silent.contains(&disk.get()));
            let found = fleet.could_hide_a_file(&answering.collect());
            assert_eq!(found.is_some(), hides, "{servers} {silent:?}");
        }
    }

    /// Only the replica on a drained disk moves, and to a disk that keeps the spread.
    #[test]
    fn a_drain_moves_one_replica() {
        let mut fleet = fleet(0, 3, 6);
        let usable = fleet.staying().collect();
        let before = fleet.choose(&[7; 32], &usable, &[]);
        assert_eq!(fleet.choose(&[8; 32], &usable, &before), before);
        fleet.disks.get_mut(&before[0]).unwrap().is_leaving = true;
        let after = fleet.choose(&[7; 32], &usable, &before);
        assert!(!after.contains(&before[0]) && before[1..].iter().all(|it| after.contains(it)));
        assert_eq!(fleet.spread(&after), [3, 3, 3]);
    }
}
