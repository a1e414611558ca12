//! Samples for lifecycle rules.

use super::Samples;
use crate::fixture::key;
use messages::metadata::WallTime;
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{Expire, ExpiredKind, ExpiredVersion, NamespaceCommand};
use strongroom_metadata::tables::*;
use types::id::{BucketId, VersionId};

const BUCKET: BucketId = BucketId::new(41);

fn walk(next: LifecyclePosition) -> LifecycleWalk {
    LifecycleWalk {
        day: 20_000,
        began_ms: 90_000_000,
        next,
        counts: None,
    }
}

pub(super) fn commands() -> Vec<(&'static str, NamespaceCommand)> {
    let marker = VersionId::new([0x53; 16]);
    let kinds = [
        ExpiredKind::Current { marker },
        ExpiredKind::Old,
        ExpiredKind::LoneMarker,
        ExpiredKind::Upload,
    ];
    let expired = |kind| ExpiredVersion {
        key: key("a\0key/ä"),
        version: VersionId::new([7; 16]),
        kind,
        tags: (kind == ExpiredKind::Old).then_some([3; 32]),
    };
    let expire = |expired, next| {
        NamespaceCommand::Expire(Expire {
            bucket: BUCKET,
            rules: 70,
            expired,
            walk: walk(next),
        })
    };
    let last = LifecyclePosition::Key(key("a\0key/ä"));
    vec![
        ("expire", expire(kinds.map(expired).into(), last)),
        (
            "expire nothing",
            expire(Vec::new(), LifecyclePosition::Uploads),
        ),
    ]
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![("rules changed", Refusal::RulesChanged)]
}

pub(super) fn rows(golden: &mut Samples) {
    golden.check_row("hour", &HOURS, &3_600_000, &60);
    golden.check_row(
        "new lifecycle",
        &LIFECYCLES,
        &BUCKET,
        &LifecycleRow::default(),
    );
    let counted = LifecycleWalk {
        counts: Some(WalkCounts { read: 7, all: 90 }),
        ..walk(LifecyclePosition::Versions)
    };
    let row = LifecycleRow {
        walk: Some(counted),
        ..LifecycleRow::default()
    };
    golden.check_row("lifecycle with counts", &LIFECYCLES, &BUCKET, &row);
    let origin = Some(WallTime(1_700_000_000_000));
    let row = LifecycleRow { origin, ..row };
    golden.check_row("lifecycle with origin", &LIFECYCLES, &BUCKET, &row);
    for (name, next) in [
        ("lifecycle at versions", LifecyclePosition::Versions),
        ("lifecycle at end", LifecyclePosition::End),
    ] {
        let row = LifecycleRow {
            walk: Some(walk(next)),
            finished: Some(WallTime(1_700_000_000_000)),
            removed: 12,
            bytes: 5 << 40,
            origin: None,
        };
        golden.check_row(name, &LIFECYCLES, &BUCKET, &row);
    }
}
