//! What operators name for a destruction is deleted whole, and nothing else.

use crate::destruction::{ask_for, number};
use crate::fixture::{Machine, World, bucket_name, key};
use crate::uploads::{check, next_sweep, rows, trial};
use crate::usage::check_usage;
use messages::destruction::{DeletionPlan, DestructionTarget, MAX_TARGETS};
use messages::metadata::{BucketLock, LegalHold, SetBucketLock, SetVersioning, Versioning};
use strongroom_metadata::command::{Command, DeleteTarget, DestructionCommand, NamespaceCommand};
use strongroom_metadata::deletion_plan::count_page;
use strongroom_metadata::tables::{
    BUCKETS, DATASETS, DELETED_BUCKETS, DESTRUCTIONS, HEADS, KEPT_HEADS, LockRow, OLD_VERSIONS,
};
use strongroom_metadata::{Refusal, Reply};
use types::id::BucketId;

impl World {
    fn keep_versions(&mut self) {
        let set = SetVersioning {
            request: self.request(),
            bucket: self.bucket,
            versioning: Versioning::Enabled,
        };
        let set = self.namespace(NamespaceCommand::SetVersioning(set));
        assert_eq!(set, Reply::Done);
    }

    fn put_object(&mut self, name: &str) {
        let commit = self.inline(name, 5);
        assert!(matches!(self.commit(&commit), Reply::Committed { .. }));
    }

    fn whole_bucket(&self) -> DestructionTarget {
        let (id, name) = (self.bucket, bucket_name("bucket"));
        DestructionTarget::Bucket { id, name }
    }

    fn object(&self, name: &str) -> DestructionTarget {
        DestructionTarget::Object {
            bucket: self.bucket,
            name: bucket_name("bucket"),
            key: key(name),
        }
    }

    /// Two operators want this to be deleted, and the waiting time is over.
    fn approve(&self, targets: &[DestructionTarget]) -> u64 {
        for by in [1, 2] {
            ask_for(&self.machine, by, "ended", 0, targets);
        }
        number(&self.machine)
    }

    /// Deletes until everything is gone, or refused. No command changes more rows than it may.
    fn delete_all(&self, number: u64) -> Reply {
        let machine = &self.machine;
        let command = Command::DeleteTarget(DeleteTarget { number });
        loop {
            let (_, changed) = trial(&machine.store, &command);
            assert!(changed <= 1500, "it changes {changed} rows");
            let reply = machine.apply(command.clone());
            let row = DESTRUCTIONS.get(&machine.store, &number).unwrap().unwrap();
            if reply != Reply::Done || row.is_deleted() {
                return reply;
            }
        }
    }

    fn plan(&self, target: &DestructionTarget) -> DeletionPlan {
        let mut plan = DeletionPlan::default();
        loop {
            let store = &self.machine.store;
            count_page(store, target, 0, &mut plan).unwrap().unwrap();
            if plan.next.is_none() {
                return plan;
            }
        }
    }
}

fn begin(machine: &Machine, number: u64) -> Reply {
    let begin = DestructionCommand::Begin { number };
    machine.cluster(strongroom_metadata::command::ClusterCommand::Destruction(
        begin,
    ))
}

/// A bucket goes with all versions, data set versions and uploads. Another one stays, and all counts are right.
/// Method: 400 versions of 20 objects, in several commands.
#[test]
fn a_bucket_is_deleted_whole() {
    let mut world = World::new();
    world.put_object("from before versions");
    world.keep_versions();
    for round in 0..20 {
        for name in 0..20 {
            world.put_object(&format!("{name}"));
        }
        if round == 10 {
            assert!(matches!(world.name_dataset(1), Reply::Dataset(_)));
        }
    }
    world.begin("unfinished");
    let first = world.bucket;
    let other = world.make_bucket("other");
    world.bucket = other;
    world.put_object("stays");
    world.bucket = first;

    let target = world.whole_bucket();
    let plan = world.plan(&target);
    assert_eq!((plan.versions, plan.bytes, plan.locked), (401, 401 * 5, 0));
    assert_eq!(plan.datasets, [bucket_name("bucket--v1")]);
    let number = world.approve(&[target]);
    let too_early = Reply::Refused(Refusal::NoSuchDestruction);
    assert_eq!(
        begin(&world.machine, number),
        too_early,
        "something is left"
    );
    assert_eq!(world.delete_all(number), Reply::Done);

    let store = &world.machine.store;
    assert!(!BUCKETS.contains(store, &first).unwrap());
    world.clear_datasets();
    while DELETED_BUCKETS.contains(store, &first).unwrap() {
        let clear = NamespaceCommand::ClearBucket { bucket: first };
        assert_eq!(world.namespace(clear), Reply::Done);
    }
    while let Some(sweep) = next_sweep(store) {
        world.machine.apply(sweep);
    }
    check(store);
    check_usage(store);
    let left = [
        rows(store, &OLD_VERSIONS),
        rows(store, &KEPT_HEADS),
        rows(store, &DATASETS),
    ];
    assert_eq!((rows(store, &HEADS), left), (1, [0; 3]));
    assert_eq!(begin(&world.machine, number), Reply::Done);
}

/// A locked version keeps itself and what comes after it. A data set version keeps an object until it is gone itself.
#[test]
fn what_must_stay_stays() {
    let mut world = World::new();
    world.keep_versions();
    let request = world.request();
    let lock = BucketLock::default();
    let bucket = world.bucket;
    let set = SetBucketLock {
        request,
        bucket,
        lock,
    };
    assert_eq!(
        world.namespace(NamespaceCommand::SetBucketLock(set)),
        Reply::Done
    );
    world.put_object("a");
    let mut held = world.inline("b", 5);
    held.lock = LockRow {
        legal_hold: Some(LegalHold::On),
        ..LockRow::default()
    };
    assert!(matches!(world.commit(&held), Reply::Committed { .. }));
    world.put_object("c");
    let Reply::Dataset(dataset) = world.name_dataset(1) else {
        panic!()
    };

    let (whole, object) = (world.whole_bucket(), world.object("a"));
    let plan = world.plan(&whole);
    assert_eq!(
        (plan.locked, plan.locked_key, plan.locked_until),
        (1, Some(key("b")), None)
    );
    assert_eq!(
        world.plan(&object).datasets,
        std::slice::from_ref(&dataset.name)
    );
    let number = world.approve(std::slice::from_ref(&object));
    let kept = Reply::Refused(Refusal::BucketHasDatasets);
    assert_eq!(world.delete_all(number), kept);
    cancel(&world.machine, number);

    let version = DestructionTarget::Dataset {
        id: dataset.id,
        name: dataset.name,
    };
    let number = world.approve(&[version, object]);
    assert_eq!(world.delete_all(number), Reply::Done);
    cancel(&world.machine, number);
    let number = world.approve(&[whole]);
    let locked = world.delete_all(number);
    assert_eq!(
        locked,
        Reply::Refused(Refusal::VersionLocked { left_ms: None })
    );
    let store = &world.machine.store;
    let left =
        [(bucket, key("b")), (bucket, key("c"))].map(|key| HEADS.contains(store, &key).unwrap());
    assert_eq!((rows(store, &HEADS), left), (2, [true; 2]));
}

fn cancel(machine: &Machine, number: u64) {
    let cancel = DestructionCommand::Cancel { number };
    let cancel = strongroom_metadata::command::ClusterCommand::Destruction(cancel);
    assert_eq!(machine.cluster(cancel), Reply::Done);
}

/// Both operators name the same, in order, and no more than one destruction takes.
#[test]
fn operators_name_the_same() {
    let world = World::new();
    let target = |id| DestructionTarget::Bucket {
        id: BucketId::new(id),
        name: bucket_name("bucket"),
    };
    let bad = Reply::Refused(Refusal::BadDestruction);
    let many: Vec<_> = (1..=MAX_TARGETS as u64 + 1).map(target).collect();
    for targets in [&[target(2), target(1)][..], &[target(1), target(1)], &many] {
        assert_eq!(ask_for(&world.machine, 1, "ended", 0, targets), bad);
    }
    for (by, targets) in [(1, &[target(1)][..]), (2, &[]), (3, &[target(2)])] {
        let waits = ask_for(&world.machine, by, "ended", 0, targets);
        assert!(matches!(waits, Reply::Ids { .. }), "{waits:?}");
    }
    assert_eq!(
        ask_for(&world.machine, 4, "ended", 0, &[target(1)]),
        Reply::Done
    );
}
