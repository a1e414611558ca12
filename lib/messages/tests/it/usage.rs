//! Compares messages about usage and quotas with their golden files.

use super::{golden, key, label, name, profile};
use messages::metadata::{Bucket, MetadataError, WallTime};
use messages::usage::{
    BucketKeyVersions, BucketUsage, ExceededQuota, LimitChange, Quota, QuotaChange, QuotaCheck,
    QuotaHolder, TenantUsage, Usage, UsageCount,
};
use types::{BucketId, ByteCount, TenantId, VersionId};

/// Messages are encoded as before, and can be decoded.
#[test]
fn messages_stay_the_same() {
    let usage = Usage {
        objects: 3,
        versions: 5,
        delete_markers: 1,
        bytes: 5 << 40,
        uploads: 2,
        upload_bytes: 7 << 20,
        kept_versions: 0,
        kept_bytes: 0,
    };
    let quota = Quota {
        bytes: Some(10 << 40),
        objects: None,
    };
    let bucket = Bucket {
        id: BucketId::new(9),
        tenant: TenantId::new(2),
        owner: "owner".into(),
        name: name(),
        label: label(),
        profile: profile(),
        created: WallTime(7),
        versioning: Default::default(),
        settings: Vec::new(),
        lock: None,
        dataset: None,
        owner_only: false,
        has_marks: false,
    };
    let counts = [UsageCount::Counting, UsageCount::Counted(usage)];
    let buckets = counts.map(|usage| BucketUsage {
        bucket: bucket.clone(),
        usage,
        quota,
        key: BucketKeyVersions::default(),
        resealing: None,
        lifecycle: None,
    });
    golden("bucket-usages", &buckets);
    let versions = BucketKeyVersions {
        present: 3,
        older: vec![1, 2],
    };
    golden("key-versions", &versions);
    let tenants = counts.map(|usage| TenantUsage {
        tenant: TenantId::new(2),
        buckets: 4,
        usage,
        quota: Quota::default(),
    });
    golden("tenant-usages", &tenants);
    let holders = [
        QuotaHolder::Bucket(BucketId::new(9)),
        QuotaHolder::Tenant(TenantId::new(2)),
    ];
    golden("quota-holders", &holders);
    let change = QuotaChange {
        bytes: LimitChange::AtMost(10 << 40),
        objects: LimitChange::Unlimited,
    };
    golden("quota-changes", &[change, QuotaChange::default()]);
    let fits = |part| QuotaCheck {
        bucket: BucketId::new(9),
        key: key(),
        length: ByteCount::new(5 << 20),
        part,
    };
    let part = Some((VersionId::new([0x5a; 16]), 7));
    golden("fits", &[fits(None), fits(part)]);
    let exceeded = [
        ExceededQuota::BucketBytes,
        ExceededQuota::BucketObjects,
        ExceededQuota::TenantBytes,
        ExceededQuota::TenantObjects,
    ];
    let mut errors = exceeded.map(MetadataError::QuotaExceeded).to_vec();
    errors.push(MetadataError::NoSuchTenant);
    golden("quota-errors", &errors);
}
