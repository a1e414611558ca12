//! Where a record or a bucket has gone. `dataset where`, relabelling and audit reports all ask here. For a record, the
//! leader answers as it does for a takedown.
//!
//! Records of copies lead forwards, and are quick to follow. The way back takes a walk, which callers may cut short.

use crate::resolution::{Resolution, line_of};
use anyhow::Result;
use cli::client::buckets::all_buckets;
use client::RemoteMetadata;
use messages::copies::{CopyHolder, CopyPage};
use messages::destruction::DestructionTarget;
use messages::metadata::{Bucket, MetadataError};
use messages::resolution::{Fate, Purpose};
use messages::{Destructions, MetadataService};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use types::{BucketId, BucketName};

/// How long a command searches backwards, unless the search is its purpose.
pub(crate) const BRIEFLY: Option<Duration> = Some(Duration::from_secs(10));
/// Most equal objects that are shown one by one.
const MAX_EQUALS: usize = 1000;

/// Records for a record, and buckets for a bucket.
#[derive(Default)]
pub(crate) struct Whereabouts {
    pub(crate) copies: Vec<DestructionTarget>,
    /// Objects with the record's bytes, or the bucket's sources and their other forks.
    pub(crate) equals: Vec<DestructionTarget>,
    /// The data set versions that were made from those of the bucket, or from those with the record.
    pub(crate) derived: Vec<BucketName>,
}

impl Whereabouts {
    /// `buckets` has at least that of the target. Warns if the search has ended early.
    pub(crate) async fn of(
        servers: &RemoteMetadata,
        buckets: &[Bucket],
        target: &DestructionTarget,
        patience: Option<Duration>,
    ) -> Result<Self> {
        if target.is_record() {
            return Self::of_record(servers, target, patience).await;
        }
        let (mut found, until) = (Self::default(), patience.map(|it| Instant::now() + it));
        let buckets_with = async |it: &DestructionTarget| {
            let bucket = |CopyHolder { id, name }| DestructionTarget::Bucket { id, name };
            holders_of(servers, it)
                .await
                .map(|all| Vec::from_iter(all.into_iter().map(bucket)))
        };
        found.copies = buckets_with(target).await?;
        found.derived = derived_from(servers, target).await?;
        let mut related = BTreeSet::new();
        let tenant = buckets
            .iter()
            .find(|it| target.is_bucket(it.id))
            .map(|it| it.tenant);
        let sources = match servers.copy_sources().await {
            // 0.5.0 does not know the call.
            Err(MetadataError::NoSuchCall) => all_buckets(servers).await?,
            sources => sources?,
        };
        for other in sources
            .iter()
            .filter(|it| Some(it.tenant) == tenant && !target.is_bucket(it.id))
            .map(whole)
        {
            match buckets_with(&other).await {
                Ok(holders) if holders.contains(target) => {
                    related.extend(holders.into_iter().chain([other]))
                }
                Ok(_) if has_time(until) => {}
                _ => {
                    eprintln!("strongroom: the search for the sources of {target} is not complete");
                    break;
                }
            }
        }
        related.retain(|it| it != target && !found.copies.contains(it));
        found.equals.extend(related);
        Ok(found)
    }

    async fn of_record(
        servers: &RemoteMetadata,
        record: &DestructionTarget,
        patience: Option<Duration>,
    ) -> Result<Self> {
        let patience_ms = patience.map(|it| it.as_secs() * 1000);
        let lines = Vec::from_iter(line_of(record));
        let mut found = Resolution::of(servers, Purpose::Locate { patience_ms }, &lines).await?;
        let own = (Some(record.bucket()), record.record().map(|it| it.0));
        found.names.retain(|it| (it.id, it.key.as_ref()) != own);
        let copies =
            found.targets(|it| matches!(it.fate, Fate::Copy | Fate::Locked | Fate::OtherCopy));
        let mut equals = found.targets(|it| matches!(it.fate, Fate::Source | Fate::Equal));
        if found.outcome.is_cut_short || equals.len() > MAX_EQUALS {
            eprintln!("strongroom: the list of copies and equal objects is not complete");
        }
        equals.truncate(MAX_EQUALS);
        let derived = found
            .names
            .into_iter()
            .filter(|it| it.fate == Fate::Derived);
        let derived = derived.filter_map(|it| it.bucket).collect();
        Ok(Self {
            copies,
            equals,
            derived,
        })
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &DestructionTarget> {
        self.copies.iter().chain(&self.equals)
    }

    /// The sites to which any of these buckets, or that of the target, was sent.
    pub(crate) async fn sites(
        &self,
        servers: &RemoteMetadata,
        target: &DestructionTarget,
    ) -> Result<BTreeSet<String>> {
        let mut sites = BTreeSet::new();
        let mut buckets = senders_of(servers, target).await?;
        buckets.extend(self.all().chain([target]).map(DestructionTarget::bucket));
        for bucket in buckets {
            let sent = servers.bucket_transfers(bucket).await?.exports;
            sites.extend(sent.into_iter().map(|it| it.site));
        }
        Ok(sites)
    }
}

pub(crate) fn whole(bucket: &Bucket) -> DestructionTarget {
    DestructionTarget::Bucket {
        id: bucket.id,
        name: bucket.name.clone(),
    }
}

/// The buckets that have copies of a target, or copies of those.
pub(crate) async fn holders_of(
    servers: &RemoteMetadata,
    target: &DestructionTarget,
) -> Result<BTreeSet<CopyHolder>, MetadataError> {
    of_all_pages(servers, target, |page| page.buckets).await
}

/// The data set versions that were made from a bucket or a version.
pub(crate) async fn derived_from(
    servers: &RemoteMetadata,
    target: &DestructionTarget,
) -> Result<Vec<BucketName>, MetadataError> {
    let (DestructionTarget::Bucket { .. } | DestructionTarget::Dataset { .. }) = target else {
        return Ok(Vec::new());
    };
    let all = of_all_pages(servers, target, |page| page.derived).await?;
    Ok(all.into_iter().map(|it| it.name).collect())
}

/// The buckets from which a copy of a target may have left for another site. They need not have it any more.
pub(crate) async fn senders_of(
    servers: &RemoteMetadata,
    target: &DestructionTarget,
) -> Result<BTreeSet<BucketId>, MetadataError> {
    of_all_pages(servers, target, |page| page.sent).await
}

async fn of_all_pages<T: Ord>(
    servers: &RemoteMetadata,
    target: &DestructionTarget,
    part: fn(CopyPage) -> Vec<T>,
) -> Result<BTreeSet<T>, MetadataError> {
    let (mut all, mut from) = (BTreeSet::new(), None);
    loop {
        let mut page = servers.find_copies(target.clone(), from).await?;
        from = page.next.take();
        all.extend(part(page));
        if from.is_none() {
            return Ok(all);
        }
    }
}

fn has_time(until: Option<Instant>) -> bool {
    until.is_none_or(|it| Instant::now() < it)
}
