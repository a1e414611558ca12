//! What differs between two data set versions, with attributes, tags and locks opened.

use super::Objects;
use bytes::Bytes;
use messages::metadata::{
    ChangePage, ChangePosition, ChangeScope, ChangedObject, LeftOutReason, ListChanges,
    ListObjects, MetadataError, ObjectState, ObjectVersion, Tags,
};
use metadata_state::queries::changes::{self, FoundChange};
use metadata_state::queries::datasets::{find_kept_or_head, storing_bucket, unnamed};
use metadata_state::queries::listing::RowEntry;
use metadata_state::queries::object_list::MAX_ENTRIES;
use metadata_state::queries::transfers::{exports_of, live_dataset};
use metadata_state::queries::unsent::Gaps;
use metadata_state::queries::versions::find_named;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKETS, DatasetRow, EXPORTS, KeptHeadRow, KeptVersion, LockRow, MIRRORS, TAGS, TableKey,
    UNSENT,
};
use types::id::BucketId;
use types::name::ObjectKey;

/// A page ends early behind this many bytes of attributes and tags.
const FULL_BYTES: usize = 1 << 20;

type FoundPage = (Vec<FoundChange>, Option<ChangePosition>);

impl Objects {
    pub(crate) async fn list_changes(
        &self,
        request: ListChanges,
    ) -> Result<ChangePage, MetadataError> {
        if !(1..=MAX_ENTRIES).contains(&request.limit) {
            return Err(MetadataError::Malformed(format!(
                "a page has 1 to {MAX_ENTRIES} changes"
            )));
        }
        let _under_way = self.core.load.begin(1);
        let scope = request.scope;
        let (bucket, (found, mut next)) = match (request.since, scope) {
            (None, None | Some(ChangeScope::Export(_))) => self.find_all(request).await?,
            _ => {
                self.core
                    .read(move |store| find_changes(store, request))
                    .await??
            }
        };
        let found = match scope {
            Some(ChangeScope::Export(number)) => {
                self.core
                    .read(move |store| with_reasons(store, (bucket, number), found))
                    .await?
            }
            _ => found.into_iter().map(|change| (change, None)).collect(),
        };
        let (mut changes, mut bytes): (Vec<ChangedObject>, _) = (Vec::new(), 0);
        for (change, left_out) in found {
            let FoundChange {
                key,
                position,
                before,
                now,
            } = change;
            if bytes > FULL_BYTES {
                next = changes.last().map(|last| last.position.clone());
                break;
            }
            let sealed = before.iter().chain(&now);
            bytes += sealed
                .map(|row| row.head.attributes.len() + row.tags.as_ref().map_or(0, Bytes::len))
                .sum::<usize>();
            let (before, now) = (
                self.open_state(bucket, &key, before).await?,
                self.open_state(bucket, &key, now).await?,
            );
            changes.push(ChangedObject {
                key,
                position,
                before,
                now,
                left_out,
            });
        }
        Ok(ChangePage { changes, next })
    }

    /// Without an earlier version, the changes are a listing.
    async fn find_all(&self, request: ListChanges) -> Result<(BucketId, FoundPage), MetadataError> {
        let id = request.bucket;
        let (dataset, _) = self.core.read_few(move |store| side(store, id)).await??;
        let after = match request.after {
            Some(ChangePosition::Key(key)) => Some(key.into()),
            _ => None,
        };
        let prefix = dataset.prefix.clone().map(String::from).unwrap_or_default();
        let list = ListObjects {
            bucket: id,
            prefix,
            delimiter: None,
            after,
            limit: request.limit,
        };
        let page = self.dataset_page(list, dataset.clone()).await?;
        let bucket = dataset.source;
        let complete = move |store: &Store| {
            let mut found = Vec::new();
            for entry in page.entries {
                let RowEntry::Row(row) = entry else { continue };
                let (key, head) = *row;
                // A kept head has the tags of its time.
                let shown = match head.tag_count {
                    0 => Some(KeptHeadRow {
                        since: head.shown_since(),
                        head,
                        tags: None,
                    }),
                    _ => find_kept_or_head(store, &dataset, &key)?,
                };
                let now = completed(store, bucket, &key, shown)?;
                found.push(FoundChange {
                    position: ChangePosition::Key(key.clone()),
                    key,
                    before: None,
                    now,
                });
            }
            let next = found
                .last()
                .filter(|_| page.truncated)
                .map(|last| last.position.clone());
            // A version that is being cleared would seem to lack objects.
            Ok(side(store, id)?.map(|_| (bucket, (found, next))))
        };
        self.core.read(complete).await?
    }

    pub(crate) async fn open_state(
        &self,
        bucket: BucketId,
        key: &ObjectKey,
        shown: Option<KeptHeadRow>,
    ) -> Result<Option<ObjectState>, MetadataError> {
        let Some(KeptHeadRow { head, tags, .. }) = shown else {
            return Ok(None);
        };
        let mut tags = match tags {
            Some(sealed) => self.open_tags(bucket, key, head.version, &sealed).await?,
            None => Tags::default(),
        };
        tags.0.sort();
        Ok(Some(ObjectState {
            version: head.version,
            length: head.length,
            modified: head.modified,
            attributes: self.attributes(bucket, key, &head).await?,
            tags,
            lock: head.lock.shown(),
            parts: head.manifest.map_or(0, |manifest| manifest.parts),
        }))
    }
}

/// A version, or all that a mirror has; and the last revision whose changes count.
fn side(
    store: &Store,
    id: BucketId,
) -> Result<Result<(DatasetRow, u64), MetadataError>, StoreError> {
    let found = match BUCKETS.get(store, &id)? {
        Some(bucket) => {
            let work = MIRRORS.get(store, &id)?.and_then(|mirror| mirror.work);
            work.map(|work| (unnamed(&bucket, u64::MAX, work.prefix), work.turn))
        }
        None => live_dataset(store, storing_bucket(store, id)?, id)?.map(|row| (row, u64::MAX)),
    };
    Ok(found.ok_or(MetadataError::NoSuchBucket))
}

fn find_changes(
    store: &Store,
    mut request: ListChanges,
) -> Result<Result<(BucketId, FoundPage), MetadataError>, StoreError> {
    let (to, until) = match side(store, request.bucket)? {
        Ok(found) => found,
        Err(error) => return Ok(Err(error)),
    };
    let Some((from, gaps)) = earlier_side(store, &request, &to)? else {
        return Ok(Err(MetadataError::NoSuchBucket));
    };
    if !is_indexed(&from, &to) {
        return Ok(Err(MetadataError::Malformed(
            "the changes between these versions are not indexed".to_owned(),
        )));
    }
    if let (Some(_), Some(ChangePosition::Key(key))) = (gaps, &request.after)
        && let Some(shown) = find_kept_or_head(store, &to, key)?
        && shown.since <= from.revision
    {
        request.after = Some(ChangePosition::Retry(shown.since));
    }
    let (mut found, mut next) = match (gaps, &request.after) {
        (Some(gaps), Some(ChangePosition::Retry(after))) => {
            gaps.page(store, (&from, &to), *after, request.limit as usize)?
        }
        _ => changes::between(store, (&from, &to), until, &request)?,
    };
    let is_at_retries = matches!(request.after, Some(ChangePosition::Retry(_)));
    if gaps.is_some() && !is_at_retries && UNSENT.scan(store, &to.source.bytes()).next().is_some() {
        next = next.or(Some(ChangePosition::Retry(0)));
    }
    for change in &mut found {
        if let (Some(gaps), Some(before), Some(_)) = (gaps, &change.before, &change.now)
            && gaps.of(store, before)?.is_some()
        {
            change.before = None;
        }
        change.before = completed(store, to.source, &change.key, change.before.take())?;
        change.now = completed(store, to.source, &change.key, change.now.take())?;
    }
    Ok(Ok((to.source, (found, next))))
}

/// The version that a list is the difference from, and what the site of its transfer lacks of that.
fn earlier_side(
    store: &Store,
    request: &ListChanges,
    to: &DatasetRow,
) -> Result<Option<(DatasetRow, Option<Gaps>)>, StoreError> {
    let bucket = to.source;
    let since = request.since.map(|id| live_dataset(store, bucket, id));
    let since = since.transpose()?.flatten();
    let Some(ChangeScope::Export(number) | ChangeScope::AfterExport(number)) = request.scope else {
        return Ok(since.map(|from| (from, None)));
    };
    let Some(export) = EXPORTS.get(store, &(bucket, number))? else {
        return Ok(None);
    };
    let from = match request.since {
        Some(_) => since,
        // Arrivals stay in the index as long as their heads, also without the version.
        None => export.revision.map(|revision| DatasetRow {
            revision,
            prefix: None,
            identity: Some(export.record.identity),
            ..to.clone()
        }),
    };
    let identity = from.as_ref().and_then(|from| from.identity);
    let mut ledger = exports_of(store, bucket)?.into_iter();
    let brought = ledger.find(|it| it.to == export.to && Some(it.record.identity) == identity);
    let gaps = Gaps {
        bucket,
        to: export.to,
        since: brought.map_or(0, |it| it.record.number),
    };
    Ok(from.map(|from| (from, Some(gaps))))
}

/// Adds why a transfer has left out each object.
fn with_reasons(
    store: &Store,
    (bucket, since): (BucketId, u64),
    found: Vec<FoundChange>,
) -> Result<Vec<(FoundChange, Option<LeftOutReason>)>, StoreError> {
    let export = EXPORTS.get(store, &(bucket, since))?;
    let gaps = export.filter(|it| it.record.is_continuous).map(|it| Gaps {
        bucket,
        to: it.to,
        since,
    });
    let with_reason = |change: FoundChange| {
        let noted = gaps
            .zip(change.now.as_ref())
            .map(|(gaps, now)| gaps.of(store, now));
        let reason = noted.transpose()?.flatten().map(|it| it.reason);
        Ok((change, reason))
    };
    found.into_iter().map(with_reason).collect()
}

/// The index has all changes after a version from feature level 8 on, and only those versions have a stored identity.
fn is_indexed(one: &DatasetRow, other: &DatasetRow) -> bool {
    std::cmp::min_by_key(one, other, |row| row.revision)
        .identity
        .is_some()
}

/// Adds the tags of a head that is not kept, and the lock that the object has in its bucket now.
pub(crate) fn completed(
    store: &Store,
    bucket: BucketId,
    key: &ObjectKey,
    shown: Option<KeptHeadRow>,
) -> Result<Option<KeptHeadRow>, StoreError> {
    let Some(mut shown) = shown else {
        return Ok(None);
    };
    let version = shown.head.version;
    if shown.tags.is_none() && shown.head.tag_count > 0 {
        shown.tags = Some(TAGS.get(store, &version)?.ok_or(StoreError::Damaged)?);
    }
    let stored = find_named(store, &(bucket, key.clone()), ObjectVersion::Id(version))?;
    shown.head.lock = match stored.map(|found| found.version) {
        Some(KeptVersion::Object(head)) => head.lock,
        _ => LockRow::default(),
    };
    Ok(Some(shown))
}
