//! Requests to erase that name only a key. Sites below feature level 9 send no others, and understand no others.
//!
//! Invariant: each erasure of a record that may have left is in every header for that site, until one has a receipt.

use super::letters::sources;
use super::{Transfers, refused};
use bytes::Bytes;
use messages::destruction::DestructionTarget;
use messages::metadata::{ErasedRecord, MetadataError};
use messages::sites::{RequestedErasure, Site};
use metadata_state::queries::transfers::exports_of;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DESTRUCTIONS, SITE_SECRETS, SITES, SiteSecret};
use std::collections::BTreeSet;
use std::ops::Range;
use types::id::BucketId;
use types::{ClusterId, codec};

/// The most erasures that one header names: as many as a destruction without a list. With the longest names they leave room for a card.
pub(super) const MAX_ERASURES: usize = 100;
/// The longest row of requested erasures. Later ones wait for room, and their transfer with them.
const MAX_REQUEST_BYTES: usize = 100 << 10;

impl Transfers {
    /// The destructions that the next header for a site tells of. Those that do not fit wait for the header after it.
    /// Also returns whether they have erased a record of the bucket.
    pub(super) async fn untold_destructions(
        &self,
        bucket: BucketId,
        site: &str,
    ) -> Result<(Range<u64>, bool), MetadataError> {
        let site = site.to_owned();
        let find = move |store: &Store| {
            let Some(to) = SITES.get(store, &site)?.map(|it| it.identity.cluster) else {
                return Ok(None);
            };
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
            // What was erased before the first transfer has never left, unless it came from there.
            let first = if sources(store, bucket, to)?.is_empty() {
                unended
            } else {
                0
            };
            Ok(Some((to, told.max().unwrap_or(first)..unbegun)))
        };
        let Some((to, untold)) = self.core.read(find).await? else {
            return Ok((0..0, false));
        };
        let erasures = self.erasures_in(bucket, to, untold.clone()).await?;
        let end = (erasures.get(MAX_ERASURES)).map_or(untold.end, |it| {
            it.destruction.max(erasures[0].destruction + 1)
        });
        Ok((untold.start..end, !erasures.is_empty()))
    }

    /// The records of a bucket that some destructions have erased and that a site may have, the oldest first.
    pub(super) async fn erasures_in(
        &self,
        of: BucketId,
        to: ClusterId,
        destructions: Range<u64>,
    ) -> Result<Vec<ErasedRecord>, MetadataError> {
        if destructions.is_empty() {
            return Ok(Vec::new());
        }
        let mut all = BTreeSet::new();
        for it in self.named_records().await?.of(of, None) {
            let inexact = it
                .named
                .target
                .record()
                .filter(|_| it.named.target.is_inexact());
            all.extend(inexact.map(|(key, member)| (it.at.0, key.clone(), member.cloned(), false)));
        }
        let exact = self.outgoing_requests(Some(of)).await?.into_iter();
        let exact = exact.filter(|it| it.to == to).map(|it| it.request);
        all.extend(exact.map(|it| (it.destruction, it.key, it.member, true)));
        let told = all.into_iter().filter(|it| destructions.contains(&it.0));
        let record = |(destruction, key, member, is_exact)| ErasedRecord {
            key,
            member,
            destruction,
            is_exact,
        };
        // Only letters carry all of a list.
        Ok(told.take(MAX_ERASURES + 1).map(record).collect())
    }

    /// 0: none is done.
    pub(super) async fn last_ended_destruction(&self) -> Result<u64, MetadataError> {
        self.core
            .read(|store| {
                DESTRUCTIONS.entries(store, &[]).try_fold(0, |last, row| {
                    row.map(|(number, row)| row.ended.map_or(last, |_| number))
                })
            })
            .await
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

    pub(super) async fn without_followed(
        &self,
        mut asked: Vec<RequestedErasure>,
    ) -> Result<Vec<RequestedErasure>, MetadataError> {
        if !asked.is_empty() {
            let named = self.named_records().await?;
            asked.retain(|one| {
                let taking = one
                    .target
                    .record()
                    .map(|record| named.taking(one.target.bucket(), record, one.after));
                // One that has to be approved again erases nothing.
                taking.is_some_and(|all| {
                    all.iter()
                        .all(|it| !it.has_deleted && it.named.target.is_inexact())
                })
            });
        }
        Ok(asked)
    }

    /// Both kinds of requests that wait for the operators here, and how many more may wait.
    pub(super) async fn requested_erasures(
        &self,
    ) -> Result<(Vec<RequestedErasure>, usize), MetadataError> {
        let mut all = Vec::new();
        for bucket in self
            .core
            .read(|store| buckets_with(store, SiteSecret::ERASURES))
            .await?
        {
            all.extend(self.erasures_asked_in(bucket).await?.1);
        }
        let (mut all, mut more) = (self.without_followed(all).await?, 0);
        for bucket in self
            .core
            .read(|store| buckets_with(store, SiteSecret::INCOMING))
            .await?
        {
            match self.open_requests(bucket).await {
                Err(MetadataError::NoSuchBucket) => {}
                open => {
                    let (first, others) = open?;
                    all.extend(first);
                    more += others;
                }
            }
        }
        Ok((all, more))
    }

    /// The same for one bucket. It reads no requests of other buckets, which may be many, or damaged.
    pub(super) async fn requested_erasures_in(
        &self,
        bucket: BucketId,
    ) -> Result<(Vec<RequestedErasure>, usize), MetadataError> {
        let by_key = self.erasures_asked_in(bucket).await?.1;
        let (exact, more) = self.open_requests(bucket).await?;
        Ok(([self.without_followed(by_key).await?, exact].concat(), more))
    }

    /// Keeps what a header asks the operators here to erase, unless its mail says that more exactly.
    pub(super) async fn note_erasures(
        &self,
        bucket: BucketId,
        site: &Site,
        mut erasures: Vec<ErasedRecord>,
    ) -> Result<(), MetadataError> {
        erasures.retain(|it| !it.is_exact);
        if erasures.is_empty() {
            return Ok(());
        }
        let name = self.core.bucket_row(bucket).await?.bucket.name.clone();
        let (was, known) = self.erasures_asked_in(bucket).await?;
        let (mut all, after) = (known.clone(), self.last_ended_destruction().await?);
        for erased in erasures {
            let target = DestructionTarget::Record {
                bucket,
                name: name.clone(),
                key: erased.key,
                member: erased.member,
                versions: Vec::new(),
            };
            if all
                .iter()
                .all(|one| (&one.target, one.destruction) != (&target, erased.destruction))
            {
                all.push(RequestedErasure {
                    site: site.name.clone(),
                    target,
                    destruction: erased.destruction,
                    after,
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

/// The buckets that have rows of one kind in table `site secrets`.
pub(super) fn buckets_with(store: &Store, kind: &str) -> Result<BTreeSet<BucketId>, StoreError> {
    let bucket = |name: String| {
        let number = name.strip_prefix(kind)?.split('/').next()?;
        number.parse().ok().map(BucketId::new)
    };
    let names = SITE_SECRETS.entries(store, kind.as_bytes());
    names
        .map(|row| bucket(row?.0).ok_or(StoreError::Damaged))
        .collect()
}
