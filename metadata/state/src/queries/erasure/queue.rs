//! What the erasure that is under way waits for.

use super::targets::{next_target, records_of};
use crate::queries::copies::is_alive;
use crate::queries::ring_seals::open_destruction;
use crate::queries::time::cluster_time_ms;
use crate::queries::upload_queries::find_upload_row;
use crate::queries::versions::find_named;
use crate::queries::versions::find_object;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::KeptVersion;
use crate::tables::{
    BUCKETS, CLOCK, DELETION_HOLD, DESTRUCTIONS, ERASED_NAMES, ERASURE_QUEUE, HashedObject,
    HeadRow, QueueKey, QueueStage, QueuedRow, SEALED_TARGETS, TableKey,
};
use messages::destruction::DestructionTarget;
use messages::metadata::{ObjectVersion, ShardVerdict, WallTime};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Most rows of one stage that are looked at together.
pub const AT_ONCE: usize = 100;

/// The record that a destruction erases now.
#[derive(Debug)]
pub struct DueErasure {
    /// The number of the destruction, and the record's place there.
    pub at: (u64, u32),
    pub approved: WallTime,
    pub member: Option<String>,
    pub is_listed: bool,
}

impl DueErasure {
    /// Whether a verdict is about its member. Earlier gateways do not say, and a list moves on too quickly for that.
    pub fn takes(&self, verdict: &ShardVerdict) -> bool {
        self.member.is_some() && verdict.at.map_or(!self.is_listed, |at| at == self.at)
    }
}

/// What an object version in the queue is now.
#[derive(Debug)]
pub enum Queued {
    Gone,
    /// A note has taken its place already.
    Note,
    Upload,
    Locked,
    Stored {
        head: Box<HeadRow>,
        /// If not, only data set versions keep it.
        is_in_bucket: bool,
    },
}

/// `None`: the next target of no destruction is an exact record, or its waiting time is not over.
///
/// # Errors
/// When the store is broken.
pub fn due_erasure(rows: &impl Rows) -> Result<Option<DueErasure>, StoreError> {
    let Some((number, row)) = open_destruction(rows)? else {
        return Ok(None);
    };
    let Some(DestructionTarget::Record {
        member, versions, ..
    }) = next_target(rows, &row)?
    else {
        return Ok(None);
    };
    if versions.is_empty()
        || cluster_time_ms(rows)? < row.begins_ms
        || DELETION_HOLD.contains(rows, &())?
    {
        return Ok(None);
    }
    Ok(Some(DueErasure {
        at: (number, row.gone),
        approved: row.approved,
        member,
        is_listed: row.list.is_some(),
    }))
}

/// The other members that the destruction erases from the same versions as its next record.
///
/// # Errors
/// When the store is broken.
pub fn other_members(rows: &impl Rows) -> Result<Vec<String>, StoreError> {
    let mut others = Vec::new();
    if let Some((_, row)) = open_destruction(rows)?
        && let Some(next) = next_target(rows, &row)?
        && let Some((key, _)) = next.record()
    {
        for (_, other) in records_of(rows, &row, 0, (next.bucket(), key))? {
            if other != next && other.versions() == next.versions() {
                others.extend(other.record().and_then(|(_, member)| member.cloned()));
            }
        }
    }
    Ok(others)
}

/// The first rows whose keys begin with these bytes.
///
/// # Errors
/// When the store is broken.
pub fn first_rows(
    rows: &impl Rows,
    prefix: &[u8],
) -> Result<Vec<(QueueKey, QueuedRow)>, StoreError> {
    ERASURE_QUEUE.entries(rows, prefix).take(AT_ONCE).collect()
}

/// The first rows that a cancelled erasure has left. A new one begins only when they are gone.
///
/// # Errors
/// When the store is broken.
pub fn stale_rows(rows: &impl Rows) -> Result<Vec<QueueKey>, StoreError> {
    let first = first_rows(rows, &[])?;
    if first.is_empty() {
        return Ok(Vec::new());
    }
    let at = open_destruction(rows)?.map(|(number, row)| (number, row.gone));
    let stale = first.into_iter().filter(|(_, row)| Some(row.at) != at);
    Ok(stale.map(|(key, _)| key).collect())
}

/// The first rows of [`ERASED_NAMES`] whose target is sealed, or whose destruction was cancelled.
///
/// # Errors
/// When the store is broken.
pub fn stale_names(rows: &impl Rows) -> Result<Vec<(u64, u32, VersionId)>, StoreError> {
    let mut stale = Vec::new();
    for row in ERASED_NAMES.entries(rows, &[]).take(10 * AT_ONCE) {
        let (at @ (number, index, _), _) = row?;
        let is_unsealed = DESTRUCTIONS
            .get(rows, &number)?
            .is_some_and(|it| index >= it.sealed);
        if is_unsealed && !SEALED_TARGETS.contains(rows, &(number, index))? {
            break;
        }
        stale.push(at);
    }
    Ok(stale)
}

/// The objects of one bucket whose keys the leader has to find, once all copies are in the queue.
///
/// # Errors
/// When the store is broken.
pub fn unnamed(rows: &impl Rows, most: usize) -> Result<Vec<HashedObject>, StoreError> {
    let mut objects: Vec<HashedObject> = Vec::new();
    if !first_rows(rows, &QueueStage::Follow.bytes())?.is_empty() {
        return Ok(objects);
    }
    for row in ERASURE_QUEUE
        .entries(rows, &QueueStage::Name.bytes())
        .take(most)
    {
        let ((_, object, version), _) = row?;
        let is_other = |first: &HashedObject| first.bucket != object.bucket;
        if is_alive(rows, version)? && !objects.first().is_some_and(is_other) {
            objects.push(object);
        }
    }
    Ok(objects)
}

/// The row of an object version at any stage.
pub(crate) fn find_row(
    rows: &impl Rows,
    object: HashedObject,
    version: VersionId,
) -> Result<Option<QueuedRow>, StoreError> {
    for stage in QueueStage::ALL {
        if let Some(row) = ERASURE_QUEUE.get(rows, &(stage, object, version))? {
            return Ok(Some(row));
        }
    }
    Ok(None)
}

/// The first object versions that are ready to be erased, each with its key. `of` chooses one object.
pub fn ready<'r, R: Rows>(
    rows: &'r R,
    due: &DueErasure,
    of: Option<HashedObject>,
) -> impl Iterator<Item = Result<(QueueKey, QueuedRow, ObjectKey, Queued), StoreError>> + use<'r, R>
{
    let prefix = of.map_or(QueueStage::Erase.bytes(), |of| {
        (QueueStage::Erase, of).bytes()
    });
    let (first, record) = (ERASURE_QUEUE.entries(rows, &prefix).take(AT_ONCE), due.at);
    let own = first.filter(move |found| !matches!(found, Ok((_, row)) if row.at != record));
    own.map(move |found| {
        let (at, row) = found?;
        let key = row.key.clone().ok_or(StoreError::Damaged)?;
        let now = look_at(rows, at.1, &key, at.2)?;
        Ok((at, row, key, now))
    })
}

/// Whether an object version is ready to be erased.
///
/// # Errors
/// When the store is broken.
pub fn is_ready(
    rows: &impl Rows,
    (bucket, key): &(BucketId, ObjectKey),
    version: VersionId,
) -> Result<bool, StoreError> {
    let at = (QueueStage::Erase, HashedObject::new(*bucket, key), version);
    ERASURE_QUEUE.contains(rows, &at)
}

pub(crate) fn look_at(
    rows: &impl Rows,
    object: HashedObject,
    key: &ObjectKey,
    version: VersionId,
) -> Result<Queued, StoreError> {
    // The destruction waits until the rows of a deleted bucket are swept.
    if !BUCKETS.contains(rows, &object.bucket)? {
        return Ok(Queued::Gone);
    }
    let row_key = (object.bucket, key.clone());
    let Some(head) = find_object(rows, &row_key, version)? else {
        let upload = find_upload_row(rows, object.bucket, key, version)?;
        return Ok(upload.map_or(Queued::Gone, |_| Queued::Upload));
    };
    let stored = find_named(rows, &row_key, ObjectVersion::Id(version))?;
    let clock = CLOCK.get(rows, &())?.unwrap_or_default();
    Ok(match stored.map(|found| found.version) {
        _ if head.is_note() => Queued::Note,
        Some(KeptVersion::Object(stored)) if stored.lock.holds_at(clock) => Queued::Locked,
        stored => Queued::Stored {
            head: head.into(),
            is_in_bucket: stored.is_some(),
        },
    })
}
