//! Where a record or a bucket has gone. `dataset where`, dry runs, relabelling and audit reports all ask here, and the
//! leader uses the same two searches for receipts and for its answers to other sites.
//!
//! Records of copies lead forwards, and are quick to follow. The way back takes a walk, which callers may cut short.

use anyhow::{Context, Result};
use client::RemoteMetadata;
use messages::copies::{CopyHolder, CopyPage, EqualPage, KeySearch};
use messages::destruction::DestructionTarget;
use messages::metadata::{Bucket, MetadataError};
use messages::takedown::{ListEntry, pages};
use messages::{Destructions, MetadataService};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use types::BucketId;

/// How long a command searches backwards, unless the search is its purpose.
pub(crate) const BRIEFLY: Option<Duration> = Some(Duration::from_secs(10));
/// A search ends when it has found so many objects. No list has room for them.
const MAX_FOUND: usize = 400_000;
/// Most equal objects that are shown one by one.
const MAX_EQUALS: usize = 1000;

/// Records for a record, and buckets for a bucket.
#[derive(Default)]
pub(crate) struct Whereabouts {
    pub(crate) copies: Vec<DestructionTarget>,
    /// Objects with the record's bytes, or the bucket's sources and their other forks.
    pub(crate) equals: Vec<DestructionTarget>,
}

impl Whereabouts {
    /// Warns if the search has ended early.
    pub(crate) async fn of(
        servers: &RemoteMetadata,
        buckets: &[Bucket],
        target: &DestructionTarget,
        patience: Option<Duration>,
    ) -> Result<Self> {
        let (mut found, until) = (Self::default(), patience.map(|it| Instant::now() + it));
        if target.is_record() {
            found.copies = copies_of(servers, buckets, target, until).await?;
            found.equals =
                equals_of(servers, std::slice::from_ref(target), &found.copies, until).await?;
            return Ok(found);
        }
        let buckets_with = async |it: &DestructionTarget| {
            let bucket = |CopyHolder { id, name }| DestructionTarget::Bucket { id, name };
            holders_of(servers, it)
                .await
                .map(|all| Vec::from_iter(all.into_iter().map(bucket)))
        };
        found.copies = buckets_with(target).await?;
        let mut related = BTreeSet::new();
        let tenant = buckets
            .iter()
            .find(|it| target.is_bucket(it.id))
            .map(|it| it.tenant);
        for other in buckets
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

/// The copies of a record's versions, each as a record. Without versions: the copies of all that its key has had.
/// A bucket stands for a copy whose key was not found in time.
pub(crate) async fn copies_of(
    servers: &RemoteMetadata,
    buckets: &[Bucket],
    record: &DestructionTarget,
    until: Option<Instant>,
) -> Result<Vec<DestructionTarget>> {
    let DestructionTarget::Record {
        key: like, member, ..
    } = record
    else {
        return Ok(Vec::new());
    };
    let (mut copies, mut from) = (BTreeMap::<_, BTreeSet<_>>::new(), None);
    loop {
        let page = servers.find_copies(record.clone(), from).await;
        let page = page.with_context(|| format!("searching for copies of {record}"))?;
        // Servers of earlier builds name no versions.
        for object in page.objects {
            let own = page.versions.iter().filter(|(of, _)| *of == object);
            copies
                .entry(object)
                .or_default()
                .extend(own.map(|(_, version)| *version));
        }
        let next @ Some(_) = page.next else { break };
        from = next;
    }
    let mut all = Vec::new();
    for (copy, versions) in copies {
        let mut search = servers.name_copy(copy, like.clone(), None).await?;
        while let (KeySearch::After(after), true) = (&search, has_time(until)) {
            search = servers
                .name_copy(copy, like.clone(), Some(after.clone()))
                .await?;
        }
        let Some(bucket) = buckets.iter().find(|it| it.id == copy.bucket) else {
            continue;
        };
        if let KeySearch::After(_) = search {
            all.push(whole(bucket));
        } else if let KeySearch::Found(key) = search {
            all.push(DestructionTarget::Record {
                bucket: bucket.id,
                name: bucket.name.clone(),
                key,
                member: member.clone(),
                versions: versions.into_iter().collect(),
            });
        }
    }
    Ok(all)
}

/// The objects with the bytes of these records, apart from those that are `known`.
pub(crate) async fn equals_of(
    servers: &RemoteMetadata,
    records: &[DestructionTarget],
    known: &[DestructionTarget],
    until: Option<Instant>,
) -> Result<Vec<DestructionTarget>> {
    let versions: BTreeSet<_> = known.iter().flat_map(DestructionTarget::versions).collect();
    let is_known = |it: &DestructionTarget| {
        let covers = |all: &DestructionTarget| {
            all.is_bucket(it.bucket())
                || all.is_inexact()
                    && (all.bucket(), all.to_string()) == (it.bucket(), it.to_string())
        };
        it.versions().iter().all(|id| versions.contains(id)) || records.iter().any(covers)
    };
    let entries = Vec::from_iter(records.iter().cloned().map(ListEntry::Record));
    let found = match search(servers, &entries, until, |it| !is_known(it)).await {
        Err(MetadataError::NoSuchCall) => None,
        found => Some(found.context("searching for equal objects")?),
    };
    if found
        .as_ref()
        .is_none_or(|it| it.next.is_some() || it.objects.len() > MAX_EQUALS)
    {
        eprintln!("strongroom: the list of equal objects is not complete");
    }
    Ok(found
        .into_iter()
        .flat_map(|it| it.objects)
        .take(MAX_EQUALS)
        .collect())
}

/// The objects with the bytes of these entries, as far as they are wanted. `next` is set if the search has not ended.
pub(crate) async fn search(
    servers: &RemoteMetadata,
    entries: &[ListEntry],
    until: Option<Instant>,
    is_wanted: impl Fn(&DestructionTarget) -> bool,
) -> Result<EqualPage, MetadataError> {
    let mut all = EqualPage::default();
    for page in pages(entries) {
        all.next = servers.find_equal(page.to_vec(), all.next).await?.next;
    }
    while all.next.is_some() && all.objects.len() < MAX_FOUND && has_time(until) {
        let page = servers.find_equal(Vec::new(), all.next).await?;
        all.objects
            .extend(page.objects.into_iter().filter(&is_wanted));
        all.sums.extend(page.sums);
        (all.not_checked, all.next) = (all.not_checked + page.not_checked, page.next);
    }
    Ok(all)
}

fn has_time(until: Option<Instant>) -> bool {
    until.is_none_or(|it| Instant::now() < it)
}
