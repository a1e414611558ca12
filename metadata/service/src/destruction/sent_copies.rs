//! Once the records of a destruction are erased here, finds their copies that have left for other sites from other buckets.

use super::Destructions;
use super::copy_keys::CopyKeys;
use crate::side_by_side::side_by_side;
use crate::transfers::sent_copies::UnseenCopy;
use messages::destruction::DestructionTarget;
use messages::metadata::{MetadataError, WallTime};
use messages::takedown::PAGE_ENTRIES;
use metadata_state::queries::copies::is_alive;
use metadata_state::queries::erasure::targets::targets_from;
use metadata_state::queries::ring_seals::open_destruction;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{ERASURE_OUTCOMES, EXPORTS, HashedObject};
use tokio::time::Instant;

/// The erased records from a place on that other buckets have had, and the place at which to go on.
type Page = (Vec<CopiedRecord>, Option<u32>);

struct CopiedRecord {
    at: (u64, u32),
    approved: WallTime,
    /// It names one version.
    record: DestructionTarget,
}

impl Destructions {
    /// Goes on at the place `next` for a while. Returns whether all erased records are done.
    pub(super) async fn ask_for_sent_copies(
        &self,
        next: &mut u32,
        keys: &CopyKeys,
        deadline: Instant,
    ) -> Result<bool, MetadataError> {
        loop {
            let first = *next;
            let (records, after) = self.core.read(move |store| page(store, first)).await?;
            let Some(after) = after else {
                return Ok(true);
            };
            side_by_side(&records, |it| self.ask_for_copies_of(it, keys)).await?;
            *next = after;
            if Instant::now() >= deadline {
                return Ok(false);
            }
        }
    }

    async fn ask_for_copies_of(
        &self,
        copied: &CopiedRecord,
        keys: &CopyKeys,
    ) -> Result<(), MetadataError> {
        let record = &copied.record;
        let (Some((like, member)), &[of]) = (record.record(), record.versions()) else {
            return Ok(());
        };
        let mut sent = self.all_copies(record).await?.sent;
        // The sites of the record's own bucket are asked for the record.
        sent.retain(|copy| copy.object.bucket != record.bucket());
        if member.is_some() {
            // The erasure has looked into each shard that is left, and has asked for those that had the member.
            let unseen = move |store: &Store| {
                let mut seen = Vec::new();
                for copy in &sent {
                    if is_alive(store, copy.version)? {
                        seen.push(copy.object);
                    }
                }
                sent.retain(|copy| !seen.contains(&copy.object));
                Ok(sent)
            };
            sent = self.core.read(unseen).await?;
        }
        for copy in sent {
            let key = match HashedObject::new(copy.object.bucket, like) == copy.object {
                true => Some(like),
                false => keys.known(&copy.object),
            };
            let unseen = UnseenCopy {
                at: copied.at,
                approved: copied.approved,
                member: member.cloned(),
                of,
                copy,
                key: key.cloned(),
            };
            self.transfers.ask_for_copy(unseen).await?;
        }
        Ok(())
    }
}

fn page(store: &Store, first: u32) -> Result<Page, StoreError> {
    let (mut records, mut next) = (Vec::new(), None);
    let has_sent = EXPORTS.scan(store, &[]).next().transpose()?.is_some();
    let Some((number, row)) = open_destruction(store)?.filter(|_| has_sent) else {
        return Ok((records, next));
    };
    let erased = row.gone.saturating_sub(first) as usize;
    for found in targets_from(store, &row, first).take(erased.min(PAGE_ENTRIES)) {
        let (index, target) = found?;
        next = Some(index + 1);
        let Some(outcome) = ERASURE_OUTCOMES.get(store, &(number, index))? else {
            continue;
        };
        if outcome.buckets.iter().all(|it| *it == target.bucket()) {
            continue;
        }
        for &version in target.versions() {
            // A shard that is left, and is not outstanding, has not had the member.
            if outcome.remaining == 0 && is_alive(store, version)? {
                continue;
            }
            let mut record = target.clone();
            if let DestructionTarget::Record { versions, .. } = &mut record {
                *versions = vec![version];
            }
            records.push(CopiedRecord {
                at: (number, index),
                approved: row.approved,
                record,
            });
        }
    }
    Ok((records, next))
}
