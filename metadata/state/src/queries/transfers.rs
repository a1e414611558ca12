//! What may leave for a site, what a site lacks, and which of the cluster's own versions can go.

use super::changes;
use crate::queries::datasets::storing_bucket;
use crate::queries::time::cluster_time_ms;
use crate::reply::{Refusal, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::TableKey;
use crate::tables::{
    ARRIVAL, AUTOMATIC, BUCKET_USAGE, BUCKETS, BucketRow, DATASETS, DROPPED_DATASETS, DatasetRow,
    EXPORT_APPROVALS, EXPORTS, ExportRow, MIRRORS, MirrorRow, NAMED_REVISIONS, SITES,
};
use types::id::BucketId;
use types::wire::metadata::{AUTOMATIC_VERSIONS, Bucket, ReplicationLag};
use types::wire::sites::{ExportApproval, ExportScope, Site};
use types::{ClusterId, Label};

/// The most states that a mirror keeps. The other half of a bucket's versions is its owner's.
const MAX_AUTOMATIC: usize = 500;
/// The most versions that one command removes.
const MAX_PRUNED: usize = 20;

/// Why a transfer may leave.
#[derive(Debug)]
pub struct ExportPermission {
    pub site: Site,
    pub operators: Option<[u64; 2]>,
    pub bucket: Bucket,
    /// The label that the bucket must have there.
    pub label_there: Label,
}

/// Decides whether a version may leave for a site now. `None` asks for replication.
///
/// # Errors
/// When the store is broken.
pub fn permission(
    rows: &impl Rows,
    id: BucketId,
    site: &str,
    dataset: Option<BucketId>,
) -> Result<Result<ExportPermission, Refusal>, StoreError> {
    let refused = |why| Ok(Err(Refusal::Transfer(why)));
    let Some(BucketRow { bucket, .. }) = BUCKETS.get(rows, &id)? else {
        return Ok(Err(Refusal::NoSuchBucket));
    };
    let Some(site) = SITES.get(rows, &site.to_owned())? else {
        return refused(TransferRefusal::NoSuchSite);
    };
    let Some(label_there) = site.label_there(&bucket.label).cloned() else {
        return refused(TransferRefusal::LabelNotPaired);
    };
    let mut operators = None;
    for approval in EXPORT_APPROVALS.scan(rows, &(id, site.name.clone()).bytes()) {
        let ExportApproval {
            scope,
            operators: by,
            ..
        } = approval?.1;
        if scope.label == bucket.label && scope.version.is_none_or(|(id, _)| Some(id) == dataset) {
            operators = Some(by);
        }
    }
    match (operators, dataset) {
        (None, None) => refused(TransferRefusal::NotReplicated),
        (None, Some(_)) if bucket.label != Label::default() => {
            refused(TransferRefusal::NotApproved)
        }
        _ => Ok(Ok(ExportPermission {
            site,
            operators,
            bucket,
            label_there,
        })),
    }
}

/// # Errors
/// When the store is broken.
pub fn site_of(rows: &impl Rows, cluster: ClusterId) -> Result<Option<Site>, StoreError> {
    let mut sites = SITES.scan(rows, &[]).map(|row| Ok(row?.1));
    sites
        .find(|site: &Result<Site, _>| {
            site.as_ref()
                .map_or(true, |site| site.identity.cluster == cluster)
        })
        .transpose()
}

/// A bucket's part of the ledger, the oldest first.
///
/// # Errors
/// When the store is broken.
pub fn exports_of(rows: &impl Rows, bucket: BucketId) -> Result<Vec<ExportRow>, StoreError> {
    EXPORTS
        .scan(rows, &bucket.bytes())
        .map(|row| Ok(row?.1))
        .collect()
}

/// A version of this bucket that is not removed.
///
/// # Errors
/// When the store is broken.
pub fn live_dataset(
    rows: &impl Rows,
    bucket: BucketId,
    id: BucketId,
) -> Result<Option<DatasetRow>, StoreError> {
    let is_dropped = DROPPED_DATASETS.contains(rows, &id)?;
    Ok(DATASETS
        .get(rows, &id)?
        .filter(|row| row.source == bucket && !is_dropped))
}

/// The data set versions of a bucket, the newest first.
///
/// # Errors
/// When the store is broken.
pub fn versions_of_bucket(
    rows: &impl Rows,
    bucket: BucketId,
) -> Result<Vec<(BucketId, DatasetRow)>, StoreError> {
    let with_row = |id| Ok((id, DATASETS.get(rows, &id)?.ok_or(StoreError::Damaged)?));
    NAMED_REVISIONS
        .scan(rows, &bucket.bytes())
        .map(|named| with_row(named?.1.dataset))
        .collect()
}

/// # Errors
/// When the store is broken.
pub fn next_automatic_number(rows: &impl Rows, bucket: BucketId) -> Result<u32, StoreError> {
    let versions = versions_of_bucket(rows, bucket)?;
    let taken: Vec<u32> = versions
        .iter()
        .filter_map(|(_, row)| row.name.version_number())
        .collect();
    // After the newest of them, so that an owner's v4294967295 does not use all up.
    let newest = taken
        .iter()
        .copied()
        .find(|number| (AUTOMATIC_VERSIONS..u32::MAX - 10_000).contains(number));
    let mut numbers = newest.unwrap_or(AUTOMATIC_VERSIONS) + 1..;
    numbers
        .find(|number| !taken.contains(number))
        .ok_or(StoreError::Damaged)
}

/// Whether a data set version is of a mirror that shows it, or that builds a transfer on it.
///
/// # Errors
/// When the store is broken.
pub fn is_needed_by_mirror(rows: &impl Rows, dataset: BucketId) -> Result<bool, StoreError> {
    let mirror = MIRRORS.get(rows, &storing_bucket(rows, dataset)?)?;
    Ok(mirror.is_some_and(|mirror| needs_version(&mirror, dataset)))
}

fn needs_version(mirror: &MirrorRow, dataset: BucketId) -> bool {
    [
        mirror.shown,
        mirror.work.as_ref().and_then(|work| work.base),
    ]
    .contains(&Some(dataset))
}

/// The versions that the cluster has named in a bucket, and that nothing needs any more.
///
/// # Errors
/// When the store is broken.
pub fn unneeded_versions(rows: &impl Rows, bucket: BucketId) -> Result<Vec<BucketId>, StoreError> {
    let (now_ms, mirror) = (cluster_time_ms(rows)?, MIRRORS.get(rows, &bucket)?);
    let mut exported = Vec::new();
    for row in exports_of(rows, bucket)? {
        if EXPORT_APPROVALS.contains(rows, &(bucket, row.record.site, 0))? {
            exported.push(row.dataset);
        }
    }
    let (mut unneeded, mut kept) = (Vec::new(), Vec::new());
    for row in AUTOMATIC.entries(rows, &bucket.bytes()) {
        let ((_, id), row) = row?;
        if now_ms < row.held_until_ms
            || exported.contains(&id)
            || mirror
                .as_ref()
                .is_some_and(|mirror| needs_version(mirror, id))
        {
            continue;
        }
        // A state whose objects a later one has as well protects from nothing.
        match DATASETS
            .get(rows, &id)?
            .ok_or(StoreError::Damaged)?
            .own
            .objects
        {
            own if own > 0 && now_ms < row.kept_until_ms => kept.push((own, id)),
            _ => unneeded.push(id),
        }
    }
    // The state before a mass deletion goes last.
    kept.sort_unstable();
    unneeded.extend(
        kept.iter()
            .take(kept.len().saturating_sub(MAX_AUTOMATIC))
            .map(|(_, id)| *id),
    );
    unneeded.truncate(MAX_PRUNED);
    Ok(unneeded)
}

/// What each site lacks of the buckets whose keys begin with `prefix`.
///
/// # Errors
/// When the store is broken.
pub fn lags(rows: &impl Rows, prefix: &[u8]) -> Result<Vec<ReplicationLag>, StoreError> {
    let (now_ms, mut lags) = (cluster_time_ms(rows)?, Vec::new());
    for approval in EXPORT_APPROVALS.scan(rows, prefix) {
        let ExportApproval {
            scope, since_ms, ..
        } = approval?.1;
        let ExportScope {
            bucket,
            site,
            version,
            ..
        } = scope;
        // A mirror's changes come from its source, which may be this very site.
        if version.is_some() || BUCKETS.get(rows, &bucket)?.is_none_or(|row| row.is_mirror) {
            continue;
        }
        let exports = exports_of(rows, bucket)?.into_iter();
        let confirmed =
            exports.filter(|row| row.record.site == site && row.record.confirmed.is_some());
        let (first_ms, bytes) = match confirmed.filter_map(|row| row.revision).max() {
            None => (
                Some(since_ms),
                BUCKET_USAGE
                    .get(rows, &bucket)?
                    .map_or(0, |row| row.used.bytes),
            ),
            Some(revision) => {
                let arrivals = changes::after(rows, bucket, ARRIVAL, revision)
                    .take(ReplicationLag::MAX_COUNTED);
                (
                    changes::first_after(rows, bucket, revision)?,
                    arrivals
                        .map(|row| Ok(row?.bytes))
                        .sum::<Result<_, StoreError>>()?,
                )
            }
        };
        let seconds = first_ms.map_or(0, |first_ms| now_ms.saturating_sub(first_ms) / 1000);
        lags.push(ReplicationLag {
            bucket,
            site,
            seconds,
            bytes,
        });
    }
    Ok(lags)
}
