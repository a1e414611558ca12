//! Samples for the rotation of bucket keys.

use super::{Samples, bucket, uploads};
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{
    ClusterCommand, Command, NamespaceCommand, ResealRows, ResealedRow,
};
use strongroom_metadata::tables::{BUCKETS, BucketRow, INTACT_KEYS, RESEAL_WALKS, ResealWalkRow};
use types::id::BucketId;

const BUCKET: BucketId = BucketId::new(41);

pub(super) fn commands() -> Vec<(&'static str, Command)> {
    use NamespaceCommand as N;
    let resealed = |now| ResealedRow { was: [3; 32], now };
    let rows = uploads::sealed_rows().into_iter().map(resealed).collect();
    let destroy = ClusterCommand::DestroyKek {
        bucket: BUCKET,
        version: 1,
    };
    let rotate = N::RotateKek {
        bucket: BUCKET,
        from: 1,
        to: 2,
    };
    let retire = N::RetireKeks {
        bucket: BUCKET,
        rotated_by_ms: 2001,
    };
    let reseal = N::Reseal(ResealRows {
        bucket: BUCKET,
        kek_version: 2,
        rows,
    });
    let note = N::NoteResealWalk {
        bucket: BUCKET,
        walk: walk(),
    };
    let rewrap = ClusterCommand::RewrapKek {
        bucket: BUCKET,
        version: 2,
        wrapped: bytes::Bytes::from_static(b"wrapped again"),
    };
    vec![
        ("rewrap kek", Command::Cluster(rewrap)),
        ("note reseal walk", Command::Namespace(note)),
        ("destroy kek", Command::Cluster(destroy)),
        ("rotate kek", Command::Namespace(rotate)),
        ("retire keks", Command::Namespace(retire)),
        ("reseal", Command::Namespace(reseal)),
    ]
}

fn walk() -> ResealWalkRow {
    ResealWalkRow {
        kek_version: 2,
        pass: 1,
        position: Some(bytes::Bytes::from_static(b"sealed")),
        versions: 300,
        stale: 200,
        unreadable: 1,
        began_ms: 2001,
        at_ms: 3001,
    }
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![("too many keks", Refusal::TooManyKeks)]
}

pub(super) fn rows(golden: &mut Samples) {
    golden.check_row("reseal walk", &RESEAL_WALKS, &BUCKET, &walk());
    golden.check_row("intact key", &INTACT_KEYS, &BUCKET, &2);
    let row = BucketRow {
        bucket: bucket(),
        kek_version: 2,
        live_keks: vec![1, 2],
        rotated_ms: 2001,
        born: 9,
        named: 0,
        earlier_labels: Vec::new(),
        is_mirror: false,
        erasures: 0,
    };
    golden.check_row("bucket of two keys", &BUCKETS, &BUCKET, &row);
}
