//! Compares messages about versions of data sets with their golden files.

use super::*;
use messages::metadata::{Declaration, DescriptionDigest, Input};
use messages::usage::Usage;

const OWN: DatasetObjects = DatasetObjects {
    objects: 3,
    bytes: 5 << 40,
};

pub(super) fn name_dataset() -> NameDataset {
    NameDataset {
        request: request(),
        bucket: BucketId::new(1),
        number: 3,
        prefix: Some(key()),
    }
}

pub(super) fn drop_dataset() -> DropDataset {
    DropDataset {
        request: request(),
        bucket: BucketId::new(2),
    }
}

pub(super) const IDENTITY: DatasetIdentity = DatasetIdentity([0x1d; 16]);

pub(super) fn description() -> DatasetDescription {
    DatasetDescription {
        card: Some("# Corpus\nä".to_owned()),
        source: Some("an import".to_owned()),
        parent: Some(ParentDataset {
            name: "bucket--v2".to_owned(),
            identity: IDENTITY.to_string(),
        }),
        ..DatasetDescription::default()
    }
}

pub(super) const INPUT: Input = Input {
    identity: IDENTITY,
    digest: Some(DescriptionDigest([7; 32])),
    how: Declaration::Stated,
};

/// Manifests that people have kept are checked against these digests.
#[test]
fn the_digest_of_a_description_never_changes() {
    let with_inputs = DatasetDescription {
        inputs: vec![INPUT],
        declared_by: Some("steward".to_owned()),
        unversioned: true,
        incomplete: true,
        salt: Some("00".repeat(16)),
        ..description()
    };
    let digests = [&with_inputs, &description()].map(|it| it.digest(IDENTITY));
    golden("description-with-inputs", &(with_inputs, digests));
    let text = serde_json::to_string(&INPUT).unwrap();
    let (identity, digest) = ("1d".repeat(16), "07".repeat(32));
    assert_eq!(
        text,
        format!(r#"{{"identity":"{identity}","digest":"{digest}","how":"stated"}}"#)
    );
    assert_eq!(serde_json::from_str::<Input>(&text).unwrap(), INPUT);
}

#[test]
fn messages_about_descriptions_and_digests() {
    golden(
        "dataset-descriptions",
        &[description(), DatasetDescription::default()],
    );
    let object = ListedObject {
        key: "a".to_owned(),
        sha256: Some("00".repeat(32)),
        sha256_by: Some(DigestAuthor::Uploader),
        ..ListedObject::default()
    };
    let objects = vec![ObjectDigests {
        object,
        source_stamp: Some("stamp".to_owned()),
        metadata: [1; 16],
        tags: [2; 16],
    }];
    golden(
        "digest-page",
        &DigestPage {
            objects,
            truncated: true,
        },
    );
    let declared = Attributes {
        declared_sha256: Some("00".repeat(32)),
        source_stamp: Some("stamp".to_owned()),
        ..Attributes::default()
    };
    golden("attributes-of-import", &declared);
}

/// Loader states and audit records keep the identity of a version from below level 8, so its formula never changes.
/// Method: `printf 'corpus--v3 1700000000000' | sha256sum`.
#[test]
fn derived_identities_stay() {
    let identity = DatasetIdentity::derived("corpus--v3", WallTime(1_700_000_000_000));
    assert_eq!(identity.to_string(), "d45b5966e7930ff670853c7862880ceb");
}

#[test]
fn messages_about_datasets() {
    let whole = NameDataset {
        prefix: None,
        ..name_dataset()
    };
    golden("name-datasets", &[name_dataset(), whole]);
    golden("drop-dataset", &drop_dataset());
    let dataset = |prefix, own| Dataset {
        id: BucketId::new(2),
        name: name().of_version(3).expect("a short name"),
        prefix,
        created: WallTime(1_700_000_000_000),
        size: Some(OWN),
        own,
        identity: None,
        left_out: 0,
    };
    let datasets = [
        dataset(Some(key()), OWN),
        dataset(None, DatasetObjects::default()),
    ];
    golden("datasets", &datasets);
    let bucket = Bucket {
        id: BucketId::new(1),
        tenant: TenantId::new(0),
        owner: "SRKEY".into(),
        name: name(),
        label: label(),
        profile: profile(),
        created: WallTime(1_700_000_000_000),
        versioning: Versioning::Enabled,
        settings: Vec::new(),
        lock: Some(BucketLock::default()),
        dataset: None,
        owner_only: false,
        has_marks: false,
    };
    golden("bucket-of-dataset", &datasets[0].as_bucket(bucket));
    let usage = Usage {
        kept_versions: 3,
        kept_bytes: 5 << 40,
        ..Usage::default()
    };
    golden("usage-with-datasets", &usage);
    let errors = [
        MetadataError::BucketHasDatasets,
        MetadataError::TooManyDatasets(1000),
        MetadataError::NameReserved,
    ];
    golden("dataset-errors", &errors);
}
