//! Versions of data sets: names for what a bucket shows at a revision.
//!
//! ```text
//! name    a few rows, however many objects there are
//! keep    a key is about to show something else: what it has shown is kept for the versions that have it
//! drop    the name goes at once
//! clear   the leader removes what only that version kept, some of it at a time
//! ```
//!
//! A kept head belongs to the newest version that shows it. When that version is removed, the head passes to the next
//! older one that shows it as well, or to the heir of a mirror's [past states](self::past_states), or goes.
//!
//! Invariants: a head is kept exactly while a version or a past state shows it that its key does not show any more. A
//! version's data stays until neither its bucket nor a kept head has it.

pub(super) mod changes;
pub(super) mod kept_heads;
pub(crate) mod lineage;
pub(in crate::apply) mod past_states;

use super::blobs::writable_bucket;
use super::destruction::losses;
use super::objects::mirror_writes;
use super::{allocate_ids, next_revision, usage, versions};
use crate::apply::{ApplyError, ApplyResult, level_checks};
use crate::command::NameDescribedDataset;
use crate::feature_level;
use crate::queries::datasets::newest_dataset;
use crate::queries::past_states::{EndedHead, ended_heads, is_shown_by_any};
use crate::queries::time::cluster_time_ms;
use crate::reply::{MAX_DATASETS, Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    AUTOMATIC, BUCKET_NAMES, BUCKETS, DATASETS, DESCRIPTIONS, DROPPED_DATASETS, DatasetRow,
    Descending, DescriptionRow, IDENTITIES, INHERITED, KEPT_BY, KEPT_HEADS, LAST_GUARDS,
    NAMED_REVISIONS, NamedRevisionRow, NamespaceIdKind, TableKey, VERSION_IDS, VersionRow,
};
use kept_heads::add_to;
use messages::metadata::{DatasetIdentity, DatasetObjects, NameDataset, WallTime};
use types::Label;
use types::id::BucketId;
use types::name::{BucketName, ObjectKey};

/// Most kept heads that one command clears.
const CLEARED_PER_COMMAND: usize = 80;

pub(in crate::apply) fn name_described(
    txn: &mut Txn<'_>,
    wall: WallTime,
    described: &NameDescribedDataset,
) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::DESCRIPTIONS)?;
    let (bucket, identity) = (described.name.bucket, described.identity);
    writable_bucket(txn, bucket, described.kek_version)?;
    let reply = name(txn, wall, &described.name, Some(identity))?;
    if let (Reply::Dataset(dataset), Some(sealed)) = (&reply, described.sealed.clone()) {
        let row = DescriptionRow { identity, sealed };
        DESCRIPTIONS.put(txn, &(bucket, dataset.id), &row);
        lineage::set_inputs(txn, bucket, dataset, &described.inputs)?;
    }
    Ok(reply)
}

pub(in crate::apply) fn name(
    txn: &mut Txn<'_>,
    wall: WallTime,
    name: &NameDataset,
    identity: Option<DatasetIdentity>,
) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::DATASETS)?;
    let row = BUCKETS.get(txn, &name.bucket)?;
    let mut source = row.ok_or(Refusal::NoSuchBucket)?;
    // What versions keep counts against quotas, so everything must be counted.
    if !usage::is_counted(txn, name.bucket)? {
        return Err(Refusal::UsageNotKept.into());
    }
    let version_name = source.bucket.name.of_version(name.number);
    let version_name = version_name.filter(|version| version.version_number().is_some());
    let version_name = version_name.ok_or(Refusal::NameReserved)?;
    let name_key = (version_name.clone(), source.bucket.label.digest());
    if BUCKET_NAMES.contains(txn, &name_key)? {
        let owner = source.bucket.owner;
        return Err(Refusal::BucketExists { owner }.into());
    }
    if NAMED_REVISIONS.count(txn, &name.bucket.bytes())? >= MAX_DATASETS as usize {
        return Err(Refusal::TooManyDatasets.into());
    }
    let id = BucketId::new(allocate_ids(txn, NamespaceIdKind::Bucket, 1)?);
    let revision = next_revision(txn)?;
    let dataset = DatasetRow {
        source: name.bucket,
        revision,
        prefix: name.prefix.clone(),
        name: version_name,
        created: wall,
        size: match name.prefix {
            None => usage::current_objects(txn, name.bucket)?,
            Some(_) => None,
        },
        own: DatasetObjects::default(),
        identity,
        left_out: 0,
        named: 0,
    };
    put(txn, id, &dataset, &source.bucket.label)?;
    source.named = revision;
    BUCKETS.put(txn, &name.bucket, &source);
    Ok(Reply::Dataset(dataset.shown(id)))
}

/// Names a revision whose heads are all kept, and which has no version. The caller has checked that the name is free.
pub(super) fn insert(txn: &mut Txn<'_>, dataset: &DatasetRow) -> Result<BucketId, ApplyError> {
    let source = BUCKETS.get(txn, &dataset.source)?;
    let label = source.ok_or(StoreError::Damaged)?.bucket.label;
    let id = BucketId::new(allocate_ids(txn, NamespaceIdKind::Bucket, 1)?);
    let mut dataset = dataset.clone();
    let revision = next_revision(txn)?;
    if feature_level::of_namespace(txn)? >= feature_level::NAMING_REVISIONS {
        dataset.named = revision;
    }
    put(txn, id, &dataset, &label)?;
    Ok(id)
}

/// Gives a version a free number. It gets a new id, so that nobody goes on reading it under the old name.
pub(in crate::apply) fn rename(
    txn: &mut Txn<'_>,
    id: BucketId,
    number: u32,
) -> Result<BucketId, ApplyError> {
    let old = DATASETS.get(txn, &id)?.ok_or(Refusal::NoSuchBucket)?;
    let source = BUCKETS.get(txn, &old.source)?.ok_or(StoreError::Damaged)?;
    let inputs = IDENTITIES.get(txn, &(old.shown_identity(), id))?;
    let renamed = DatasetRow {
        name: (source.bucket.name.of_version(number)).ok_or(Refusal::NameReserved)?,
        own: DatasetObjects::default(),
        ..old
    };
    unname(txn, id)?;
    let id = insert(txn, &renamed)?;
    let inputs = inputs.unwrap_or_default();
    lineage::set_inputs(txn, renamed.source, &renamed.shown(id), &inputs)?;
    Ok(id)
}

fn put(
    txn: &mut Txn<'_>,
    id: BucketId,
    dataset: &DatasetRow,
    label: &Label,
) -> Result<(), StoreError> {
    let named = NamedRevisionRow {
        dataset: id,
        prefix: dataset.prefix.clone(),
    };
    DATASETS.put(txn, &id, dataset);
    NAMED_REVISIONS.put(txn, &(dataset.source, Descending(dataset.revision)), &named);
    BUCKET_NAMES.put(txn, &(dataset.name.clone(), label.digest()), &id);
    lineage::add_version(txn, id, dataset)
}

pub(in crate::apply) fn drop(txn: &mut Txn<'_>, id: BucketId) -> ApplyResult {
    let bucket = unname(txn, id)?;
    if past_states::lack_a_later_version(txn, bucket)? {
        past_states::end_before(txn, bucket, None)?;
    }
    Ok(Reply::Done)
}

/// Returns the version's bucket.
fn unname(txn: &mut Txn<'_>, id: BucketId) -> Result<BucketId, ApplyError> {
    level_checks::require_namespace_level(txn, feature_level::DATASETS)?;
    let Some(dataset) = DATASETS.get(txn, &id)? else {
        return Err(Refusal::NoSuchBucket.into());
    };
    if DROPPED_DATASETS.contains(txn, &id)? {
        return Err(Refusal::NoSuchBucket.into());
    }
    let source = BUCKETS.get(txn, &dataset.source)?;
    let label = source.ok_or(StoreError::Damaged)?.bucket.label;
    NAMED_REVISIONS.delete(txn, &(dataset.source, Descending(dataset.revision)));
    lineage::remove_version(txn, id, &dataset)?;
    BUCKET_NAMES.delete(txn, &(dataset.name, label.digest()));
    if DESCRIPTIONS.contains(txn, &(dataset.source, id))? {
        DESCRIPTIONS.delete(txn, &(dataset.source, id));
        losses::note_loss(txn, dataset.source)?;
    }
    if feature_level::of_namespace(txn)? >= feature_level::TRANSFERS {
        AUTOMATIC.delete(txn, &(dataset.source, id));
        mirror_writes::forget_version(txn, dataset.source, id)?;
    }
    DROPPED_DATASETS.put(txn, &id, &cluster_time_ms(txn)?);
    next_revision(txn)?;
    Ok(dataset.source)
}

/// Whether a bucket has versions of data sets.
pub(super) fn has_any(rows: &impl Rows, bucket: BucketId) -> Result<bool, StoreError> {
    let named = NAMED_REVISIONS.scan(rows, &bucket.bytes()).next();
    Ok(named.transpose()?.is_some())
}

/// Goes on removing what a removed version has kept. Its own row stays for those who still read it, until it was removed
/// before `dropped_before_ms`.
pub(super) fn clear(txn: &mut Txn<'_>, id: BucketId, dropped_before_ms: u64) -> ApplyResult {
    let Some(dropped_ms) = DROPPED_DATASETS.get(txn, &id)? else {
        return Ok(Reply::Done);
    };
    let dataset = DATASETS.get(txn, &id)?.ok_or(StoreError::Damaged)?;
    let kept: Vec<_> = KEPT_BY
        .entries(txn, &id.bytes())
        .take(CLEARED_PER_COMMAND)
        .collect::<Result<_, _>>()?;
    if kept.is_empty() {
        if dropped_ms < dropped_before_ms {
            DATASETS.delete(txn, &id);
            DROPPED_DATASETS.delete(txn, &id);
        }
        return Ok(Reply::Done);
    }
    let revision = next_revision(txn)?;
    let heir = match crate::queries::past_states::has_any(txn, dataset.source)? {
        true => past_states::heir(txn, &dataset)?,
        false => None,
    };
    for ((_, key, until), ()) in kept {
        KEPT_BY.delete(txn, &(id, key.clone(), until));
        pass_on(txn, (dataset.source, key), until, revision, heir)?;
    }
    Ok(Reply::Done)
}

/// Takes from their heirs some of the heads whose past states have ended. Returns whether there were any.
pub(in crate::apply) fn release_inherited(
    txn: &mut Txn<'_>,
    bucket: BucketId,
) -> Result<bool, StoreError> {
    let ended = ended_heads(txn, bucket, CLEARED_PER_COMMAND)?;
    if ended.is_empty() {
        return Ok(false);
    }
    let revision = next_revision(txn)?;
    for EndedHead {
        heir,
        key,
        until,
        length,
    } in ended
    {
        let mut row = DATASETS.get(txn, &heir)?.ok_or(StoreError::Damaged)?;
        let own = row.own.minus(DatasetObjects::one(length));
        row.own = own.ok_or(StoreError::Damaged)?;
        DATASETS.put(txn, &heir, &row);
        KEPT_BY.delete(txn, &(heir, key.clone(), until));
        pass_on(txn, (bucket, key), until, revision, None)?;
    }
    Ok(true)
}

/// Gives a kept head to the next older version that shows it, or to the heir, or removes it.
fn pass_on(
    txn: &mut Txn<'_>,
    key: (BucketId, ObjectKey),
    until: u64,
    revision: u64,
    heir: Option<BucketId>,
) -> Result<(), StoreError> {
    let row_key = (key.0, key.1.clone(), until);
    let kept = KEPT_HEADS.get(txn, &row_key)?.ok_or(StoreError::Damaged)?;
    if INHERITED.contains(txn, &(key.0, until))? {
        INHERITED.delete(txn, &(key.0, until));
    }
    if let Some(next) = newest_dataset(txn, &key, kept.since..until)? {
        return add_to(txn, next, &key.1, until, &kept.head);
    }
    if let Some(heir) = heir
        && is_shown_by_any(txn, key.0, kept.since..until)?
    {
        INHERITED.put(txn, &(key.0, until), &(heir, key.1.clone()));
        return add_to(txn, heir, &key.1, until, &kept.head);
    }
    KEPT_HEADS.delete(txn, &row_key);
    // The bucket may be gone, but it had a version.
    changes::forget(txn, until, key.0, kept.since, Some(until))?;
    losses::note_loss(txn, key.0)?;
    let version = VERSION_IDS.get(txn, &kept.head.version)?;
    let version = version.ok_or(StoreError::Damaged)?;
    let count = version.kept.checked_sub(1).ok_or(StoreError::Damaged)?;
    let version = VersionRow {
        kept: count,
        ..version
    };
    if count == 0 && version.superseded.is_some() {
        if LAST_GUARDS.contains(txn, &kept.head.version)? {
            LAST_GUARDS.delete(txn, &kept.head.version);
        }
        usage::release_kept(txn, key.0, kept.head.length)?;
        return versions::release(txn, &kept.head, version, revision);
    }
    VERSION_IDS.put(txn, &kept.head.version, &version);
    Ok(())
}

/// Refuses a bucket whose name has the form of a data set version's.
pub(super) fn check_new_name(rows: &impl Rows, name: &BucketName) -> Result<(), ApplyError> {
    let is_reserved = name.version_number().is_some();
    match is_reserved && feature_level::of_namespace(rows)? >= feature_level::DATASETS {
        true => Err(Refusal::NameReserved.into()),
        false => Ok(()),
    }
}
