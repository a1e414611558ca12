//! Keeps the rows that [lineage](crate::queries::lineage) is read from. There are none below its feature level.
//!
//! Invariant: each data set version that is not removed has a row under its identity.

use crate::apply::{ApplyResult, level_checks};
use crate::feature_level;
use crate::queries::lineage::span_of;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BUCKETS, COPIED_INPUTS, CopiedInputRow, DATASETS, DERIVED, DatasetRow, DerivedRow,
    ERASED_SPANS, HistoryRow, IDENTITIES, NAMED_REVISIONS, NAMESPACE_LEVEL, REVISION, RUN_RECORDS,
    TableKey, VERSION_HISTORY, VERSION_PREFIXES, prefix_digest,
};
use messages::metadata::{AUTOMATIC_VERSIONS, Dataset, DatasetIdentity, is_run_record};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Most rows of a deleted bucket that one command removes.
const CLEARED_PER_COMMAND: usize = 900;

fn is_kept(rows: &impl Rows) -> Result<bool, StoreError> {
    Ok(feature_level::of_namespace(rows)? >= feature_level::LINEAGE)
}

/// The only way to change the namespace half's level, since the versions that exist need their rows.
pub(crate) fn set_namespace_level(txn: &mut Txn<'_>, level: u32) -> Result<(), StoreError> {
    let was_kept = is_kept(txn)?;
    NAMESPACE_LEVEL.put(txn, &(), &level);
    if was_kept || !is_kept(txn)? {
        return Ok(());
    }
    let named = NAMED_REVISIONS.scan(txn, &[]).map(|row| Ok(row?.1.dataset));
    for id in named.collect::<Result<Vec<_>, StoreError>>()? {
        let row = DATASETS.get(txn, &id)?.ok_or(StoreError::Damaged)?;
        add_version(txn, id, &row)?;
    }
    Ok(())
}

pub(super) fn add_version(
    txn: &mut Txn<'_>,
    id: BucketId,
    row: &DatasetRow,
) -> Result<(), StoreError> {
    if !is_kept(txn)? {
        return Ok(());
    }
    let (identity, mut prefix) = (row.shown_identity(), None);
    if let Some(text) = row.prefix.as_ref().map(|it| it.as_str().as_bytes()) {
        let digest = *prefix.insert(prefix_digest(row.source, text));
        VERSION_PREFIXES.put(txn, &(row.source, text.len() as u64, digest), &());
    }
    IDENTITIES.put(txn, &(identity, id), &Vec::new());
    VERSION_HISTORY.put(
        txn,
        &(row.source, row.revision),
        &HistoryRow {
            identity,
            prefix,
            kept_for: Vec::new(),
        },
    );
    Ok(())
}

pub(super) fn set_inputs(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    version: &Dataset,
    inputs: &[DatasetIdentity],
) -> Result<(), StoreError> {
    if inputs.is_empty() || !is_kept(txn)? {
        return Ok(());
    }
    let source = BUCKETS
        .get(txn, &bucket)?
        .ok_or(StoreError::Damaged)?
        .bucket;
    let (identity, tenant, label) = (version.shown_identity(), source.tenant, source.label);
    IDENTITIES.put(txn, &(identity, version.id), &inputs.to_vec());
    let row = DerivedRow { tenant, label };
    for input in inputs {
        // A version that gets another number keeps the label at which it was named.
        if !DERIVED.contains(txn, &(*input, identity, bucket))? {
            DERIVED.put(txn, &(*input, identity, bucket), &row);
        }
    }
    Ok(())
}

/// A run may still name the version as an input later. Replication removes many states that nobody has read by name.
pub(super) fn remove_version(
    txn: &mut Txn<'_>,
    id: BucketId,
    row: &DatasetRow,
) -> Result<(), StoreError> {
    if !is_kept(txn)? {
        return Ok(());
    }
    let identity = row.shown_identity();
    IDENTITIES.delete(txn, &(identity, id));
    let at = (row.source, row.revision);
    let Some(mut history) = VERSION_HISTORY.get(txn, &at)? else {
        return Ok(());
    };
    if row.name.version_number() > Some(AUTOMATIC_VERSIONS) && row.named == 0 {
        for edge in DERIVED.scan(txn, &identity.bytes()) {
            let (_, edge) = edge?;
            if !history.kept_for.contains(&edge) {
                history.kept_for.push(edge);
            }
        }
        if history.kept_for.is_empty() {
            VERSION_HISTORY.delete(txn, &at);
            return Ok(());
        }
        VERSION_HISTORY.put(txn, &at, &history);
    }
    VERSION_HISTORY.put(txn, &(id, 0), &history);
    Ok(())
}

/// Repeating this changes nothing.
pub(in crate::apply) fn note_input(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    new: &CopiedInputRow,
) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::LINEAGE)?;
    if !BUCKETS.contains(txn, &bucket)? {
        return Err(Refusal::NoSuchBucket.into());
    }
    let key = (bucket, new.input.identity);
    let mut row = COPIED_INPUTS.get(txn, &key)?.unwrap_or_else(|| new.clone());
    row.folders = row.folders.common(&new.folders);
    row.input.digest = new.input.digest.or(row.input.digest);
    COPIED_INPUTS.put(txn, &key, &row);
    Ok(Reply::Done)
}

/// A key begins to show an object.
pub(in crate::apply) fn note_shown(
    txn: &mut Txn<'_>,
    key: &(BucketId, ObjectKey),
) -> Result<(), StoreError> {
    if is_run_record(&key.1) && is_kept(txn)? {
        RUN_RECORDS.put(txn, key, &());
    }
    Ok(())
}

pub(in crate::apply) fn note_hidden(txn: &mut Txn<'_>, key: &(BucketId, ObjectKey)) {
    if is_run_record(&key.1) {
        RUN_RECORDS.delete(txn, key);
    }
}

/// Notes which data set versions had an object version that a destruction erases. Its rows now have the id `stored`.
pub(in crate::apply) fn note_erasure(
    txn: &mut Txn<'_>,
    (destruction, erased): (u64, VersionId),
    key: &(BucketId, ObjectKey),
    stored: VersionId,
) -> Result<(), StoreError> {
    let at = (key.0, destruction, erased);
    if !is_kept(txn)? || ERASED_SPANS.contains(txn, &at)? {
        return Ok(());
    }
    let has_had_versions = BUCKETS.get(txn, &key.0)?.is_some_and(|it| it.named > 0);
    if has_had_versions {
        let (mut span, now) = (
            span_of(txn, key, stored)?,
            REVISION.get(txn, &())?.unwrap_or(0),
        );
        for revisions in &mut span.revisions {
            revisions.end = revisions.end.min(now + 1);
        }
        ERASED_SPANS.put(txn, &at, &span);
    }
    Ok(())
}

pub(in crate::apply) fn has_any(rows: &impl Rows, bucket: BucketId) -> Result<bool, StoreError> {
    COPIED_INPUTS.has_any(rows, &bucket.bytes())
}

/// Removes some inputs of a deleted bucket. Returns whether there were any.
pub(in crate::apply) fn clear(txn: &mut Txn<'_>, bucket: BucketId) -> Result<bool, StoreError> {
    COPIED_INPUTS.clear_some(txn, &bucket.bytes(), CLEARED_PER_COMMAND)
}
