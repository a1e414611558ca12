//! What the commands of recoding do to the rows.

use super::narrow;
use crate::destruction::{ask_for, number};
use crate::fixture::{World, key, profile, run_of};
use crate::reclaim::pending_deletions;
use crate::uploads::trial;
use crate::versions::committed;
use messages::metadata::{SetVersioning, Versioning, WrittenRun};
use messages::recoding::{RecodeFailure, RecodeGoal, RecodedBlob};
use messages::upkeep::RunSlot;
use std::collections::BTreeSet;
use strongroom_metadata::apply::recoding::queue_version;
use strongroom_metadata::command::{
    Command, Commit, CommittedLocation, CopiedVersion, DeleteTarget, GroupSummary,
    NamespaceCommand, RecodeCommand,
};
use strongroom_metadata::recoding::totals;
use strongroom_metadata::tables::*;
use strongroom_metadata::{Refusal, Reply};
use types::id::{BlobId, BucketId, GroupId, VersionId};
use types::placement::{Epoch, Slot};
use types::profile::DiskClass;

const NARROW_GROUP: GroupId = GroupId::new(9000);

fn world() -> World {
    let world = World::new();
    let groups = vec![GroupSummary {
        group: NARROW_GROUP,
        epoch: Epoch(1),
        profile: narrow(),
    }];
    world.namespace(NamespaceCommand::LearnGroups { groups });
    world
}

impl World {
    /// No command changes more rows than it may.
    fn recode(&self, command: RecodeCommand) -> Reply {
        let command = Command::Namespace(NamespaceCommand::Recode(command));
        let (_, rows) = trial(&self.machine.store, &command);
        assert!(rows <= 1000, "{command:?} changes {rows} rows");
        self.machine.apply(command)
    }

    fn start_recoding(&self, id: BucketId, goal: RecodeGoal) -> Reply {
        let buckets = vec![id];
        self.recode(RecodeCommand::Start { buckets, goal })
    }

    fn recoding(&self, id: BucketId) -> RecodingRow {
        RECODINGS.get(&self.machine.store, &id).unwrap().unwrap()
    }

    /// Begins a recoding, and walks to its end. Returns how many commands the walk took.
    fn walk_whole(&self, bucket: BucketId, goal: RecodeGoal) -> usize {
        assert_eq!(self.start_recoding(bucket, goal), Reply::Done);
        let mut steps = 0;
        while self.recoding(bucket).is_walking() {
            self.recode(RecodeCommand::Walk { bucket });
            steps += 1;
        }
        steps
    }

    fn queued(&self) -> BTreeSet<BlobId> {
        let rows = RECODE_QUEUE.entries(&self.machine.store, &[]);
        let queued: BTreeSet<_> = rows.map(|row| row.unwrap().0).collect();
        let counted = totals(&self.machine.store).unwrap().queued.blobs;
        assert_eq!(counted, queued.len() as u64);
        queued
    }

    fn blob_row(&self, blob: BlobId) -> BlobRow {
        BLOBS.get(&self.machine.store, &blob).unwrap().unwrap()
    }

    fn put_chunk(&mut self, name: &str) -> Commit {
        let commit = self.chunked(name, 1);
        committed(&self.commit(&commit));
        commit
    }

    /// An upload with parts of one chunk. Returns their numbers with their revisions, and their blobs.
    pub(crate) fn upload_chunks(
        &mut self,
        name: &str,
        parts: u32,
    ) -> (VersionId, Vec<(u32, u64)>, Vec<BlobId>) {
        let upload = self.begin(name);
        let parts = (1..=parts).map(|number| {
            let Commit { length, place, .. } = self.chunked(name, 1);
            let mut part = self.inline_part(name, upload, number, 0);
            (part.length, part.place) = (length, place);
            let blob = part.blob;
            committed(&self.namespace(NamespaceCommand::CommitPart(part)));
            let row = PARTS.get(&self.machine.store, &(upload, number)).unwrap();
            ((number, row.unwrap().born), blob)
        });
        let (parts, blobs) = parts.unzip();
        (upload, parts, blobs)
    }

    /// A valid switch of a blob of one chunk at 4+2.
    fn recoded(&mut self, blob: BlobId) -> RecodedBlob {
        let run = WrittenRun {
            group: NARROW_GROUP,
            ..run_of(&mut self.chunked("unused", 2)).clone()
        };
        RecodedBlob {
            session: self.session,
            blob,
            generation: 1,
            profile: narrow(),
            runs: vec![run],
        }
    }

    fn retired(&self) -> Vec<BlobId> {
        let rows = RETIRED_BLOBS.entries(&self.machine.store, &[]);
        rows.map(|row| row.unwrap().0).collect()
    }

    fn condemn_all(&self) {
        let died_before_ms = u64::MAX;
        let condemn = NamespaceCommand::Condemn { died_before_ms };
        assert_eq!(self.namespace(condemn), Reply::Done);
    }
}

fn goal() -> RecodeGoal {
    RecodeGoal::coding(narrow())
}

/// A walk over a bucket queues every blob that the bucket keeps in any way, and a walk over a data set version exactly
/// those that the version shows. Method: more objects and parts than fit into a page, so that walks stop in each stage.
#[test]
fn a_walk_finds_every_blob() {
    let mut world = world();
    let (upload, parts, mut shown) = world.upload_chunks("parts", 700);
    committed(&world.complete("parts", upload, parts));
    shown.extend((0..700).map(|at| world.put_chunk(&format!("kept {at}")).blob));
    let Reply::Dataset(dataset) = world.name_dataset(1) else {
        panic!()
    };
    for at in 0..700 {
        world.delete(&format!("kept {at}"));
    }
    let set = SetVersioning {
        request: world.request(),
        bucket: world.bucket,
        versioning: Versioning::Enabled,
    };
    world.namespace(NamespaceCommand::SetVersioning(set));
    let mut all = shown.clone();
    all.extend((0..700).map(|_| world.put_chunk("versions").blob));
    all.extend(world.upload_chunks("open", 700).2);
    let inline = world.inline("inline", 5);
    committed(&world.commit(&inline));
    let bucket = world.bucket;
    world.bucket = world.make_bucket("other");
    world.put_chunk("other");

    assert!(world.walk_whole(dataset.id, goal()) > 2);
    assert_eq!(world.queued(), shown.into_iter().collect());
    let profile_now = || {
        BUCKETS
            .get(&world.machine.store, &bucket)
            .unwrap()
            .unwrap()
            .bucket
            .profile
    };
    assert_eq!(profile_now(), profile());
    assert!(world.walk_whole(bucket, goal()) > 4);
    assert_eq!(world.queued(), all.into_iter().collect());
    assert_eq!(profile_now(), narrow());
    let counts = [dataset.id, bucket].map(|id| world.recoding(id).queued.blobs);
    assert_eq!(counts, [1400, 2800]);

    // What the data set version still asks for stays.
    let buckets = vec![bucket];
    world.recode(RecodeCommand::Stop { buckets });
    for blobs in Vec::from_iter(world.queued()).chunks(200) {
        let blobs = blobs.to_vec();
        world.recode(RecodeCommand::Prune { blobs });
    }
    assert_eq!(world.queued().len(), 1400);
}

/// One object version can be queued by itself, with any number of parts. A later goal adds to an earlier one.
#[test]
fn goals_for_one_version_add_up() {
    let mut world = world();
    let (upload, parts, blobs) = world.upload_chunks("parts", 700);
    committed(&world.complete("parts", upload, parts));
    let (store, spinning) = (&world.machine.store, RecodeGoal::class(DiskClass::Spinning));
    let head = HEADS
        .get(store, &(world.bucket, key("parts")))
        .unwrap()
        .unwrap();
    world
        .machine
        .write(|txn| assert!(queue_version(txn, world.bucket, &head, spinning).unwrap()));
    while totals(store).unwrap().versions.blobs > 0 {
        world.recode(RecodeCommand::QueueParts);
    }
    assert_eq!(world.queued(), blobs.iter().copied().collect());
    world.walk_whole(world.bucket, goal());
    let wanted = RECODE_QUEUE
        .get(store, &blobs[699])
        .unwrap()
        .unwrap()
        .wanted;
    assert_eq!(wanted, spinning.applied_to(narrow()));
}

/// An upload that had begun before the command, and a copy whose source is deleted, are queued although the walk has
/// passed their keys.
#[test]
fn blobs_behind_the_walk_are_queued() {
    let mut world = world();
    let first = world.put_chunk("first");
    let bucket = world.bucket;
    world.bucket = world.make_bucket("other");
    let source = world.put_chunk("source");
    world.bucket = bucket;
    world.walk_whole(bucket, goal());
    let late = world.put_chunk("late");
    let (_, _, parts) = world.upload_chunks("late parts", 1);
    let from = CopiedVersion {
        bucket: source.bucket,
        key: source.key,
        version: source.version,
    };
    let copy = world.copy(from, "copy");
    committed(&world.apply_copy(&copy));
    assert_eq!(
        world.queued(),
        [first.blob, late.blob, parts[0], source.blob].into()
    );
}

/// A switch changes the blob's location and no object. The old runs stay and are repaired until they are released.
#[test]
fn a_switch_retires_the_old_runs() {
    let mut world = world();
    let mut commit = world.chunked("object", 1);
    run_of(&mut commit).missing = vec![Slot(1)];
    committed(&world.commit(&commit));
    world.walk_whole(world.bucket, goal());
    let recoded = world.recoded(commit.blob);
    let store = &world.machine.store;
    let head = || HEADS.get(store, &(world.bucket, key("object"))).unwrap();
    let (head_before, before) = (head(), world.blob_row(commit.blob));
    assert_eq!(
        world.recode(RecodeCommand::Switch(recoded.clone())),
        Reply::Done
    );
    let again = world.recode(RecodeCommand::Switch(recoded));
    assert_eq!(again, Reply::Refused(Refusal::RunOverlaps));

    let (after, retired) = (world.blob_row(commit.blob), world.retired());
    assert!(matches!(after.place, BlobRowLocation::Runs { profile, .. } if profile == narrow()));
    assert_eq!(
        (after.generation, after.references, head()),
        (2, 1, head_before)
    );
    assert_eq!(world.blob_row(retired[0]).place, before.place);
    let recoding = world.recoding(world.bucket);
    assert!(recoding.has_ended() && recoding.done.bytes == commit.length);

    let WrittenRun {
        group, first_chunk, ..
    } = *run_of(&mut commit);
    let slots = vec![RunSlot {
        group,
        first_chunk,
        slot: Slot(3),
    }];
    world.namespace(NamespaceCommand::RecordMissing { slots });
    let repairs = REPAIRS.scan(store, &[]).map(|row| row.unwrap().1.blob);
    assert_eq!(repairs.collect::<Vec<_>>(), [retired[0]; 2]);
    world.condemn_all();
    assert_eq!(pending_deletions(store).len(), 0);
    world.recode(RecodeCommand::Release { retired });
    world.condemn_all();
    let groups = pending_deletions(store).into_iter().map(|it| it.0);
    assert_eq!(groups.collect::<Vec<_>>(), [group; 6]);
    assert_eq!(RECODE_TOTALS.get(store, &()).unwrap(), None);
}

/// The old runs of a deleted object leave the disks with its present ones, whatever backups there are.
#[test]
fn retired_runs_go_with_their_blob() {
    let mut world = world();
    let blob = world.put_chunk("object").blob;
    world.walk_whole(world.bucket, goal());
    let recoded = world.recoded(blob);
    world.recode(RecodeCommand::Switch(recoded));
    assert_eq!(world.retired().len(), 1);
    world.delete("object");
    world.condemn_all();
    world.condemn_all();
    assert_eq!(world.retired(), []);
    assert_eq!(pending_deletions(&world.machine.store).len(), 6 + 5);
}

/// A blob keeps its location if the new one is not whole or not fenced. If it no longer needs the new runs, they die.
#[test]
fn a_wrong_switch_leaves_the_blob_as_it_is() {
    type Change = fn(&mut World, &mut RecodedBlob);
    let cases: [(Change, Option<Refusal>); 7] = [
        (
            |_, it| it.runs[0].missing = vec![Slot(0)],
            Some(Refusal::TooFewRemain),
        ),
        (|_, it| it.runs[0].chunks = 1, Some(Refusal::BadRuns)),
        (
            |world, it| it.runs[0].group = world.groups[0],
            Some(Refusal::UnknownGroup),
        ),
        (
            |world, _| _ = (0..7).map(|_| world.machine.tick(10_000)).max(),
            Some(Refusal::SessionExpired),
        ),
        (|_, it| it.generation = 2, None),
        (|world, _| _ = world.delete("object"), None),
        (
            |world, _| {
                _ = world.recode(RecodeCommand::Stop {
                    buckets: vec![world.bucket],
                })
            },
            None,
        ),
    ];
    for (change, refusal) in cases {
        let mut world = world();
        let blob = world.put_chunk("object").blob;
        world.walk_whole(world.bucket, goal());
        let mut recoded = world.recoded(blob);
        change(&mut world, &mut recoded);
        let before = world.blob_row(blob);
        let reply = world.recode(RecodeCommand::Switch(recoded));
        assert_eq!(reply, refusal.clone().map_or(Reply::Done, Reply::Refused));
        assert_eq!((world.blob_row(blob), world.retired()), (before, vec![]));
        world.condemn_all();
        let deleted = pending_deletions(&world.machine.store).into_iter();
        let deleted = deleted.filter(|it| it.0 == NARROW_GROUP);
        assert_eq!(deleted.count(), if refusal.is_none() { 5 } else { 0 });
    }
}

/// A blob that has failed is counted apart, and is queued again by the same command.
#[test]
fn a_failed_blob_is_set_aside() {
    let mut world = world();
    let blob = world.put_chunk("object").blob;
    world.walk_whole(world.bucket, goal());
    let blobs = vec![(blob, RecodeFailure::Unreadable)];
    world.recode(RecodeCommand::Fail { blobs });
    let recoding = world.recoding(world.bucket);
    assert!(recoding.has_ended() && recoding.failed.blobs == 1 && world.queued().is_empty());
    world.walk_whole(world.bucket, goal());
    assert_eq!(world.queued(), [blob].into());
    assert_eq!(totals(&world.machine.store).unwrap().failed.blobs, 0);
}

/// The position of a walk does not keep the name of an object past the beginning of a destruction.
#[test]
fn a_destruction_takes_names_out_of_walks() {
    let mut world = world();
    for at in 0..601 {
        let commit = world.inline(&format!("secret {at}"), 1);
        committed(&world.commit(&commit));
    }
    let bucket = world.bucket;
    world.start_recoding(bucket, goal());
    world.recode(RecodeCommand::Walk { bucket });
    let has_name = || {
        let row = types::codec::encode(&world.recoding(bucket));
        row.windows(6).any(|bytes| bytes == b"secret")
    };
    assert!(has_name());
    for by in [1, 2] {
        ask_for(&world.machine, by, "ended", 0, &[]);
    }
    let number = number(&world.machine);
    world
        .machine
        .apply(Command::DeleteTarget(DeleteTarget { number }));
    assert!(!has_name() && world.recoding(bucket).is_walking());
}

/// Below its feature level, and for a bucket that does not exist, nothing begins.
#[test]
fn a_recoding_needs_its_level_and_its_bucket() {
    let mut earlier = World::of_level(7);
    let refused = earlier.start_recoding(earlier.bucket, goal());
    assert_eq!(refused, Reply::Refused(Refusal::LevelTooLow));
    let place = earlier.put_chunk("object").place;
    assert!(matches!(place, CommittedLocation::Runs { .. }) && earlier.queued().is_empty());
    let refused = world().start_recoding(BucketId::new(77), goal());
    assert_eq!(refused, Reply::Refused(Refusal::NoSuchBucket));
}

/// A blob is recoded after a scheduled backup, and then deleted. The backup names its old shards, and only those stay.
#[test]
fn a_backup_holds_the_location_that_it_names() {
    let mut world = world();
    let blob = world.put_chunk("object").blob;
    world.scheduled_backup("monday");
    world.walk_whole(world.bucket, goal());
    let recoded = world.recoded(blob);
    assert_eq!(world.recode(RecodeCommand::Switch(recoded)), Reply::Done);
    let retired = world.retired();
    world.delete("object");
    assert_eq!(world.held_after_delay(), [retired[0]].into());
}
