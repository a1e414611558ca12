//! Finds the object versions that may have a record which a destruction erases.

use super::versions::{self, VersionCursor};
use crate::queries::ring_seals::open_destruction;
use crate::queries::time::cluster_time_ms;
use crate::queries::versions::find_named;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    CLEAN_VERSIONS, HashedObject, KEPT_HEADS, KeptVersion, LAST_GUARDS, OldVersionRow, SealedRow,
    TAGS, prefix_end,
};
use crate::tables::{DELETION_HOLD, TableKey};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::wire::copies::{CopiedObject, KeySearch};
use types::wire::destruction::DestructionTarget;
use types::wire::metadata::{ObjectVersion, WallTime};

/// The most keys that one search for a copy's key reads.
const MAX_READ: usize = 5000;

/// The record that a destruction erases now.
#[derive(Debug)]
pub struct DueRecord {
    /// The number of the destruction, and the record's place there.
    pub at: (u64, u32),
    pub approved: WallTime,
    pub member: Option<String>,
    /// The other shards from which the destruction erases a member with this name.
    pub same_member: Vec<HashedObject>,
}

/// `None`: the next target of no destruction is in this object, or its waiting time is not over.
///
/// # Errors
/// When the store is broken.
pub fn due_record(
    rows: &impl Rows,
    object: &(BucketId, ObjectKey),
) -> Result<Option<DueRecord>, StoreError> {
    let Some((number, row)) = open_destruction(rows)? else {
        return Ok(None);
    };
    let Some(
        next @ DestructionTarget::Record {
            bucket,
            key,
            member,
            ..
        },
    ) = row.next_target()
    else {
        return Ok(None);
    };
    if (*bucket, key) != (object.0, &object.1)
        || cluster_time_ms(rows)? < row.begins_ms
        || DELETION_HOLD.contains(rows, &())?
    {
        return Ok(None);
    }
    let same_member = row.targets.iter().filter_map(|target| match target {
        DestructionTarget::Record {
            bucket,
            key,
            member: other @ Some(_),
            ..
        } if other == member && target != next => Some(HashedObject::new(*bucket, key)),
        _ => None,
    });
    Ok(Some(DueRecord {
        at: (number, row.gone),
        approved: row.approved,
        member: member.clone(),
        same_member: same_member.collect(),
    }))
}

/// All object versions of a key, in its bucket and in data set versions.
///
/// # Errors
/// When the store is broken.
pub fn versions_of(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
) -> Result<Vec<VersionId>, StoreError> {
    let (first, mut all) = (key.bytes(), Vec::new());
    let end = prefix_end(&first).ok_or(StoreError::Damaged)?;
    for found in versions::walk(rows, &VersionCursor::at(first.clone()), &end) {
        if let KeptVersion::Object(head) = found?.version {
            all.push(head.version);
        }
    }
    for kept in KEPT_HEADS.scan(rows, &first) {
        all.push(kept?.1.head.version);
    }
    Ok(all)
}

/// A version that may still have the record which is due.
///
/// # Errors
/// When the store is broken.
pub fn unclean_version(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
) -> Result<Option<VersionId>, StoreError> {
    let at = open_destruction(rows)?.map(|(number, row)| (number, row.gone));
    for version in versions_of(rows, key)? {
        if CLEAN_VERSIONS.get(rows, &version)? != at {
            return Ok(Some(version));
        }
    }
    Ok(None)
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
    let bucket = copy.bucket;
    let is_it = |key: &ObjectKey| HashedObject::new(bucket, key).digest == copy.digest;
    if is_it(like) {
        return Ok(KeySearch::Found(like.clone()));
    }
    let end = prefix_end(&bucket.bytes()).ok_or(StoreError::Damaged)?;
    let from = after.map_or(Some(bucket.bytes()), |after| {
        prefix_end(&(bucket, after).bytes())
    });
    let from = from.ok_or(StoreError::Damaged)?;
    let stored =
        versions::walk(rows, &VersionCursor::at(from.clone()), &end).map(|found| Ok(found?.key.1));
    let kept = KEPT_HEADS
        .entries_between(rows, &from, &end)
        .map(|row| Ok(row?.0.1));
    let pages: [Result<Vec<ObjectKey>, StoreError>; 2] = [
        stored.take(MAX_READ).collect(),
        kept.take(MAX_READ).collect(),
    ];
    let mut ends = Vec::new();
    for page in pages {
        let mut page = page?;
        if let Some(key) = page.iter().find(|key| is_it(key)) {
            return Ok(KeySearch::Found(key.clone()));
        }
        if page.len() == MAX_READ {
            ends.extend(page.pop());
        }
    }
    Ok(ends
        .into_iter()
        .min()
        .map_or(KeySearch::Missing, KeySearch::After))
}
