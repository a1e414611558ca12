//! Samples for versions of data sets.

use super::uploads::head_row;
use super::{Samples, bucket, bucket_name, request};
use crate::fixture::key;
use bytes::Bytes;
use messages::metadata::{
    Dataset, DatasetIdentity, DatasetObjects, DropDataset, NameDataset, WallTime,
};
use messages::metadata::{Declaration, DescriptionDigest, Input};
use strongroom_metadata::command::{
    NameDescribedDataset, NamespaceCommand, ResealRows, ResealedRow,
};
use strongroom_metadata::request_digest::RequestDigest;
use strongroom_metadata::tables::*;
use strongroom_metadata::tables::{
    COPIED_INPUTS, CopiedInputRow, DERIVED, DerivedRow, ERASED_SPANS, Folders, HistoryRow,
    IDENTITIES, RUN_RECORDS, SpanRow, VERSION_HISTORY, VERSION_PREFIXES,
};
use strongroom_metadata::{Refusal, Reply};
use types::id::{BucketId, VersionId};

const BUCKET: BucketId = BucketId::new(41);
const VERSION: BucketId = BucketId::new(42);
const MADE: WallTime = WallTime(1_700_000_000_000);
const IDENTITY: DatasetIdentity = DatasetIdentity([0x1d; 16]);
const OWN: DatasetObjects = DatasetObjects {
    objects: 3,
    bytes: 5 << 40,
};

fn name(prefix: Option<&str>) -> NameDataset {
    NameDataset {
        request: request(),
        bucket: BUCKET,
        number: 3,
        prefix: prefix.map(key),
    }
}

fn removal() -> DropDataset {
    DropDataset {
        request: request(),
        bucket: VERSION,
    }
}

fn kept_head() -> KeptHeadRow {
    KeptHeadRow {
        since: 71,
        head: HeadRow {
            since: Some(73),
            ..head_row()
        },
        tags: Some(Bytes::from_static(b"sealed tags")),
    }
}

fn last_guards() -> GuardsRow {
    GuardsRow {
        attributes: Bytes::from_static(b"sealed attributes"),
        tags: Some(Bytes::from_static(b"sealed tags")),
    }
}

fn description() -> DescriptionRow {
    DescriptionRow {
        identity: IDENTITY,
        sealed: Bytes::from_static(b"sealed description"),
    }
}

fn folders() -> Folders {
    Folders::of(BUCKET, Some(&"train/de/1".to_owned().try_into().unwrap()))
}

fn copied_input() -> CopiedInputRow {
    let input = Input {
        identity: IDENTITY,
        digest: Some(DescriptionDigest([7; 32])),
        how: Declaration::Copied,
    };
    let folders = folders();
    CopiedInputRow { input, folders }
}

fn description_commands() -> Vec<(&'static str, NamespaceCommand)> {
    let described = NameDescribedDataset {
        name: name(None),
        identity: IDENTITY,
        kek_version: 2,
        sealed: Some(description().sealed),
        inputs: Vec::new(),
    };
    let with_inputs = NameDescribedDataset {
        inputs: vec![IDENTITY],
        ..described.clone()
    };
    let (bucket, row) = (BUCKET, copied_input());
    let now = SealedRow::Description {
        dataset: VERSION,
        row: description(),
    };
    let reseal = ResealRows {
        bucket: BUCKET,
        kek_version: 2,
        rows: vec![ResealedRow { was: [3; 32], now }],
    };
    vec![
        (
            "name described dataset",
            NamespaceCommand::NameDescribedDataset(described),
        ),
        (
            "name dataset with inputs",
            NamespaceCommand::NameDescribedDataset(with_inputs),
        ),
        ("note input", NamespaceCommand::NoteInput { bucket, row }),
        ("reseal description", NamespaceCommand::Reseal(reseal)),
    ]
}

pub(super) fn commands() -> Vec<(&'static str, NamespaceCommand)> {
    use NamespaceCommand as N;
    let clear = N::ClearDataset {
        dataset: VERSION,
        dropped_before_ms: 2001,
    };
    let resealed = ResealedRow {
        was: [3; 32],
        now: SealedRow::KeptHead {
            key: key("a\0key/ä"),
            until: 80,
            row: kept_head(),
        },
    };
    let reseal = N::Reseal(ResealRows {
        bucket: BUCKET,
        kek_version: 2,
        rows: vec![resealed],
    });
    let reseal_guards = N::Reseal(ResealRows {
        bucket: BUCKET,
        kek_version: 2,
        rows: vec![ResealedRow {
            was: [3; 32],
            now: SealedRow::LastGuards {
                key: key("a\0key/ä"),
                version: VersionId::new([0x51; 16]),
                row: last_guards(),
            },
        }],
    });
    let mut commands = vec![
        ("name dataset", N::NameDataset(name(None))),
        (
            "name dataset of prefix",
            N::NameDataset(name(Some("train/"))),
        ),
        ("drop dataset", N::DropDataset(removal())),
        ("clear dataset", clear),
        ("reseal kept head", reseal),
        ("reseal last guards", reseal_guards),
    ];
    commands.extend(description_commands());
    commands
}

pub(super) fn replies() -> Vec<(&'static str, Reply)> {
    let dataset = Dataset {
        id: VERSION,
        name: bucket_name("bucket--v3"),
        prefix: Some(key("train/")),
        created: MADE,
        size: Some(OWN),
        own: OWN,
        identity: None,
        left_out: 0,
    };
    vec![("dataset", Reply::Dataset(dataset))]
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![
        ("bucket has datasets", Refusal::BucketHasDatasets),
        ("too many datasets", Refusal::TooManyDatasets),
        ("name reserved", Refusal::NameReserved),
    ]
}

pub(super) fn asked() -> Vec<(&'static str, RequestDigest)> {
    vec![
        (
            "name dataset",
            RequestDigest::name_dataset(&name(Some("train/"))),
        ),
        ("drop dataset", RequestDigest::drop_dataset(&removal())),
    ]
}

pub(super) fn rows(golden: &mut Samples) {
    let dataset = DatasetRow {
        source: BUCKET,
        revision: 72,
        prefix: Some(key("train/")),
        name: bucket_name("bucket--v3"),
        created: MADE,
        size: Some(OWN),
        own: OWN,
        identity: None,
        left_out: 0,
        named: 0,
    };
    golden.check_row("dataset", &DATASETS, &VERSION, &dataset);
    let identified = DatasetRow {
        identity: Some(IDENTITY),
        ..dataset
    };
    golden.check_row("dataset with identity", &DATASETS, &VERSION, &identified);
    golden.check_row(
        "description",
        &DESCRIPTIONS,
        &(BUCKET, VERSION),
        &description(),
    );
    golden.check_row(
        "identity",
        &IDENTITIES,
        &(IDENTITY, VERSION),
        &vec![IDENTITY],
    );
    let derived = DerivedRow {
        tenant: types::TenantId::new(3),
        label: types::Label::default(),
    };
    golden.check_row("derived", &DERIVED, &(IDENTITY, IDENTITY, BUCKET), &derived);
    let former = HistoryRow {
        identity: IDENTITY,
        prefix: Some(7),
        kept_for: Vec::new(),
    };
    golden.check_row("version prefix", &VERSION_PREFIXES, &(BUCKET, 6, 7), &());
    golden.check_row("version history", &VERSION_HISTORY, &(BUCKET, 72), &former);
    golden.check_row(
        "copied input",
        &COPIED_INPUTS,
        &(BUCKET, IDENTITY),
        &copied_input(),
    );
    let record = "run/.srinputs".to_owned().try_into().unwrap();
    golden.check_row("run record", &RUN_RECORDS, &(BUCKET, record), &());
    let span = SpanRow {
        revisions: vec![3..72, 80..81],
        prefixes: vec![7],
    };
    let at = (BUCKET, 31, types::VersionId::new([9; 16]));
    golden.check_row("erased span", &ERASED_SPANS, &at, &span);
    let named = NamedRevisionRow {
        dataset: VERSION,
        prefix: None,
    };
    let at = (BUCKET, Descending(72));
    golden.check_row("named revision", &NAMED_REVISIONS, &at, &named);
    let at = (BUCKET, key("a\0key/ä"), 80);
    golden.check_row("kept head", &KEPT_HEADS, &at, &kept_head());
    let at = (VERSION, key("a\0key/ä"), 80);
    golden.check_row("kept by", &KEPT_BY, &at, &());
    golden.check_row("dropped dataset", &DROPPED_DATASETS, &VERSION, &2001);
    let row = BucketRow {
        bucket: bucket(),
        kek_version: 1,
        live_keks: vec![1],
        rotated_ms: 0,
        born: 9,
        named: 72,
        earlier_labels: Vec::new(),
        is_mirror: false,
        erasures: 0,
    };
    golden.check_row("bucket with datasets", &BUCKETS, &BUCKET, &row);
    let version = VersionRow {
        born: 71,
        superseded: Some(80),
        kept: 2,
        ..VersionRow::default()
    };
    let id = VersionId::new([0x51; 16]);
    golden.check_row("kept version", &VERSION_IDS, &id, &version);
    golden.check_row("last guards", &LAST_GUARDS, &id, &last_guards());
}
