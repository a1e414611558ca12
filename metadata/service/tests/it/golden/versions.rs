//! Samples for versions of objects.

use super::uploads::head_row;
use super::{Samples, bucket, request};
use crate::fixture::key;
use bytes::Bytes;
use messages::metadata::{
    Bucket, BucketSetting, DeletedObject, ObjectVersion, SetVersioning, StoredSetting, Versioning,
    WallTime,
};
use strongroom_metadata::command::{
    DeleteVersion, ExpectedVersion, NamespaceCommand, ResealRows, ResealedRow, SetAttributes,
    SetBucketSetting,
};
use strongroom_metadata::tables::*;
use strongroom_metadata::{Refusal, Reply, RequestDigest};
use types::id::{BucketId, VersionId};

const BUCKET: BucketId = BucketId::new(41);
const MARKER: VersionId = VersionId::new([0x53; 16]);

fn set(versioning: Versioning) -> SetVersioning {
    SetVersioning {
        request: request(),
        bucket: BUCKET,
        versioning,
    }
}

fn delete(version: Option<ObjectVersion>) -> DeleteVersion {
    DeleteVersion {
        request: request(),
        bucket: BUCKET,
        key: key("a\0key/ä"),
        version,
        marker: MARKER,
        expected: None,
        bypass: false,
    }
}

fn setting() -> SetBucketSetting {
    SetBucketSetting {
        request: request(),
        bucket: BUCKET,
        kind: BucketSetting::Policy,
        kek_version: 1,
        sealed: Some(Bytes::from_static(b"sealed policy")),
        if_policy: None,
        with: None,
    }
}

fn old_object() -> OldVersionRow {
    let head = HeadRow {
        shows_id: true,
        ..head_row()
    };
    OldVersionRow {
        superseded: Some(80),
        version: KeptVersion::Object(head),
    }
}

pub(super) fn commands() -> Vec<(&'static str, NamespaceCommand)> {
    use NamespaceCommand as N;
    let named = ObjectVersion::Id(MARKER);
    let conditional = DeleteVersion {
        expected: Some(ExpectedVersion::Absent),
        ..delete(None)
    };
    let resealed = ResealedRow {
        was: [3; 32],
        now: SealedRow::OldVersion {
            key: key("a\0key/ä"),
            born: 71,
            row: old_object(),
        },
    };
    let reseal = ResealRows {
        bucket: BUCKET,
        kek_version: 2,
        rows: vec![resealed],
    };
    let resealed = ResealedRow {
        was: [4; 32],
        now: SealedRow::BucketSetting {
            kind: BucketSetting::Policy,
            sealed: Bytes::from_static(b"sealed policy"),
        },
    };
    let reseal_setting = ResealRows {
        bucket: BUCKET,
        kek_version: 2,
        rows: vec![resealed],
    };
    let attributes = SetAttributes {
        request: request(),
        bucket: BUCKET,
        key: key("a\0key/ä"),
        version: MARKER,
        kek_version: 2,
        attributes: Bytes::from_static(b"sealed attributes"),
    };
    vec![
        ("set attributes", N::SetAttributes(attributes)),
        (
            "enable versions",
            N::SetVersioning(set(Versioning::Enabled)),
        ),
        (
            "suspend versions",
            N::SetVersioning(set(Versioning::Suspended)),
        ),
        ("delete behind marker", N::DeleteVersion(conditional)),
        ("delete version", N::DeleteVersion(delete(Some(named)))),
        (
            "delete null version",
            N::DeleteVersion(delete(Some(ObjectVersion::Null))),
        ),
        ("reseal old version", N::Reseal(reseal)),
        ("set bucket setting", N::SetBucketSetting(setting())),
        ("reseal bucket setting", N::Reseal(reseal_setting)),
    ]
}

pub(super) fn replies() -> Vec<(&'static str, Reply)> {
    let version = Some(ObjectVersion::Id(MARKER));
    let marker = true;
    vec![
        ("deleted", Reply::Deleted(DeletedObject { version, marker })),
        ("version", Reply::Version(ObjectVersion::Null)),
    ]
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![
        ("versioning changed", Refusal::VersioningChanged),
        ("stays versioned", Refusal::StaysVersioned),
    ]
}

pub(super) fn asked() -> Vec<(&'static str, RequestDigest)> {
    let null = delete(Some(ObjectVersion::Null));
    vec![
        (
            "set versioning",
            RequestDigest::set_versioning(&set(Versioning::Enabled)),
        ),
        ("delete version", RequestDigest::delete_version(&null)),
        (
            "set bucket setting",
            RequestDigest::set_bucket_setting(BUCKET, BucketSetting::Policy),
        ),
        (
            "set attributes",
            RequestDigest::set_attributes(BUCKET, &key("a\0key/ä")),
        ),
    ]
}

pub(super) fn rows(golden: &mut Samples) {
    let object = (BUCKET, key("a\0key/ä"));
    let at = |born| (BUCKET, key("a\0key/ä"), Descending(born));
    golden.check_row("old version", &OLD_VERSIONS, &at(71), &old_object());
    let marker = MarkerRow {
        version: MARKER,
        modified: WallTime(1_700_000_000_000),
        shows_id: false,
    };
    let marker = OldVersionRow {
        superseded: None,
        version: KeptVersion::DeleteMarker(marker),
    };
    golden.check_row("delete marker", &OLD_VERSIONS, &at(80), &marker);
    golden.check_row("null version", &NULL_VERSIONS, &object, &80);
    let row = BucketRow {
        bucket: Bucket {
            versioning: Versioning::Enabled,
            ..bucket()
        },
        kek_version: 1,
        live_keks: vec![1],
        rotated_ms: 0,
        born: 9,
        named: 0,
        earlier_labels: Vec::new(),
        is_mirror: false,
        erasures: 0,
    };
    golden.check_row("bucket with versions", &BUCKETS, &BUCKET, &row);
    let kind = BucketSetting::Policy;
    let with_setting = BucketRow {
        bucket: Bucket {
            settings: vec![StoredSetting { kind, revision: 12 }],
            ..bucket()
        },
        ..row
    };
    golden.check_row("bucket with settings", &BUCKETS, &BUCKET, &with_setting);
    let sealed = Bytes::from_static(b"sealed policy");
    let place = (BUCKET, kind.number());
    golden.check_row("bucket setting", &BUCKET_SETTINGS, &place, &sealed);
}
