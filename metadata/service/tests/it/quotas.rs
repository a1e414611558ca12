//! Usage and quotas through the service.

use crate::fixture::{bucket_name, key};
use crate::service::Gateway;
use futures::future::join_all;
use messages::metadata::MetadataError;
use messages::usage::{
    BucketUsage, ExceededQuota, LimitChange, Quota, QuotaChange, QuotaCheck, QuotaHolder, Usage,
    UsageCount,
};
use messages::{AccountService, MetadataService, UsageService};
use std::time::{Duration, Instant};
use types::Label;
use types::id::{BucketId, TenantId, VersionId};
use types::size::ByteCount;

const TENANT: TenantId = TenantId::new(1);

fn at_most(bytes: u64) -> QuotaChange {
    QuotaChange {
        bytes: LimitChange::AtMost(bytes),
        objects: LimitChange::Keep,
    }
}

fn exceeded<T>(what: ExceededQuota) -> Result<T, MetadataError> {
    Err(MetadataError::QuotaExceeded(what))
}

impl Gateway {
    /// Sets a quota once all buckets are counted. No quota applies before the leader's first rounds have done so.
    async fn limit(
        &self,
        holder: QuotaHolder,
        change: QuotaChange,
    ) -> Result<Quota, MetadataError> {
        let began = Instant::now();
        while self.server.tenant_usages(None).await.unwrap()[0].usage == UsageCount::Counting {
            assert!(began.elapsed() < Duration::from_secs(10), "it is counting");
            tokio::task::yield_now().await;
        }
        self.server.set_quota(holder, change).await
    }

    /// The bucket's usage, once it is counted.
    pub(crate) async fn usage(&self) -> BucketUsage {
        let began = Instant::now();
        loop {
            let name = Some(self.bucket.name.clone());
            let mut told = self.server.bucket_usages(name).await.unwrap();
            let usage = told.remove(0);
            assert!(told.is_empty());
            if usage.usage != UsageCount::Counting {
                return usage;
            }
            assert!(began.elapsed() < Duration::from_secs(10), "it is counting");
            tokio::task::yield_now().await;
        }
    }

    async fn fits(
        &self,
        name: &str,
        length: u64,
        part: Option<(VersionId, u32)>,
    ) -> Result<(), MetadataError> {
        let asked = QuotaCheck {
            bucket: self.bucket.id,
            key: key(name),
            length: ByteCount::new(length),
            part,
        };
        self.server.fits(asked).await
    }
}

fn used(objects: u64, bytes: u64) -> UsageCount {
    UsageCount::Counted(Usage {
        objects,
        versions: objects,
        bytes,
        ..Usage::default()
    })
}

/// A quota is set, applies, and is removed. The check before an upload gives the same answer as the commit.
#[tokio::test]
async fn a_quota_is_set_felt_and_removed() {
    let mut gateway = Gateway::new().await;
    let bucket = QuotaHolder::Bucket(gateway.bucket.id);
    let quota = gateway.limit(bucket, at_most(1000)).await.unwrap();
    assert_eq!((quota.bytes, quota.objects), (Some(1000), None));
    let (commit, _) = gateway.inline("object", 600).await;
    gateway.server.commit_object(commit).await.unwrap();
    let shown = gateway.usage().await;
    assert_eq!((shown.usage, shown.quota), (used(1, 600), quota));

    let full = exceeded(ExceededQuota::BucketBytes);
    for (name, length, answer) in [
        ("object", 1000, Ok(())),
        ("object", 1001, full.clone()),
        ("other", 400, Ok(())),
        ("other", 401, full.clone()),
    ] {
        assert_eq!(
            gateway.fits(name, length, None).await,
            answer,
            "{name} {length}"
        );
        if answer.is_err() {
            let (commit, _) = gateway.inline(name, length).await;
            let refused = gateway.server.commit_object(commit.clone()).await;
            assert_eq!(refused.map(drop), answer);
            // A repeated request gets the same answer, though there may be room by now.
            assert_eq!(gateway.server.commit_object(commit).await.map(drop), answer);
        }
    }
    let upload = gateway.begin_upload("other").await;
    assert_eq!(gateway.fits("other", 400, Some((upload, 1))).await, Ok(()));
    assert_eq!(gateway.fits("other", 401, Some((upload, 1))).await, full);
    // The commit refuses requests about things that do not exist.
    let nothing = VersionId::new([9; 16]);
    assert_eq!(gateway.fits("other", 401, Some((nothing, 1))).await, Ok(()));

    gateway.delete(gateway.bucket.id, "object").await;
    assert_eq!(gateway.fits("other", 1000, None).await, Ok(()));
    let change = QuotaChange {
        bytes: LimitChange::Unlimited,
        objects: LimitChange::Unlimited,
    };
    assert_eq!(gateway.limit(bucket, change).await, Ok(Quota::default()));
    let (commit, _) = gateway.inline("object", 4000).await;
    gateway.server.commit_object(commit).await.unwrap();
}

/// Of many simultaneous writers exactly as many succeed as there is room for.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn racing_writers_do_not_exceed_a_quota() {
    let mut gateway = Gateway::new().await;
    let bucket = QuotaHolder::Bucket(gateway.bucket.id);
    gateway.limit(bucket, at_most(10_999)).await.unwrap();
    let mut commits = Vec::new();
    for number in 0..30 {
        let (mut commit, _) = gateway.inline(&format!("object-{number}"), 1000).await;
        commit.request.answered_below = 1;
        commits.push(commit);
    }
    let server = &gateway.server;
    let race = commits
        .into_iter()
        .map(|commit| server.commit_object(commit));
    let answers = join_all(race).await;
    let (done, refused): (Vec<_>, Vec<_>) = answers.into_iter().partition(Result::is_ok);
    assert_eq!(done.len(), 10);
    assert!(
        refused
            .iter()
            .all(|answer| *answer == exceeded(ExceededQuota::BucketBytes))
    );
    assert_eq!(gateway.usage().await.usage, used(10, 10_000));
}

/// A tenant's quota covers all of its buckets, whatever their labels. A tenant exists if it has users, buckets or
/// quotas.
#[tokio::test]
async fn a_tenants_quota_is_over_all_of_its_buckets() {
    let mut gateway = Gateway::new().await;
    let secret = Label {
        level: 3,
        ..Label::default()
    };
    let mut create = gateway.create("secret");
    create.label = secret;
    let secret = gateway.server.create_bucket(create).await.unwrap();
    let unknown = gateway
        .limit(QuotaHolder::Tenant(TenantId::new(2)), at_most(1))
        .await;
    assert_eq!(unknown, Err(MetadataError::NoSuchTenant));
    let added = gateway
        .server
        .add_user("ada".into(), TenantId::new(2))
        .await;
    added.unwrap();
    let quota = gateway
        .limit(QuotaHolder::Tenant(TenantId::new(2)), at_most(1))
        .await;
    assert_eq!(quota.unwrap().bytes, Some(1));

    gateway
        .limit(QuotaHolder::Tenant(TENANT), at_most(1000))
        .await
        .unwrap();
    let open = std::mem::replace(&mut gateway.bucket, secret);
    let (commit, _) = gateway.inline("object", 900).await;
    gateway.server.commit_object(commit).await.unwrap();
    gateway.bucket = open;
    let (commit, _) = gateway.inline("object", 101).await;
    let refused = gateway.server.commit_object(commit).await;
    assert_eq!(refused, exceeded(ExceededQuota::TenantBytes));
    let (commit, _) = gateway.inline("object", 100).await;
    gateway.server.commit_object(commit).await.unwrap();

    let tenants = gateway.server.tenant_usages(None).await.unwrap();
    let told: Vec<_> = tenants
        .iter()
        .map(|of| (of.tenant.get(), of.buckets, of.usage, of.quota.bytes))
        .collect();
    let expected = [
        (1, 2, used(2, 1000), Some(1000)),
        (2, 0, used(0, 0), Some(1)),
    ];
    assert_eq!(told, expected);
    for (number, expected) in [(1, &tenants[..1]), (2, &tenants[1..]), (3, &[])] {
        let one = gateway.server.tenant_usages(Some(TenantId::new(number)));
        assert_eq!(one.await.unwrap(), expected);
    }
    let all = gateway.server.bucket_usages(None).await.unwrap();
    let names: Vec<_> = all.iter().map(|of| of.bucket.name.as_str()).collect();
    assert_eq!(names, ["planted-bucket", "secret"]);
    let nothing = gateway.server.bucket_usages(Some(bucket_name("nothing")));
    assert_eq!(nothing.await, Ok(Vec::new()));
    let gone = gateway
        .limit(QuotaHolder::Bucket(BucketId::new(999)), at_most(1))
        .await;
    assert_eq!(gone, Err(MetadataError::NoSuchBucket));
}

/// To know that a tenant exists, one of its users is enough.
#[tokio::test]
async fn a_quota_of_a_tenant_reads_few_users() {
    let (gateway, tenant) = (Gateway::new().await, TenantId::new(2));
    for number in 0..200 {
        let added = gateway.server.add_user(number.to_string(), tenant);
        added.await.unwrap();
    }
    gateway
        .limit(QuotaHolder::Tenant(TENANT), at_most(1))
        .await
        .unwrap();
    let before = gateway.store().rows_read();
    gateway
        .server
        .set_quota(QuotaHolder::Tenant(tenant), at_most(1))
        .await
        .unwrap();
    assert!(gateway.store().rows_read() - before < 100);
}
