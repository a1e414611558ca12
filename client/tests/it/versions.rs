//! Versions of objects: read, deleted, listed and tagged by name.

use crate::fake::{World, collect, key, noise};
use client::{DeleteError, Download, GetError, PutError, StoredObject};
use futures::StreamExt;
use messages::metadata::{
    DeletedObject, EtagMatch, ListVersions, LookupRange, ObjectVersion, Tags, VersionEntry,
    Versioning, WriteCondition,
};
use types::VersionId;

const NULL: Option<ObjectVersion> = Some(ObjectVersion::Null);

impl World {
    pub(crate) async fn set_versioning(&mut self, versioning: Versioning) {
        let set = self.client.set_versioning(&self.bucket, versioning);
        set.await.unwrap();
        self.bucket.versioning = versioning;
    }

    /// Puts an object and returns the name of its version, as the answer has it.
    async fn put_version(&self, bytes: &[u8]) -> Option<ObjectVersion> {
        let stored = self.put("object", bytes, 1 << 20).await.unwrap();
        stored.name_in(&self.bucket)
    }

    async fn download_version(&self, version: Option<ObjectVersion>) -> Result<Download, GetError> {
        let (key, all) = (key("object"), LookupRange::All);
        self.client
            .get_version(&self.bucket, &key, version, all)
            .await
    }

    /// The name and the bytes of a version.
    async fn get_version(
        &self,
        version: Option<ObjectVersion>,
    ) -> Result<(Option<ObjectVersion>, Vec<u8>), GetError> {
        let download = self.download_version(version).await?;
        let nothing = LookupRange::Nothing;
        let head = self
            .client
            .head_version(&self.bucket, &key("object"), version, nothing)
            .await?;
        assert_eq!(head.version, download.head.version);
        assert_eq!(head.name, download.head.name);
        Ok((head.name, collect(download).await?))
    }

    async fn delete_version(&self, version: Option<ObjectVersion>) -> DeletedObject {
        let always = WriteCondition::default();
        self.client
            .delete_version(&self.bucket, &key("object"), version, always)
            .await
            .unwrap()
    }

    /// Name, whether it is a delete marker, and whether it is the current version.
    async fn versions(&self) -> Vec<(ObjectVersion, bool, bool)> {
        let list = ListVersions {
            bucket: self.bucket.id,
            prefix: String::new(),
            delimiter: None,
            after: None,
            limit: 1000,
        };
        let page = self.client.list_versions(list).await.unwrap();
        let entry = |entry| match entry {
            VersionEntry::Object {
                version, current, ..
            } => (version, false, current),
            VersionEntry::DeleteMarker {
                version, current, ..
            } => (version, true, current),
            other => panic!("{other:?}"),
        };
        page.entries.into_iter().map(entry).collect()
    }
}

fn is_marker<T>(result: Result<T, GetError>, marker: DeletedObject) -> bool {
    assert!(marker.marker);
    matches!(result, Err(GetError::DeleteMarker { version, .. }) if Some(version) == marker.version)
}

/// A bucket that keeps versions returns each one by its name, also the one from before, and says the name of the
/// current one. A suspended bucket has one null version.
#[tokio::test]
async fn every_version_is_returned_by_its_name() {
    let mut world = World::new("4+2");
    assert_eq!(world.put_version(b"before").await, None);
    world.set_versioning(Versioning::Enabled).await;
    assert_eq!(world.get_version(None).await, Ok((NULL, b"before".into())));
    let large = noise(3 << 20, 1);
    let (first, second) = (
        world.put_version(&large).await,
        world.put_version(b"second").await,
    );
    assert!(first != second && first != NULL && first.is_some());
    for (name, bytes) in [(NULL, &b"before"[..]), (first, &large), (second, b"second")] {
        assert!(world.get_version(name).await == Ok((name, bytes.into())));
    }
    assert_eq!(
        world.get_version(None).await,
        Ok((second, b"second".into()))
    );

    world.set_versioning(Versioning::Suspended).await;
    assert_eq!(world.put_version(b"after").await, None);
    for name in [None, NULL] {
        assert_eq!(world.get_version(name).await, Ok((NULL, b"after".into())));
    }
    let names = world.versions().await.into_iter().map(|(name, ..)| name);
    let expected = [NULL, second, first].map(Option::unwrap);
    assert_eq!(names.collect::<Vec<_>>(), expected);
    let unknown = Some(ObjectVersion::Id(VersionId::new([1; 16])));
    let missing = world.get_version(unknown).await;
    assert_eq!(missing, Err(GetError::NoSuchVersion));
}

/// A deleted object is told from one that never existed, and is back when its delete marker is removed. Its versions
/// stay until they are deleted by name.
#[tokio::test]
async fn a_deleted_object_keeps_its_versions() {
    let mut world = World::new("4+2");
    world.set_versioning(Versioning::Enabled).await;
    let never = world.get_version(None).await;
    assert_eq!(never, Err(GetError::NoSuchObject));
    let (first, second) = (
        world.put_version(b"first").await,
        world.put_version(b"second").await,
    );
    let plain = world.delete("object", WriteCondition::default()).await;
    assert_eq!(plain, Err(DeleteError::VersioningChanged));

    let marker = world.delete_version(None).await;
    assert!(is_marker(
        world.get("object", LookupRange::All).await,
        marker
    ));
    let head = world.head("object", LookupRange::Nothing).await;
    assert!(is_marker(head, marker));
    assert!(is_marker(world.get_version(marker.version).await, marker));
    assert_eq!(
        world.get_version(second).await,
        Ok((second, b"second".into()))
    );
    let there = WriteCondition {
        matches: Some(EtagMatch::Any),
        ..WriteCondition::default()
    };
    let object = key("object");
    let again = world
        .client
        .delete_version(&world.bucket, &object, None, there);
    assert_eq!(again.await, Err(DeleteError::NoSuchObject));

    assert_eq!(world.delete_version(marker.version).await, marker);
    assert_eq!(
        world.get_version(None).await,
        Ok((second, b"second".into()))
    );
    let deleted = |version| DeletedObject {
        version,
        marker: false,
    };
    assert_eq!(world.delete_version(second).await, deleted(second));
    assert_eq!(world.delete_version(second).await, deleted(None));
    assert_eq!(world.get_version(None).await, Ok((first, b"first".into())));
    assert_eq!(world.versions().await, [(first.unwrap(), false, true)]);
}

/// If the answers to a deletion are lost, there is still only one delete marker, and the caller hears its name.
#[tokio::test(start_paused = true)]
async fn a_deletion_creates_one_marker() {
    let mut world = World::new("4+2");
    world.set_versioning(Versioning::Enabled).await;
    let version = world.put_version(b"bytes").await.unwrap();
    world.service.lose_answers(2);
    let marker = world.delete_version(None).await;
    assert_eq!(world.service.calls("delete_version"), 3);
    let expected = [
        (marker.version.unwrap(), true, true),
        (version, false, false),
    ];
    assert_eq!(world.versions().await, expected);
}

/// A version that is deleted for good or replaced during a read is read to its end, whether it was the current one or
/// not. All lookups after the first one use its id: by then `null` may be the name of other bytes.
#[tokio::test]
async fn a_deleted_version_is_read_to_its_end() {
    let parts: Vec<Vec<u8>> = (0..400).map(|i| noise(9_000, i)).collect();
    for replaced in [false, true] {
        let mut world = World::new("4+2");
        let StoredObject { version, .. } = world.put_parts("object", &parts).await;
        world.set_versioning(Versioning::Enabled).await;
        if replaced {
            world.put_version(b"newer").await;
        }
        let mut download = world.download_version(NULL).await.unwrap();
        let mut read = download.body.next().await.unwrap().unwrap().to_vec();
        let deleted = world.delete_version(NULL).await;
        assert_eq!(deleted.version, NULL);
        world.set_versioning(Versioning::Suspended).await;
        assert_eq!(world.put_version(b"another null version").await, None);
        read.extend(collect(download).await.unwrap());
        assert!(read == parts.concat(), "replaced before: {replaced}");
        let lookups = world.service.lookups();
        assert_eq!(world.service.calls("lookup_version"), 1);
        assert!(lookups.len() > 1);
        assert!(lookups[1..].iter().all(|one| one.version == Some(version)));
        world.memory_comes_back().await;
    }
}

/// Each version has tags of its own.
#[tokio::test]
async fn tags_belong_to_a_version() {
    let mut world = World::new("4+2");
    world.set_versioning(Versioning::Enabled).await;
    let first = world.put_version(b"first").await;
    let second = world.put_version(b"second").await;
    let (client, bucket, object) = (&world.client, &world.bucket, key("object"));
    let tags = |value: &str| Tags(vec![("name".into(), value.into())]);
    for (version, named, value) in [(first, first, "1"), (None, second, "2")] {
        let set = client.set_version_tags(bucket, object.clone(), version, tags(value));
        assert_eq!(set.await, Ok(named));
    }
    for (version, value) in [(first, "1"), (second, "2")] {
        let found = client.version_tags(bucket, &object, version).await.unwrap();
        assert_eq!((found.version, found.tags), (version, tags(value)));
    }
    let marker = world.delete_version(None).await;
    let found = client.version_tags(bucket, &object, None).await;
    assert!(is_marker(found, marker));
    let set = client.set_version_tags(bucket, object.clone(), marker.version, tags("3"));
    assert!(matches!(set.await, Err(PutError::DeleteMarker { .. })));
}

/// An unversioned bucket needs no call that it did not need before.
#[tokio::test]
async fn an_unversioned_bucket_costs_no_further_call() {
    let world = World::new("4+2");
    assert_eq!(world.put_version(b"bytes").await, None);
    assert_eq!(world.get_version(None).await, Ok((None, b"bytes".into())));
    world
        .delete("object", WriteCondition::default())
        .await
        .unwrap();
    assert_eq!(world.service.calls("lookup"), 2);
    for call in ["lookup_version", "delete_version"] {
        assert_eq!(world.service.calls(call), 0, "{call}");
    }
}
