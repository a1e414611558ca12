//! Finds the object versions that have a record (`docs/design/erasure.md`).

pub(crate) mod by_key;
pub mod equals;
pub mod key_timeline;
pub mod queue;
pub mod record_versions;
pub mod targets;

use crate::queries::versions::{self, VersionCursor, find_named};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    HashedObject, HeadRow, KEPT_HEADS, KeptVersion, LAST_GUARDS, OldVersionRow, SealedRow, TAGS,
    TableKey, UPLOADS, escape, prefix_end,
};
use messages::copies::{CopiedObject, KeySearch};
use messages::metadata::{ObjectVersion, WallTime};
use std::collections::BTreeSet;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// The most keys of one table that a search for copies' keys reads at a time.
const MAX_READ: usize = 5000;

/// Each object version of a key once: those of its bucket, the newest first, then those that only data set versions keep.
pub fn heads_of<'r, R: Rows>(
    rows: &'r R,
    key: &(BucketId, ObjectKey),
) -> impl Iterator<Item = Result<HeadRow, StoreError>> + use<'r, R> {
    let first = key.bytes();
    let end = prefix_end(&first).expect("a key ends with 00 01");
    let stored = versions::walk(rows, &VersionCursor::at(first.clone()), &end);
    let stored = stored.filter_map(|found| match found.map(|found| found.version) {
        Ok(KeptVersion::DeleteMarker(_)) => None,
        Ok(KeptVersion::Object(head)) => Some(Ok(head)),
        Err(error) => Some(Err(error)),
    });
    let kept = KEPT_HEADS.scan(rows, &first).map(|row| Ok(row?.1.head));
    let mut seen = BTreeSet::new();
    let is_new = move |head: &Result<HeadRow, _>| match head {
        Ok(head) => seen.insert(head.version),
        Err(_) => true,
    };
    stored.chain(kept).filter(is_new)
}

/// The rows that have an object version's attributes or tags.
///
/// # Errors
/// When the store is broken.
pub fn rows_of_version(
    rows: &impl Rows,
    object: &(BucketId, ObjectKey),
    version: VersionId,
) -> Result<Vec<SealedRow>, StoreError> {
    let (key, mut all) = (|| object.1.clone(), Vec::new());
    if let Some(found) = find_named(rows, object, ObjectVersion::Id(version))? {
        all.push(match (found.version, found.superseded) {
            (KeptVersion::Object(row), None) => SealedRow::Head { key: key(), row },
            (version, superseded) => SealedRow::OldVersion {
                key: key(),
                born: found.born,
                row: OldVersionRow {
                    superseded,
                    version,
                },
            },
        });
    }
    for kept in KEPT_HEADS.entries(rows, &object.bytes()) {
        let ((_, key, until), row) = kept?;
        if row.head.version == version {
            all.push(SealedRow::KeptHead { key, until, row });
        }
    }
    all.extend(TAGS.get(rows, &version)?.map(|sealed| SealedRow::Tags {
        key: key(),
        version,
        sealed,
    }));
    all.extend(
        LAST_GUARDS
            .get(rows, &version)?
            .map(|row| SealedRow::LastGuards {
                key: key(),
                version,
                row,
            }),
    );
    Ok(all)
}

/// Goes on searching for the key whose digest the record of a copy has. Forks keep their keys, so `like` is tried first.
///
/// # Errors
/// When the store is broken.
pub fn name_copy(
    rows: &impl Rows,
    copy: CopiedObject,
    like: &ObjectKey,
    after: Option<ObjectKey>,
) -> Result<KeySearch, StoreError> {
    let is_it = |key: &ObjectKey| HashedObject::new(copy.bucket, key).digest == copy.digest;
    if is_it(like) {
        return Ok(KeySearch::Found(like.clone()));
    }
    let (keys, next) = keys_after(rows, copy.bucket, after)?;
    Ok(match keys.into_iter().find(is_it) {
        Some(key) => KeySearch::Found(key),
        None => next.map_or(KeySearch::Missing, KeySearch::After),
    })
}

/// Some keys of a bucket's objects, data set versions and uploads, and the key after which to go on.
///
/// # Errors
/// When the store is broken.
pub fn keys_after(
    rows: &impl Rows,
    bucket: BucketId,
    after: Option<ObjectKey>,
) -> Result<(Vec<ObjectKey>, Option<ObjectKey>), StoreError> {
    let (keys, next) = heads_after(rows, bucket, "", after)?;
    Ok((keys.into_iter().map(|(key, _)| key).collect(), next))
}

/// The same for the keys that begin with a prefix. Each occurs once.
///
/// # Errors
/// When the store is broken.
pub fn keys_under(
    rows: &impl Rows,
    bucket: BucketId,
    prefix: &ObjectKey,
    after: Option<ObjectKey>,
) -> Result<(BTreeSet<ObjectKey>, Option<ObjectKey>), StoreError> {
    let (keys, next) = heads_after(rows, bucket, prefix.as_str(), after)?;
    let is_due = |key: &ObjectKey| next.as_ref().is_none_or(|last| key <= last);
    let keys = keys
        .into_iter()
        .map(|(key, _)| key)
        .filter(is_due)
        .collect();
    Ok((keys, next))
}

/// Whether a folder has an object version from before a time, apart from its marker.
///
/// # Errors
/// When the store is broken.
pub fn has_objects_under(
    rows: &impl Rows,
    (bucket, folder): &(BucketId, ObjectKey),
    before: WallTime,
) -> Result<bool, StoreError> {
    let mut after = Some(folder.clone());
    while after.is_some() {
        let (heads, next) = heads_after(rows, *bucket, folder.as_str(), after)?;
        let mut heads = heads.iter().filter_map(|(_, head)| head.as_ref());
        if heads.any(|it| !it.is_note() && it.modified < before) {
            return Ok(true);
        }
        after = next;
    }
    Ok(false)
}

/// Uploads and delete markers have no head.
type Heads = Vec<(ObjectKey, Option<HeadRow>)>;

fn heads_after(
    rows: &impl Rows,
    bucket: BucketId,
    prefix: &str,
    after: Option<ObjectKey>,
) -> Result<(Heads, Option<ObjectKey>), StoreError> {
    let mut first = bucket.bytes();
    escape(prefix, &mut first);
    let end = prefix_end(&first).ok_or(StoreError::Damaged)?;
    let from = after.map_or(Some(first), |after| prefix_end(&(bucket, after).bytes()));
    let from = from.ok_or(StoreError::Damaged)?;
    let stored = versions::walk(rows, &VersionCursor::at(from.clone()), &end);
    let kept = KEPT_HEADS.entries_between(rows, &from, &end);
    let uploads = UPLOADS.entries_between(rows, &from, &end);
    let pages: [Result<Heads, StoreError>; 3] = [
        stored
            .map(|found| {
                found.map(|it| match it.version {
                    KeptVersion::Object(head) => (it.key.1, Some(head)),
                    KeptVersion::DeleteMarker(_) => (it.key.1, None),
                })
            })
            .take(MAX_READ)
            .collect(),
        kept.map(|row| row.map(|(key, it)| (key.1, Some(it.head))))
            .take(MAX_READ)
            .collect(),
        uploads
            .map(|row| Ok((row?.0.1, None)))
            .take(MAX_READ)
            .collect(),
    ];
    let (mut keys, mut ends) = (Vec::new(), Vec::new());
    for page in pages {
        let page = page?;
        ends.extend(page.get(MAX_READ - 1).map(|(key, _)| key.clone()));
        keys.extend(page);
    }
    Ok((keys, ends.into_iter().min()))
}
