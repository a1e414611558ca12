//! Records which version was copied into which, by reference or by value, so that a destruction can name the copies.

use crate::apply::namespace::erasure::queue;
use crate::apply::{ApplyError, ApplyResult, level_checks};
use crate::command::CopiedVersion;
use crate::feature_level;
use crate::queries::copies::dead_records;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{BUCKETS, BucketRow, COPIES, CopyRow, HashedObject};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// What the source's bytes are in the copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::apply::namespace) enum Share {
    All,
    Part,
}

/// Refuses a copy whose bytes were read before their erasure, or before their label was raised above that of `to`.
pub(in crate::apply::namespace) fn check_source(
    rows: &impl Rows,
    source: Option<&CopiedVersion>,
    to: &BucketRow,
) -> Result<(), ApplyError> {
    queue::check_source(rows, source)?;
    if let Some(source) = source
        && feature_level::of_namespace(rows)? >= feature_level::COPY_LABELS
        && let Some(from) = BUCKETS.get(rows, &source.bucket)?
        && !from.earlier_labels.is_empty()
        && !to.bucket.label.dominates(&from.bucket.label)
    {
        return Err(Refusal::SourceChanged.into());
    }
    Ok(())
}

/// Records that a version or an upload has got bytes of `source` at the revision `born`. Changes at most two rows.
pub(in crate::apply::namespace) fn record(
    txn: &mut Txn<'_>,
    source: Option<&CopiedVersion>,
    (bucket, key, version): (BucketId, &ObjectKey, VersionId),
    born: u64,
    share: Share,
) -> Result<(), StoreError> {
    if let Some(source) = source
        && feature_level::of_namespace(txn)? >= feature_level::COPY_RECORDS
    {
        let from = HashedObject::new(source.bucket, &source.key);
        let to = HashedObject::new(bucket, key);
        let is_whole = share == Share::All
            && feature_level::of_namespace(txn)? >= feature_level::EXACT_ERASURES;
        COPIES.put(
            txn,
            &(from, source.version, version),
            &CopyRow { to, born, is_whole },
        );
        queue::note_copy(txn, (from, source.version), (bucket, key, version))?;
    }
    Ok(())
}

pub(in crate::apply::namespace) fn forget(txn: &mut Txn<'_>, from: &[u8]) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::COPY_RECORDS)?;
    for key in dead_records(txn, from)?.keys {
        COPIES.delete(txn, &key);
    }
    Ok(Reply::Done)
}
