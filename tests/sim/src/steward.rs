//! The steward of the data that operators destroy: writes and copies objects, and knows what must stay.
//!
//! ```text
//! source   the record, other contents of its key, copies, and data set versions
//! forks    copies from `source` and from its data set versions, copies of those, and unrelated objects
//! ```
//!
//! A copy has the bytes of its source, so [`Content::bytes_of`] tells a copy of the record wherever it is.

use crate::content::Content;
use crate::load::Worker;
use bytes::Bytes;
use client::{GetError, NewBucket, PutError, StoredObject};
use futures::TryStreamExt;
use messages::metadata::{
    Bucket, CopySource, ListVersions, LookupRange, MetadataError, ObjectLock, ObjectVersion, Tags,
    VersionEntry, Versioning, WriteCondition,
};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use strongroom_tests::Dice;
use types::{BucketId, Label, ObjectKey, TenantId, VersionId};

/// Inline, in one shard, and long enough for a copy by reference.
const SIZES: [u64; 4] = [100, 5000, 70_000, 300_000];
const RECORD: &str = "record";
/// An object in `source` that nobody copies.
const PRIVATE: &str = "private";

/// An acknowledged object version.
#[derive(Clone)]
pub(crate) struct Written {
    pub(crate) bucket: Bucket,
    /// The same bucket, or the one whose data set version it is.
    stored_in: BucketId,
    pub(crate) key: ObjectKey,
    pub(crate) version: VersionId,
    pub(crate) content: Content,
}

impl Written {
    fn named(&self) -> Option<ObjectVersion> {
        let keeps_versions = self.bucket.versioning == Versioning::Enabled;
        keeps_versions.then_some(ObjectVersion::Id(self.version))
    }
}

/// What the steward has written.
#[derive(Default)]
pub(crate) struct Ledger {
    /// Versions that nothing has replaced, also those in data set versions.
    kept: Vec<Written>,
    /// What keys show.
    shown: BTreeMap<(BucketId, ObjectKey), Written>,
    /// Keys with a write whose outcome is unknown. It may still replace any later write.
    unsure: BTreeSet<(BucketId, ObjectKey)>,
    /// Every key that a write was sent for.
    keys: BTreeSet<ObjectKey>,
}

/// What exists before the operators ask.
pub(crate) struct Stock {
    pub(crate) source: Bucket,
    pub(crate) forks: Bucket,
    pub(crate) record: Written,
    pub(crate) private: Written,
}

pub(crate) struct Steward {
    pub(crate) worker: Worker,
    pub(crate) ledger: Arc<Mutex<Ledger>>,
}

#[derive(Clone, Copy)]
enum Copying {
    /// By reference, if the bytes may be shared.
    Shared,
    /// The bytes are read, and committed after a pause.
    Streamed(Duration),
}

fn key(name: &str) -> ObjectKey {
    name.to_owned().try_into().expect("a name")
}

impl Steward {
    /// Writes the record between other contents of its key, and copies it in every way. Nothing fails yet.
    pub(crate) async fn stock(&self, dice: &mut Dice) -> Result<Stock, String> {
        let source = self.bucket("source", dice.below(2) == 0).await?;
        let forks = self.bucket("forks", dice.below(2) == 0).await?;
        let private = self.put(&source, key(PRIVATE), 70_000).await?;
        let earlier = self.put(&source, key(RECORD), *dice.pick(&SIZES)).await?;
        let (shared, streamed) = (Copying::Shared, Copying::Streamed(Duration::ZERO));
        self.copy(&earlier, &forks, key("renamed"), shared).await?;
        self.name_dataset(&source).await?;
        let record = self
            .put(&source, key(RECORD), *dice.pick(&SIZES[1..]))
            .await?;
        let in_dataset = Written {
            bucket: self.name_dataset(&source).await?,
            ..record.clone()
        };
        self.copy(&record, &source, key("beside"), shared).await?;
        self.copy(&in_dataset, &forks, key(RECORD), shared).await?;
        let renamed = self.copy(&record, &forks, key("renamed"), streamed).await?;
        self.copy(&renamed, &forks, key("again"), shared).await?;
        self.name_dataset(&forks).await?;
        Ok(Stock {
            source,
            forks,
            record,
            private,
        })
    }

    /// Makes so many operations: writes to the keys of the record and its copies, copies, and data set versions.
    pub(crate) async fn work(&self, stock: &Stock, mut dice: Dice, times: u64) {
        for _ in 0..times {
            let bucket = *dice.pick(&[&stock.source, &stock.forks]);
            let fresh = format!("copy-{}", self.worker.number());
            let to = key(dice.pick::<&str>(&[RECORD, RECORD, "renamed", &fresh, &fresh]));
            let mut sources = self.ledger.lock().kept.clone();
            sources.retain(|it| it.key != stock.private.key);
            if dice.below(3) > 0 {
                sources.retain(|it| it.content.bytes_of == stock.record.content.bytes_of);
            }
            let pause = Duration::from_millis(dice.below(2500));
            let how = *dice.pick(&[Copying::Shared, Copying::Streamed(pause)]);
            match dice.below(8) {
                0 => drop(self.name_dataset(bucket).await),
                1..4 => drop(self.put(bucket, to, *dice.pick(&SIZES)).await),
                _ => {
                    if self
                        .copy(dice.pick(&sources), bucket, to, how)
                        .await
                        .is_ok()
                    {
                        self.worker.faults.note("copy after an approval");
                    }
                }
            }
            tokio::time::sleep(Duration::from_millis(dice.below(200))).await;
        }
    }

    /// Checks that no version in these buckets, or in their data set versions, can be read if it `is_doomed`.
    pub(crate) async fn finds_none(
        &self,
        buckets: &[&Bucket],
        is_doomed: impl Fn(&Bucket, Content) -> bool,
    ) -> Result<(), String> {
        let (kept, keys) = {
            let ledger = self.ledger.lock();
            (ledger.kept.clone(), ledger.keys.clone())
        };
        let mut places: Vec<_> = (kept.iter())
            .map(|it| (it.bucket.clone(), it.key.clone(), it.named()))
            .collect();
        // Writes without an answer are in no ledger.
        for bucket in buckets {
            let listed = self.versions(bucket).await?.into_iter();
            places.extend(listed.map(|(key, version)| ((*bucket).clone(), key, Some(version))));
            for dataset in self.datasets(bucket).await? {
                places.extend(keys.iter().map(|key| (dataset.clone(), key.clone(), None)));
            }
        }
        for (bucket, key, version) in places {
            let place = format!("{}/{}", bucket.name, key.as_str());
            let read = self.read(&bucket, &key, version).await;
            let read = read.map_err(|error| format!("{place} is not known: {error:?}"))?;
            if read.is_some_and(|(content, _)| is_doomed(&bucket, content)) {
                return Err(format!("{place} is approved, and can still be read"));
            }
        }
        Ok(())
    }

    /// Checks that every version which nothing has replaced can be read, unless it `is_doomed`.
    pub(crate) async fn finds_the_rest(
        &self,
        is_doomed: impl Fn(&Bucket, Content) -> bool,
    ) -> Result<(), String> {
        let kept = self.ledger.lock().kept.clone();
        for it in kept.iter().filter(|it| !is_doomed(&it.bucket, it.content)) {
            let read = self.read(&it.bucket, &it.key, it.named()).await;
            if read != Ok(Some((it.content, self.worker.contents.of(it.content)))) {
                let (name, key) = (&it.bucket.name, it.key.as_str());
                let read = read.map(|found| found.map(|(content, _)| content));
                return Err(format!(
                    "{name}/{key} is not approved, and is {read:?} instead of {:?}",
                    it.content
                ));
            }
        }
        Ok(())
    }

    async fn bucket(&self, name: &str, keeps_versions: bool) -> Result<Bucket, String> {
        let client = &self.worker.client;
        let new = NewBucket {
            tenant: TenantId::new(1),
            owner: "steward".to_owned(),
            name: name.to_owned().try_into().expect("a name"),
            label: Label::default(),
            profile: None,
        };
        let mut bucket = client.create_bucket(new).await.map_err(failed)?;
        if keeps_versions {
            bucket.versioning = Versioning::Enabled;
            let set = client.set_versioning(&bucket, bucket.versioning);
            set.await.map_err(failed)?;
        }
        Ok(bucket)
    }

    /// Returns the version's read-only bucket.
    async fn name_dataset(&self, bucket: &Bucket) -> Result<Bucket, String> {
        let client = &self.worker.client;
        let number = u32::try_from(self.worker.number()).expect("a run has few versions");
        let dataset = client
            .name_dataset(bucket, number, None, None)
            .await
            .map_err(failed)?;
        let found = client.buckets_named(&dataset.name).await;
        let named = Bucket {
            versioning: Versioning::default(),
            ..found.map_err(failed)?.pop().ok_or("no data set version")?
        };
        let ledger = &mut *self.ledger.lock();
        let shown = ledger.shown.values().filter(|it| it.bucket.id == bucket.id);
        ledger.kept.extend(shown.map(|it| Written {
            bucket: named.clone(),
            ..it.clone()
        }));
        Ok(named)
    }

    async fn put(&self, bucket: &Bucket, key: ObjectKey, length: u64) -> Result<Written, String> {
        let content = Content::new(self.worker.number(), length);
        let upload = self.upload(bucket, key.clone(), content, None, Duration::ZERO);
        self.write(bucket, key, content, upload).await
    }

    async fn copy(
        &self,
        from: &Written,
        bucket: &Bucket,
        key: ObjectKey,
        how: Copying,
    ) -> Result<Written, String> {
        let read = self.read(&from.bucket, &from.key, from.named()).await;
        let read = read
            .map_err(failed)?
            .filter(|(found, _)| *found == from.content);
        let (content, _) = read.ok_or("the source of a copy is gone")?;
        let content = Content {
            number: self.worker.number(),
            ..content
        };
        let source = CopySource {
            bucket: from.stored_in,
            key: from.key.clone(),
            version: from.version,
        };
        let stream = |pause| self.upload(bucket, key.clone(), content, Some(source.clone()), pause);
        let copy = async {
            if let Copying::Streamed(pause) = how {
                return stream(pause).await;
            }
            let shared = self.worker.client.copy(
                source.clone(),
                bucket,
                key.clone(),
                content.attributes(),
                Tags::default(),
                ObjectLock::default(),
                WriteCondition::default(),
            );
            match shared.await {
                Err(PutError::NotShareable) => stream(Duration::ZERO).await,
                answer => answer,
            }
        };
        self.write(bucket, key.clone(), content, copy).await
    }

    async fn upload(
        &self,
        bucket: &Bucket,
        key: ObjectKey,
        content: Content,
        source: Option<CopySource>,
        pause: Duration,
    ) -> Result<StoredObject, PutError> {
        let mut upload = self.worker.client.put(bucket, key, None).await?;
        if let Some(source) = source {
            upload = upload.copied_from(source);
        }
        upload.write(self.worker.contents.of(content)).await?;
        tokio::time::sleep(pause).await;
        let condition = WriteCondition::default();
        (upload.finish(content.attributes(), Tags::default(), condition)).await
    }

    /// Keeps the ledger. Until the answer the outcome counts as unknown, since the gateway may be killed.
    async fn write(
        &self,
        bucket: &Bucket,
        key: ObjectKey,
        content: Content,
        request: impl Future<Output = Result<StoredObject, PutError>>,
    ) -> Result<Written, String> {
        let (place, keeps_versions) = (
            (bucket.id, key.clone()),
            bucket.versioning == Versioning::Enabled,
        );
        let (was_sure, before) = {
            let mut ledger = self.ledger.lock();
            ledger.keys.insert(key.clone());
            (ledger.kept).retain(|it| keeps_versions || it.bucket.id != bucket.id || it.key != key);
            let was_sure = ledger.unsure.insert(place.clone());
            (was_sure, ledger.shown.remove(&place))
        };
        let written = match request.await {
            Ok(stored) => Ok(Written {
                bucket: bucket.clone(),
                stored_in: bucket.id,
                key,
                version: stored.version,
                content,
            }),
            Err(PutError::OutcomeUnknown(why)) => return Err(why),
            Err(error) => Err(format!("{content:?}: {error:?}")),
        };
        let mut ledger = self.ledger.lock();
        if keeps_versions {
            ledger.kept.extend(written.clone().ok());
        }
        if was_sure {
            ledger.unsure.remove(&place);
            let shown = written.clone().ok().or(before);
            ledger
                .kept
                .extend(shown.clone().filter(|_| !keeps_versions));
            ledger.shown.extend(shown.map(|it| (place, it)));
        }
        written
    }

    /// `None`: it is gone, or erased.
    async fn read(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        version: Option<ObjectVersion>,
    ) -> Result<Option<(Content, Bytes)>, GetError> {
        let found = (self.worker.client).get_version(bucket, key, version, LookupRange::All);
        let download = match found.await {
            Err(
                GetError::NoSuchBucket
                | GetError::NoSuchObject
                | GetError::NoSuchVersion
                | GetError::Refused(MetadataError::Erased(_)),
            ) => return Ok(None),
            other => other?,
        };
        let content = Content::of_etag(&download.head.attributes.etag);
        let pieces: Vec<Bytes> = download.body.try_collect().await?;
        Ok(Some((content, pieces.concat().into())))
    }

    async fn versions(&self, bucket: &Bucket) -> Result<Vec<(ObjectKey, ObjectVersion)>, String> {
        let page = self.worker.client.list_versions(ListVersions {
            bucket: bucket.id,
            prefix: String::new(),
            delimiter: None,
            after: None,
            limit: 1000,
        });
        let page = page.await;
        let page = page.map_err(|error| format!("listing {}: {error:?}", bucket.name))?;
        let objects = page.entries.into_iter().filter_map(|entry| match entry {
            VersionEntry::Object { key, version, .. } => Some((key, version)),
            _ => None,
        });
        Ok(objects.collect())
    }

    /// The read-only buckets of a bucket's data set versions.
    async fn datasets(&self, bucket: &Bucket) -> Result<Vec<Bucket>, String> {
        let (client, mut named) = (&self.worker.client, Vec::new());
        for dataset in client.datasets(bucket.id).await.map_err(failed)? {
            named.extend(client.buckets_named(&dataset.name).await.map_err(failed)?);
        }
        Ok(named)
    }
}

fn failed(error: impl std::fmt::Debug) -> String {
    format!("{error:?}")
}
