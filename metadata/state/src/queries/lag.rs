//! What a site lacks of a bucket that is replicated to it, as of the last contact.

use super::transfers::{exports_of, newest_confirmed};
use super::{changes, unsent};
use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{ARRIVAL, BUCKET_USAGE, BUCKETS, CONTACTS, EXPORT_APPROVALS};
use messages::metadata::ReplicationLag;
use messages::sites::ExportApproval;

/// The lags of the buckets whose keys begin with `prefix`. A lag is 0 only if the site lacks nothing.
///
/// # Errors
/// When the store is broken.
pub fn lags(rows: &impl Rows, prefix: &[u8]) -> Result<Vec<ReplicationLag>, StoreError> {
    let mut lags = Vec::new();
    for approval in EXPORT_APPROVALS.scan(rows, prefix) {
        let approval = approval?.1;
        let bucket = BUCKETS.get(rows, &approval.scope.bucket)?;
        // A mirror's changes come from its source, which may be this very site.
        if approval.scope.version.is_none() && bucket.is_some_and(|row| !row.is_mirror) {
            lags.push(lag(rows, approval)?);
        }
    }
    Ok(lags)
}

fn lag(rows: &impl Rows, approval: ExportApproval) -> Result<ReplicationLag, StoreError> {
    let (bucket, site) = (approval.scope.bucket, approval.scope.site);
    let (ledger, contact) = (
        exports_of(rows, bucket)?,
        CONTACTS.get(rows, &(bucket, site.clone()))?,
    );
    let confirmed = newest_confirmed(&ledger, &site);
    let shown = contact.map_or(confirmed.and_then(|row| row.revision), |it| it.revision);
    let is_lost = shown.is_none() && confirmed.is_some();
    let (mut first_ms, mut bytes, mut lacks_more) = (None, 0_u64, false);
    if let Some(revision) = shown {
        first_ms = changes::first_after(rows, bucket, revision)?;
        let mut arrivals = changes::after(rows, bucket, ARRIVAL, revision);
        for row in arrivals.by_ref().take(ReplicationLag::MAX_COUNTED) {
            bytes = bytes.saturating_add(row?.bytes);
        }
        lacks_more = arrivals.next().transpose()?.is_some();
        for row in confirmed
            .into_iter()
            .flat_map(|it| unsent::left_by(rows, it))
        {
            let (row, _) = row?;
            first_ms = first_ms.into_iter().chain([row.at_ms]).min();
            bytes = bytes.saturating_add(row.bytes);
        }
    } else {
        let lost_ms = contact.filter(|_| is_lost).map(|it| it.since_ms);
        first_ms = first_ms.or(lost_ms).or(Some(approval.since_ms));
        bytes += BUCKET_USAGE
            .get(rows, &bucket)?
            .map_or(0, |it| it.used.bytes);
    }
    let now_ms = cluster_time_ms(rows)?;
    let age = |ms: u64| now_ms.saturating_sub(ms) / 1000;
    Ok(ReplicationLag {
        bucket,
        site,
        seconds: first_ms.map_or(0, |ms| age(ms).max(1)),
        bytes,
        lacks_more,
        contact_seconds: contact.map(|it| age(it.at_ms)),
        is_lost,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;
    use crate::tables::{CHANGES, ChangeRow, ContactRow};
    use messages::sites::ExportScope;
    use types::{BucketId, Label};

    /// A backlog that is too long to count is not shown as a short one.
    #[test]
    fn a_lag_says_when_it_has_stopped_counting() {
        let folder = tempfile::tempdir().unwrap();
        let (store, _) = Store::open(folder.path()).unwrap();
        let (mut txn, bucket, site) = (store.begin(), BucketId::new(1), "north".to_owned());
        let counted = ReplicationLag::MAX_COUNTED as u64;
        let change = ChangeRow {
            key: "key".to_owned().try_into().unwrap(),
            at_ms: 0,
            bytes: 1,
        };
        for revision in 1..=counted + 1 {
            CHANGES.put(&mut txn, &(bucket, ARRIVAL, revision), &change);
        }
        let approval = ExportApproval {
            scope: ExportScope {
                bucket,
                site: site.clone(),
                label: Label::default(),
                version: None,
            },
            operators: [1, 2],
            since_ms: 0,
        };
        for (shown, lacks_more) in [(0, true), (1, false)] {
            let contact = ContactRow {
                at_ms: 0,
                revision: Some(shown),
                since_ms: 0,
            };
            CONTACTS.put(&mut txn, &(bucket, site.clone()), &contact);
            let lag = lag(&txn, approval.clone()).unwrap();
            assert_eq!((lag.bytes, lag.lacks_more), (counted, lacks_more));
        }
    }
}
