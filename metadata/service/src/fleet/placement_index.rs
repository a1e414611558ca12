//! The group table in memory, with the slots of each disk and the version at which each group changed last.
//!
//! It follows the rows in two steps. [`IndexProgress::read_changes`] reads a few rows while no command is applied.
//! [`PlacementIndex::apply`] does the rest, and nothing waits for it.

use metadata_state::store::{JournalPosition, Store, StoreError};
use metadata_state::tables::{DISKS, GROUP_TABLE_VERSION, GROUPS, ReadKey, TableKey};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use types::id::{DiskId, GroupId};
use types::placement::{Disk, Group, GroupTable, Slot, TableUpdate};

/// Groups that are read in one step while all have to be read: after a start, or a snapshot.
const GROUPS_PER_STEP: usize = 500;

/// The groups by id and the slots of each disk, at one version of the table.
#[derive(Clone, Debug, Default)]
pub(crate) struct PlacementIndex {
    pub(crate) version: u64,
    pub(crate) groups: BTreeMap<GroupId, Group>,
    slots: HashMap<DiskId, Vec<(GroupId, Slot)>>,
    /// Groups in which a slot is moving to another disk.
    pub(crate) moving: Vec<GroupId>,
    /// The same, by the disk that the slot is moving to.
    incoming: BTreeSet<(DiskId, GroupId)>,
    pub(crate) disks: Vec<Disk>,
    pub(super) progress: IndexProgress,
    /// Changes are known from this version on.
    history_from: u64,
    /// The version at which each group, and any disk, was last seen to have changed.
    changed_at: BTreeMap<GroupId, u64>,
    disks_changed_at: u64,
}

/// How far an index has followed the rows.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum IndexProgress {
    #[default]
    Empty,
    /// The groups from this one on are not read yet.
    Partial(JournalPosition, GroupId),
    Complete(JournalPosition),
}

/// The rows that bring an index one step further.
pub(super) struct IndexChanges {
    version: u64,
    progress: IndexProgress,
    /// The index has to forget what it has.
    restarts: bool,
    disks: Option<Vec<Disk>>,
    /// `None` for a group that is gone.
    groups: BTreeMap<GroupId, Option<Group>>,
}

impl IndexProgress {
    pub(super) fn read_changes(self, store: &Store) -> Result<IndexChanges, StoreError> {
        let (keys, unread) = match self {
            Self::Empty => (None, None),
            Self::Partial(position, unread) => (store.changed_since(position), Some(unread)),
            Self::Complete(position) => (store.changed_since(position), None),
        };
        let position = store.watch_tables(&[DISKS.prefix(), GROUPS.prefix()]);
        let restarts = keys.is_none();
        let mut changes = IndexChanges {
            version: version(store)?,
            progress: Self::Complete(position),
            restarts,
            disks: None,
            groups: BTreeMap::new(),
        };
        let keys = BTreeSet::from_iter(keys.unwrap_or_default());
        if restarts || keys.iter().any(|key| key[0] == DISKS.prefix()) {
            let disks = DISKS.scan(store, &[]).map(|row| row.map(|(_, disk)| disk));
            changes.disks = Some(disks.collect::<Result<_, _>>()?);
        }
        for key in keys.iter().filter(|key| key[0] == GROUPS.prefix()) {
            let id = GroupId::read(&mut &key[1..]).ok_or(StoreError::Damaged)?;
            changes.groups.insert(id, GROUPS.get(store, &id)?);
        }
        if let Some(from) = restarts.then_some(GroupId::new(0)).or(unread) {
            let rows = GROUPS.range(store, &from.bytes(), &[u8::MAX; 9]);
            for (read, row) in rows.enumerate() {
                let (_, group) = row?;
                if read == GROUPS_PER_STEP {
                    changes.progress = Self::Partial(position, group.id);
                    break;
                }
                changes.groups.insert(group.id, Some(group));
            }
        }
        Ok(changes)
    }
}

impl PlacementIndex {
    /// The slots of a disk, by group. A disk has at most one slot of a group.
    pub(crate) fn slots_of(&self, disk: DiskId) -> &[(GroupId, Slot)] {
        self.slots.get(&disk).map_or(&[], Vec::as_slice)
    }

    /// The groups in which a slot is moving to a disk.
    pub(super) fn moving_to(&self, disk: DiskId) -> impl Iterator<Item = &Group> {
        let all = (disk, GroupId::new(0))..=(disk, GroupId::new(u64::MAX));
        self.incoming.range(all).map(|(_, id)| &self.groups[id])
    }

    pub(super) fn disks_with_slots(&self) -> impl Iterator<Item = DiskId> {
        self.slots.keys().copied()
    }

    /// Whether a disk has a slot.
    pub(crate) fn holds(&self, disk: DiskId, group: GroupId, slot: Slot) -> bool {
        let group = self.groups.get(&group);
        let member = group.and_then(|group| group.members.get(usize::from(slot.0)));
        member.is_some_and(|member| member.disk == disk)
    }

    pub(super) fn table(&self) -> GroupTable {
        GroupTable {
            version: self.version,
            disks: self.disks.clone(),
            groups: self.groups.values().cloned().collect(),
        }
    }

    /// What brings a table of version `known` to this one. `None` if it is this one.
    pub(super) fn update_since(&self, known: u64) -> Option<TableUpdate> {
        if known == self.version {
            return None;
        }
        if known == 0 || !(self.history_from..self.version).contains(&known) {
            return Some(TableUpdate::Whole(self.table()));
        }
        let changed = self.changed_at.iter().filter(|(_, at)| **at > known);
        Some(TableUpdate::Changes {
            version: self.version,
            disks: (self.disks_changed_at > known).then(|| self.disks.clone()),
            groups: changed.map(|(id, _)| self.groups[id].clone()).collect(),
        })
    }

    pub(super) fn is_complete(&self) -> bool {
        matches!(self.progress, IndexProgress::Complete(_))
    }

    pub(super) fn is_current(&self, store: &Store) -> Result<bool, StoreError> {
        Ok(self.is_complete() && self.version == version(store)?)
    }

    pub(super) fn apply(&mut self, changes: IndexChanges) {
        if changes.restarts {
            *self = Self::default();
        }
        // An update cannot say that a group is gone.
        if !self.is_complete() || changes.groups.values().any(Option::is_none) {
            self.history_from = changes.version;
            self.changed_at.clear();
        }
        (self.version, self.progress) = (changes.version, changes.progress);
        if let Some(disks) = changes.disks {
            (self.disks, self.disks_changed_at) = (disks, self.version);
        }
        for (id, group) in changes.groups {
            self.remove(id);
            if let Some(group) = group {
                self.insert(group);
            }
        }
    }

    fn remove(&mut self, id: GroupId) {
        let Some(group) = self.groups.remove(&id) else {
            return;
        };
        for member in group.members {
            let slots = self.slots.entry(member.disk).or_default();
            slots.retain(|(group, _)| *group != id);
            if slots.is_empty() {
                self.slots.remove(&member.disk);
            }
        }
        if let Some(moving) = group.moving {
            self.moving.retain(|group| *group != id);
            self.incoming.remove(&(moving.to, id));
        }
    }

    fn insert(&mut self, group: Group) {
        let id = group.id;
        for (slot, member) in group.slots() {
            let slots = self.slots.entry(member.disk).or_default();
            slots.insert(slots.partition_point(|held| held.0 < id), (id, slot));
        }
        if let Some(moving) = group.moving {
            self.incoming.insert((moving.to, id));
            let at = self.moving.partition_point(|other| *other < id);
            self.moving.insert(at, id);
        }
        if self.version > self.history_from {
            self.changed_at.insert(id, self.version);
        }
        self.groups.insert(id, group);
    }
}

fn version(store: &Store) -> Result<u64, StoreError> {
    Ok(GROUP_TABLE_VERSION.get(store, &())?.unwrap_or(0))
}
