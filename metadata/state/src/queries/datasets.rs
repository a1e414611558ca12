//! Versions of data sets: what a bucket showed at a revision.
//!
//! A key showed, at revision N: the kept head since N or before and until after N; or its head, if that is since N or
//! before; otherwise nothing. At most one row of a key fits.

use crate::queries::dataset_walk::{WalkedKey, walk};
use crate::queries::listing::{ListingScope, RowPage};
use crate::reply::MAX_DATASETS;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BUCKETS, BucketRow, DATASETS, DatasetRow, Descending, HEADS, HeadRow, KEPT_BY, KEPT_HEADS,
    KeptHeadRow, MIRRORS, NAMED_REVISIONS, TableKey, prefix_end,
};
use messages::metadata::{AUTOMATIC_VERSIONS, Bucket, DatasetObjects, ListObjects};
use std::ops::Range;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Most keys of a page that do not belong to the version. After them the page ends early.
const MAX_HIDDEN_KEYS: usize = 20_000;

/// A data set version, with the bucket that it belongs to.
#[derive(Clone, Debug)]
pub struct FoundDataset {
    /// The version.
    pub dataset: DatasetRow,
    pub source: BucketRow,
}

/// Finds a data set version by the id of its read-only bucket.
///
/// # Errors
/// When the store is broken.
pub fn find_dataset(rows: &impl Rows, id: BucketId) -> Result<Option<FoundDataset>, StoreError> {
    let Some(dataset) = DATASETS.get(rows, &id)? else {
        return Ok(None);
    };
    // The bucket may be deleted once all of its versions are removed, and before their rows are.
    let source = BUCKETS.get(rows, &dataset.source)?;
    Ok(source.map(|source| FoundDataset { dataset, source }))
}

/// As [`find_dataset`]. For a mirror, it is the version that clients read under the mirror's name.
///
/// # Errors
/// When the store is broken.
pub fn find_view(rows: &impl Rows, id: BucketId) -> Result<Option<FoundDataset>, StoreError> {
    let Some(source) = BUCKETS.get(rows, &id)? else {
        return find_dataset(rows, id);
    };
    match MIRRORS.get(rows, &id)?.map(|mirror| mirror.shown) {
        None => Ok(None),
        Some(Some(shown)) => find_dataset(rows, shown),
        Some(None) => Ok(Some(FoundDataset {
            dataset: unnamed(&source, 0, None),
            source,
        })),
    }
}

/// A bucket as if it were a version. Only two revisions need no kept heads: at 0 it shows nothing, and at `u64::MAX` what
/// it has now.
pub fn unnamed(bucket: &BucketRow, revision: u64, prefix: Option<ObjectKey>) -> DatasetRow {
    DatasetRow {
        source: bucket.bucket.id,
        revision,
        prefix,
        name: bucket.bucket.name.clone(),
        created: bucket.bucket.created,
        size: None,
        own: DatasetObjects::default(),
        identity: None,
        left_out: 0,
        named: 0,
    }
}

/// The bucket whose rows and keys belong to an id: for a data set version, the one that it was made of.
///
/// # Errors
/// When the store is broken.
pub fn storing_bucket(rows: &impl Rows, id: BucketId) -> Result<BucketId, StoreError> {
    if BUCKETS.contains(rows, &id)? {
        return Ok(id);
    }
    Ok(DATASETS.get(rows, &id)?.map_or(id, |row| row.source))
}

/// The bucket or the data set version with an id, as clients see it.
///
/// # Errors
/// When the store is broken.
pub fn shown_bucket(rows: &impl Rows, id: BucketId) -> Result<Option<Bucket>, StoreError> {
    if let Some(row) = BUCKETS.get(rows, &id)? {
        return Ok(Some(row.bucket));
    }
    let found = find_dataset(rows, id)?;
    Ok(found.map(|it| version_bucket(id, &it.dataset, it.source.bucket)))
}

/// A data set version as clients see it. `source` is the bucket that it belongs to.
pub fn version_bucket(id: BucketId, dataset: &DatasetRow, source: Bucket) -> Bucket {
    let mut bucket = dataset.shown(id).as_bucket(source);
    if let Some(of) = &mut bucket.dataset {
        of.revision = dataset.revision.max(dataset.named);
    }
    bucket
}

/// Whether a data set version is the newest to keep any object that its bucket has lost.
///
/// # Errors
/// When the store is broken.
pub fn keeps_any(rows: &impl Rows, id: BucketId) -> Result<bool, StoreError> {
    let first = KEPT_BY.scan(rows, &id.bytes()).next();
    Ok(first.transpose()?.is_some())
}

/// The newest data set version that was made at one of these revisions and has this key.
///
/// # Errors
/// When the store is broken.
pub fn newest_dataset(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    revisions: Range<u64>,
) -> Result<Option<BucketId>, StoreError> {
    datasets_between(rows, key, revisions).next().transpose()
}

/// All such versions, the newest first.
pub(crate) fn datasets_between(
    rows: &impl Rows,
    (bucket, key): &(BucketId, ObjectKey),
    revisions: Range<u64>,
) -> impl Iterator<Item = Result<BucketId, StoreError>> {
    let named = (!revisions.is_empty()).then(|| {
        let from = (*bucket, Descending(revisions.end - 1)).bytes();
        let mut to = (*bucket, Descending(revisions.start)).bytes();
        to.push(0);
        NAMED_REVISIONS.entries_between(rows, &from, &to)
    });
    named.into_iter().flatten().filter_map(move |row| {
        let dataset = row.map(|(_, named)| named.covers(key).then_some(named.dataset));
        dataset.transpose()
    })
}

/// The newest version of a bucket with this prefix that the cluster has not named by itself, with its id.
///
/// # Errors
/// When the store is broken.
pub fn find_parent(
    rows: &impl Rows,
    bucket: BucketId,
    prefix: Option<&ObjectKey>,
) -> Result<Option<(BucketId, DatasetRow)>, StoreError> {
    for row in NAMED_REVISIONS.scan(rows, &bucket.bytes()) {
        let (_, named) = row?;
        if named.prefix.as_ref() != prefix {
            continue;
        }
        let dataset = DATASETS.get(rows, &named.dataset)?;
        let dataset = dataset.ok_or(StoreError::Damaged)?;
        if dataset.name.version_number() <= Some(AUTOMATIC_VERSIONS) {
            return Ok(Some((named.dataset, dataset)));
        }
    }
    Ok(None)
}

/// Whether data set versions have a key, or are still being removed that had it.
///
/// # Errors
/// When the store is broken.
pub fn is_in_datasets(rows: &impl Rows, key: &(BucketId, ObjectKey)) -> Result<bool, StoreError> {
    if KEPT_HEADS
        .scan(rows, &key.bytes())
        .next()
        .transpose()?
        .is_some()
    {
        return Ok(true);
    }
    match HEADS.get(rows, key)? {
        Some(head) => Ok(newest_dataset(rows, key, head.shown_since()..u64::MAX)?.is_some()),
        None => Ok(false),
    }
}

/// What a key shows in a data set version, with its tags if they have changed since.
///
/// # Errors
/// When the store is broken.
pub fn find_shown(
    rows: &impl Rows,
    dataset: &DatasetRow,
    key: &ObjectKey,
) -> Result<Option<HeadRow>, StoreError> {
    Ok(find_kept_or_head(rows, dataset, key)?.map(|shown| shown.head))
}

/// As [`find_shown`]. A head that was not kept has its tags in table `tags`.
///
/// # Errors
/// When the store is broken.
pub fn find_kept_or_head(
    rows: &impl Rows,
    dataset: &DatasetRow,
    key: &ObjectKey,
) -> Result<Option<KeptHeadRow>, StoreError> {
    if !dataset.covers(key) {
        return Ok(None);
    }
    let row_key = (dataset.source, key.clone());
    let kept = kept_beyond(rows, &row_key, dataset.revision)?.next();
    if let Some(kept) = kept.transpose()?
        && kept.since <= dataset.revision
    {
        return Ok(Some(kept));
    }
    let head = HEADS.get(rows, &row_key)?;
    let shown = head.filter(|head| head.shown_since() <= dataset.revision);
    Ok(shown.map(|head| KeptHeadRow {
        since: head.shown_since(),
        head,
        tags: None,
    }))
}

/// A version that only data set versions keep. `born` is the revision that created it.
///
/// # Errors
/// When the store is broken.
pub fn find_kept_version(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    version: VersionId,
    born: u64,
) -> Result<Option<HeadRow>, StoreError> {
    for kept in kept_beyond(rows, key, born)? {
        let head = kept?.head;
        if head.version == version {
            return Ok(Some(head));
        }
    }
    Ok(None)
}

/// The kept heads that a key showed until after a revision, the oldest first.
fn kept_beyond<'r, R: Rows>(
    rows: &'r R,
    key: &(BucketId, ObjectKey),
    revision: u64,
) -> Result<impl Iterator<Item = Result<KeptHeadRow, StoreError>> + use<'r, R>, StoreError> {
    let mut from = key.bytes();
    let end = prefix_end(&from).ok_or(StoreError::Damaged)?;
    revision.saturating_add(1).write(&mut from);
    Ok(KEPT_HEADS.range(rows, &from, &end).map(|row| Ok(row?.1)))
}

/// What a version of a data set keeps of a key.
#[derive(Clone, Debug)]
pub struct KeptObject {
    /// The id of its read-only bucket.
    pub dataset: BucketId,
    pub key: ObjectKey,
    /// The object.
    pub head: HeadRow,
}

/// What versions of data sets keep, after a key of one of them: at most `most` objects, and the rest of the last key.
///
/// # Errors
/// When the store is broken.
pub fn kept_objects(
    rows: &impl Rows,
    after: Option<&(BucketId, ObjectKey)>,
    most: usize,
) -> Result<Vec<KeptObject>, StoreError> {
    let from = match after {
        // A key ends with 00 01.
        Some(after) => prefix_end(&after.bytes()).ok_or(StoreError::Damaged)?,
        None => Vec::new(),
    };
    let mut found: Vec<KeptObject> = Vec::new();
    for row in KEPT_BY.entries_between(rows, &from, &[0xff; 9]) {
        let ((dataset, key, until), ()) = row?;
        let is_same = |last: &KeptObject| last.dataset == dataset && last.key == key;
        if found.len() >= most && !found.last().is_some_and(is_same) {
            break;
        }
        let source = DATASETS.get(rows, &dataset)?;
        let source = source.ok_or(StoreError::Damaged)?.source;
        let kept = KEPT_HEADS.get(rows, &(source, key.clone(), until))?;
        let head = kept.ok_or(StoreError::Damaged)?.head;
        found.push(KeptObject { dataset, key, head });
    }
    Ok(found)
}

/// Reads one page of a data set version. `from` is where an earlier page was [reached](RowPage::reached).
///
/// # Errors
/// When the store is broken.
pub fn list_objects(
    rows: &impl Rows,
    dataset: &DatasetRow,
    list: &ListObjects,
    from: Option<Vec<u8>>,
) -> Result<RowPage<(ObjectKey, HeadRow)>, StoreError> {
    let scope = ListingScope::new(dataset.source, &list.prefix, list.delimiter.as_deref());
    let from = from.or_else(|| scope.start(list.after.as_deref()));
    let (Some(end), Some(from), 1..) = (scope.end(), from, dataset.revision) else {
        return Ok(RowPage::empty());
    };
    let seek = |from: Vec<u8>| walk(rows, dataset, &from, &end);
    let is_shown = |row: &WalkedKey| row.head.is_some();
    let page = scope.filtered_page(
        list.limit,
        MAX_HIDDEN_KEYS,
        seek(from),
        seek,
        |row| &row.key,
        is_shown,
    )?;
    Ok(page.map(|row| (row.key, row.head.expect("other rows are hidden"))))
}

/// The bucket with the most versions and how many more it can get, once it has used three quarters of the limit.
///
/// # Errors
/// When the store is broken.
pub fn versions_left(rows: &impl Rows) -> Result<Option<(BucketId, u32)>, StoreError> {
    let (mut last, mut count, mut most) = (None, 0, None);
    for row in NAMED_REVISIONS.entries(rows, &[]) {
        let ((bucket, _), _) = row?;
        if last.replace(bucket) != Some(bucket) {
            count = 0;
        }
        count += 1;
        most = most.max(Some((count, bucket)));
    }
    let left = most.map(|(count, bucket)| (bucket, MAX_DATASETS.saturating_sub(count)));
    Ok(left.filter(|(_, left)| *left <= MAX_DATASETS / 4))
}
