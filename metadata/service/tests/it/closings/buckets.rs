//! Labels, settings and objects of buckets.

use super::{gateway, open, reasons};
use crate::fixture::{OverMemoryLog, at_old_level, bucket_name, key};
use crate::service::Gateway;
use messages::labels::Relabel;
use messages::metadata::{
    BucketSetting, Dataset, DeleteBucket, DropDataset, LookupRange, MAX_SETTING_BYTES, NameDataset,
    SetObjectAcl,
};
use messages::{MetadataService, UsageService};
use metadata_state::restore::noted_buckets::MAX_DOCUMENT_BYTES;
use strongroom_metadata::command::{Delete, NamespaceCommand};
use strongroom_metadata::tables::{BUCKET_CHANGES, LIFECYCLES};
use strongroom_metadata::{
    AccessList, BucketChange, ClosedBecause, Refusal, Reply, UnknownChanges,
};
use types::{Label, codec};

const SETTINGS: [BucketSetting; 7] = [
    BucketSetting::Acl,
    BucketSetting::Cors,
    BucketSetting::Encryption,
    BucketSetting::Notification,
    BucketSetting::Ownership,
    BucketSetting::Policy,
    BucketSetting::PublicAccessBlock,
];

fn label(text: &str) -> Label {
    text.parse().unwrap()
}

impl Gateway {
    /// Two operators give the bucket a label.
    async fn give_label(&self, text: &str) {
        for by in [1, 2] {
            let change = Relabel {
                bucket: self.bucket.id,
                from: self.present_bucket().await.label,
                to: label(text),
                reason: "a test".to_owned(),
            };
            self.server.keys.relabel(by, change).await.unwrap();
        }
    }

    async fn store_setting(&mut self, kind: BucketSetting, text: Option<&str>) {
        let set = self.set_setting(kind, text.map(str::to_owned));
        set.await.unwrap();
    }

    async fn name_first_version(&mut self) -> Dataset {
        let name = NameDataset {
            request: self.request(),
            bucket: self.bucket.id,
            number: 1,
            prefix: None,
        };
        self.server.name_dataset(name).await.unwrap()
    }

    async fn drop_version(&mut self, version: &Dataset) {
        let (request, bucket) = (self.request(), version.id);
        let drop = DropDataset { request, bucket };
        self.server.drop_dataset(drop).await.unwrap();
    }

    async fn delete_with_objects(&mut self) {
        for name in ["a", "b"] {
            self.delete(self.bucket.id, name).await;
        }
        let (request, bucket) = (self.request(), self.bucket.id);
        let delete = DeleteBucket { request, bucket };
        self.server.delete_bucket(delete).await.unwrap();
    }
}

/// The restored label covers the backup's and the last one. The bucket and its data set version are found there alone,
/// and objects open before and after they are sealed again.
#[tokio::test(start_paused = true)]
async fn no_label_is_lowered() {
    for (backed_up, last, restored, closed) in [
        ("level 0", "level 3", "level 3", false),
        ("level 3", "level 1", "level 3", false),
        (
            "level 2 compartments 1 released to 4,5",
            "level 1 compartments 2 released to 5,6",
            "level 2 compartments 1,2 released to 5",
            false,
        ),
        (
            "level 1 released to 4",
            "level 1 released to 5",
            "level 1 released to 5",
            true,
        ),
    ] {
        let mut gateway = gateway().await;
        gateway.give_label(backed_up).await;
        let version = gateway.name_first_version().await;
        let (backup, objects) = (gateway.back_up(), gateway.told(&["a", "b"]).await);
        gateway.give_label(last).await;
        gateway.restore(&backup).await;
        for name in [gateway.bucket.name.clone(), version.name] {
            let named = gateway.server.buckets_named(name).await.unwrap();
            let named = named.iter().map(|one| (one.label.clone(), one.owner_only));
            assert_eq!(Vec::from_iter(named), [(label(restored), closed)]);
        }
        assert_eq!(gateway.told(&["a", "b"]).await, objects);
        gateway.passes(30).await;
        assert_eq!(gateway.told(&["a", "b"]).await, objects);
        gateway.write_object("new").await;
    }
}

/// Each setting that was added, changed or removed is as it was last, although the bucket has got a key since that the
/// backup lacks. The bucket is not closed for that. No document can be read in the list.
#[tokio::test(start_paused = true)]
async fn settings_are_as_they_were_last() {
    for (before, after) in [
        (None, Some("planted denial")),
        (Some("a grant"), Some("planted denial")),
        (Some("a grant"), None),
    ] {
        let mut gateway = gateway().await;
        for kind in SETTINGS {
            gateway.store_setting(kind, before).await;
        }
        let backup = gateway.back_up();
        let rotated = gateway.server.rotate_key(gateway.bucket.id, 1).await;
        assert_eq!(rotated.unwrap().present, 2);
        for kind in SETTINGS {
            gateway.store_setting(kind, after).await;
        }
        let (sealed, last) = (gateway.sealed_list().await, gateway.present_bucket().await);
        assert!(!sealed.windows(7).any(|bytes| bytes == b"planted"));
        let access = gateway.restore(&backup).await;
        assert_eq!(access.unknown, UnknownChanges::None);
        assert_eq!(gateway.present_bucket().await, last);
        for kind in SETTINGS {
            let document = gateway.setting(kind).await.unwrap();
            assert_eq!(document.as_deref(), after, "{kind:?}");
        }
    }
}

/// Neither withdrawn lifecycle rules nor later ones delete what was restored. Unchanged ones stay.
#[tokio::test(start_paused = true)]
async fn changed_lifecycle_rules_are_removed() {
    let kind = BucketSetting::Lifecycle;
    let mut gateway = gateway().await;
    gateway.store_setting(kind, Some("{}")).await;
    let backup = gateway.back_up();
    assert_eq!(gateway.restore(&backup).await.buckets, []);
    assert_eq!(gateway.setting(kind).await, Ok(Some("{}".into())));
    gateway.store_setting(kind, Some("{ }")).await;
    let access = gateway.restore(&backup).await;
    let changes = &access.buckets[0].changes;
    assert!(changes.contains(&BucketChange::LifecycleRemoved));
    assert_eq!(gateway.setting(kind).await, Ok(None));
    assert_eq!(LIFECYCLES.scan(gateway.store(), &[]).count(), 0);
}

/// The list has the newest documents only. A bucket whose changed one is not among them loses the backup's, and is closed.
#[tokio::test(start_paused = true)]
async fn documents_in_the_list_have_a_bound() {
    let kind = BucketSetting::Policy;
    let mut gateway = gateway().await;
    gateway.store_setting(kind, Some("a grant")).await;
    let (backup, first) = (gateway.back_up(), gateway.bucket.clone());
    gateway.store_setting(kind, Some("a denial")).await;
    let long = "x".repeat(MAX_SETTING_BYTES);
    for number in 0..MAX_DOCUMENT_BYTES / MAX_SETTING_BYTES + 5 {
        let create = gateway.create(&format!("other-{number}"));
        gateway.bucket = gateway.server.create_bucket(create).await.unwrap();
        gateway.store_setting(kind, Some(&long)).await;
    }
    gateway.bucket = first.clone();
    assert!(gateway.sealed_list().await.len() < MAX_DOCUMENT_BYTES + 10_000);
    let access = gateway.restore(&backup).await;
    assert_eq!(reasons(&access, &first), [ClosedBecause::SettingLost]);
    assert_eq!(gateway.setting(kind).await, Ok(None));
}

/// A change that cannot be repeated closes the bucket and its data set version, also when the same backup is restored
/// once more. Another bucket stays open, and so does the released one when a later backup is restored.
#[tokio::test(start_paused = true)]
async fn what_cannot_be_repeated_closes_the_bucket() {
    use ClosedBecause::{DatasetDeleted, Deleted, ObjectAccess, SharedAfterRemoval};
    for (way, reason) in [
        ("tags", ObjectAccess),
        ("access control list", ObjectAccess),
        ("deleted version", DatasetDeleted),
        ("deleted bucket", Deleted),
        ("deleted, then shared", SharedAfterRemoval),
        ("replaced, then shared", SharedAfterRemoval),
    ] {
        let mut gateway = gateway().await;
        let create = gateway.create("untouched");
        gateway.server.create_bucket(create).await.unwrap();
        let version = gateway.name_first_version().await;
        let (backup, bucket) = (gateway.back_up(), gateway.bucket.clone());
        match way {
            "tags" => gateway.restrict_by_tag("a").await,
            "access control list" => {
                let set = SetObjectAcl {
                    request: gateway.request(),
                    bucket: bucket.id,
                    key: key("a"),
                    acl: None,
                };
                gateway.server.set_object_acl(set, None).await.unwrap();
            }
            "deleted, then shared" => gateway.delete(bucket.id, "a").await,
            "replaced, then shared" => gateway.write_object("a").await,
            _ => gateway.drop_version(&version).await,
        }
        match reason {
            Deleted => gateway.delete_with_objects().await,
            SharedAfterRemoval => {
                let kind = BucketSetting::Policy;
                gateway.store_setting(kind, Some("a grant")).await;
            }
            _ => {}
        }
        let access = gateway.restore(&backup).await;
        assert_eq!(reasons(&access, &bucket), [reason], "{way}");
        assert_eq!(access.buckets.len(), 1, "{way}");
        gateway.restore(&backup).await;
        for closed in [true, false] {
            for name in [&bucket.name, &version.name] {
                let found = gateway.server.bucket(name.clone()).await.unwrap();
                assert_eq!(found.owner_only, closed, "{way}: {name}");
            }
            gateway.lookup("a", LookupRange::All).await.unwrap();
            gateway.server.release_bucket(bucket.id).await.unwrap();
        }
        let later = gateway.back_up();
        assert_eq!(gateway.restore(&later).await.buckets, [], "{way}");
    }
}

/// Changes from before the backup close nothing. Nor does a deletion after the bucket was shared.
#[tokio::test(start_paused = true)]
async fn other_changes_leave_the_bucket_open() {
    let mut gateway = gateway().await;
    gateway.restrict_by_tag("a").await;
    gateway.write_object("b").await;
    let backup = gateway.back_up();
    let kind = BucketSetting::Policy;
    gateway.store_setting(kind, Some("a grant")).await;
    gateway.delete(gateway.bucket.id, "a").await;
    let version = gateway.name_first_version().await;
    gateway.drop_version(&version).await;
    gateway.restore(&backup).await;
    assert!(!gateway.present_bucket().await.owner_only);
}

/// A bucket that was raised and deleted comes back at the raised label. If another one has moved to its name there, it
/// gets another name.
#[tokio::test(start_paused = true)]
async fn a_deleted_bucket_keeps_its_label_and_gives_way() {
    let mut gateway = gateway().await;
    let (deleted, version) = (gateway.bucket.clone(), gateway.name_first_version().await);
    let mut create = gateway.create(deleted.name.as_str());
    create.label = label("level 1");
    let moved = gateway.server.create_bucket(create).await.unwrap();
    let backup = gateway.back_up();
    gateway.give_label("level 2").await;
    gateway.drop_version(&version).await;
    gateway.delete_with_objects().await;
    gateway.bucket = moved.clone();
    gateway.give_label("level 2").await;

    gateway.restore(&backup).await;
    let renamed = format!("restored-{}-1", deleted.id.get());
    for (name, id, closed) in [
        (deleted.name.to_string(), moved.id, false),
        (format!("{renamed}--v1"), version.id, true),
        (renamed, deleted.id, true),
    ] {
        let named = gateway.server.buckets_named(bucket_name(&name)).await;
        let named = named.unwrap().into_iter();
        let named = Vec::from_iter(named.map(|one| (one.id, one.label, one.owner_only)));
        assert_eq!(named, [(id, label("level 2"), closed)], "{name}");
    }
    gateway.bucket = deleted;
    gateway.lookup("a", LookupRange::All).await.unwrap();
}

/// Below its feature level nothing is recorded or released. The restore of such a backup says what it cannot know, and
/// still keeps a raised label.
#[tokio::test(start_paused = true)]
async fn changes_of_objects_wait_for_their_level() {
    let mut gateway = gateway().await;
    let (server, bucket) = (gateway.server.clone(), gateway.bucket.id);
    let machine = &server.memory_log().0;
    let delete = NamespaceCommand::DeleteObject(Delete {
        request: gateway.request(),
        bucket,
        key: key("b"),
        expected: None,
    });
    let backup = at_old_level(machine, 7, || {
        let backup = gateway.back_up();
        let release = machine.namespace(NamespaceCommand::ReleaseBucket { bucket });
        assert_eq!(release, Reply::Refused(Refusal::LevelTooLow));
        let changes = || Vec::from_iter(BUCKET_CHANGES.scan(&machine.store, &[]).flatten());
        let before = changes();
        assert_eq!(machine.namespace(delete), Reply::Done);
        assert_eq!(changes(), before);
        backup
    });
    gateway.give_label("level 1").await;
    let access = gateway.restore(&backup).await;
    assert_eq!(access.unknown, UnknownChanges::OfObjects);
    assert_eq!(gateway.present_bucket().await.label, label("level 1"));
}

/// A stored list is decoded without losing a field.
#[tokio::test(start_paused = true)]
async fn stored_lists_stay_readable() {
    let mut gateway = gateway().await;
    gateway.open_in_the_cluster().await;
    gateway.close_in_the_cluster().await;
    gateway.name_first_version().await;
    gateway.restrict_by_tag("a").await;
    gateway.write_object("b").await;
    gateway.store_setting(SETTINGS[5], Some("{}")).await;
    gateway.lock_bucket().await;
    gateway.hold("a", true).await;
    gateway.give_label("level 1").await;
    let list = open(&gateway.sealed_list().await);
    let stored = golden::written_once(env!("CARGO_MANIFEST_DIR"), "access-list", || list.encode());
    let decoded: AccessList = codec::decode(&stored).unwrap();
    assert_eq!(decoded.encode(), stored);
    assert_eq!(decoded.documents.len(), 1);
}
