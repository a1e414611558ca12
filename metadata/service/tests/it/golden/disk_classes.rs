//! Samples for classes of disks.

use super::Samples;
use crate::fixture::{key, profile};
use messages::recoding::RecodeGoal;
use strongroom_metadata::command::{
    ClassCommand, Expire, ExpiredKind, ExpiredVersion, NamespaceCommand,
};
use strongroom_metadata::tables::*;
use types::id::{BlobId, BucketId, VersionId};
use types::profile::DiskClass;
use types::{Profile, StorageClass};

const BUCKET: BucketId = BucketId::new(41);
const DATASET: BucketId = BucketId::new(42);
const VERSION: VersionId = VersionId::new([7; 16]);

fn spinning() -> Profile {
    profile().on(DiskClass::Spinning)
}

pub(super) fn commands() -> Vec<(&'static str, NamespaceCommand)> {
    let (bucket, dataset) = (BUCKET, DATASET);
    let set = ClassCommand::SetBucketClass {
        bucket,
        profile: spinning(),
        moves: true,
    };
    let profile = profile();
    let transition = ExpiredVersion {
        key: key("a"),
        version: VERSION,
        kind: ExpiredKind::Transition {
            old: true,
            to: StorageClass::GlacierIr,
            profile: spinning(),
        },
        tags: None,
    };
    let expire = Expire {
        bucket,
        rules: 70,
        expired: vec![transition],
        walk: LifecycleWalk {
            day: 20_000,
            began_ms: 90_000_000,
            next: LifecyclePosition::Transitions,
            counts: None,
        },
    };
    let class = NamespaceCommand::Class;
    vec![
        ("set bucket class", class(set)),
        (
            "stage dataset",
            class(ClassCommand::Stage { dataset, profile }),
        ),
        ("unstage dataset", class(ClassCommand::Unstage { dataset })),
        ("release dataset", class(ClassCommand::Release { dataset })),
        ("expire with transition", NamespaceCommand::Expire(expire)),
    ]
}

pub(super) fn rows(golden: &mut Samples) {
    let blob = BlobId::new(9);
    let staging = StagingRow {
        source: BUCKET,
        released_below: Some(blob),
    };
    golden.check_row("staging", &STAGINGS, &DATASET, &staging);
    let staged = StagedBlobRow {
        datasets: vec![DATASET],
        home: spinning(),
    };
    golden.check_row("staged blob", &STAGED_BLOBS, &blob, &staged);
    let shared = SharedBlobRow {
        versions: vec![VERSION],
        bucket: BUCKET,
        goal: RecodeGoal::move_to(spinning()),
    };
    golden.check_row("shared blob", &SHARED_BLOBS, &blob, &shared);
}
