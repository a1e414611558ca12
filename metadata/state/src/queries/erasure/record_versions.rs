//! Lists the contents of a key, from which operators choose what an erasure takes.

use super::heads_of;
use super::key_timeline::KeyTimeline;
use crate::queries::copies::{has_copy, has_sent_copy};
use crate::queries::versions::find_named;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{BUCKETS, COPIES, ERASED_VERSIONS, HashedObject, TableKey, prefix_end};
use messages::destruction::DestructionTarget;
use messages::metadata::ObjectVersion;
use messages::records::{MAX_RECORD_VERSIONS, RecordState, RecordVersion};
use std::collections::{BTreeMap, BTreeSet};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Most records of one version's copies that are searched for a successor.
const MAX_COPIES_READ: usize = 5000;

/// As the call with this name, before [`add_datasets`]. Versions that are gone are listed whatever `only` is.
///
/// # Errors
/// When the store is broken.
pub fn record_versions(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    only: &[VersionId],
) -> Result<Vec<RecordVersion>, StoreError> {
    let (mut heads, mut present) = (Vec::new(), BTreeSet::new());
    for head in heads_of(rows, key) {
        let head = head?;
        present.insert(head.version);
        if (only.is_empty() || only.contains(&head.version)) && heads.len() <= MAX_RECORD_VERSIONS {
            heads.push(head);
        }
    }
    heads.sort_by_key(|head| std::cmp::Reverse(head.born));
    let mut all = Vec::new();
    for head in heads {
        let (version, datasets) = (head.version, Vec::new());
        let state = match head.is_note() {
            true => RecordState::Erased { datasets },
            false => RecordState::Stored {
                length: head.length.get(),
                modified: head.modified,
                is_in_bucket: find_named(rows, key, ObjectVersion::Id(version))?.is_some(),
                datasets,
            },
        };
        all.push(RecordVersion { version, state });
    }
    all.extend(gone_versions(rows, key, &present)?);
    Ok(all)
}

/// Names the data set versions that show each version of a key, the oldest first.
///
/// # Errors
/// When the store is broken.
pub fn add_datasets(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    versions: &mut [RecordVersion],
) -> Result<(), StoreError> {
    let timeline = KeyTimeline::read(rows, key)?;
    for RecordVersion { version, state } in versions {
        if let RecordState::Stored { datasets, .. } | RecordState::Erased { datasets } = state {
            for dataset in timeline.datasets(rows, *version) {
                datasets.push(dataset?.name);
            }
            datasets.reverse();
        }
    }
    Ok(())
}

/// The versions that the key no longer has, and of which other objects or other sites have copies.
fn gone_versions(
    rows: &impl Rows,
    (bucket, key): &(BucketId, ObjectKey),
    present: &BTreeSet<VersionId>,
) -> Result<Vec<RecordVersion>, StoreError> {
    let Some(row) = BUCKETS.get(rows, bucket)? else {
        return Ok(Vec::new());
    };
    let object = HashedObject::new(*bucket, key);
    let whole_key = DestructionTarget::Object {
        bucket: *bucket,
        name: row.bucket.name,
        key: key.clone(),
    };
    let made_from = successions(rows, object, present)?;
    let mut gone = Vec::new();
    for &version in made_from.keys() {
        if gone.len() > MAX_RECORD_VERSIONS {
            break;
        }
        // The erasure of a version has asked the other sites.
        if has_copy(rows, &whole_key, object, version)?
            || !ERASED_VERSIONS.contains(rows, &version)?
                && has_sent_copy(rows, &whole_key, object, version)?
        {
            let (mut reached, mut next) = (BTreeSet::new(), vec![version]);
            while let Some(one) = next.pop() {
                let later = made_from.get(&one).into_iter().flatten();
                next.extend(later.filter(|later| reached.insert(**later)));
            }
            let successors = reached.intersection(present).copied().collect();
            let state = match COPIES.contains(rows, &(object, version, version))? {
                true => RecordState::Guessed,
                false => RecordState::Gone { successors },
            };
            gone.push(RecordVersion { version, state });
        }
    }
    Ok(gone)
}

/// For each version that is gone and was copied: the versions of the same key that are whole copies of it.
fn successions(
    rows: &impl Rows,
    object: HashedObject,
    present: &BTreeSet<VersionId>,
) -> Result<BTreeMap<VersionId, Vec<VersionId>>, StoreError> {
    let end = prefix_end(&object.bytes()).ok_or(StoreError::Damaged)?;
    let (mut from, mut all) = (object.bytes(), BTreeMap::new());
    while let Some(first) = COPIES.entries_between(rows, &from, &end).next() {
        let ((_, version, _), _) = first?;
        let prefix = (object, version).bytes();
        from = prefix_end(&prefix)
            .ok_or(StoreError::Damaged)?
            .min(end.clone());
        if present.contains(&version) {
            continue;
        }
        let later: &mut Vec<_> = all.entry(version).or_default();
        for record in COPIES.entries(rows, &prefix).take(MAX_COPIES_READ) {
            let ((.., copy), row) = record?;
            if row.to == object && row.is_whole {
                later.push(copy);
            }
        }
    }
    Ok(all)
}
