//! The last access control list and tags that an object version had in its bucket guard it in data set versions.

use crate::fixture::{OverMemoryLog, key};
use crate::rotation::{SHORT, gateway};
use crate::service::Gateway;
use crate::uploads::rows;
use messages::MetadataService;
use messages::metadata::{
    DeleteObject, DropDataset, MetadataError, NameDataset, ObjectGuards, ObjectVersion,
    SetObjectAcl, SetTags, SetVersioning, Tags, Versioning, WriteCondition,
};
use strongroom_metadata::tables::{LAST_GUARDS, NAMESPACE_LEVEL};
use types::Label;
use types::acl::{Acl, AclPermission, Grantee};
use types::id::{BucketId, VersionId};

const OBJECT: &str = "object";

fn public() -> ObjectGuards {
    ObjectGuards {
        tags: Tags::default(),
        owner: Some("writer".to_owned()),
        acl: Some(Acl(vec![(Grantee::AllUsers, AclPermission::Read)])),
    }
}

fn restricted() -> ObjectGuards {
    ObjectGuards {
        tags: Tags(vec![("class".to_owned(), "restricted".to_owned())]),
        acl: None,
        ..public()
    }
}

impl Gateway {
    pub(crate) async fn name_version(&mut self, number: u32) -> BucketId {
        let name = NameDataset {
            request: self.request(),
            bucket: self.bucket.id,
            number,
            prefix: None,
        };
        self.server.name_dataset(name).await.unwrap().id
    }

    async fn put_public(&mut self) -> Option<ObjectVersion> {
        let (mut put, _) = self.inline(OBJECT, 5).await;
        (put.attributes.owner, put.attributes.acl) = (public().owner, public().acl);
        let version = put.version;
        self.server.commit_object(put).await.unwrap();
        Some(ObjectVersion::Id(version))
    }

    async fn restrict(&mut self, version: Option<ObjectVersion>) {
        let (bucket, key) = (self.bucket.id, key(OBJECT));
        let acl = SetObjectAcl {
            request: self.request(),
            bucket,
            key: key.clone(),
            acl: restricted().acl,
        };
        self.server.set_object_acl(acl, version).await.unwrap();
        let tags = SetTags {
            request: self.request(),
            bucket,
            key,
            tags: restricted().tags,
        };
        self.server.set_version_tags(tags, version).await.unwrap();
    }

    async fn remove(&mut self, version: Option<ObjectVersion>) {
        let delete = DeleteObject {
            request: self.request(),
            bucket: self.bucket.id,
            key: key(OBJECT),
            condition: WriteCondition::default(),
        };
        let marker = VersionId::new(u128::from(delete.request.sequence).to_be_bytes());
        let deleted = self.server.delete_version(delete, version, marker);
        deleted.await.unwrap();
    }

    async fn guards(&self, of: BucketId, version: Option<ObjectVersion>) -> Option<ObjectGuards> {
        let found = self.server.object_guards(of, key(OBJECT), version);
        found.await.unwrap()
    }
}

/// An object that was closed in its bucket is closed in the data set version: at once, after it was overwritten or
/// deleted, and after the bucket got another label and key. Nothing is left when the data set version is removed.
#[tokio::test(start_paused = true)]
async fn the_last_guards_outlive_the_object() {
    for is_overwritten in [false, true] {
        let mut gateway = gateway(SHORT).await;
        let bucket = gateway.bucket.id;
        assert_eq!(gateway.guards(bucket, None).await, None);
        gateway.put_public().await;
        let v1 = gateway.name_version(1).await;
        assert_eq!(gateway.guards(v1, None).await, Some(public()));
        gateway.restrict(None).await;
        assert_eq!(gateway.guards(v1, None).await, Some(restricted()));
        match is_overwritten {
            true => drop(gateway.put_public().await),
            false => gateway.delete(bucket, OBJECT).await,
        }
        assert_eq!(
            gateway.guards(bucket, None).await,
            is_overwritten.then(public)
        );
        let stray = Some(ObjectVersion::Id(VersionId::new([0; 16])));
        assert_eq!(gateway.guards(v1, stray).await, Some(restricted()));

        let higher = Label {
            level: 1,
            ..Label::default()
        };
        let raised = gateway.server.raise_label(bucket, Label::default(), higher);
        raised.await.unwrap();
        gateway.passes(90).await;
        assert_eq!(gateway.versions(), [2]);
        assert_eq!(gateway.guards(v1, None).await, Some(restricted()));

        let request = gateway.request();
        let drop = DropDataset {
            request,
            bucket: v1,
        };
        gateway.server.drop_dataset(drop).await.unwrap();
        gateway.passes(30).await;
        assert_eq!(rows(gateway.store(), &LAST_GUARDS), 0);
        let gone = gateway.server.object_guards(v1, key(OBJECT), None).await;
        assert_eq!(gone, Err(MetadataError::NoSuchBucket));
        gateway.server.shutdown().await;
    }
}

/// A version that is closed after a later one has replaced it is closed in the data set version, too.
#[tokio::test(start_paused = true)]
async fn old_versions_are_guarded_by_their_own_values() {
    let mut gateway = gateway(SHORT).await;
    let bucket = gateway.bucket.id;
    let set = SetVersioning {
        request: gateway.request(),
        bucket,
        versioning: Versioning::Enabled,
    };
    gateway.server.set_versioning(set).await.unwrap();
    let first = gateway.put_public().await;
    let v1 = gateway.name_version(1).await;
    gateway.put_public().await;
    let v2 = gateway.name_version(2).await;
    gateway.restrict(first).await;
    assert_eq!(gateway.guards(bucket, first).await, Some(restricted()));
    assert_eq!(gateway.guards(v1, None).await, Some(restricted()));
    gateway.remove(first).await;
    gateway.remove(None).await;
    assert_eq!(gateway.guards(bucket, first).await, None);
    assert_eq!(gateway.guards(bucket, None).await, None, "a delete marker");
    assert_eq!(gateway.guards(v1, None).await, Some(restricted()));
    assert_eq!(gateway.guards(v2, None).await, Some(public()));
    gateway.server.shutdown().await;
}

/// Below its feature level no row is written that earlier builds would not write. The newest kept head decides then.
#[tokio::test(start_paused = true)]
async fn earlier_levels_go_by_the_newest_kept_head() {
    let mut gateway = gateway(SHORT).await;
    let machine = &gateway.server.memory_log().0;
    machine.write(|txn| NAMESPACE_LEVEL.put(txn, &(), &7));
    gateway.put_public().await;
    let v1 = gateway.name_version(1).await;
    gateway.restrict(None).await;
    gateway.name_version(2).await;
    gateway.delete(gateway.bucket.id, OBJECT).await;
    assert_eq!(rows(gateway.store(), &LAST_GUARDS), 0);
    assert_eq!(gateway.guards(v1, None).await, Some(restricted()));
    gateway.server.shutdown().await;
}
