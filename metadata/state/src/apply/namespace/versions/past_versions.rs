//! Keeps the heads of plain objects that were replaced or deleted, for those who still read them.
//!
//! Such a row holds no reference: its blob may be dead. The row goes when the blob is condemned. A deleted delete
//! marker has an empty row, which only keeps its id: a listing may go on after it.

use crate::feature_level;
use crate::store::StoreError;
use crate::store::txn::{RowAge, Txn};
use crate::tables::{HeadRow, PAST_VERSIONS, PastVersionRow, TableKey, VERSION_IDS, VersionRow};
use types::id::VersionId;
use types::size::ByteCount;

/// Keeps the head of a plain object.
pub(in crate::apply) fn record_past_version(txn: &mut Txn<'_>, now_ms: u64, head: &HeadRow) {
    let row = PastVersionRow {
        length: head.length,
        extents: head.extents.clone(),
    };
    PAST_VERSIONS.put(txn, &(now_ms, head.version), &row);
}

/// Keeps the id of a delete marker. Its row does not lead to the one here, so nobody can read the marker.
pub(in crate::apply) fn record_past_marker(
    txn: &mut Txn<'_>,
    now_ms: u64,
    marker: VersionId,
    revision: u64,
) -> Result<(), StoreError> {
    let version = VERSION_IDS.get(txn, &marker)?.unwrap_or_default();
    let version = VersionRow {
        superseded: Some(revision),
        ..version
    };
    VERSION_IDS.put(txn, &marker, &version);
    let row = PastVersionRow {
        length: ByteCount::ZERO,
        extents: Vec::new(),
    };
    PAST_VERSIONS.put(txn, &(now_ms, marker), &row);
    Ok(())
}

/// Drops the rows from before a time, the oldest first, together with their version ids. Returns how many rows went.
pub(in crate::apply) fn drop_past_versions(
    txn: &mut Txn<'_>,
    before_ms: u64,
    most: usize,
) -> Result<usize, StoreError> {
    let old: Vec<_> = PAST_VERSIONS
        .entries_between(txn, &0_u64.bytes(), &before_ms.bytes())
        .take(most)
        .collect::<Result<_, _>>()?;
    let ids = old.iter().map(|((_, version), _)| VERSION_IDS.key(version));
    txn.fetch_ahead(ids, RowAge::Old);
    for ((since_ms, version), _) in &old {
        PAST_VERSIONS.delete(txn, &(*since_ms, *version));
        let row = VERSION_IDS.get(txn, version)?.unwrap_or_default();
        // A version of a data set may keep it, or may have kept it until lately.
        let is_last = row.superseded_ms.is_none_or(|last_ms| last_ms == *since_ms);
        if row.kept == 0 && is_last {
            forget_version_id(txn, *version)?;
        }
    }
    Ok(2 * old.len())
}

/// Forgets a version id once nothing is left of the version.
///
/// Nobody can commit the id again: its request was answered, and no request is applied twice.
pub(in crate::apply) fn forget_version_id(
    txn: &mut Txn<'_>,
    version: VersionId,
) -> Result<(), StoreError> {
    if feature_level::of_namespace(txn)? >= feature_level::VERSION_CLEANUP {
        VERSION_IDS.delete(txn, &version);
    }
    Ok(())
}
