//! Finds the buckets that an operator names.

use anyhow::{Context, Result, bail};
use client::RemoteMetadata;
use messages::UsageService;
use messages::metadata::Bucket;
use messages::usage::BucketUsage;
use std::collections::BTreeSet;
use types::{BucketId, BucketName};

pub async fn find_bucket(
    servers: &RemoteMetadata,
    name: &BucketName,
    id: Option<BucketId>,
) -> Result<BucketUsage> {
    let found = buckets_named(servers, name).await;
    let mut buckets = found.with_context(|| format!("finding bucket {name}"))?;
    if let Some(id) = id {
        buckets.retain(|of| of.bucket.id == id);
    }
    match (buckets.pop(), buckets.is_empty()) {
        (Some(of), true) => Ok(of),
        (None, _) => bail!(
            "no bucket of that name has that id; `strongroom bucket stat {name}` shows the ids"
        ),
        _ => bail!(
            "buckets at several labels have that name; choose one with --id, as `strongroom bucket stat {name}` shows it"
        ),
    }
}

pub async fn all_buckets(servers: &RemoteMetadata) -> Result<Vec<Bucket>> {
    let buckets = servers.bucket_usages(None).await;
    let buckets = buckets.context("listing the buckets")?;
    Ok(buckets.into_iter().map(|of| of.bucket).collect())
}

/// All buckets that have one of these names.
pub async fn buckets_among(
    servers: &RemoteMetadata,
    names: &BTreeSet<&str>,
) -> Result<Vec<Bucket>> {
    let mut buckets = Vec::new();
    for name in names {
        if let Ok(name) = BucketName::try_from((*name).to_owned()) {
            let found = servers.bucket_usages(Some(name)).await;
            let found = found.context("listing the buckets")?;
            buckets.extend(found.into_iter().map(|of| of.bucket));
        }
    }
    Ok(buckets)
}

/// All buckets of a name. Fails if there is none.
pub async fn buckets_named(
    servers: &RemoteMetadata,
    name: &BucketName,
) -> Result<Vec<BucketUsage>> {
    let buckets = servers.bucket_usages(Some(name.clone())).await?;
    if buckets.is_empty() {
        bail!("there is no bucket of that name; list them with `strongroom bucket ls`");
    }
    Ok(buckets)
}
