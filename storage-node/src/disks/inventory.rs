//! Lists the shards of a disk, for a rehearsal or the dry run of a restore.

use super::open_disk::DiskHandle;
use crate::format::stamp::{self, FolderContent};
use crate::volumes::plan::{AccessMode, VolumeLimits};
use crate::volumes::recovery;
use crate::volumes::store::VolumeStore;
use messages::inventory::{DiskInventory, SlotInventory};
use messages::shard_store::ReadError;
use std::io;
use std::path::Path;
use types::DiskId;
use types::placement::Slot;

/// A running server may remove a volume between the listing and the read.
const ATTEMPTS: usize = 3;

impl DiskHandle {
    pub(crate) fn inventory(&self) -> Result<DiskInventory, ReadError> {
        let slots = self.shards_by_slot()?.into_iter().map(|(group, index, _)| {
            let shards = self.shards_in_slot(group, index)?.into_iter();
            Ok(SlotInventory::new(
                group,
                Slot(index),
                shards.map(|(chunk, _)| chunk),
            ))
        });
        Ok(DiskInventory {
            disk: self.id(),
            slots: slots.collect::<Result<_, _>>()?,
        })
    }
}

/// The shards in a disk's folder, whether a server uses it or not. Nothing is written.
///
/// # Errors
/// When the folder is no disk, or its volumes cannot be read.
pub async fn read_inventory(folder: &Path) -> io::Result<DiskInventory> {
    let device = disk::open_beside(folder)?;
    let FolderContent::Stamp(stamp) = stamp::read_from(&*device).await? else {
        return Err(io::Error::other("it has no valid stamp"));
    };
    let mut attempt = 1;
    loop {
        let limits = VolumeLimits::default();
        match recovery::open(&*device, stamp.disk, limits, None, AccessMode::Read).await {
            Ok(opened) => return Ok(inventory_of(stamp.disk, &opened.store)),
            Err(_) if attempt < ATTEMPTS => attempt += 1,
            Err(error) => return Err(io::Error::other(error)),
        }
    }
}

fn inventory_of(disk: DiskId, store: &VolumeStore) -> DiskInventory {
    let slots = store.index().shards_by_slot().into_iter();
    let slots = slots.map(|(group, index, _)| {
        let shards = store.index().shards_in_slot(group, index).into_iter();
        SlotInventory::new(group, Slot(index), shards.map(|(chunk, _)| chunk))
    });
    DiskInventory {
        disk,
        slots: slots.collect(),
    }
}
