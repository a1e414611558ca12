//! Disks go away and come back with what they had, while the mover heals their slots.
//!
//! ```text
//! a disk leaves -> its slot moves -> it returns -> it checks that the chunk is whole -> it discards its shard
//! ```
//!
//! Nobody tells such a disk to delete: it decides itself. Its slot may move back to it at any time.

use super::DataPath;
use crate::{
    action::{Action, Event},
    fence::Fence,
    world::{Checked, Index, Phase, Record, World, bit, has},
};

/// Scenes with outages have one upload, and heal one slot.
const UPLOAD: Index = 0;

pub(super) fn offer(model: &DataPath, world: &World, next: &mut Vec<Action>) {
    if model.scene.outages == 0 {
        return;
    }
    let (group, slot) = model.scene.movable[0];
    let first = &model.scene.members[usize::from(group)][..usize::from(model.scene.slots)];
    for disk in 0..model.scene.disks {
        if has(world.away, disk) {
            next.push(Action::Return { disk });
        } else if !first.contains(&disk) {
            // The disk that takes the slot over may be lost in turn.
            if world.failed == 0 {
                next.push(Action::Fail { disk });
            }
        } else if world.outages > 0 {
            next.push(Action::Leave { disk });
        }
    }
    let disk = first[usize::from(slot)];
    match world.checked {
        _ if has(world.away, disk) => {}
        Some(_) => next.push(Action::Discard),
        None if is_duplicate(model, world, disk, slot) => next.push(Action::Check { disk }),
        None => {}
    }
}

/// Whether a disk that is there has an intact shard of an upload, in the slot that it holds.
pub(super) fn serves(model: &DataPath, world: &World, upload: Index, slot: Index) -> bool {
    let member = model.group(world, upload).members[usize::from(slot)];
    !has(world.away, member) && record(model, world, member, slot) == Record::Good
}

fn record(model: &DataPath, world: &World, disk: Index, slot: Index) -> Record {
    world.disks[usize::from(disk)].records[model.chunk(UPLOAD)][usize::from(slot)]
}

/// Whether a slot belongs to a disk, or is moving to it.
fn is_assigned(model: &DataPath, world: &World, disk: Index, slot: Index) -> bool {
    let arrives = world.task.is_some_and(|task| task.target == disk);
    arrives || model.group(world, UPLOAD).members[usize::from(slot)] == disk
}

fn is_duplicate(model: &DataPath, world: &World, disk: Index, slot: Index) -> bool {
    let blob = &world.uploads[usize::from(UPLOAD)];
    let answer = model.slots().all(|slot| serves(model, world, UPLOAD, slot));
    record(model, world, disk, slot) != Record::None
        && !is_assigned(model, world, disk, slot)
        && (blob.phase, blob.missing) == (Phase::Live, 0)
        && (answer || !model.hold(Fence::ReturnedDiskAsks))
}

pub(super) fn leave(world: &mut World, disk: Index) -> Event {
    world.away |= bit(disk);
    world.outages -= 1;
    Event::DiskLeft
}

pub(super) fn come_back(world: &mut World, disk: Index) -> Event {
    world.away &= !bit(disk);
    Event::DiskReturned
}

/// The disk takes the chunk for whole. So earlier faults no longer excuse a chunk that is thin.
pub(super) fn check(model: &DataPath, world: &mut World, disk: Index) -> Event {
    let epoch = model.group(world, UPLOAD).epoch;
    world.checked = Some(Checked { disk, epoch });
    world.faults = 0;
    Event::FoundWhole
}

pub(super) fn discard(model: &DataPath, world: &mut World) -> Event {
    let Checked { disk, epoch } = world.checked.take().expect("offered only after a check");
    let (_, slot) = model.scene.movable[0];
    let stands =
        model.group(world, UPLOAD).epoch == epoch && !is_assigned(model, world, disk, slot);
    if !stands && model.hold(Fence::DiscardNamesEpoch) {
        return Event::DiscardRefused;
    }
    world.disks[usize::from(disk)].records[model.chunk(UPLOAD)][usize::from(slot)] = Record::None;
    Event::Discarded
}
