//! What operators see of recoding: bytes, rate and time left, what it waits for, and what is kept for backups.

use super::{Recoder, rows_from};
use messages::healing::Progress;
use messages::metadata::{MetadataError, WallTime};
use messages::recoding::{
    FailedBlob, MAX_LISTED, Recoding, RecodingStatus, RecodingSummary, RecodingWait,
};
use metadata_state::queries::datasets::shown_bucket;
use metadata_state::queries::recoding::totals;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{RECODE_FAILURES, RECODINGS, REPAIR_PACE, RecodingRow};
use std::cmp::Reverse;
use types::id::BucketId;
use types::size::ByteCount;

impl Recoder {
    /// The recoding of a bucket or a data set version. `None` if it has had none lately.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn recoding_of(&self, id: BucketId) -> Result<Option<Recoding>, MetadataError> {
        self.core
            .read(move |store| match RECODINGS.get(store, &id)? {
                Some(row) => shown(store, id, &row),
                None => Ok(None),
            })
            .await
    }

    /// All recodings, and the first failures.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn recoding_status(&self) -> Result<RecodingStatus, MetadataError> {
        let summary = self.recoding_summary().await?.unwrap_or_default();
        self.core
            .read(move |store| {
                let mut status = RecodingStatus {
                    summary,
                    ..RecodingStatus::default()
                };
                for row in RECODINGS.entries(store, &[]) {
                    let (id, row) = row?;
                    status.recodings.extend(shown(store, id, &row)?);
                }
                for row in rows_from(&RECODE_FAILURES, store, 0).take(MAX_LISTED) {
                    let (blob, row) = row?;
                    status
                        .failures
                        .extend(row.failure.map(|failure| FailedBlob {
                            blob,
                            bucket: row.bucket,
                            failure,
                        }));
                }
                Ok(status)
            })
            .await
    }

    /// `None` if there is nothing to say.
    pub(crate) async fn recoding_summary(&self) -> Result<Option<RecodingSummary>, MetadataError> {
        let read = |store: &Store| {
            let sums = totals(store)?;
            let mut left = sums.queued.blobs + sums.versions.blobs;
            let mut bytes = (sums.queued.bytes.get()).saturating_add(sums.versions.bytes.get());
            for row in RECODINGS.scan(store, &[]) {
                let (_, row) = row?;
                left += u64::from(row.is_walking());
                bytes = bytes.saturating_add(row.unseen.get());
            }
            let pace = REPAIR_PACE.get(store, &())?.unwrap_or_default();
            Ok((sums, left, ByteCount::new(bytes), pace.paused))
        };
        let (sums, left, bytes, is_paused) = self.core.read(read).await?;
        let dispatcher = self.dispatcher.lock();
        let waits = match is_paused {
            true => Some(RecodingWait::Paused),
            false => dispatcher.wait(),
        };
        let rate = waits.as_ref().map_or_else(|| dispatcher.rate(), |_| 0);
        let mut summary = RecodingSummary {
            progress: Progress::new(left, bytes, rate),
            waits: waits.filter(|_| left > 0),
            failed: sums.failed,
            retired: sums.retired,
            ..RecodingSummary::default()
        };
        if sums.retired.blobs > 0 {
            let retention = self.retention.lock().clone();
            (summary.kept_for, summary.backups_unknown) = (retention.kept_for, retention.unknown);
            let for_ever = WallTime(u64::MAX);
            let kept_for = &mut summary.kept_for;
            kept_for.sort_by_key(|backup| Reverse(backup.expires.unwrap_or(for_ever)));
            kept_for.truncate(MAX_LISTED);
        }
        Ok((summary != RecodingSummary::default()).then_some(summary))
    }
}

/// `None` if the bucket is gone.
fn shown(store: &Store, id: BucketId, row: &RecodingRow) -> Result<Option<Recoding>, StoreError> {
    Ok(shown_bucket(store, id)?.map(|bucket| Recoding {
        bucket: id,
        name: bucket.name,
        goal: row.goal,
        began: row.began,
        has_ended: row.has_ended(),
        bytes_left: row.bytes_left(),
        done: row.done,
        failed: row.failed,
    }))
}
