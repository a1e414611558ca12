//! The leader removes what transfers leave behind.

use super::Transfers;
use super::erasures::buckets_with;
use jobs::{Failure, Job, Outcome, Turn};
use metadata_state::command::TransferCommand;
use metadata_state::queries::past_states::{
    buckets_with_past, ended_heads, ended_states, unneeded_versions,
};
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::transfers::live_dataset;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{AUTOMATIC, BUCKETS, EXPORTS, ExportRow, SITE_SECRETS, SiteSecret};
use std::collections::BTreeSet;
use std::sync::Arc;
use types::id::BucketId;

#[derive(Default)]
pub(super) struct TransferUpkeep;

impl Job<Transfers> for TransferUpkeep {
    async fn step(&mut self, transfers: &Arc<Transfers>, _: &Turn) -> Result<Outcome, Failure> {
        for command in transfers.core.read(due_commands).await? {
            transfers.propose_transfer(command).await?;
        }
        transfers.release_requests().await?;
        // Without its bucket, no carrier brings a request or its answer.
        for bucket in transfers
            .core
            .read(|store| deleted_with(store, SiteSecret::OUTGOING))
            .await?
        {
            for request in transfers.outgoing_requests(Some(bucket)).await? {
                transfers.end_request(request, None).await?;
            }
        }
        Ok(Outcome::Idle)
    }
}

fn due_commands(store: &Store) -> Result<Vec<TransferCommand>, StoreError> {
    let mut due = Vec::new();
    let buckets = AUTOMATIC.entries(store, &[]).map(|row| Ok(row?.0.0));
    let mut buckets = buckets.collect::<Result<BTreeSet<_>, StoreError>>()?;
    buckets.extend(buckets_with_past(store)?);
    for bucket in buckets {
        let has_work = !unneeded_versions(store, bucket)?.is_empty()
            || !ended_states(store, bucket)?.is_empty()
            || !ended_heads(store, bucket, 1)?.is_empty();
        if has_work && !removals_are_held(store)? {
            due.push(TransferCommand::Prune { bucket });
        }
    }
    let mut obsolete = Vec::new();
    // The key of a transfer would open its media after its version was destroyed.
    if SITE_SECRETS
        .scan(store, SiteSecret::EXPORTS.as_bytes())
        .next()
        .is_some()
    {
        for row in EXPORTS.scan(store, &[]) {
            let ExportRow {
                record, dataset, ..
            } = row?.1;
            if record.confirmed.is_none() && live_dataset(store, record.bucket, dataset)?.is_none()
            {
                obsolete.push(SiteSecret::export(record.id));
            }
        }
    }
    obsolete.extend(
        deleted_with(store, SiteSecret::ERASURES)?
            .into_iter()
            .map(SiteSecret::erasures),
    );
    for bucket in deleted_with(store, SiteSecret::INCOMING)? {
        let group = SiteSecret::group(SiteSecret::INCOMING, bucket.get());
        for row in SITE_SECRETS.entries(store, group.as_bytes()) {
            obsolete.push(row?.0);
        }
    }
    for name in obsolete {
        if let was @ Some(_) = SITE_SECRETS.get(store, &name)? {
            due.push(TransferCommand::SetSecret {
                name,
                was,
                now: None,
            });
        }
    }
    Ok(due)
}

/// The deleted buckets that have rows of one kind in table `site secrets`.
fn deleted_with(store: &Store, kind: &str) -> Result<Vec<BucketId>, StoreError> {
    let mut deleted = Vec::new();
    for bucket in buckets_with(store, kind)? {
        if !BUCKETS.contains(store, &bucket)? {
            deleted.push(bucket);
        }
    }
    Ok(deleted)
}
