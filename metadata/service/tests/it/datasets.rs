//! Versions of data sets, compared with copies of everything that their bucket showed.

mod changes;
mod churn;
mod takedowns;

use crate::fixture::{World, bucket_name, key};
use crate::service::Gateway;
use crate::uploads::trial;
use crate::usage::delete_bucket;
use crate::versions::{NAMES, Step, Trial, committed, step};
use bytes::Bytes;
use messages::MetadataService;
use messages::metadata::{
    Dataset, DatasetObjects, DropDataset, ListObjects, Lookup, LookupRange, MetadataError,
    NameDataset, Versioning,
};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::time::Duration;
use strongroom_metadata::apply::MAX_DATASETS;
use strongroom_metadata::command::{
    Command, CopiedVersion, NamespaceCommand, SealedTags, SetTags as SetTagsCommand,
};
use strongroom_metadata::datasets::{find_dataset, find_kept_or_head, list_objects, versions_left};
use strongroom_metadata::listing::RowEntry;
use strongroom_metadata::tables::{
    DATASETS, DROPPED_DATASETS, KEPT_BY, KEPT_HEADS, KeptHeadRow, NAMED_REVISIONS, TAGS,
    VERSION_IDS,
};
use strongroom_metadata::{Refusal, Reply, Store};
use types::id::{BucketId, VersionId};

/// What a key shows: the version, and the value that stands for its tags.
type Shown = BTreeMap<&'static str, (VersionId, u8)>;

/// The first byte of the tags that uploads have in these worlds.
const UPLOAD_TAGS: u8 = b's';

/// What is done to a bucket and its data sets.
#[derive(Clone, Debug)]
enum DatasetStep {
    Bucket(Step),
    Tag { name: usize, value: u8 },
    Name { prefix: bool },
    Drop { nth: usize },
    Clear,
    CopyOut { nth: usize, from: usize, to: usize },
}

fn dataset_step() -> impl Strategy<Value = DatasetStep> {
    let (name, nth) = (0..NAMES.len(), 0..4_usize);
    prop_oneof![
        10 => step().prop_map(DatasetStep::Bucket),
        2 => (name.clone(), 1..9_u8).prop_map(|(name, value)| DatasetStep::Tag { name, value }),
        5 => any::<bool>().prop_map(|prefix| DatasetStep::Name { prefix }),
        2 => nth.clone().prop_map(|nth| DatasetStep::Drop { nth }),
        1 => Just(DatasetStep::Clear),
        1 => (nth, name.clone(), name)
            .prop_map(|(nth, from, to)| DatasetStep::CopyOut { nth, from, to }),
    ]
}

impl World {
    pub(crate) fn name_dataset(&mut self, number: u32) -> Reply {
        self.name(number, None)
    }

    fn name(&mut self, number: u32, prefix: Option<&str>) -> Reply {
        let name = NameDataset {
            request: self.request(),
            bucket: self.bucket,
            number,
            prefix: prefix.map(key),
        };
        self.namespace(NamespaceCommand::NameDataset(name))
    }

    pub(crate) fn drop_dataset(&mut self, bucket: BucketId) -> Reply {
        let request = self.request();
        let drop = DropDataset { request, bucket };
        self.namespace(NamespaceCommand::DropDataset(drop))
    }

    /// Clears removed versions to the end. No command changes more rows than it may.
    pub(crate) fn clear_datasets(&self) {
        loop {
            let dropped = DROPPED_DATASETS.entries(&self.machine.store, &[]).next();
            let Some((dataset, _)) = dropped.transpose().unwrap() else {
                return;
            };
            let clear = NamespaceCommand::ClearDataset {
                dataset,
                dropped_before_ms: u64::MAX,
            };
            let command = Command::Namespace(clear);
            let (reply, rows) = trial(&self.machine.store, &command);
            assert_eq!(reply, Reply::Done);
            assert!(rows <= 1000, "clearing changes {rows} rows");
            self.machine.apply(command);
        }
    }
}

struct DatasetTrial {
    trial: Trial,
    tags: BTreeMap<VersionId, u8>,
    /// Each version, with its prefix and a copy of what the bucket showed.
    datasets: Vec<(BucketId, Option<&'static str>, Shown)>,
    number: u32,
}

impl DatasetTrial {
    fn new() -> Self {
        Self {
            trial: Trial::new(),
            tags: BTreeMap::new(),
            datasets: Vec::new(),
            number: 0,
        }
    }

    fn shown(&self, prefix: Option<&str>) -> Shown {
        let mut shown = Shown::new();
        for (name, kept) in &self.trial.kept {
            if let Some(version) = kept.last().filter(|version| version.length.is_some())
                && name.starts_with(prefix.unwrap_or_default())
            {
                let uploaded = if version.in_parts { UPLOAD_TAGS } else { 0 };
                let tags = self.tags.get(&version.id).copied().unwrap_or(uploaded);
                shown.insert(*name, (version.id, tags));
            }
        }
        shown
    }

    /// The objects that the bucket shows, and their bytes.
    fn size(&self) -> DatasetObjects {
        let current = self.trial.kept.values().filter_map(|kept| kept.last());
        let lengths = current.filter_map(|version| version.length);
        lengths.fold(DatasetObjects::default(), |sum, bytes| DatasetObjects {
            objects: sum.objects + 1,
            bytes: sum.bytes + bytes,
        })
    }

    fn take(&mut self, step: &DatasetStep) {
        let world = &mut self.trial.world;
        match step {
            DatasetStep::Bucket(step) => self.trial.take(step),
            DatasetStep::Tag { name, value } => {
                let shown = self.shown(None).get(NAMES[*name]).copied();
                if let Some((version, _)) = shown {
                    self.tag(NAMES[*name], version, *value);
                }
            }
            DatasetStep::Name { prefix } => {
                let prefix = prefix.then_some("a");
                self.number += 1;
                let reply = world.name(self.number, prefix);
                let Reply::Dataset(Dataset { id, size, .. }) = reply else {
                    panic!("{reply:?}")
                };
                if let Some(size) = size {
                    assert_eq!(size, self.size());
                }
                self.datasets.push((id, prefix, self.shown(prefix)));
            }
            DatasetStep::Drop { nth } => {
                if *nth < self.datasets.len() {
                    let (id, ..) = self.datasets.remove(*nth);
                    assert_eq!(world.drop_dataset(id), Reply::Done);
                }
            }
            DatasetStep::Clear => world.clear_datasets(),
            DatasetStep::CopyOut { nth, from, to } => {
                let found = self.datasets.get(*nth);
                let found = found.and_then(|(_, _, shown)| shown.get(NAMES[*from]));
                if let Some((version, _)) = found.copied() {
                    self.copy_out(version, NAMES[*from], NAMES[*to]);
                }
            }
        }
    }

    fn tag(&mut self, name: &str, version: VersionId, value: u8) {
        let world = &mut self.trial.world;
        let set = SetTagsCommand {
            request: world.request(),
            bucket: world.bucket,
            key: key(name),
            version,
            kek_version: 1,
            tags: Some(SealedTags {
                count: 1,
                sealed: Bytes::from(vec![value]),
            }),
        };
        let reply = world.namespace(NamespaceCommand::SetTags(set));
        assert!(matches!(reply, Reply::Done | Reply::Version(_)));
        self.tags.insert(version, value);
    }

    /// Copies an object that the bucket itself may have lost.
    fn copy_out(&mut self, version: VersionId, from: &'static str, to: &'static str) {
        let world = &mut self.trial.world;
        let head = {
            let store = &world.machine.store;
            let (id, ..) = self
                .datasets
                .iter()
                .find(|(_, _, shown)| shown.get(from).is_some_and(|(shown, _)| *shown == version))
                .unwrap();
            let found = find_dataset(store, *id).unwrap().unwrap();
            find_kept_or_head(store, &found.dataset, &key(from))
                .unwrap()
                .unwrap()
                .head
        };
        if head.manifest.is_some() {
            return;
        }
        let copied = CopiedVersion {
            bucket: world.bucket,
            key: key(from),
            version,
        };
        let mut copy = world.copy(copied, to);
        copy.wraps = vec![Bytes::from_static(b"wrap"); head.extents.len()];
        committed(&world.apply_copy(&copy));
        let length = Some(head.length.get());
        self.trial.push(to, copy.version, length, false);
    }

    fn check(&self) {
        self.trial.check();
        let store = &self.trial.world.machine.store;
        for (id, _, expected) in &self.datasets {
            let found = find_dataset(store, *id).unwrap().unwrap();
            let mut shown = Shown::new();
            for name in NAMES {
                let kept = find_kept_or_head(store, &found.dataset, &key(name)).unwrap();
                if let Some(kept) = kept {
                    shown.insert(name, version_and_tags(store, kept));
                }
            }
            assert_eq!(shown, *expected, "{id}");
            for limit in [1, 1000] {
                assert_eq!(
                    listed(store, *id, limit),
                    Vec::from_iter(expected.keys().copied())
                );
            }
        }
        check_kept(store);
    }
}

/// What a key shows, as in [`Shown`].
fn version_and_tags(store: &Store, kept: KeptHeadRow) -> (VersionId, u8) {
    let version = kept.head.version;
    if kept.head.tag_count == 0 {
        return (version, 0);
    }
    let sealed = kept.tags.or_else(|| TAGS.get(store, &version).unwrap());
    (version, sealed.unwrap()[0])
}

/// The keys of a version, read in pages.
fn listed(store: &Store, id: BucketId, limit: u32) -> Vec<String> {
    let found = find_dataset(store, id).unwrap().unwrap();
    let mut keys: Vec<String> = Vec::new();
    loop {
        let list = ListObjects {
            bucket: id,
            prefix: String::new(),
            delimiter: None,
            after: keys.last().cloned(),
            limit,
        };
        let page = list_objects(store, &found.dataset, &list, None).unwrap();
        keys.extend(page.entries.iter().map(|entry| match entry {
            RowEntry::Row(row) => row.0.as_str().to_owned(),
            RowEntry::CommonPrefix(prefix) => prefix.clone(),
        }));
        if !page.truncated {
            return keys;
        }
    }
}

/// Each kept head belongs to one version of a data set, its version counts it, and the sums are right.
fn check_kept(store: &Store) {
    let mut counts: BTreeMap<VersionId, u32> = BTreeMap::new();
    let mut owned: BTreeMap<BucketId, u64> = BTreeMap::new();
    let mut kept_by = 0;
    for row in KEPT_BY.entries(store, &[]) {
        let ((dataset, key, until), ()) = row.unwrap();
        let source = DATASETS.get(store, &dataset).unwrap().unwrap().source;
        let kept = KEPT_HEADS
            .get(store, &(source, key, until))
            .unwrap()
            .unwrap();
        *owned.entry(dataset).or_default() += kept.head.length.get();
        kept_by += 1;
    }
    for row in KEPT_HEADS.scan(store, &[]) {
        *counts.entry(row.unwrap().1.head.version).or_default() += 1;
        kept_by -= 1;
    }
    assert_eq!(kept_by, 0, "a kept head has one owner");
    for row in VERSION_IDS.entries(store, &[]) {
        let (version, row) = row.unwrap();
        assert_eq!(row.kept, counts.remove(&version).unwrap_or(0), "{version}");
    }
    assert!(counts.is_empty());
    for row in DATASETS.entries(store, &[]) {
        let (id, row) = row.unwrap();
        if !DROPPED_DATASETS.contains(store, &id).unwrap() {
            assert_eq!(row.own.bytes, owned.remove(&id).unwrap_or(0), "{id}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    /// A version of a data set shows for ever what its bucket showed when it was made, whatever happens to the bucket and
    /// to other versions. Once all are removed, nothing is left of them.
    /// Method: each version is compared with a copy, after each of many random steps.
    #[test]
    fn datasets_never_change(steps in prop::collection::vec(dataset_step(), 1..50)) {
        let mut trial = DatasetTrial::new();
        for step in &steps {
            trial.take(step);
            trial.check();
        }
        while !trial.datasets.is_empty() {
            trial.take(&DatasetStep::Drop { nth: 0 });
        }
        trial.take(&DatasetStep::Clear);
        trial.check();
        let store = &trial.trial.world.machine.store;
        assert_eq!(KEPT_HEADS.scan(store, &[]).count(), 0);
        assert_eq!(DATASETS.scan(store, &[]).count(), 0);
        assert_eq!(NAMED_REVISIONS.scan(store, &[]).count(), 0);
    }
}

/// Naming a version changes as many rows in a bucket with many objects as in an empty one.
/// Method: count the rows that the command changes.
#[test]
fn naming_costs_the_same_at_any_size() {
    let mut world = World::new();
    let mut rows = Vec::new();
    for number in 1..=3 {
        let name = NameDataset {
            request: world.request(),
            bucket: world.bucket,
            number,
            prefix: None,
        };
        let command = Command::Namespace(NamespaceCommand::NameDataset(name));
        rows.push(trial(&world.machine.store, &command).1);
        for object in 0..100 {
            let commit = world.inline(&format!("{number}/{object}"), 5);
            committed(&world.commit(&commit));
        }
    }
    assert_eq!(rows[0], rows[2]);
    assert_eq!(rows[0], 11, "{rows:?}");
}

/// Commands about data sets are refused where they must be, and names of versions are reserved for them.
/// Method: each refusal, in a world where it applies.
#[test]
fn what_datasets_must_not_do_is_refused() {
    let refused = Reply::Refused;
    assert_eq!(
        World::of_level(6).name(1, None),
        refused(Refusal::LevelTooLow)
    );
    assert_eq!(World::older().name(1, None), refused(Refusal::UsageNotKept));
    let mut world = World::new();
    let bucket = world.bucket;
    assert_eq!(world.name(0, None), refused(Refusal::NameReserved));
    let Reply::Dataset(first) = world.name(1, None) else {
        panic!("no version was made")
    };
    assert_eq!(first.name, bucket_name("bucket--v1"));
    let again = world.name(1, None);
    assert!(matches!(
        again,
        Reply::Refused(Refusal::BucketExists { .. })
    ));
    let reserved = world.reserve_bucket_id();
    let made = world.try_to_make_bucket("corpus--v7", reserved);
    assert_eq!(made, refused(Refusal::NameReserved));
    let deleted = delete_bucket(&mut world, bucket);
    assert_eq!(deleted, refused(Refusal::BucketHasDatasets));
    for number in 2..=MAX_DATASETS {
        assert!(matches!(world.name(number, None), Reply::Dataset(_)));
        if let 749 | 750 = number {
            assert_eq!(
                versions_left(&world.machine.store).unwrap(),
                (number == 750).then_some((bucket, 250))
            );
        }
    }
    let one_more = world.name(MAX_DATASETS + 1, None);
    assert_eq!(one_more, refused(Refusal::TooManyDatasets));
    assert_eq!(world.drop_dataset(first.id), Reply::Done);
    assert_eq!(world.drop_dataset(first.id), refused(Refusal::NoSuchBucket));
    assert_eq!(world.drop_dataset(bucket), refused(Refusal::NoSuchBucket));
    assert!(matches!(
        world.name(MAX_DATASETS + 1, None),
        Reply::Dataset(_)
    ));

    // Nobody can write to a version.
    let Reply::Dataset(version) = ({
        assert_eq!(world.drop_dataset(dataset_id(&world, 2)), Reply::Done);
        world.name(2, None)
    }) else {
        panic!("no version was made")
    };
    let mut commit = world.inline("object", 5);
    commit.bucket = version.id;
    assert_eq!(world.commit(&commit), refused(Refusal::NoSuchBucket));
}

fn dataset_id(world: &World, number: u32) -> BucketId {
    let name = bucket_name(&format!("bucket--v{number}"));
    let mut rows = DATASETS
        .entries(&world.machine.store, &[])
        .map(Result::unwrap);
    rows.find(|(_, row)| row.name == name).unwrap().0
}

/// Through the service: a version is a bucket that is read with the keys of the bucket that it was made of, also after
/// these were replaced and the object was overwritten. A reader may finish after the version was removed.
#[tokio::test(start_paused = true)]
async fn a_version_is_read_like_a_bucket() {
    let mut gateway = Gateway::new().await;
    // The leader turns usage on.
    tokio::time::sleep(Duration::from_secs(10)).await;
    let (first, _) = gateway.inline("object", 5).await;
    let old = first.version;
    gateway.server.commit_object(first).await.unwrap();
    let name = NameDataset {
        request: gateway.request(),
        bucket: gateway.bucket.id,
        number: 1,
        prefix: None,
    };
    let made = gateway.server.name_dataset(name.clone()).await.unwrap();
    assert_eq!(gateway.server.name_dataset(name).await, Ok(made.clone()));
    let named = gateway.server.bucket(made.name.clone()).await.unwrap();
    assert_eq!(
        (named.id, named.versioning),
        (made.id, Versioning::Unversioned)
    );
    assert_eq!(named.dataset.unwrap().bucket, gateway.bucket.id);
    let all = gateway.server.buckets().await.unwrap();
    assert_eq!(all.len(), 1, "versions are not listed as buckets");

    let (second, _) = gateway.inline("object", 7).await;
    gateway.server.commit_object(second).await.unwrap();
    let (later, _) = gateway.inline("later", 9).await;
    gateway.server.commit_object(later).await.unwrap();
    let lookup = |version| Lookup {
        bucket: made.id,
        key: key("object"),
        wanted: LookupRange::All,
        version,
        fence: None,
        with_fillers: false,
        purpose: Default::default(),
    };
    let found = gateway.server.lookup(lookup(None)).await.unwrap();
    assert_eq!((found.version, found.length.get()), (old, 5));
    let list = ListObjects {
        bucket: made.id,
        prefix: String::new(),
        delimiter: None,
        after: None,
        limit: 10,
    };
    let page = gateway.server.list(list).await.unwrap();
    assert_eq!(page.entries.len(), 1);
    let shown = gateway.server.datasets(gateway.bucket.id).await.unwrap();
    assert_eq!((shown[0].own.objects, shown[0].own.bytes), (1, 5));

    let drop = DropDataset {
        request: gateway.request(),
        bucket: made.id,
    };
    gateway.server.drop_dataset(drop).await.unwrap();
    assert_eq!(
        gateway.server.bucket(made.name).await,
        Err(MetadataError::NoSuchBucket)
    );
    tokio::time::sleep(Duration::from_secs(10)).await;
    let read_on = gateway.server.lookup(lookup(Some(old))).await;
    assert_eq!(read_on.unwrap().length.get(), 5);
    tokio::time::sleep(Duration::from_secs(1200)).await;
    let gone = gateway.server.lookup(lookup(Some(old))).await;
    assert_eq!(gone.err(), Some(MetadataError::NoSuchBucket));
    gateway.server.shutdown().await;
}
