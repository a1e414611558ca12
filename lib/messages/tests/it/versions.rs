//! Compares messages about versions of objects with their golden files.

use super::*;
use types::acl::{Acl, AclPermission, Grantee};

const ID: ObjectVersion = ObjectVersion::Id(VersionId::new([9; 16]));
const CREATED: WallTime = WallTime(1_700_000_000_000);

pub(super) fn set_versioning() -> SetVersioning {
    SetVersioning {
        request: request(),
        bucket: BucketId::new(1),
        versioning: Versioning::Enabled,
    }
}

pub(super) fn set_object_acl() -> SetObjectAcl {
    let user = Grantee::User("11d1558f".into());
    SetObjectAcl {
        request: request(),
        bucket: BucketId::new(1),
        key: key(),
        acl: Some(Acl(vec![
            (Grantee::AllUsers, AclPermission::Read),
            (Grantee::AuthenticatedUsers, AclPermission::ReadAcp),
            (user, AclPermission::FullControl),
        ])),
    }
}

pub(super) fn list_versions() -> ListVersions {
    ListVersions {
        bucket: BucketId::new(1),
        prefix: "train/".into(),
        delimiter: Some("/".into()),
        after: Some(VersionPosition {
            key: "train/a".into(),
            version: Some(ObjectVersion::Null),
        }),
        limit: 1000,
    }
}

pub(super) fn set_setting() -> SetBucketSetting {
    SetBucketSetting {
        request: request(),
        bucket: BucketId::new(1),
        kind: BucketSetting::Policy,
        document: Some("{}".into()),
        if_policy: None,
        with: None,
    }
}

#[test]
fn requests_about_settings() {
    let removed = SetBucketSetting {
        document: None,
        ..set_setting()
    };
    golden("set-bucket-settings", &[set_setting(), removed]);
}

#[test]
fn requests_about_versions() {
    golden("set-versioning", &set_versioning());
    golden("list-versions", &list_versions());
    golden("set-object-acl", &set_object_acl());
}

#[test]
fn answers_about_versions() {
    let bucket = |versioning| Bucket {
        id: BucketId::new(1),
        tenant: TenantId::new(0),
        owner: "SRKEY".into(),
        name: name(),
        label: label(),
        profile: profile(),
        created: CREATED,
        versioning,
        settings: Vec::new(),
        lock: None,
        dataset: None,
        owner_only: false,
        has_marks: false,
    };
    let states = [Versioning::Enabled, Versioning::Suspended];
    golden("buckets-with-versions", &states.map(bucket));
    let kinds = [
        BucketSetting::Acl,
        BucketSetting::Cors,
        BucketSetting::Encryption,
        BucketSetting::Lifecycle,
        BucketSetting::Notification,
        BucketSetting::Ownership,
        BucketSetting::Policy,
        BucketSetting::PublicAccessBlock,
    ];
    // The numbers are in the keys of stored rows, and in seals.
    assert_eq!(kinds.map(BucketSetting::number), [1, 2, 3, 4, 5, 6, 7, 8]);
    let settings = kinds.map(|kind| StoredSetting { kind, revision: 7 });
    let with_settings = Bucket {
        settings: settings.into(),
        ..bucket(Versioning::Unversioned)
    };
    golden("bucket-with-settings", &with_settings);
    let deleted = [(None, false), (Some(ID), true)];
    let deleted = deleted.map(|(version, marker)| DeletedObject { version, marker });
    golden("deleted-versions", &deleted);
    golden(
        "located-version",
        &LocatedVersion {
            object: stored("located"),
            version: Some(ID),
        },
    );
    golden(
        "version-tags",
        &VersionTags {
            version: Some(ID),
            tags: Tags(vec![("project".into(), "corpus".into())]),
        },
    );
    golden(
        "version-page",
        &VersionPage {
            entries: vec![
                VersionEntry::CommonPrefix("train/a/".into()),
                VersionEntry::DeleteMarker {
                    key: key(),
                    version: ID,
                    current: true,
                    modified: CREATED,
                },
                VersionEntry::Object {
                    key: key(),
                    version: ObjectVersion::Null,
                    current: false,
                    length: ByteCount::new(10),
                    modified: CREATED,
                    etag: "d41d8cd98f00b204e9800998ecf8427e".into(),
                    checksums: vec![(ChecksumAlgorithm::Crc64Nvme, ChecksumKind::FullObject)],
                    owner: None,
                    storage_class: Default::default(),
                },
            ],
            truncated: true,
            last: Some(VersionId::new([8; 16])),
        },
    );
    golden(
        "metadata-errors-of-versions",
        &vec![
            MetadataError::DeleteMarker {
                version: ID,
                modified: CREATED,
            },
            MetadataError::NoSuchVersion,
            MetadataError::VersioningChanged,
        ],
    );
}
