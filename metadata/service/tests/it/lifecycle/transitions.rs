//! Which blobs are queued for which disks: by transitions, stagings and a bucket's class.

use super::{Trial, rule};
use crate::copies::copied;
use crate::fixture::{World, key, profile};
use messages::metadata::Versioning;
use strongroom_metadata::command::{ClassCommand, Commit, NamespaceCommand, RecodeCommand};
use strongroom_metadata::tables::{
    BUCKETS, HEADS, RECODE_QUEUE, SHARED_BLOBS, STAGED_BLOBS, STAGINGS,
};
use strongroom_metadata::{Refusal, Reply};
use types::StorageClass::{self, ExpressOneZone, GlacierIr, Standard, StandardIa};
use types::lifecycle::{LifecycleRule, OldVersionExpiration, Transition, TransitionTime};
use types::profile::DiskClass;
use types::{BucketId, Profile};

const AT_ONCE: TransitionTime = TransitionTime::Date(0);

fn moves(prefix: &str, transitions: &[(TransitionTime, StorageClass)]) -> LifecycleRule {
    let transitions = transitions
        .iter()
        .map(|&(when, to)| Transition { when, to });
    LifecycleRule {
        transitions: transitions.collect(),
        ..rule(prefix)
    }
}

fn spinning() -> Profile {
    profile().on(DiskClass::Spinning)
}

impl Trial {
    fn put_large(&mut self, name: &str, storage_class: StorageClass) -> Commit {
        self.world.lease = crate::fixture::open_lease(&self.world.machine, self.world.session);
        self.world.used_chunks = 0;
        let commit = Commit {
            storage_class,
            ..self.world.chunked(name, 1)
        };
        let put = self.apply(NamespaceCommand::Commit(commit.clone()));
        assert!(matches!(put, Reply::Committed { .. }), "{put:?}");
        commit
    }

    fn class_of(&self, name: &str) -> StorageClass {
        let head = HEADS.get(&self.world.machine.store, &(self.world.bucket, key(name)));
        head.unwrap().unwrap().storage_class
    }

    /// Whether each object's blob is queued for spinning disks.
    fn leave<const N: usize>(&self, objects: [&Commit; N]) -> [bool; N] {
        objects.map(|object| {
            let queued = RECODE_QUEUE
                .get(&self.world.machine.store, &object.blob)
                .unwrap();
            queued
                .inspect(|row| assert_eq!(row.wanted, spinning()))
                .is_some()
        })
    }

    fn class(&self, command: ClassCommand) {
        assert_eq!(self.apply(NamespaceCommand::Class(command)), Reply::Done);
    }

    fn walk_recoding(&self, bucket: BucketId) {
        let walk = NamespaceCommand::Recode(RecodeCommand::Walk { bucket });
        assert_eq!(self.apply(walk), Reply::Done);
    }

    /// Names a data set version, and stages it.
    fn staged(&mut self, number: u32) -> BucketId {
        let Reply::Dataset(named) = self.world.name_dataset(number) else {
            panic!("no version {number}");
        };
        let (dataset, profile) = (named.id, profile());
        self.class(ClassCommand::Stage { dataset, profile });
        self.walk_recoding(dataset);
        dataset
    }
}

/// Current and old versions move on their days, and small objects stay, as on S3.
#[test]
fn versions_move_when_their_days_have_passed() {
    let old = TransitionTime::Old(OldVersionExpiration {
        days: 1,
        keep: Some(1),
    });
    let days = TransitionTime::Days;
    let rules = vec![
        moves("current", &[(days(1), StandardIa), (days(3), GlacierIr)]),
        moves("old", &[(old, StandardIa)]),
    ];
    let mut trial = Trial::new(Versioning::Enabled, rules);
    let current = trial.put_large("current", Standard);
    trial.put("current-small");
    let [oldest, kept, newest] = [(); 3].map(|()| trial.put_large("old", Standard));
    for (hours, class, leaves) in [
        (47, Standard, false),
        (2, StandardIa, true),
        (48, GlacierIr, true),
    ] {
        trial.pass(hours);
        trial.walk();
        assert_eq!(trial.class_of("current"), class);
        let left = trial.leave([&current, &oldest, &kept, &newest]);
        assert_eq!(left, [leaves, leaves, false, false], "{class}");
    }
    assert_eq!(trial.class_of("current-small"), Standard);
    assert_eq!(trial.found().len(), 5, "nothing is removed");
}

/// A rule on a copy does not move its source. The blob moves once the source has had a transition too, or is deleted.
#[test]
fn a_shared_blob_moves_when_all_its_objects_want_it() {
    let rules = vec![moves("copy", &[(AT_ONCE, StandardIa)])];
    let mut trial = Trial::new(Versioning::Unversioned, rules);
    let sources = ["a", "b", "c"].map(|name| {
        let source = trial.put_large(name, Standard);
        let copy = trial.world.copy(copied(&source), &format!("copy-{name}"));
        assert!(matches!(
            trial.world.apply_copy(&copy),
            Reply::Committed { .. }
        ));
        source
    });
    trial.walk();
    assert_eq!(trial.class_of("copy-a"), StandardIa);
    assert_eq!(trial.leave(sources.each_ref()), [false; 3]);
    trial.rules.0.push(moves("a", &[(AT_ONCE, GlacierIr)]));
    trial.walk();
    trial.world.delete("b");
    trial.world.delete("copy-c");
    assert_eq!(trial.leave(sources.each_ref()), [true, true, false]);
    assert_eq!(
        SHARED_BLOBS.scan(&trial.world.machine.store, &[]).count(),
        0
    );
}

/// Neither a rule nor the move of its bucket takes a staged version off flash. Both take effect when the last staged
/// version that has the object is unstaged or removed.
#[test]
fn a_staged_version_stays_on_flash() {
    let rules = vec![moves("ruled", &[(AT_ONCE, StandardIa)])];
    let mut trial = Trial::new(Versioning::Unversioned, rules);
    let before = trial.put_large("ruled-before", Standard);
    trial.walk();
    assert_eq!(trial.leave([&before]), [true]);
    let ruled = trial.put_large("ruled", Standard);
    let moved = trial.put_large("moved", Standard);
    let express = trial.put_large("express", ExpressOneZone);
    let [first, second] = [1, 2].map(|number| trial.staged(number));
    let later = trial.put_large("later", Standard);
    trial.walk();
    let bucket = trial.world.bucket;
    trial.class(ClassCommand::SetBucketClass {
        bucket,
        profile: spinning(),
        moves: true,
    });
    trial.walk_recoding(bucket);
    let all = [&before, &ruled, &moved, &express, &later];
    let held = [false, false, false, false, true];
    assert_eq!(trial.leave(all), held);

    trial.class(ClassCommand::Release { dataset: second });
    trial.class(ClassCommand::Unstage { dataset: first });
    assert_eq!(trial.leave(all), held);
    assert_eq!(trial.world.drop_dataset(second), Reply::Done);
    trial.class(ClassCommand::Release { dataset: second });
    assert_eq!(trial.leave(all), [true, true, true, false, true]);
    let store = &trial.world.machine.store;
    assert_eq!(
        STAGINGS.scan(store, &[]).count() + STAGED_BLOBS.scan(store, &[]).count(),
        0
    );
}

#[test]
fn classes_need_their_feature_level() {
    for (level, expected) in [(7, Reply::Refused(Refusal::LevelTooLow)), (8, Reply::Done)] {
        let world = World::of_level(level);
        let set = ClassCommand::SetBucketClass {
            bucket: world.bucket,
            profile: spinning(),
            moves: false,
        };
        assert_eq!(world.namespace(NamespaceCommand::Class(set)), expected);
        let row = BUCKETS
            .get(&world.machine.store, &world.bucket)
            .unwrap()
            .unwrap();
        assert_eq!(row.bucket.profile == spinning(), level == 8);
    }
}
