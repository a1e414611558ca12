//! What may leave for a site, what has left, and what a mirror needs.

use crate::feature_level;
use crate::queries::datasets::storing_bucket;
use crate::reply::{Refusal, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::TableKey;
use crate::tables::{
    BUCKET_NAMES, BUCKET_USAGE, BUCKETS, BucketRow, DATASETS, DROPPED_DATASETS, DatasetRow,
    EXPORT_APPROVALS, EXPORTS, ExportRow, MIRRORS, MirrorRow, NAMED_REVISIONS, RECEIVED, SITES,
};
use messages::metadata::{AUTOMATIC_VERSIONS, Bucket, MirrorStage, Protection};
use messages::sites::{ExportApproval, Site};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use types::id::BucketId;
use types::{ClusterId, Label};

/// Numbers after a restore begin at a multiple of this, so the receiver takes none for a repeated one.
pub const NUMBERS_PER_INCARNATION: u64 = 1_000_000_000;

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

/// The highest number that a ledger has had from each time between two restores, in rising order.
pub fn ledger_ends(ledger: &[ExportRow]) -> Vec<u64> {
    let mut ends = BTreeMap::new();
    for row in ledger {
        for &number in row.earlier_ends.iter().chain([&row.record.number]) {
            let end = ends.entry(number / NUMBERS_PER_INCARNATION);
            let end = end.or_insert(number);
            *end = number.max(*end);
        }
    }
    ends.into_values().collect()
}

/// The buckets of another cluster that this bucket has mirrored, each with the last transfer that has arrived.
///
/// # Errors
/// When the store is broken.
pub fn received_by(
    rows: &impl Rows,
    bucket: BucketId,
    from: ClusterId,
) -> Result<Vec<(BucketId, u64)>, StoreError> {
    let mut received = Vec::new();
    for row in RECEIVED.entries(rows, &from.to_string().bytes()) {
        let ((_, source), last) = row?;
        if last.mirror == bucket {
            received.push((source, last.number));
        }
    }
    Ok(received)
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
    newest_versions(rows, bucket).collect()
}

/// As [`versions_of_bucket`], for a caller that stops early.
pub fn newest_versions(
    rows: &impl Rows,
    bucket: BucketId,
) -> impl Iterator<Item = Result<(BucketId, DatasetRow), StoreError>> {
    let with_row = move |id| Ok((id, DATASETS.get(rows, &id)?.ok_or(StoreError::Damaged)?));
    let named = NAMED_REVISIONS.scan(rows, &bucket.bytes());
    named.map(move |named| with_row(named?.1.dataset))
}

/// # Errors
/// When the store is broken.
pub fn version_with_number(
    rows: &impl Rows,
    bucket: BucketId,
    number: u32,
) -> Result<Option<(BucketId, DatasetRow)>, StoreError> {
    let key = BUCKETS
        .get(rows, &bucket)?
        .and_then(|BucketRow { bucket, .. }| {
            Some((bucket.name.of_version(number)?, bucket.label.digest()))
        });
    let id = key.map(|key| BUCKET_NAMES.get(rows, &key)).transpose()?;
    let Some(id) = id.flatten() else {
        return Ok(None);
    };
    Ok(live_dataset(rows, bucket, id)?.map(|row| (id, row)))
}

/// The numbers of a bucket's versions from [`AUTOMATIC_VERSIONS`] on, the newest first.
fn automatic_numbers(rows: &impl Rows, bucket: BucketId) -> Result<Vec<u32>, StoreError> {
    let source = BUCKETS.get(rows, &bucket)?;
    let Some(first) = source.and_then(|row| row.bucket.name.of_version(AUTOMATIC_VERSIONS)) else {
        return Ok(Vec::new());
    };
    // All these numbers have ten digits, of which the first is the same. Keys of shorter names are skipped unread.
    let (name, key_length) = (
        first.as_str().as_bytes(),
        (first.clone(), [0_u8; 32]).bytes().len(),
    );
    let mut found = Vec::new();
    for row in BUCKET_NAMES.scan(rows, &name[..name.len() - 9]) {
        let (key, id) = row?;
        if key.len() == key_length
            && let Some(row) = live_dataset(rows, bucket, id)?
        {
            found.extend(
                row.name
                    .version_number()
                    .map(|it| (Reverse(row.revision), it)),
            );
        }
    }
    found.sort_unstable();
    Ok(found.into_iter().map(|(_, number)| number).collect())
}

/// # Errors
/// When the store is broken.
pub fn next_automatic_number(rows: &impl Rows, bucket: BucketId) -> Result<u32, StoreError> {
    let taken = automatic_numbers(rows, bucket)?;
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

pub(super) fn needs_version(mirror: &MirrorRow, dataset: BucketId) -> bool {
    [
        mirror.shown,
        mirror.work.as_ref().and_then(|work| work.base),
    ]
    .contains(&Some(dataset))
}

/// Whether a mirror's objects are being set back to those of a version.
pub(crate) fn is_settling(rows: &impl Rows, bucket: BucketId) -> Result<bool, StoreError> {
    let work = MIRRORS.get(rows, &bucket)?.and_then(|mirror| mirror.work);
    Ok(
        feature_level::of_namespace(rows)? >= feature_level::GUARDED_MIRRORS
            && work.is_some_and(|work| matches!(work.stage, MirrorStage::Settling { .. })),
    )
}

/// Of a bucket's ledger: the transfer with the newest whole version that a site has confirmed.
pub fn newest_confirmed<'l>(ledger: &'l [ExportRow], site: &str) -> Option<&'l ExportRow> {
    let is_confirmed = |row: &&ExportRow| {
        row.record.site == site && row.record.confirmed.is_some() && row.revision.is_some()
    };
    ledger
        .iter()
        .filter(is_confirmed)
        .max_by_key(|row| row.revision)
}

/// Whether the next transfer of a replication is the difference from this version.
pub(crate) fn is_base_of_replication(
    rows: &impl Rows,
    dataset: &DatasetRow,
) -> Result<bool, StoreError> {
    let ledger = exports_of(rows, dataset.source)?;
    let bases = replication_bases(rows, dataset.source, &ledger)?;
    Ok(dataset.identity.is_some() && bases.contains(&dataset.revision))
}

/// The revisions from which a bucket's replications go on.
pub(super) fn replication_bases(
    rows: &impl Rows,
    bucket: BucketId,
    ledger: &[ExportRow],
) -> Result<Vec<u64>, StoreError> {
    let mut bases = Vec::new();
    for approval in EXPORT_APPROVALS.scan(rows, &bucket.bytes()) {
        let scope = approval?.1.scope;
        let base = newest_confirmed(ledger, &scope.site).filter(|_| scope.version.is_none());
        bases.extend(base.and_then(|row| row.revision));
    }
    Ok(bases)
}

/// `None`: there is no such bucket.
///
/// # Errors
/// When the store is broken.
pub fn protection(rows: &impl Rows, id: BucketId) -> Result<Option<Protection>, StoreError> {
    let used = BUCKET_USAGE.get(rows, &id)?.map(|row| row.used);
    let of = |BucketRow { bucket, .. }| {
        let mut settings: Vec<_> = bucket.settings.iter().map(|it| it.kind).collect();
        // It protects nothing, and the other site may not know its name.
        settings.retain(|kind| *kind != messages::metadata::BucketSetting::PolicyAuthor);
        settings.sort_unstable();
        Protection {
            versioning: bucket.versioning,
            lock: bucket.lock,
            settings,
            older_versions: used.map_or(0, |it| it.versions.saturating_sub(it.objects)),
        }
    };
    Ok(BUCKETS.get(rows, &id)?.map(of))
}
