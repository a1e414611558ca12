//! Named keys: what `apply` allows, and the service on top of it.

use crate::fixture::{Machine, MemoryLog, Outage, OverMemoryLog, bucket_name, profile};
use crate::rotation::{SHORT, gateway};
use crate::service::Gateway;
use bytes::Bytes;
use messages::metadata::{
    CommitObject, CreateBucket, CreateUpload, LockChange, MetadataError, NamedKey, Retention,
    RetentionMode, SetObjectLock, WallTime,
};
use messages::named_keys::{NamedKeyChange, NewNamedKey};
use messages::{AccountService, MetadataService};
use seal::RingKey;
use seal::access_key::ring_key_version;
use std::sync::Arc;
use std::time::Duration;
use strongroom_metadata::command::{ClusterCommand, NamedKeyCommand};
use strongroom_metadata::tables::{CLOCK, ClockRow, NAMED_KEYS, NamedKeyRow};
use strongroom_metadata::{Keyring, MetadataServer, Refusal, Reply, ServerConfig};
use types::Label;
use types::encryption::{NamedKeyUse, ObjectEncryption};
use types::id::{BucketId, NodeId, RequestId, SessionId, TenantId, VersionId};

const DAY_MS: u64 = 24 * 3_600_000;
const TENANT: TenantId = TenantId::new(7);

fn new(name: &str) -> NewNamedKey {
    NewNamedKey {
        name: name.to_owned(),
        tenant: TENANT,
        label: Label::default(),
    }
}

/// A key is removed only after its waiting period, and not if that was cancelled. Its name is never used again. A
/// refusal changes nothing.
/// Method: the life of a key, with every possible refusal, and before its feature level.
#[test]
fn named_keys_live_and_die() {
    let machine = Machine::raised();
    let apply = |command| match machine.cluster(ClusterCommand::NamedKey(command)) {
        Reply::Refused(refusal) => Some(refusal),
        _ => None,
    };
    let add = || NamedKeyCommand::Add {
        new: new("k"),
        secret: Bytes::from_static(b"sealed"),
    };
    let change = |change| {
        let name = "k".to_owned();
        NamedKeyCommand::Change { name, change }
    };
    let destroy = || {
        let name = "k".to_owned();
        NamedKeyCommand::Destroy { name }
    };
    let early = Machine::new().cluster(ClusterCommand::NamedKey(add()));
    assert_eq!(early, Reply::Refused(Refusal::LevelTooLow));
    let remove = || change(NamedKeyChange::Remove { days: 7 });
    // Ticks are too short for this.
    let days = |days: u64| {
        let now_ms = CLOCK.get(&machine.store, &()).unwrap().unwrap_or_default();
        let now_ms = now_ms.now_ms + days * DAY_MS;
        let row = ClockRow {
            now_ms,
            ..ClockRow::default()
        };
        let mut txn = machine.store.begin();
        CLOCK.put(&mut txn, &(), &row);
        machine.store.commit(txn.into_changes(), b"mark").unwrap();
    };
    assert_eq!(apply(remove()), Some(Refusal::NoSuchNamedKey));
    assert_eq!(apply(add()), None);
    assert_eq!(apply(add()), Some(Refusal::NamedKeyExists));
    assert_eq!(apply(destroy()), Some(Refusal::NamedKeyNotDue));
    assert_eq!(apply(remove()), None);
    assert_eq!(apply(destroy()), Some(Refusal::NamedKeyNotDue));
    assert_eq!(apply(change(NamedKeyChange::Enable)), None);
    days(8);
    assert_eq!(apply(destroy()), Some(Refusal::NamedKeyNotDue));
    assert_eq!(apply(remove()), None);
    days(8);
    assert_eq!(apply(destroy()), None);
    let row = NAMED_KEYS.get(&machine.store, &"k".to_owned()).unwrap();
    assert!(matches!(row, Some(NamedKeyRow::Removed { .. })));
    for (command, refusal) in [
        (destroy(), Refusal::NoSuchNamedKey),
        (change(NamedKeyChange::Enable), Refusal::NoSuchNamedKey),
        (add(), Refusal::NamedKeyExists),
    ] {
        assert_eq!(apply(command), Some(refusal));
    }
}

type Service = Arc<MetadataServer>;

fn service(rings: Vec<RingKey>) -> Service {
    let keys = Keyring::new(seal::provider::default(), rings);
    let config = ServerConfig::new(profile());
    MetadataServer::start(
        MemoryLog(Machine::raised(), Outage::default()),
        keys,
        config,
    )
}

async fn bucket(
    service: &Service,
    session: SessionId,
    sequence: u64,
    tenant: TenantId,
    label: Label,
) -> BucketId {
    let request = RequestId {
        session,
        sequence,
        answered_below: sequence,
    };
    let created = service.create_bucket(CreateBucket {
        request,
        tenant,
        owner: "owner".into(),
        name: bucket_name(&format!("bucket-{sequence}")),
        label,
        profile: None,
    });
    created.await.unwrap().id
}

/// Only buckets of the key's tenant and label can use a key, and only while it is active.
/// Method: a bucket of the same kind, one of another tenant, and one at another label.
#[tokio::test]
async fn keys_belong_to_a_tenant_and_a_label() {
    let service = service(vec![RingKey::random(1)]);
    let session = service.open_session(NodeId::new(1)).await.unwrap().id;
    let high = Label {
        level: 1,
        ..Label::default()
    };
    let own = bucket(&service, session, 1, TENANT, Label::default()).await;
    let foreign = bucket(&service, session, 2, TenantId::new(8), Label::default()).await;
    let other = bucket(&service, session, 3, TENANT, high).await;
    service.add_named_key(new("k")).await.unwrap();
    let again = service.add_named_key(new("k")).await;
    assert_eq!(again, Err(MetadataError::NamedKeyExists));
    let asked = |bucket, name: &str| service.named_key(bucket, name.to_owned());
    let key = asked(own, "k").await.unwrap();
    assert!(matches!(key, NamedKey::Active(_)));
    assert_eq!(asked(own, "k").await.unwrap(), key);
    for (bucket, name) in [(foreign, "k"), (other, "k"), (own, "other")] {
        assert_eq!(asked(bucket, name).await.unwrap(), NamedKey::Missing);
    }
    let change = |change| service.change_named_key("k".to_owned(), change);
    for (to, answer) in [
        (NamedKeyChange::Disable, NamedKey::Disabled),
        (NamedKeyChange::Enable, key.clone()),
        (NamedKeyChange::Remove { days: 7 }, NamedKey::PendingRemoval),
        (NamedKeyChange::Enable, key),
    ] {
        change(to).await.unwrap();
        assert_eq!(asked(own, "k").await.unwrap(), answer);
    }
    for days in [0, 6, 31] {
        let refused = change(NamedKeyChange::Remove { days }).await;
        assert!(matches!(refused, Err(MetadataError::Malformed(_))));
    }
    let refused = service.add_named_key(new("a/b")).await;
    assert!(matches!(refused, Err(MetadataError::Malformed(_))));
}

/// After the ring key was replaced, named keys are sealed again, and stay the same.
/// Method: move a key's row to a service with another ring key in use.
#[tokio::test(start_paused = true)]
async fn a_new_ring_key_seals_named_keys_again() {
    let old = RingKey::random(1);
    let before = service(vec![old.clone()]);
    before.add_named_key(new("k")).await.unwrap();
    let row = |service: &Service| {
        let row = NAMED_KEYS.get(&service.memory_log().0.store, &"k".to_owned());
        match row.unwrap() {
            Some(NamedKeyRow::Held { secret, .. }) => secret,
            row => panic!("{row:?}"),
        }
    };
    let secret = row(&before);
    let own = |service: Service| async move {
        let session = service.open_session(NodeId::new(1)).await.unwrap().id;
        let own = bucket(&service, session, 1, TENANT, Label::default()).await;
        service.named_key(own, "k".to_owned()).await.unwrap()
    };
    let key = own(Arc::clone(&before)).await;

    let after = service(vec![RingKey::random(2), old]);
    let add = NamedKeyCommand::Add {
        new: new("k"),
        secret,
    };
    after.memory_log().0.cluster(ClusterCommand::NamedKey(add));
    assert_eq!(ring_key_version(&row(&after)), Ok(1));
    tokio::time::sleep(Duration::from_secs(15)).await;
    assert_eq!(ring_key_version(&row(&after)), Ok(2));
    assert_eq!(own(after).await, key);
}

impl Gateway {
    async fn add_named_key(&self, name: &str, label: &Label) {
        let key = NewNamedKey {
            name: name.to_owned(),
            tenant: self.bucket.tenant,
            label: label.clone(),
        };
        self.server.add_named_key(key).await.unwrap();
    }

    /// The commit of an object that needs a named key.
    async fn under_key(&mut self, name: &str) -> CommitObject {
        let (mut put, _) = self.inline("object", 5).await;
        put.attributes.encryption = Some(ObjectEncryption::Named(NamedKeyUse {
            key: format!("alias/{name}"),
            context: None,
            bucket_key: false,
        }));
        put
    }
}

/// A lowered bucket reads with a key of its old label, and writes no more with it. A raised one goes on with its key.
#[tokio::test(start_paused = true)]
async fn a_lowered_bucket_writes_with_no_key_of_its_old_label() {
    let mut gateway = gateway(SHORT).await;
    let (low, bucket) = (Label::default(), gateway.bucket.id);
    let high = Label {
        level: 3,
        ..Label::default()
    };
    gateway.add_named_key("low", &low).await;
    gateway.add_named_key("high", &high).await;
    let raised = gateway.server.raise_label(bucket, low, high.clone());
    raised.await.unwrap();
    for name in ["low", "high"] {
        let put = gateway.under_key(name).await;
        gateway.server.commit_object(put).await.unwrap();
    }
    gateway.lower_from(high).await;
    let for_reading = gateway.server.named_key(bucket, "high".to_owned()).await;
    assert!(matches!(for_reading, Ok(NamedKey::Active(_))));
    for (name, refusal) in [("low", None), ("high", Some(MetadataError::NoSuchNamedKey))] {
        let put = gateway.under_key(name).await;
        let (key, attributes) = (put.key.clone(), put.attributes.clone());
        assert_eq!(gateway.server.commit_object(put).await.err(), refusal);
        let create = CreateUpload {
            request: gateway.request(),
            bucket,
            key,
            upload: VersionId::new([name.as_bytes()[0]; 16]),
            owner: String::new(),
            attributes,
            checksum: None,
            tags: Default::default(),
            lock: Default::default(),
        };
        assert_eq!(gateway.server.create_upload(create).await.err(), refusal);
    }
    gateway.server.shutdown().await;
}

/// The key of a version under a COMPLIANCE lock is not removed before the lock ends, whether the version was locked
/// before or after an operator asked for the removal. Other keys are removed as ever.
/// Method: a lock of 20 days; days pass by a change of the clock's row.
#[tokio::test(start_paused = true)]
async fn locked_versions_keep_their_key() {
    let mut gateway = gateway(SHORT).await;
    let create = gateway.create("locked");
    gateway.bucket = gateway.server.create_locked_bucket(create).await.unwrap();
    for name in ["other", "needed"] {
        gateway.add_named_key(name, &Label::default()).await;
        let put = gateway.under_key(name).await;
        gateway.server.commit_object(put).await.unwrap();
    }
    let server = Arc::clone(&gateway.server);
    let remove = |name: &str, days| {
        server.change_named_key(name.to_owned(), NamedKeyChange::Remove { days })
    };
    remove("needed", 7).await.unwrap();
    let lock = SetObjectLock {
        request: gateway.request(),
        bucket: gateway.bucket.id,
        key: crate::fixture::key("object"),
        change: LockChange::Retention(Some(Retention {
            mode: RetentionMode::Compliance,
            until: WallTime(metadata_raft::time::wall_now().0 + 20 * DAY_MS),
        })),
        bypass: false,
    };
    server.set_object_lock(lock, None).await.unwrap();
    let refused = remove("needed", 19).await;
    let says_why =
        matches!(&refused, Err(MetadataError::Malformed(text)) if text.contains("locked"));
    assert!(says_why, "{refused:?}");
    remove("other", 7).await.unwrap();

    let machine = &server.memory_log().0;
    for (days, expected) in [(8, &["needed"][..]), (13, &[])] {
        let mut clock = CLOCK.get(&machine.store, &()).unwrap().unwrap();
        clock.now_ms += days * DAY_MS;
        server.memory_log().1.set_clock_ahead(clock.now_ms);
        machine.write(|txn| CLOCK.put(txn, &(), &clock));
        // The leader looks again an hour after it has found a lock.
        tokio::time::sleep(Duration::from_secs(if expected.is_empty() {
            3700
        } else {
            30
        }))
        .await;
        let keys = server.named_keys().await.unwrap();
        let names: Vec<&str> = keys.iter().map(|key| key.name.as_str()).collect();
        assert_eq!(names, expected);
    }
    server.shutdown().await;
}
