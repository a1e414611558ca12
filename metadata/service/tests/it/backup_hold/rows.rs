//! Which dead blobs are held, and what releases them.

use super::{begin, complete};
use crate::fixture::{World, run_of};
use crate::uploads::trial;
use crate::versions::committed;
use messages::upkeep::RunSlot;
use std::collections::BTreeSet;
use strongroom_metadata::apply::BLOBS_PER_COMMAND;
use strongroom_metadata::command::{Command, HoldCommand, NamespaceCommand};
use strongroom_metadata::feature_level::HELD_SHARDS;
use strongroom_metadata::tables::*;
use strongroom_metadata::{Refusal, Reply};
use types::placement::Slot;
use types::{BlobId, DiskId};

impl World {
    /// No command changes more rows than it may.
    fn apply_small(&self, command: NamespaceCommand) {
        let command = Command::Namespace(command);
        let (_, rows) = trial(&self.machine.store, &command);
        assert!(rows <= 1000, "{command:?} changes {rows} rows");
        assert_eq!(self.machine.apply(command), Reply::Done);
    }

    fn change_hold(&self, command: HoldCommand) {
        self.apply_small(NamespaceCommand::Hold(command));
    }

    pub(crate) fn scheduled_backup(&self, name: &str) {
        self.change_hold(begin(name));
        self.complete_on_schedule(name);
    }

    /// The backup was due, so the leader ends the hold of the earlier ones.
    fn complete_on_schedule(&self, name: &str) {
        self.change_hold(complete(name));
        self.change_hold(HoldCommand::Expire {
            began_before_ms: 0,
            earlier_before_ms: u64::MAX,
        });
    }

    fn hold_row(&self) -> BackupHoldRow {
        let row = BACKUP_HOLD.get(&self.machine.store, &()).unwrap();
        row.unwrap_or_default()
    }

    fn write_shards(&mut self, name: &str) -> BlobId {
        let commit = self.chunked(name, 1);
        committed(&self.commit(&commit));
        commit.blob
    }

    /// Lets the reclaim delay pass. Returns the dead blobs that are not condemned then.
    pub(crate) fn held_after_delay(&self) -> BTreeSet<BlobId> {
        let store = &self.machine.store;
        self.sweep_all();
        while self.hold_row().unchecked_from.is_some() {
            self.change_hold(HoldCommand::ReleaseUnnamed);
        }
        while DEAD_BLOBS.scan(store, &[]).next().is_some() {
            let died_before_ms = u64::MAX;
            self.apply_small(NamespaceCommand::Condemn { died_before_ms });
        }
        let blobs = BLOBS.entries(store, &[]).map(Result::unwrap);
        let kept = blobs.filter(|(_, blob)| blob.references == 0 && blob.condemned.is_none());
        let kept = BTreeSet::from_iter(kept.map(|(id, _)| id));
        assert_eq!(self.hold_row().held.blobs, kept.len() as u64);
        kept
    }
}

/// All blobs share one write lease, so their chunk ids do not tell which came after the backup.
#[test]
fn only_what_the_newest_backup_names_is_held() {
    let mut world = World::new();
    world.write_shards("deleted before");
    world.delete("deleted before");
    let [deleted, replaced, later] =
        ["deleted", "replaced", "deleted later"].map(|it| world.write_shards(it));
    let inline = world.inline("inline", 7);
    committed(&world.commit(&inline));
    world.scheduled_backup("monday");

    world.write_shards("replaced");
    for name in ["deleted", "replaced", "inline"] {
        world.delete(name);
    }
    assert_eq!(world.held_after_delay(), [deleted, replaced].into());

    world.scheduled_backup("tuesday");
    world.delete("deleted later");
    assert_eq!(world.held_after_delay(), [later].into());
}

#[test]
fn quota_comes_back_at_once() {
    let mut world = World::new();
    let usage = |world: &World| BUCKET_USAGE.get(&world.machine.store, &world.bucket);
    world.write_shards("stays");
    let before = usage(&world).unwrap();
    let blob = world.write_shards("deleted");
    assert_ne!(usage(&world).unwrap(), before);
    world.scheduled_backup("monday");
    world.delete("deleted");
    assert_eq!(world.held_after_delay(), [blob].into());
    assert_eq!(usage(&world).unwrap(), before);
}

/// A backup that is being written holds beside the complete one. If it fails, or another leader begins the next one, the
/// complete one goes on holding.
#[test]
fn an_unfinished_backup_replaces_no_complete_one() {
    let name = "tuesday".to_owned();
    for end in [HoldCommand::Abandon { name }, begin("wednesday")] {
        let mut world = World::new();
        let old = world.write_shards("old");
        world.scheduled_backup("monday");
        world.delete("old");
        let new = world.write_shards("new");
        world.change_hold(begin("tuesday"));
        world.delete("new");
        assert_eq!(world.held_after_delay(), [old, new].into());
        world.change_hold(end);
        world.change_hold(complete("tuesday"));
        assert_eq!(world.held_after_delay(), [old].into());
    }
}

/// However many backups come before their time, the row stays small, and the regular one goes on holding.
#[test]
fn extra_backups_do_not_end_a_hold() {
    let mut world = World::new();
    let blob = world.write_shards("deleted");
    world.scheduled_backup("monday");
    world.delete("deleted");
    for _ in 0..20 {
        world.change_hold(begin("extra"));
        world.change_hold(complete("extra"));
    }
    assert_eq!(world.held_after_delay(), [blob].into());
    assert_eq!(world.hold_row().earlier.len(), 8);
}

/// More blobs than one command takes are released, and those that the new backup names stay.
#[test]
fn many_blobs_are_released_in_steps() {
    let mut world = World::new();
    let names = Vec::from_iter((0..3 * BLOBS_PER_COMMAND).map(|it| it.to_string()));
    let blobs = Vec::from_iter(names.iter().map(|it| world.write_shards(it)));
    world.scheduled_backup("monday");
    for name in names.iter().skip(1).step_by(2) {
        world.delete(name);
    }
    world.change_hold(begin("tuesday"));
    for name in names.iter().step_by(2) {
        world.delete(name);
    }
    assert_eq!(world.held_after_delay().len(), blobs.len());
    world.complete_on_schedule("tuesday");
    let named = BTreeSet::from_iter(blobs.into_iter().step_by(2));
    assert_eq!(world.held_after_delay(), named);

    let disk = DiskId::new(4);
    world.change_hold(HoldCommand::ReleaseEarly { disk });
    let newest = named.into_iter().skip(BLOBS_PER_COMMAND).collect();
    assert_eq!(world.held_after_delay(), newest);
    let early = world.hold_row().newest.unwrap().released_early;
    assert_eq!(early.unwrap().disk, disk);
}

/// The parts of a destroyed object are swept after the next backup has begun, and are not held for it.
#[test]
fn a_destruction_ends_the_hold() {
    let mut world = World::new();
    let plain = world.write_shards("plain");
    let (upload, parts, _) = world.upload_chunks("in parts", 1);
    committed(&world.complete("in parts", upload, parts));
    let (upload, parts, later) = world.upload_chunks("deleted later", 1);
    committed(&world.complete("deleted later", upload, parts));
    world.scheduled_backup("monday");
    world.delete("plain");
    assert_eq!(world.held_after_delay(), [plain].into());

    world.delete("in parts");
    world.change_hold(HoldCommand::Destroy);
    world.scheduled_backup("tuesday");
    world.machine.tick(1);
    world.delete("deleted later");
    assert_eq!(world.held_after_delay(), [later[0]].into());
}

/// Lost shards of a held blob are repaired. A blob with too few shards is not held, whenever that is found.
#[test]
fn held_blobs_are_repaired_unless_they_are_lost() {
    let mut world = World::new();
    let [mut held, mut lost] = ["held", "lost"].map(|it| world.chunked(it, 1));
    for commit in [&held, &lost] {
        committed(&world.commit(commit));
    }
    let record = |world: &World, commit: &mut _, slots: &[u8]| {
        let run = run_of(commit);
        let at = |slot: &u8| RunSlot {
            group: run.group,
            first_chunk: run.first_chunk,
            slot: Slot(*slot),
        };
        let slots = slots.iter().map(at).collect();
        world.apply_small(NamespaceCommand::RecordMissing { slots });
    };
    let repairs = |world: &World| REPAIRS.scan(&world.machine.store, &[]).count();
    world.scheduled_backup("monday");
    record(&world, &mut lost, &[0, 1, 2]);
    for name in ["held", "lost"] {
        world.delete(name);
    }
    assert_eq!(world.held_after_delay(), [held.blob].into());
    record(&world, &mut held, &[0, 1]);
    assert_eq!((world.held_after_delay().len(), repairs(&world)), (1, 2));
    record(&world, &mut held, &[2]);
    assert_eq!((world.held_after_delay().len(), repairs(&world)), (0, 0));
}

/// Servers of the release before must arrive at the same rows.
#[test]
fn nothing_is_held_or_noted_below_its_level() {
    let mut world = World::of_level(HELD_SHARDS - 1);
    let blob = world.write_shards("object");
    let row = BLOBS.get(&world.machine.store, &blob).unwrap().unwrap();
    assert_eq!(row.born, 0);
    let refused = world.namespace(NamespaceCommand::Hold(begin("monday")));
    assert_eq!(refused, Reply::Refused(Refusal::LevelTooLow));
    world.delete("object");
    assert_eq!(world.held_after_delay(), [].into());
    assert!(!BACKUP_HOLD.contains(&world.machine.store, &()).unwrap());
}
