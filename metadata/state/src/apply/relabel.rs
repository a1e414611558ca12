//! Gives a bucket another label, and a new key with it.
//!
//! ```text
//! the new label dominates the old one    fewer people may read the bucket: one operator
//! anything else                          others may read it: two operators, with a reason
//! ```
//!
//! This changes rows of both halves, since access must never depend on a label that nobody has approved.
//!
//! Commits under earlier versions of the bucket's key are refused from now on, because whoever wrote at the old label may
//! not write any more. Multipart uploads end for the same reason. What is stored is sealed again in the background, as
//! when a key is replaced. Until then, the row says which label a version of the key belongs to.

use super::namespace::uploads;
use super::{ApplyResult, cluster, level_checks};
use crate::command::RelabelBucket;
use crate::feature_level;
use crate::queries::time::cluster_time_ms;
use crate::reply::{MAX_EARLIER_LABELS, Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BUCKET_NAMES, BUCKETS, BucketRow, DATASETS, EarlierLabel, NAMED_REVISIONS, TableKey,
};
use messages::approvals::ApprovalSubject;
use messages::labels::{MAX_REASON, Relabel};
use types::BucketName;
use types::id::BucketId;

/// Idempotent: a bucket that has the label already keeps it.
pub(super) fn apply(txn: &mut Txn<'_>, command: &RelabelBucket) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::RELABELLING)?;
    level_checks::require_namespace_level(txn, feature_level::RELABELLING)?;
    let Relabel {
        bucket,
        from,
        to,
        reason,
    } = &command.change;
    let row = BUCKETS.get(txn, bucket)?.ok_or(Refusal::NoSuchBucket)?;
    if row.bucket.label == *to {
        return Ok(Reply::Done);
    }
    if row.bucket.label != *from {
        return Err(Refusal::LabelChanged.into());
    }
    if row.earlier_labels.len() >= MAX_EARLIER_LABELS {
        return Err(Refusal::TooManyLabels.into());
    }
    if command.kek_version <= row.kek_version {
        return Err(Refusal::KekRetired.into());
    }
    let names = names_of(txn, &row)?;
    for (name, _) in &names {
        if BUCKET_NAMES.contains(txn, &(name.clone(), to.digest()))? {
            let owner = row.bucket.owner;
            return Err(Refusal::BucketExists { owner }.into());
        }
    }
    if !to.dominates(from) {
        if !cluster::approvals::is_reason(reason, MAX_REASON) {
            return Err(Refusal::BadReason.into());
        }
        let (bucket, label) = (*bucket, to.clone());
        let subject = ApprovalSubject::Relabel { bucket, label };
        let decided = cluster::approvals::decide(txn, command.by, &subject, reason)?;
        if let Some(waits) = decided {
            return Ok(waits);
        }
    }
    for (name, id) in names {
        BUCKET_NAMES.delete(txn, &(name.clone(), from.digest()));
        BUCKET_NAMES.put(txn, &(name, to.digest()), &id);
    }
    relabel(txn, row, command)?;
    Ok(Reply::Done)
}

fn relabel(
    txn: &mut Txn<'_>,
    mut row: BucketRow,
    command: &RelabelBucket,
) -> Result<(), StoreError> {
    row.earlier_labels.push(EarlierLabel {
        last_kek: row.kek_version,
        digest: row.bucket.label.digest(),
    });
    row.bucket.label = command.change.to.clone();
    row.kek_version = command.kek_version;
    row.live_keks = vec![command.kek_version];
    row.rotated_ms = cluster_time_ms(txn)?;
    BUCKETS.put(txn, &row.bucket.id, &row);
    uploads::fence_uploads(txn, row.bucket.id)
}

/// The names of the bucket and of its data set versions, which have its label.
fn names_of(rows: &impl Rows, row: &BucketRow) -> Result<Vec<(BucketName, BucketId)>, StoreError> {
    let mut names = vec![(row.bucket.name.clone(), row.bucket.id)];
    for named in NAMED_REVISIONS.scan(rows, &row.bucket.id.bytes()) {
        let id = named?.1.dataset;
        let dataset = DATASETS.get(rows, &id)?.ok_or(StoreError::Damaged)?;
        names.push((dataset.name, id));
    }
    Ok(names)
}
