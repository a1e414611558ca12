//! A bucket's key is replaced, without any effect on readers and writers.

use crate::fixture::{Machine, OverMemoryLog, key};
use crate::multipart::put;
use crate::service::Gateway;
use messages::metadata::{
    BucketSetting, DeleteBucket, ListVersions, Lookup, LookupRange, MAX_SETTING_BYTES,
    MetadataError, SetBucketTags, SetTags, Tags, VersionEntry, Versioning, WallTime,
    WriteCondition,
};
use messages::usage::BucketKeyVersions;
use messages::{MetadataService, UsageService};
use seal::{Kek, RingKey};
use std::time::Duration;
use strongroom_metadata::ServerConfig;
use strongroom_metadata::command::NamespaceCommand;
use strongroom_metadata::tables::{
    DELETION_HOLD, DeletionHoldRow, KEKS, KekRow, RESEAL_WALKS, SealedRow, TableKey,
};
use strongroom_metadata::{Refusal, Reply, Store, stale_rows};

/// How long a wrap is valid here.
pub(crate) const SHORT: Duration = Duration::from_secs(20);

pub(crate) async fn gateway(reclaim_after: Duration) -> Gateway {
    let config = ServerConfig {
        wraps_last: SHORT,
        reclaim_after,
        ..ServerConfig::new(crate::fixture::profile())
    };
    let gateway = Gateway::with(config).await;
    // A new cluster has the current level.
    gateway.passes(2).await;
    gateway
}

fn tags(value: &str) -> Tags {
    Tags(vec![("planted".to_owned(), value.to_owned())])
}

impl Gateway {
    /// Lets this many seconds pass, and keeps the session alive.
    pub(crate) async fn passes(&self, seconds: u64) {
        for _ in 0..seconds {
            tokio::time::sleep(Duration::from_secs(1)).await;
            self.server.renew_session(self.session).await.unwrap();
        }
    }

    pub(crate) fn versions(&self) -> Vec<u32> {
        let row = |row: Result<(Vec<u8>, _), _>| row.unwrap().0;
        let keys = KEKS.scan(self.store(), &self.bucket.id.bytes()).map(row);
        keys.map(|key| u32::from_be_bytes(*key.last_chunk().unwrap()))
            .collect()
    }

    async fn rotate(&self, from: u32) -> Result<BucketKeyVersions, MetadataError> {
        self.server.rotate_key(self.bucket.id, from).await
    }

    /// Everything that a reader sees of the bucket, including the blobs' keys.
    pub(crate) async fn told(&self, names: &[&str]) -> Vec<String> {
        let mut told = Vec::new();
        for name in names {
            let found = self.lookup(name, LookupRange::All).await.unwrap();
            let keys = found.extents.iter().map(|extent| extent.key.expose());
            told.push(format!("{:?}", keys.collect::<Vec<_>>()));
            told.push(format!("{:?} {:?}", found.version, found.attributes.user));
            let parts = self.parts(name, found.version).await;
            told.push(format!("{parts:?}"));
            let tags = self.server.tags(self.bucket.id, key(name)).await;
            told.push(format!("{:?}", tags.unwrap().0));
        }
        let tags = self.server.bucket_tags(self.bucket.id).await.unwrap();
        told.push(format!("{:?}", tags.map(|tags| tags.0)));
        for kind in SETTINGS {
            told.push(format!("{:?}", self.setting(kind).await));
        }
        told
    }
}

const SETTINGS: [BucketSetting; 3] = [
    BucketSetting::Cors,
    BucketSetting::Lifecycle,
    BucketSetting::Policy,
];

/// Every row that is not under version `present`.
fn all_stale(store: &Store, gateway: &Gateway, present: u32) -> Vec<SealedRow> {
    let mut at = stale_rows::ResealPosition::Beginning;
    let mut all = Vec::new();
    loop {
        let page = stale_rows::find_stale_rows(store, gateway.bucket.id, present, &at).unwrap();
        all.extend(page.stale);
        match page.next {
            // Nothing is sealed again here, so a full page would be returned again.
            Some(next) if next != at && all.len() < 1000 => at = next,
            _ => return all,
        }
    }
}

/// Objects of every kind, tags, parts and uploads under way end under the new key, and the old one is destroyed.
/// Meanwhile they can be read as before, and uploads from before can be completed.
/// Method: a bucket with more than one page of each, whose wraps last for 20 seconds.
#[tokio::test(start_paused = true)]
async fn a_bucket_moves_to_a_new_key() {
    let mut gateway = gateway(SHORT).await;
    let (mut small, _) = gateway.inline("small", 100).await;
    small.tags = tags("small");
    gateway.server.commit_object(small).await.unwrap();
    let (large, _) = gateway.chunked("large", 5_000_000).await;
    gateway.server.commit_object(large).await.unwrap();
    gateway.multipart("parts", 450).await;
    let under_way = gateway.begin_upload("under way").await;
    gateway.upload_part("under way", under_way, 7).await;
    let set = SetBucketTags {
        request: gateway.request(),
        bucket: gateway.bucket.id,
        tags: Some(tags("bucket")),
    };
    gateway.server.set_bucket_tags(set).await.unwrap();
    for kind in SETTINGS {
        let document = Some("{}".to_owned());
        gateway.set_setting(kind, document).await.unwrap();
    }
    let (late, _) = gateway.inline("late", 10).await;

    let names = ["small", "large", "parts"];
    let before = gateway.told(&names).await;
    let now = gateway.rotate(1).await.unwrap();
    let (present, older) = (2, vec![1]);
    assert_eq!(now, BucketKeyVersions { present, older });
    assert_eq!(gateway.rotate(1).await.unwrap(), now, "asked again");
    assert_eq!(gateway.versions(), [1, 2]);
    gateway.server.commit_object(late).await.unwrap();
    let (new, _) = gateway.inline("new", 10).await;
    gateway.server.commit_object(new).await.unwrap();
    let kinds = all_stale(gateway.store(), &gateway, 2);
    assert!(kinds.len() > 200, "{}", kinds.len());
    assert!(!kinds.iter().any(|row| matches!(
        row,
        SealedRow::Head { key, .. } if ["new", "late"].contains(&key.as_str())
    )));

    for _ in 0..100 {
        gateway.passes(1).await;
        assert!(gateway.told(&names).await == before);
        if gateway.versions() == [2] {
            break;
        }
    }
    assert_eq!(gateway.versions(), [2]);
    assert_eq!(all_stale(gateway.store(), &gateway, 2), []);
    gateway
        .complete("under way", under_way, WriteCondition::default())
        .await
        .unwrap();
    gateway.told(&["under way", "late", "new"]).await;
    gateway.server.shutdown().await;
}

/// A walk shows how far it is, without a name in the clear, and a new leader goes on from there.
/// Method: commands are so slow that a round has time for two pages.
#[tokio::test(start_paused = true)]
async fn a_new_leader_goes_on_with_a_walk() {
    let mut gateway = gateway(SHORT).await;
    for number in 0..1600 {
        let (object, _) = gateway.inline(&format!("planted-{number}"), 1).await;
        gateway.server.commit_object(object).await.unwrap();
    }
    let outage = &gateway.server.memory_log().1;
    let walk = || {
        RESEAL_WALKS
            .get(gateway.store(), &gateway.bucket.id)
            .unwrap()
    };
    gateway.rotate(1).await.unwrap();
    outage.slow_down(400);
    let tenth = async || tokio::time::sleep(Duration::from_millis(100)).await;
    while walk().is_none_or(|walk| walk.versions < 600) {
        tenth().await;
    }
    outage.follow(true);
    tokio::time::sleep(Duration::from_secs(5)).await;
    let before = walk().unwrap();
    let position = before.position.as_ref().unwrap();
    assert!(!position.windows(7).any(|some| some == b"planted"));
    let shown = gateway.usage().await.resealing.unwrap().walk;
    assert_eq!(u64::from(shown.percent), 100 * before.versions / 1600);
    assert!(
        shown.seconds_left.is_some_and(|left| left < 10),
        "{shown:?}"
    );

    outage.follow(false);
    while walk().unwrap() == before {
        tenth().await;
    }
    let after = walk().unwrap();
    assert_eq!((after.pass, after.began_ms), (1, before.began_ms));
    assert!(after.versions > before.versions);
    outage.slow_down(0);
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(gateway.versions(), [2]);
    assert_eq!(all_stale(gateway.store(), &gateway, 2), []);
    assert_eq!((walk().unwrap().pass, walk().unwrap().versions), (2, 1600));
    assert_eq!(gateway.usage().await.resealing, None);

    // What was found under one key says nothing about the next.
    let (bucket, ended) = (gateway.bucket.id, walk().unwrap());
    gateway.rotate(2).await.unwrap();
    assert_eq!(walk(), None);
    for kek_version in [2, 3] {
        let mut walk = ended.clone();
        walk.kek_version = kek_version;
        let note = NamespaceCommand::NoteResealWalk { bucket, walk };
        let reply = gateway.server.memory_log().0.namespace(note);
        assert_eq!(reply, Reply::Refused(Refusal::KekRetired));
    }
    gateway.server.shutdown().await;
}

/// The time that many small buckets take does not grow with their number.
#[tokio::test(start_paused = true)]
async fn many_buckets_move_to_new_keys_together() {
    let mut gateway = gateway(SHORT).await;
    for number in 0..50 {
        let create = gateway.create(&format!("bucket-{number}"));
        let bucket = gateway.server.create_bucket(create).await.unwrap();
        gateway.server.rotate_key(bucket.id, 1).await.unwrap();
    }
    gateway.passes(SHORT.as_secs() + 40).await;
    assert_eq!(KEKS.scan(gateway.store(), &[]).count(), 51);
    gateway.server.shutdown().await;
}

/// A key that may have sealed too much under an earlier feature level is replaced automatically, once. From then on no
/// key wears out.
/// Method: the key is wrapped as early releases did. The first upload reserves more blob ids than the limit.
#[tokio::test(start_paused = true)]
async fn a_worn_key_is_replaced_by_itself() {
    let config = ServerConfig {
        wraps_last: SHORT,
        reclaim_after: SHORT,
        worn_after: 1000,
        ..ServerConfig::new(crate::fixture::profile())
    };
    let ring = RingKey::random(1);
    let mut gateway = Gateway::over_ring(Machine::raised(), config, ring.clone()).await;
    let (bucket, provider) = (gateway.bucket.id, seal::provider::default());
    let wrapped = seal::wrap::wrap_kek(&*provider, &ring, &Kek::random(1), bucket);
    let machine = &gateway.server.memory_log().0;
    machine.write(|txn| KEKS.put(txn, &(bucket, 1), &KekRow { wrapped }));
    gateway.passes(60).await;
    assert_eq!(gateway.versions(), [1]);
    let (object, _) = gateway.inline("object", 10).await;
    gateway.server.commit_object(object).await.unwrap();
    for present in [vec![1, 2], vec![2]] {
        let mut waited = 0;
        while gateway.versions() != present {
            gateway.passes(1).await;
            waited += 1;
            assert!(waited < 200, "{:?}", gateway.versions());
        }
    }
    gateway.passes(60).await;
    assert_eq!(gateway.versions(), [2]);
    gateway.told(&["object"]).await;
    gateway.server.shutdown().await;
}

/// Settings that are together longer than a page are sealed again, too.
#[tokio::test(start_paused = true)]
async fn long_settings_move_to_a_new_key() {
    let mut gateway = gateway(SHORT).await;
    for kind in SETTINGS {
        let document = Some("x".repeat(MAX_SETTING_BYTES));
        gateway.set_setting(kind, document).await.unwrap();
    }
    let before = gateway.told(&[]).await;
    gateway.rotate(1).await.unwrap();
    let mut waited = 0;
    while gateway.versions() != [2] {
        gateway.passes(1).await;
        waited += 1;
        assert!(waited < 200, "{:?}", gateway.versions());
    }
    assert_eq!(gateway.told(&[]).await, before);
    gateway.server.shutdown().await;
}

/// A reader can finish reading a replaced object, because its key stays long enough.
/// Method: an object that is deleted in the last moment of its key, and one that is replaced.
#[tokio::test(start_paused = true)]
async fn who_reads_an_old_version_reads_on() {
    let kept = 5 * SHORT;
    let mut gateway = gateway(kept).await;
    let (plain, _) = gateway.inline("plain", 10).await;
    let plain_version = plain.version;
    gateway.server.commit_object(plain).await.unwrap();
    let parts_version = gateway.multipart("parts", 3).await;
    gateway.rotate(1).await.unwrap();
    // The old version of the key is retired, and no walk has happened yet.
    gateway.passes(SHORT.as_secs() + 1).await;
    for name in ["plain", "parts"] {
        gateway.delete(gateway.bucket.id, name).await;
    }
    let mut read = 0;
    while gateway.versions().len() > 1 {
        for (name, version) in [("plain", plain_version), ("parts", parts_version)] {
            let lookup = Lookup {
                bucket: gateway.bucket.id,
                key: key(name),
                wanted: LookupRange::All,
                version: Some(version),
                fence: None,
                with_fillers: false,
                purpose: Default::default(),
            };
            match gateway.server.lookup(lookup).await {
                Ok(_) => read += 1,
                Err(error) => assert_eq!(error, MetadataError::NoSuchObject),
            }
        }
        gateway.passes(1).await;
    }
    assert!(read >= 2 * (kept.as_secs() - 2), "{read}");
    gateway.server.shutdown().await;
}

/// An issued wrap is valid until it expires, and no longer. Tags under a retired key are refused.
#[tokio::test(start_paused = true)]
async fn retired_keys_take_nothing() {
    let mut gateway = gateway(SHORT).await;
    let (before, _) = gateway.inline("before", 10).await;
    gateway.rotate(1).await.unwrap();
    gateway.passes(SHORT.as_secs() + 20).await;
    let late = gateway.server.commit_object(before).await;
    assert_eq!(late, Err(MetadataError::WrapInvalid));
    let (after, _) = gateway.inline("after", 10).await;
    gateway.server.commit_object(after).await.unwrap();
    let set = SetTags {
        request: gateway.request(),
        bucket: gateway.bucket.id,
        key: key("after"),
        tags: tags("after"),
    };
    gateway.server.set_tags(set).await.unwrap();
    gateway.server.shutdown().await;
}

/// While deletions are held after a restore, no old key is destroyed. After their release it is.
#[tokio::test(start_paused = true)]
async fn a_hold_keeps_old_keys() {
    let gateway = gateway(SHORT).await;
    let since = WallTime(1);
    put(
        &gateway,
        &DELETION_HOLD,
        &(),
        &DeletionHoldRow { since, entry: 1 },
    );
    gateway.rotate(1).await.unwrap();
    gateway.passes(10 * SHORT.as_secs()).await;
    assert_eq!(gateway.versions(), [1, 2]);
    let release = NamespaceCommand::ReleaseDeletions;
    assert_eq!(
        gateway.server.memory_log().0.namespace(release),
        Reply::Done
    );
    gateway.passes(2 * SHORT.as_secs()).await;
    assert_eq!(gateway.versions(), [2]);
    gateway.server.shutdown().await;
}

/// A bucket can be deleted while its key is replaced, and none of its keys is left. A missing bucket has none.
#[tokio::test(start_paused = true)]
async fn a_deleted_bucket_leaves_no_version() {
    let mut gateway = gateway(SHORT).await;
    gateway.rotate(1).await.unwrap();
    let request = gateway.request();
    let bucket = gateway.bucket.id;
    let delete = DeleteBucket { request, bucket };
    gateway.server.delete_bucket(delete).await.unwrap();
    assert_eq!(gateway.versions(), [0; 0]);
    assert_eq!(gateway.rotate(2).await, Err(MetadataError::NoSuchBucket));
    gateway.passes(60).await;
    gateway.server.shutdown().await;
}

/// Versions that are not current move to a new key too, and one that becomes current again can still be read.
/// Method: three versions in a suspended bucket, behind a delete marker. The newest are deleted once the old key is
/// gone.
#[tokio::test(start_paused = true)]
async fn old_versions_move_to_a_new_key() {
    let mut gateway = gateway(SHORT).await;
    gateway.passes(10).await;
    gateway.set_versioning(Versioning::Enabled).await.unwrap();
    let (mut first, _) = gateway.inline("object", 1).await;
    first.tags = tags("first");
    gateway.server.commit_object(first).await.unwrap();
    gateway.multipart("object", 3).await;
    let (last, _) = gateway.inline("object", 2).await;
    gateway.server.commit_object(last).await.unwrap();
    gateway.delete_version(None).await;
    gateway.set_versioning(Versioning::Suspended).await.unwrap();
    gateway.rotate(1).await.unwrap();
    let kinds = all_stale(gateway.store(), &gateway, 2);
    let old = |row: &&SealedRow| matches!(row, SealedRow::OldVersion { .. });
    assert_eq!(kinds.iter().filter(old).count(), 3);
    for _ in 0..200 {
        gateway.passes(1).await;
        if gateway.versions() == [2] {
            break;
        }
    }
    assert_eq!(gateway.versions(), [2]);
    let list = ListVersions {
        bucket: gateway.bucket.id,
        prefix: String::new(),
        delimiter: None,
        after: None,
        limit: 10,
    };
    let page = gateway.server.list_versions(list).await.unwrap();
    assert_eq!(page.entries.len(), 4);
    for entry in page.entries {
        let version = match entry {
            VersionEntry::DeleteMarker { version, .. } => version,
            VersionEntry::Object { version, .. } => {
                gateway.told(&["object"]).await;
                version
            }
            other => panic!("{other:?}"),
        };
        gateway.delete_version(Some(version)).await;
    }
    gateway.server.shutdown().await;
}
