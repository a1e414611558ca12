//! Usage and quotas: shows them, sets them, and checks them before an upload begins.
//!
//! Operators see the rows that `apply` keeps. Only the number of a tenant's buckets is counted here.

use super::Usage;
use crate::keys::reseal_walk;
use crate::keys::rotation::key_versions;
use crate::reclaim::lifecycle;
use messages::metadata::{Bucket, MetadataError};
use messages::usage::{
    BucketUsage, LifecycleUsage, Quota, QuotaChange, QuotaCheck, QuotaHolder, TenantUsage,
    UsageCount,
};
use metadata_core::errors::unexpected_reply;
use metadata_state::apply;
use metadata_state::command::{Command, NamespaceCommand};
use metadata_state::queries::buckets::{all_buckets, buckets_named};
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::reply::{Refusal, Reply};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKET_USAGE, LIFECYCLES, TENANT_USAGE, TenantUsageRow, USAGE_COUNT, USERS, UsageCountRow,
};
use std::collections::BTreeMap;
use types::id::TenantId;
use types::name::BucketName;

impl Usage {
    pub(crate) async fn bucket_usages(
        &self,
        name: Option<BucketName>,
    ) -> Result<Vec<BucketUsage>, MetadataError> {
        self.core
            .read(move |store| bucket_usages(store, name.as_ref()))
            .await
    }

    pub(crate) async fn tenant_usages(
        &self,
        only: Option<TenantId>,
    ) -> Result<Vec<TenantUsage>, MetadataError> {
        let mut buckets = self.core.bucket_counts().await?;
        let read = move |store: &Store| {
            match only {
                None => add_all_tenants(store, &mut buckets)?,
                Some(tenant) => {
                    buckets.retain(|it, _| *it == tenant);
                    if buckets.is_empty() && has_usage_or_users(store, tenant)? {
                        buckets.insert(tenant, 0);
                    }
                }
            }
            tenant_usages(store, buckets)
        };
        self.core.read(read).await
    }

    /// Whether an object of this size would be accepted now.
    pub(crate) async fn fits(&self, asked: QuotaCheck) -> Result<(), MetadataError> {
        let exceeded = self
            .core
            .read_few(move |store| apply::exceeded_quota(store, &asked))
            .await?;
        exceeded.map_or(Ok(()), |exceeded| {
            Err(MetadataError::QuotaExceeded(exceeded))
        })
    }

    pub(crate) async fn set_quota(
        &self,
        holder: QuotaHolder,
        change: QuotaChange,
    ) -> Result<Quota, MetadataError> {
        // A server that does not know usage could not read the command.
        if !self
            .core
            .read(|store| USAGE_COUNT.contains(store, &()))
            .await?
        {
            return Err(Refusal::UsageNotKept.into());
        }
        if let QuotaHolder::Tenant(tenant) = holder {
            self.require_tenant(tenant).await?;
        }
        let set = NamespaceCommand::SetQuota { holder, change };
        match self.core.propose(Command::Namespace(set)).await? {
            Reply::Quota(quota) => Ok(quota),
            _ => Err(unexpected_reply()),
        }
    }

    /// A tenant exists if it has users, buckets or a quota. These are in both halves, so no command can check it.
    pub(super) async fn require_tenant(&self, tenant: TenantId) -> Result<(), MetadataError> {
        let has_buckets = self.core.bucket_counts().await?.contains_key(&tenant);
        let is_known = move |store: &Store| has_usage_or_users(store, tenant);
        match has_buckets || self.core.read(is_known).await? {
            true => Ok(()),
            false => Err(MetadataError::NoSuchTenant),
        }
    }
}

fn bucket_usages(store: &Store, name: Option<&BucketName>) -> Result<Vec<BucketUsage>, StoreError> {
    let buckets = match name {
        Some(name) => buckets_named(store, name)?,
        None => all_buckets(store)?,
    };
    // What versions of data sets keep counts with their buckets.
    let buckets = buckets
        .into_iter()
        .filter(|bucket| bucket.dataset.is_none());
    buckets.map(|bucket| bucket_usage(store, bucket)).collect()
}

fn bucket_usage(store: &Store, bucket: Bucket) -> Result<BucketUsage, StoreError> {
    let row = BUCKET_USAGE.get(store, &bucket.id)?;
    let counted = row.as_ref().filter(|row| row.counted.is_none());
    let now_ms = cluster_time_ms(store)?;
    Ok(BucketUsage {
        resealing: reseal_walk::progress(store, bucket.id)?,
        usage: counted.map_or(UsageCount::Counting, |row| UsageCount::Counted(row.used)),
        quota: row.map(|row| row.quota).unwrap_or_default(),
        key: key_versions(store, bucket.id)?.unwrap_or_default(),
        lifecycle: LIFECYCLES
            .get(store, &bucket.id)?
            .map(|row| LifecycleUsage {
                finished: row.finished,
                removed: row.removed,
                bytes: row.bytes,
                walk: lifecycle::progress(&row, now_ms),
            }),
        bucket,
    })
}

fn has_usage_or_users(store: &Store, tenant: TenantId) -> Result<bool, StoreError> {
    if TENANT_USAGE.get(store, &tenant)?.unwrap_or_default() != TenantUsageRow::default() {
        return Ok(true);
    }
    for row in USERS.scan(store, &[]) {
        if row?.1.user.tenant == tenant {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Adds the tenants without buckets to the counts of buckets.
fn add_all_tenants(store: &Store, buckets: &mut BTreeMap<TenantId, u64>) -> Result<(), StoreError> {
    for row in USERS.scan(store, &[]) {
        buckets.entry(row?.1.user.tenant).or_default();
    }
    for row in TENANT_USAGE.entries(store, &[]) {
        let (tenant, row) = row?;
        if row != TenantUsageRow::default() {
            buckets.entry(tenant).or_default();
        }
    }
    Ok(())
}

/// Of the tenants whose buckets are counted.
fn tenant_usages(
    store: &Store,
    buckets: BTreeMap<TenantId, u64>,
) -> Result<Vec<TenantUsage>, StoreError> {
    let counted = USAGE_COUNT.get(store, &())? == Some(UsageCountRow::Counted);
    let told = |(tenant, buckets)| {
        let row = TENANT_USAGE.get(store, &tenant)?.unwrap_or_default();
        Ok(TenantUsage {
            tenant,
            buckets,
            usage: match counted {
                true => UsageCount::Counted(row.used),
                false => UsageCount::Counting,
            },
            quota: row.quota,
        })
    };
    buckets.into_iter().map(told).collect()
}
