//! Compares messages about versions of data sets with their golden files.

use super::*;
use types::wire::usage::Usage;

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
