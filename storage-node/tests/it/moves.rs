//! Moves a slot from one disk to another, and back.

use crate::upkeep::{GROUP, SHARDS, World, disk, key};
use bytes::Bytes;
use messages::ShardStore;
use messages::shard_store::{DiskCheck, ReadError, ReadShard};
use messages::upkeep::{MoveTask, SealedAccess};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use strongroom_storage_node::upkeep::{GroupTableCopyStore, UpkeepConfig};
use strongroom_storage_node::volume::VolumeId;
use types::placement::{Epoch, GroupMember, GroupState, GroupTable, Slot, SlotMove};
use types::{ByteOffset, DiskId, block};

pub(crate) const SLOT: u8 = 2;

impl World {
    /// Starts to move the slot: the group is closed, and this disk should take over.
    pub(crate) fn begin_move(&self, to: DiskId) -> MoveTask {
        let mut known = self.service.known();
        let mut table = known.table();
        let group = &mut table.groups[0];
        group.epoch.0 += 1;
        group.admission = GroupState::Closed;
        let slot = Slot(SLOT);
        group.moving = Some(SlotMove { slot, to });
        let task = MoveTask {
            group: GROUP,
            slot,
            epoch: group.epoch,
        };
        table.version += 1;
        known.table = Some(table);
        known.moves.push((to, task));
        task
    }

    /// Ends the move: the disk has the slot now.
    pub(crate) fn end_move(&self, to: DiskId) {
        let mut known = self.service.known();
        let mut table = known.table();
        let group = &mut table.groups[0];
        group.epoch.0 += 1;
        (group.admission, group.moving) = (GroupState::Open, None);
        group.members[usize::from(SLOT)] = GroupMember {
            disk: to,
            joined: group.epoch,
        };
        table.version += 1;
        known.table = Some(table);
    }

    /// The chunks whose shards in the slot are on a disk.
    pub(crate) fn held(&self, disk: DiskId) -> BTreeSet<u64> {
        let held = self.node.inventory(disk, GROUP, Slot(SLOT)).unwrap();
        held.into_iter().map(|shard| shard.chunk.get()).collect()
    }

    async fn read_from(&self, disk: DiskId, chunk: u64, length: usize) -> Result<Bytes, ReadError> {
        let blocks = length.div_ceil(block::FRAMED_BLOCK_BYTES);
        let request = ReadShard {
            disk,
            key: key(chunk, SLOT),
            first_block: 0,
            blocks: u32::try_from(blocks).unwrap(),
            check: DiskCheck::Checksums,
        };
        self.node.read(request).await
    }

    pub(crate) async fn until_held(&self, disk: DiskId, expected: &[u64]) {
        let expected = BTreeSet::from_iter(expected.iter().copied());
        for _ in 0..600 {
            if self.held(disk) == expected {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("{disk} has {:?}, not {expected:?}", self.held(disk));
    }
}

/// A disk takes over a slot with all its shards, byte for byte, except those of condemned chunks. This
/// includes shards that are recorded as missing, but are there. The old disk keeps everything until it has
/// lost the slot, and then what is leased or recorded as missing. The slot can move back.
#[tokio::test(start_paused = true)]
async fn a_slot_goes_there_and_back() {
    let world = World::with(SHARDS + 1).await;
    let (old, new) = (disk(SLOT), disk(SHARDS));
    let mut shards = BTreeMap::new();
    for (chunk, segments) in [(1, 64), (2, 5), (3, 16), (4, 64), (5, 64), (550, 64)] {
        let payloads = world.store(chunk, segments, &[]).await;
        shards.insert(chunk, payloads[usize::from(SLOT)].clone());
    }
    world.service.known().runs[3].missing = vec![Slot(SLOT)];
    world.service.known().runs[4].condemned = true;
    // This run is not committed yet.
    world.service.known().runs.truncate(5);
    let before = [1, 2, 3, 4, 5, 550];
    world.until_held(old, &before).await;

    let task = world.begin_move(new);
    let worker = world.worker();
    world.until(|known| known.moved == [(new, task)]).await;
    world.until_held(new, &[1, 2, 3, 4]).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    world.until_held(old, &before).await;
    for chunk in [1, 2, 3, 4] {
        let shard = &shards[&chunk];
        let copied = world.read_from(new, chunk, shard.len()).await.unwrap();
        assert_eq!(copied, shard, "chunk {chunk}");
    }

    world.end_move(new);
    world.until_held(old, &[4, 550]).await;
    world.until_held(new, &[1, 2, 3, 4]).await;

    let task = world.begin_move(old);
    world
        .until(|known| known.moved.last() == Some(&(old, task)))
        .await;
    world.end_move(old);
    world.until_held(new, &[4]).await;
    world.until_held(old, &[1, 2, 3, 4, 550]).await;
    for chunk in [1, 2, 3] {
        let shard = &shards[&chunk];
        assert_eq!(
            &world.read_from(old, chunk, shard.len()).await.unwrap(),
            shard
        );
    }
    worker.shutdown().await;
    let epoch = world.service.known().table().groups[0].epoch;
    assert_eq!(epoch, Epoch(5));
}

/// A copy store that fails until it is allowed to work.
#[derive(Debug, Default)]
struct Note {
    works: AtomicBool,
    noted: Mutex<Option<GroupTable>>,
}

impl GroupTableCopyStore for Note {
    fn write_copy(
        &self,
        table: &GroupTable,
        _: Option<&SealedAccess>,
    ) -> Result<Vec<u8>, Box<dyn Error + Send + Sync>> {
        if !self.works.load(Ordering::SeqCst) {
            return Err("there is no room".into());
        }
        *self.noted.lock().unwrap() = Some(table.clone());
        Ok(types::codec::encode(table))
    }
}

/// A disk keeps what it has in a slot that moved away, until the copy of the group table names the slot's new
/// disk.
#[tokio::test(start_paused = true)]
async fn nothing_goes_before_it_is_noted_where_it_is() {
    let world = World::with(SHARDS + 1).await;
    let (old, new) = (disk(SLOT), disk(SHARDS));
    world.store(1, 64, &[]).await;
    let note = Arc::new(Note::default());
    let worker = world.worker_with(UpkeepConfig {
        scrub_period: None,
        table_copies: Some(Arc::clone(&note) as _),
        ..UpkeepConfig::default()
    });
    let task = world.begin_move(new);
    world.until(|known| known.moved == [(new, task)]).await;
    world.end_move(new);
    tokio::time::sleep(Duration::from_secs(300)).await;
    world.until_held(old, &[1]).await;

    note.works.store(true, Ordering::SeqCst);
    world.until_held(old, &[]).await;
    worker.shutdown().await;
    let noted = note.noted.lock().unwrap().take().unwrap();
    assert_eq!(noted.groups[0].members[usize::from(SLOT)].disk, new);
}

/// If the slot's disk has damaged a shard, it is rebuilt for the new disk, and reported.
#[tokio::test(start_paused = true)]
async fn a_spoilt_shard_is_not_copied() {
    let world = World::with(SHARDS + 1).await;
    let payloads = world.store(1, 64, &[]).await;
    let shard = &payloads[usize::from(SLOT)];
    let (name, spoilt) = (VolumeId(1).file_name(), &world.disks[usize::from(SLOT)]);
    let content = spoilt.content(&name).unwrap();
    let mut places = content.windows(64);
    let at = places.position(|bytes| *bytes == shard[..64]).unwrap();
    spoilt.corrupt_byte(&name, ByteOffset::new(at as u64 + 10), 1);
    let task = world.begin_move(disk(SHARDS));
    let worker = world.worker();
    world
        .until(|known| known.moved == [(disk(SHARDS), task)])
        .await;
    let copied = world.read_from(disk(SHARDS), 1, shard.len()).await.unwrap();
    assert_eq!(copied, shard);
    world
        .until(|known| known.reported.contains(&(disk(SLOT), key(1, SLOT))))
        .await;
    worker.shutdown().await;
}
