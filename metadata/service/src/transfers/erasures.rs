//! The erasures that sites ask each other to follow.
//!
//! Invariant: each erasure of a record that may have left is in every header for that site, until one has a receipt.

use super::refused;
use crate::server::MetadataServer;
use bytes::Bytes;
use metadata_state::queries::transfers::exports_of;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DESTRUCTIONS, DestructionRow, SITE_SECRETS, SiteSecret};
use std::ops::Range;
use types::codec;
use types::id::BucketId;
use types::wire::destruction::DestructionTarget;
use types::wire::metadata::{ErasedRecord, MetadataError};
use types::wire::sites::{RequestedErasure, Site};

/// The most erasures that one header names: as many as one destruction. With the longest names they leave room for a card.
const MAX_ERASURES: usize = 100;
/// The longest row of requested erasures. Later ones wait for room, and their transfer with them.
const MAX_REQUEST_BYTES: usize = 100 << 10;

impl MetadataServer {
    /// The destructions that the next header for a site tells of. Those that do not fit wait for the header after it.
    /// Also returns whether they have erased a record of the bucket.
    pub(super) async fn untold_destructions(
        &self,
        bucket: BucketId,
        site: &str,
    ) -> Result<(Range<u64>, bool), MetadataError> {
        let site = site.to_owned();
        let find = move |store: &Store| {
            let (mut unended, mut unbegun) = (0, 0);
            for row in DESTRUCTIONS.entries(store, &[]) {
                let (number, row) = row?;
                unbegun = row.begun.map_or(unbegun, |_| number + 1);
                unended = row.ended.map_or(unended, |_| number + 1);
            }
            let mut sent = exports_of(store, bucket)?;
            sent.retain(|row| row.record.site == site);
            let told = sent.iter().map(|row| match row.record.confirmed {
                Some(_) => row.destructions.end,
                None => row.destructions.start,
            });
            // What was erased before the first transfer has never left.
            Ok(told.max().unwrap_or(unended)..unbegun)
        };
        let untold = self.read(find).await?;
        let erasures = self.erasures_in(bucket, untold.clone()).await?;
        let end = erasures
            .get(MAX_ERASURES)
            .map_or(untold.end, |it| it.destruction);
        Ok((untold.start..end, !erasures.is_empty()))
    }

    /// The records of a bucket that some destructions name, the oldest first.
    pub(super) async fn erasures_in(
        &self,
        of: BucketId,
        destructions: Range<u64>,
    ) -> Result<Vec<ErasedRecord>, MetadataError> {
        if destructions.is_empty() {
            return Ok(Vec::new());
        }
        let records = self.erased_records().await?.into_iter();
        let named = records.filter_map(|(destruction, target)| match target {
            DestructionTarget::Record {
                bucket,
                key,
                member,
                ..
            } if bucket == of && destructions.contains(&destruction) => Some(ErasedRecord {
                key,
                member,
                destruction,
            }),
            _ => None,
        });
        Ok(named.collect())
    }

    /// The records that destructions here name, each with the number of its destruction.
    async fn erased_records(&self) -> Result<Vec<(u64, DestructionTarget)>, MetadataError> {
        let all = self.read(|store| {
            DESTRUCTIONS
                .entries(store, &[])
                .collect::<Result<Vec<_>, _>>()
        });
        let mut records = Vec::new();
        for (number, DestructionRow { mut targets, .. }) in all.await? {
            if targets.is_empty() {
                targets.extend(
                    self.sealed_targets(number)
                        .await?
                        .into_iter()
                        .map(|sealed| sealed.target),
                );
            }
            let named = targets.into_iter().filter(DestructionTarget::is_record);
            records.extend(named.map(|target| (number, target)));
        }
        Ok(records)
    }

    pub(super) async fn erasures_asked_in(
        &self,
        bucket: BucketId,
    ) -> Result<(Option<Bytes>, Vec<RequestedErasure>), MetadataError> {
        match self.site_secret(&SiteSecret::erasures(bucket)).await? {
            Some((sealed, plain)) => Ok((
                Some(sealed),
                codec::decode(&plain).map_err(|_| MetadataError::RowDamaged)?,
            )),
            None => Ok((None, Vec::new())),
        }
    }

    async fn without_followed(
        &self,
        mut asked: Vec<RequestedErasure>,
    ) -> Result<Vec<RequestedErasure>, MetadataError> {
        if !asked.is_empty() {
            let followed = self.erased_records().await?;
            asked.retain(|one| followed.iter().all(|(_, target)| *target != one.target));
        }
        Ok(asked)
    }

    pub(super) async fn requested_erasures(&self) -> Result<Vec<RequestedErasure>, MetadataError> {
        let mut all = Vec::new();
        for bucket in self.read(buckets_with_requests).await? {
            all.extend(self.erasures_asked_in(bucket).await?.1);
        }
        self.without_followed(all).await
    }

    /// Keeps what a header asks the operators here to erase.
    pub(super) async fn note_erasures(
        &self,
        bucket: BucketId,
        site: &Site,
        erasures: &[ErasedRecord],
    ) -> Result<(), MetadataError> {
        if erasures.is_empty() {
            return Ok(());
        }
        let (name, (was, known)) = (
            self.bucket_row(bucket).await?.bucket.name.clone(),
            self.erasures_asked_in(bucket).await?,
        );
        let mut all = known.clone();
        for ErasedRecord {
            key,
            member,
            destruction,
        } in erasures.iter().cloned()
        {
            let target = DestructionTarget::Record {
                bucket,
                name: name.clone(),
                key,
                member,
            };
            if all.iter().all(|one| one.target != target) {
                all.push(RequestedErasure {
                    site: site.name.clone(),
                    target,
                    destruction,
                });
            }
        }
        let all = self.without_followed(all).await?;
        let encoded = codec::encode(&all);
        if encoded.len() > MAX_REQUEST_BYTES {
            return Err(refused(
                "too many requested erasures wait for the operators here; `strongroom site ls` lists them",
            ));
        }
        if all != known {
            tracing::warn!(
                site = site.name,
                erasures = all.len(),
                "another site asks the operators to erase records: `strongroom site ls`"
            );
            self.set_site_secret(&SiteSecret::erasures(bucket), was, Some(&encoded))
                .await?;
        }
        Ok(())
    }
}

pub(super) fn buckets_with_requests(store: &Store) -> Result<Vec<BucketId>, StoreError> {
    let names = SITE_SECRETS.entries(store, SiteSecret::ERASURES.as_bytes());
    let bucket = |name: String| {
        name.strip_prefix(SiteSecret::ERASURES)?
            .parse()
            .ok()
            .map(BucketId::new)
    };
    names
        .map(|row| bucket(row?.0).ok_or(StoreError::Damaged))
        .collect()
}
