//! Keeps closed what was closed for a bucket after the backup.
//!
//! ```text
//! the list knows the change     labels, settings and locks are as they were last
//! it only knows that there was  the bucket is open to its owner alone, until somebody releases it
//! ```
//!
//! Nothing is deleted here: a bucket or a data set version that was deleted comes back, closed.
//!
//! Changed lifecycle rules are removed: the old rules would delete data, and the new rules may be the reason for the
//! restore.

use super::bucket_labels::{self, LastLabel};
use super::bucket_report::{BucketChange, ClosedBecause, RestoredBucket};
use super::bucket_sealer::BucketSealer;
use super::noted_buckets::{NotedBucket, NotedBuckets, SettingDocuments};
use super::object_locks;
use crate::restore::bucket_in_restore::{BucketInRestore, remove_setting};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    BUCKET_CHANGES, BUCKET_SETTINGS, BUCKETS, BucketRow, KEKS, LIFECYCLES, NAMED_REVISIONS,
    REVISION, TableKey,
};
use messages::metadata::{BucketSetting, StoredSetting};
use std::collections::BTreeSet;

/// The part of a list that is about buckets.
#[derive(Clone, Copy)]
pub(super) struct BucketNotes<'a> {
    pub(super) buckets: &'a NotedBuckets,
    pub(super) documents: &'a SettingDocuments,
}

/// Changes a backup's buckets by the lists from after it, the newest first. Older ones matter if another backup was
/// restored in between, which lacked a bucket.
pub(super) fn restore_buckets(
    txn: &mut Txn<'_>,
    lists: &[BucketNotes<'_>],
    sealer: &dyn BucketSealer,
) -> Result<Vec<RestoredBucket>, StoreError> {
    let backed_up = REVISION.get(txn, &())?.unwrap_or(0);
    let mut buckets = all_buckets(txn)?;
    let mut labels = Vec::new();
    for bucket in &mut buckets {
        let id = bucket.report.id;
        let is_deleted =
            (lists.first()).is_some_and(|list| !list.buckets.present.contains_key(&id));
        if is_deleted {
            bucket.report.closed.insert(ClosedBecause::Deleted);
        }
        let label = lists.iter().find_map(|BucketNotes { buckets, .. }| {
            let present = buckets.present.get(&id).map(|noted| &noted.label);
            present.or(buckets.deleted.get(&id))
        });
        labels.push(LastLabel { label, is_deleted });
        for list in lists {
            if let Some(noted) = list.buckets.present.get(&id) {
                restore_settings(txn, bucket, noted, list.documents, sealer)?;
                object_locks::restore_bucket_lock(txn, bucket, noted.lock)?;
                close_if_changed(txn, bucket, noted, backed_up)?;
                break;
            }
        }
    }
    bucket_labels::restore_labels(txn, &mut buckets, &labels, sealer)?;
    let locks: Vec<_> = lists.iter().map(|list| &list.buckets.locks).collect();
    object_locks::restore_version_locks(txn, &mut buckets, &locks, backed_up)?;
    Ok(write(txn, buckets))
}

/// Leaves each bucket as it is in the backup, or closes all of them for a reason.
pub(super) fn keep_buckets(
    txn: &mut Txn<'_>,
    close: Option<ClosedBecause>,
) -> Result<Vec<RestoredBucket>, StoreError> {
    let mut buckets = all_buckets(txn)?;
    for bucket in &mut buckets {
        bucket.report.closed.extend(close);
    }
    Ok(write(txn, buckets))
}

fn all_buckets(txn: &Txn<'_>) -> Result<Vec<BucketInRestore>, StoreError> {
    let begin = |(id, row): (_, BucketRow)| {
        let mut report = RestoredBucket::unchanged(id, row.bucket.name.clone());
        if row.bucket.owner_only {
            report.closed.insert(ClosedBecause::NotReleased);
        }
        BucketInRestore { row, report }
    };
    BUCKETS
        .entries(txn, &[])
        .map(|row| row.map(begin))
        .collect()
}

/// Writes the buckets that have changed, and returns their reports.
fn write(txn: &mut Txn<'_>, buckets: Vec<BucketInRestore>) -> Vec<RestoredBucket> {
    let mut reports = Vec::new();
    for BucketInRestore { mut row, report } in buckets {
        if !report.closed.is_empty() || !report.changes.is_empty() {
            row.bucket.owner_only = !report.closed.is_empty();
            BUCKETS.put(txn, &report.id, &row);
            reports.push(report);
        }
    }
    reports
}

/// Replaces the settings that have changed. The backup's document never stays, even if the later one is unknown.
fn restore_settings(
    txn: &mut Txn<'_>,
    BucketInRestore { row, report }: &mut BucketInRestore,
    noted: &NotedBucket,
    documents: &SettingDocuments,
    sealer: &dyn BucketSealer,
) -> Result<(), StoreError> {
    let both = row.bucket.settings.iter().chain(&noted.settings);
    let kinds: BTreeSet<_> = both.map(|setting| setting.kind).collect();
    for kind in kinds {
        let last = noted.settings.iter().find(|setting| setting.kind == kind);
        let last = last.map(|setting| setting.revision);
        if last == row.bucket.setting(kind) {
            continue;
        }
        remove_setting(txn, &mut row.bucket, kind);
        if kind == BucketSetting::Lifecycle {
            LIFECYCLES.delete(txn, &report.id);
            report.changes.insert(BucketChange::LifecycleRemoved);
            continue;
        }
        report.changes.insert(BucketChange::Settings);
        let Some(revision) = last else { continue };
        let key = (report.id, row.kek_version);
        let known = KEKS.get(txn, &key)?.zip(documents.get(&revision));
        let sealed = known
            .and_then(|(kek, document)| sealer.seal_setting(key, &kek.wrapped, kind, &document.0));
        let Some(sealed) = sealed else {
            report.closed.insert(ClosedBecause::SettingLost);
            continue;
        };
        BUCKET_SETTINGS.put(txn, &(report.id, kind.number()), &sealed);
        row.bucket.settings.push(StoredSetting { kind, revision });
        row.bucket.settings.sort_by_key(|setting| setting.kind);
    }
    Ok(())
}

/// Closes a bucket for each change after revision `backed_up` that cannot be repeated.
fn close_if_changed(
    txn: &mut Txn<'_>,
    bucket: &mut BucketInRestore,
    noted: &NotedBucket,
    backed_up: u64,
) -> Result<(), StoreError> {
    let (id, marks) = (bucket.report.id, noted.marks);
    let mut lacks_dataset = false;
    for named in NAMED_REVISIONS.scan(txn, &id.bytes()) {
        lacks_dataset |= !noted.datasets.contains(&named?.1.dataset);
    }
    let reasons = [
        (noted.owner_only, ClosedBecause::NotReleased),
        (lacks_dataset, ClosedBecause::DatasetDeleted),
        (marks.object_access > backed_up, ClosedBecause::ObjectAccess),
        (
            marks.removed_before_sharing > backed_up,
            ClosedBecause::SharedAfterRemoval,
        ),
        (marks.forgotten_lock > backed_up, ClosedBecause::LocksLost),
        (marks.erasure > backed_up, ClosedBecause::ErasureLost),
    ];
    let reasons = reasons.into_iter().filter(|(applies, _)| *applies);
    bucket.report.closed.extend(reasons.map(|(_, why)| why));
    // The same backup may be restored again, by the lists of the restored cluster.
    let mut changes = BUCKET_CHANGES.get(txn, &id)?.unwrap_or_default();
    if changes.marks != changes.marks.latest(marks) {
        changes.marks = changes.marks.latest(marks);
        BUCKET_CHANGES.put(txn, &id, &changes);
    }
    Ok(())
}
