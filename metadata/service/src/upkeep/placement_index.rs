//! The slots of each disk. It is the group table by disk, and is kept until the table's version rises.

use crate::server::{MetadataServer, lock};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{GROUP_TABLE_VERSION, GROUPS};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use types::id::{DiskId, GroupId};
use types::placement::{Group, Slot};
use types::wire::metadata::MetadataError;

/// The groups by id and the slots of each disk, at one version of the table.
#[derive(Debug, Default)]
pub(crate) struct PlacementIndex {
    pub(crate) version: u64,
    /// By id.
    pub(crate) groups: BTreeMap<GroupId, Group>,
    slots: HashMap<DiskId, Vec<(GroupId, Slot)>>,
    /// Groups in which a slot is moving to another disk.
    pub(crate) moving: Vec<GroupId>,
}

impl PlacementIndex {
    /// The slots of a disk, by group. A disk has at most one slot of a group.
    pub(crate) fn slots_of(&self, disk: DiskId) -> &[(GroupId, Slot)] {
        self.slots.get(&disk).map_or(&[], Vec::as_slice)
    }

    /// Whether a disk has a slot.
    pub(crate) fn holds(&self, disk: DiskId, group: GroupId, slot: Slot) -> bool {
        let group = self.groups.get(&group);
        let member = group.and_then(|group| group.members.get(usize::from(slot.0)));
        member.is_some_and(|member| member.disk == disk)
    }

    fn read(store: &Store, version: u64) -> Result<Self, StoreError> {
        let mut placement = Self {
            version,
            ..Self::default()
        };
        for row in GROUPS.scan(store, &[]) {
            let (_, group) = row?;
            for (slot, member) in (0..).map(Slot).zip(&group.members) {
                let slots = placement.slots.entry(member.disk).or_default();
                slots.push((group.id, slot));
            }
            placement.moving.extend(group.moving.map(|_| group.id));
            placement.groups.insert(group.id, group);
        }
        Ok(placement)
    }
}

impl MetadataServer {
    /// Reads rows and the placement of the same moment, linearizably.
    pub(crate) async fn read_placed<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store, &PlacementIndex) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, MetadataError> {
        Ok(self.read_with_placement(read).await?.1)
    }

    /// The same, and returns the placement as well.
    pub(crate) async fn read_with_placement<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store, &PlacementIndex) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<(Arc<PlacementIndex>, T), MetadataError> {
        let held = lock(&self.placement).clone();
        let known = self
            .read(move |store| match held {
                Some(held) if held.version == version(store)? => {
                    let value = read(store, &held)?;
                    Ok(Ok((held, value)))
                }
                _ => Ok(Err(read)),
            })
            .await?;
        let read = match known {
            Ok(found) => return Ok(found),
            Err(read) => read,
        };
        // One request reads all groups again, and the others wait for it, because no command can be applied meanwhile.
        let _turn = self.placement_reload.lock().await;
        let held = lock(&self.placement).clone();
        let (placement, value) = self
            .read(move |store| {
                let version = version(store)?;
                let held = held.filter(|held| held.version == version);
                let placement = match held {
                    Some(held) => held,
                    None => Arc::new(PlacementIndex::read(store, version)?),
                };
                let value = read(store, &placement)?;
                Ok((placement, value))
            })
            .await?;
        *lock(&self.placement) = Some(Arc::clone(&placement));
        Ok((placement, value))
    }
}

fn version(store: &Store) -> Result<u64, StoreError> {
    Ok(GROUP_TABLE_VERSION.get(store, &())?.unwrap_or(0))
}
