//! The leader removes what transfers leave behind.

use super::erasures::buckets_with_requests;
use crate::server::MetadataServer;
use metadata_state::command::TransferCommand;
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::transfers::{live_dataset, unneeded_versions};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{AUTOMATIC, BUCKETS, EXPORTS, ExportRow, SITE_SECRETS, SiteSecret};
use std::collections::BTreeSet;
use types::wire::metadata::MetadataError;

impl MetadataServer {
    pub(crate) async fn transfers_round(&self) -> Result<(), MetadataError> {
        for command in self.read(due_commands).await? {
            self.propose_transfer(command).await?;
        }
        Ok(())
    }
}

fn due_commands(store: &Store) -> Result<Vec<TransferCommand>, StoreError> {
    let mut due = Vec::new();
    let buckets = AUTOMATIC.entries(store, &[]).map(|row| Ok(row?.0.0));
    for bucket in buckets.collect::<Result<BTreeSet<_>, StoreError>>()? {
        if !removals_are_held(store)? && !unneeded_versions(store, bucket)?.is_empty() {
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
    for bucket in buckets_with_requests(store)? {
        obsolete.extend((!BUCKETS.contains(store, &bucket)?).then(|| SiteSecret::erasures(bucket)));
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
