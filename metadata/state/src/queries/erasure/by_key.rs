//! Erasure below feature level 9, which takes all that a key has. Only earlier entries of the log still need it.

use crate::queries::ring_seals::open_destruction;
use crate::queries::time::cluster_time_ms;
use crate::queries::versions::{self, VersionCursor};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    CLEAN_VERSIONS, DELETION_HOLD, HashedObject, KEPT_HEADS, KeptVersion, TableKey, prefix_end,
};
use messages::destruction::DestructionTarget;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// The record that a destruction erases now.
#[derive(Debug)]
pub(crate) struct DueRecord {
    /// The number of the destruction, and the record's place there.
    pub(crate) at: (u64, u32),
    pub(crate) member: Option<String>,
    /// The other shards from which the destruction erases a member with this name.
    pub(crate) same_member: Vec<HashedObject>,
}

/// `None`: the next target of no destruction is in this object, or its waiting time is not over.
pub(crate) fn due_record(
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
    ) = row.targets.get(row.gone as usize)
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
        member: member.clone(),
        same_member: same_member.collect(),
    }))
}

/// All object versions of a key, in its bucket and in data set versions.
pub(crate) fn versions_of(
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
pub(crate) fn unclean_version(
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
