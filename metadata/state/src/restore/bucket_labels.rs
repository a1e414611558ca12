//! Gives restored buckets a label that covers both the one in the backup and the one that they had last.
//!
//! A label is never lowered here. The backup may have objects that were deleted before two operators lowered it.

use super::bucket_report::{BucketChange, ClosedBecause};
use super::bucket_sealer::BucketSealer;
use crate::apply::{fence_uploads, note_raise};
use crate::queries::copy_labels::covering_label;
use crate::queries::time::cluster_time_ms;
use crate::restore::bucket_in_restore::{BucketInRestore, remove_setting};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    BUCKET_NAMES, BucketRow, DATASETS, DatasetRow, EarlierLabel, KEKS, KekRow, NAMED_REVISIONS,
    TableKey,
};
use messages::metadata::BucketSetting;
use types::id::BucketId;
use types::{BucketName, Label};

/// What the lists say about one bucket.
pub(super) struct LastLabel<'a> {
    /// `None`: no list knows it.
    pub(super) label: Option<&'a Label>,
    pub(super) is_deleted: bool,
}

/// Relabels each bucket by the entry at its position in `last`.
pub(super) fn restore_labels(
    txn: &mut Txn<'_>,
    buckets: &mut [BucketInRestore],
    last: &[LastLabel<'_>],
    sealer: &dyn BucketSealer,
) -> Result<(), StoreError> {
    let mut nameless = Vec::new();
    for (bucket, last) in buckets.iter_mut().zip(last) {
        let own = bucket.row.bucket.label.clone();
        let wanted = last.label.unwrap_or(&own);
        let label = covering_label(&own, wanted).unwrap_or_else(|| {
            bucket.report.closed.insert(ClosedBecause::NoCommonLabel);
            wanted.clone()
        });
        if label != *wanted {
            bucket.report.changes.insert(BucketChange::LabelNotLowered);
        }
        if label == own && !last.is_deleted {
            continue;
        }
        BUCKET_NAMES.delete(txn, &(bucket.row.bucket.name.clone(), own.digest()));
        for (_, dataset) in datasets_of(txn, bucket.report.id)? {
            BUCKET_NAMES.delete(txn, &(dataset.name, own.digest()));
        }
        if label != own {
            // The backup may have copies that were deleted before the raise.
            let owner = Some(bucket.row.bucket.owner.clone());
            note_raise(txn, bucket.report.id, (&own, &label), owner)?;
            relabel(txn, &mut bucket.row, label, sealer)?;
            bucket.report.changes.insert(BucketChange::LabelRaised);
        }
        nameless.push((last.is_deleted, bucket));
    }
    // A bucket may have moved to the name and label of one that was deleted. The deleted one gives way.
    nameless.sort_by_key(|(is_deleted, _)| *is_deleted);
    for (_, bucket) in nameless {
        take_names(txn, bucket)?;
    }
    Ok(())
}

/// As the command does it: a new label comes with a new key and ends all uploads. The leader seals the rows again.
fn relabel(
    txn: &mut Txn<'_>,
    row: &mut BucketRow,
    label: Label,
    sealer: &dyn BucketSealer,
) -> Result<(), StoreError> {
    let id = row.bucket.id;
    let last = KEKS.entries(txn, &id.bytes()).last().transpose()?;
    let last = last.map_or(0, |((_, version), _)| version);
    let version = last.max(row.kek_version) + 1;
    let wrapped = sealer.fresh_kek(id, version);
    KEKS.put(txn, &(id, version), &KekRow { wrapped });
    row.earlier_labels.push(EarlierLabel {
        last_kek: row.kek_version,
        digest: row.bucket.label.digest(),
    });
    row.bucket.label = label;
    row.kek_version = version;
    row.live_keks = vec![version];
    row.rotated_ms = cluster_time_ms(txn)?;
    fence_uploads(txn, id)
}

/// Enters the names of a bucket and of its data set versions at its label. If one is taken, all get other names.
fn take_names(txn: &mut Txn<'_>, bucket: &mut BucketInRestore) -> Result<(), StoreError> {
    let (id, digest) = (bucket.report.id, bucket.row.bucket.label.digest());
    let mut datasets = datasets_of(txn, id)?;
    let mut name = bucket.row.bucket.name.clone();
    for attempt in 1_u64.. {
        let mut is_taken = BUCKET_NAMES.contains(txn, &(name.clone(), digest))?;
        for (_, dataset) in &datasets {
            is_taken |= BUCKET_NAMES.contains(txn, &(dataset.name.clone(), digest))?;
        }
        if !is_taken {
            break;
        }
        name = BucketName::try_from(format!("restored-{}-{attempt}", id.get()))
            .map_err(|_| StoreError::Damaged)?;
        for (_, dataset) in &mut datasets {
            // Below feature level 8, it followed from the name.
            dataset.identity = Some(dataset.shown_identity());
            let number = dataset.name.version_number();
            let renamed = number.and_then(|number| name.of_version(number));
            dataset.name = renamed.ok_or(StoreError::Damaged)?;
        }
    }
    BUCKET_NAMES.put(txn, &(name.clone(), digest), &id);
    for (id, dataset) in datasets {
        DATASETS.put(txn, &id, &dataset);
        BUCKET_NAMES.put(txn, &(dataset.name, digest), &id);
    }
    if name != bucket.row.bucket.name {
        remove_setting(txn, &mut bucket.row.bucket, BucketSetting::Policy);
        bucket.report.closed.insert(ClosedBecause::Renamed);
        bucket.report.renamed_from = Some(std::mem::replace(&mut bucket.report.name, name.clone()));
        bucket.row.bucket.name = name;
    }
    Ok(())
}

fn datasets_of(txn: &Txn<'_>, bucket: BucketId) -> Result<Vec<(BucketId, DatasetRow)>, StoreError> {
    let mut datasets = Vec::new();
    for named in NAMED_REVISIONS.scan(txn, &bucket.bytes()) {
        let id = named?.1.dataset;
        datasets.push((id, DATASETS.get(txn, &id)?.ok_or(StoreError::Damaged)?));
    }
    Ok(datasets)
}
