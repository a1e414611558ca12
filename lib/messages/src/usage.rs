//! Usage and quotas of buckets and tenants.
//!
//! Usage counts the bytes that clients wrote and have not deleted, and not the space on disks. A copy counts as much as
//! its source. Replaced and deleted objects do not count, although their bytes are removed from the disks later.

use super::metadata::{Bucket, WallTime};
use super::service::service;
use super::shares::{Allotments, ShareChange, ShareHolder, ShareOverview, ShareRule, UserReport};
use serde::{Deserialize, Serialize};
use types::codec;
use types::id::{BucketId, NodeId, TenantId};
use types::name::BucketName;
use types::size::ByteCount;

pub use super::metadata::{ExceededQuota, QuotaCheck};

/// The contents of a bucket, or of all buckets of a tenant, in numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Objects: current versions, except delete markers.
    pub objects: u64,
    /// All versions, except delete markers.
    pub versions: u64,
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub delete_markers: u64,
    /// Bytes of all versions.
    pub bytes: u64,
    /// Unfinished multipart uploads.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub uploads: u64,
    /// Bytes of their parts.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub upload_bytes: u64,
    /// Versions that the bucket has lost, and that versions of data sets keep.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub kept_versions: u64,
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub kept_bytes: u64,
}

impl Usage {
    /// One object with one version.
    pub fn of_object(length: ByteCount) -> Self {
        Self {
            objects: 1,
            versions: 1,
            bytes: length.get(),
            ..Self::default()
        }
    }

    /// One unfinished upload, whose parts have this many bytes.
    pub fn of_upload(bytes: u64) -> Self {
        Self {
            uploads: 1,
            upload_bytes: bytes,
            ..Self::default()
        }
    }

    /// Further parts of an upload that is already counted.
    pub fn of_parts(bytes: u64) -> Self {
        Self {
            upload_bytes: bytes,
            ..Self::default()
        }
    }

    /// A version that only versions of data sets keep.
    pub fn of_kept(length: ByteCount) -> Self {
        Self {
            kept_versions: 1,
            kept_bytes: length.get(),
            ..Self::default()
        }
    }

    /// The sum. `None` if a number overflows.
    #[must_use]
    pub fn plus(&self, more: &Self) -> Option<Self> {
        self.with(more, u64::checked_add).filter(|sum| {
            let written = sum.bytes.checked_add(sum.upload_bytes);
            written
                .and_then(|written| written.checked_add(sum.kept_bytes))
                .is_some()
        })
    }

    /// The difference. `None` if `less` was not a part of it.
    #[must_use]
    pub fn minus(&self, less: &Self) -> Option<Self> {
        self.with(less, u64::checked_sub)
    }

    fn with(&self, other: &Self, of: impl Fn(u64, u64) -> Option<u64>) -> Option<Self> {
        Some(Self {
            objects: of(self.objects, other.objects)?,
            versions: of(self.versions, other.versions)?,
            delete_markers: of(self.delete_markers, other.delete_markers)?,
            bytes: of(self.bytes, other.bytes)?,
            uploads: of(self.uploads, other.uploads)?,
            upload_bytes: of(self.upload_bytes, other.upload_bytes)?,
            kept_versions: of(self.kept_versions, other.kept_versions)?,
            kept_bytes: of(self.kept_bytes, other.kept_bytes)?,
        })
    }

    /// The bytes that count against a quota: also those of unfinished uploads, and what versions of data sets keep.
    pub fn quota_bytes(&self) -> u64 {
        self.bytes
            .saturating_add(self.upload_bytes)
            .saturating_add(self.kept_bytes)
    }

    /// The versions that count against a quota.
    pub fn quota_versions(&self) -> u64 {
        self.versions.saturating_add(self.kept_versions)
    }
}

/// Usage, if it is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum UsageCount {
    /// Objects from before usage was recorded are still being counted.
    Counting,
    /// The complete usage.
    Counted(Usage),
}

/// The limits of a bucket, or of all buckets of a tenant together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// The most bytes of versions and of parts of unfinished uploads. `None`: no limit.
    #[serde(default)]
    pub bytes: Option<u64>,
    /// The most versions, except delete markers. `None`: no limit.
    #[serde(default)]
    pub objects: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LimitChange {
    /// No change.
    #[default]
    Keep,
    /// Removes the limit.
    Unlimited,
    /// Sets the limit.
    AtMost(u64),
}

impl LimitChange {
    pub(super) fn apply_to(self, before: Option<u64>) -> Option<u64> {
        match self {
            Self::Keep => before,
            Self::Unlimited => None,
            Self::AtMost(most) => Some(most),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuotaChange {
    #[serde(default)]
    pub bytes: LimitChange,
    #[serde(default)]
    pub objects: LimitChange,
}

impl QuotaChange {
    /// The changed quota.
    #[must_use]
    pub fn apply_to(self, before: Quota) -> Quota {
        Quota {
            bytes: self.bytes.apply_to(before.bytes),
            objects: self.objects.apply_to(before.objects),
        }
    }
}

/// What a quota applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuotaHolder {
    Bucket(BucketId),
    /// All buckets of a tenant together.
    Tenant(TenantId),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketKeyVersions {
    /// The version for new data.
    pub present: u32,
    /// Earlier versions that are still needed for stored data.
    pub older: Vec<u32>,
}

/// How far a walk over rows has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalkProgress {
    /// Below 100, because the number of rows is an estimate.
    pub percent: u8,
    /// `None`: it is too early to say.
    pub seconds_left: Option<u64>,
}

impl WalkProgress {
    /// Assumes that the rest goes as fast as what is done.
    pub fn estimate(done: u64, all: u64, took_ms: u64) -> Self {
        let (done, left) = (u128::from(done), u128::from(all.saturating_sub(done)));
        let seconds_left = (left * u128::from(took_ms)).checked_div(done * 1000);
        let seconds_left = seconds_left.filter(|_| took_ms > 0);
        let percent = (100 * done).checked_div(done + left).unwrap_or(0);
        Self {
            percent: percent.min(99) as u8,
            seconds_left: seconds_left.and_then(|seconds| seconds.try_into().ok()),
        }
    }

    /// The same for a walk that had done `before` when the time was started.
    pub fn resumed(before: u64, done: u64, all: u64, took_ms: u64) -> Self {
        let since = Self::estimate(
            done.saturating_sub(before),
            all.saturating_sub(before),
            took_ms,
        );
        Self {
            seconds_left: since.seconds_left,
            ..Self::estimate(done, all, took_ms)
        }
    }
}

/// `41 %, 2 h 5 min left`.
impl std::fmt::Display for WalkProgress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} %", self.percent)?;
        let left = self.seconds_left.map(super::healing::Seconds);
        left.map_or(Ok(()), |left| write!(f, ", {left} left"))
    }
}

/// A pass over a bucket's rows. Passes follow each other until one finds no row under an old key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResealProgress {
    /// The first one is 1.
    pub pass: u32,
    pub walk: WalkProgress,
}

/// A bucket with its usage and quota.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketUsage {
    pub bucket: Bucket,
    pub usage: UsageCount,
    pub quota: Quota,
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub key: BucketKeyVersions,
    /// Present while its rows are sealed under a new key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resealing: Option<ResealProgress>,
    /// What its lifecycle rules have done. `None`: it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifecycle: Option<LifecycleUsage>,
}

/// What the lifecycle rules of a bucket have done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LifecycleUsage {
    /// When they were last carried out for the whole bucket.
    pub finished: Option<WallTime>,
    /// How many objects, old versions, delete markers and uploads they have removed or hidden.
    pub removed: u64,
    /// The bytes that they have deleted for good.
    pub bytes: u64,
    /// Present while the bucket is searched for what has expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub walk: Option<WalkProgress>,
}

/// A tenant with its usage and quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantUsage {
    pub tenant: TenantId,
    /// The number of its buckets.
    pub buckets: u64,
    /// The usage of all its buckets.
    pub usage: UsageCount,
    pub quota: Quota,
}

service! {
    /// Shows usage and changes quotas, fair shares and bucket keys. Unknown buckets and tenants give `NoSuchBucket`
    /// and `NoSuchTenant`.
    pub trait UsageService at "/usages/" in usage_calls {
        /// All buckets with their usage, or those with one name, of which there is at most one for each label. In the
        /// order of their names.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Routine, scope: then covered)]
        fn bucket_usages(name: Option<BucketName>) -> Vec<BucketUsage>;
        /// All tenants that have users, buckets or a quota. `only` saves work; the caller still picks from the answer.
        #[call(ReadOnly, by: Metadata | Operator, audit: Routine, scope: all_labels())]
        fn tenant_usages(#[serde(default, skip_serializing_if = "Option::is_none")] only: Option<TenantId>) -> Vec<TenantUsage>;
        /// Changes a quota, and returns the result. Stored data is not affected.
        #[call(Idempotent, by: Metadata | Operator, audit: Command, scope: quota_holder(holder))]
        fn set_quota(holder: QuotaHolder, change: QuotaChange) -> Quota;
        /// Replaces a bucket's key, if its present version is `from`, and returns the versions. The old key is
        /// destroyed when no stored data needs it any more.
        #[call(Idempotent, by: Metadata | Operator, audit: Command, scope: read(bucket))]
        fn rotate_key(bucket: BucketId, from: u32) -> BucketKeyVersions;
        /// Changes a weight or ceilings, and returns the result.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn set_share(holder: ShareHolder, change: ShareChange) -> ShareRule;
        /// All weights and ceilings, and up to `rows` rows of who uses what. Only the leader knows the rows.
        #[call(Idempotent, by: Gateway | Operator, audit: Routine, scope: all_labels())]
        fn shares(rows: u32) -> ShareOverview;
        /// Tells the leader what the users of a gateway have done. It keeps that in memory.
        #[call(NotRepeatable, by: Gateway, audit: Routine, scope: own_id(gateway))]
        fn report_traffic(gateway: NodeId, users: Vec<UserReport>) -> Allotments;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sums never overflow, and differences are never negative.
    /// Method: values around 0 and 2^64; bytes of versions and parts together are also limited.
    #[test]
    fn sums_are_exact_or_none() {
        let object = |bytes| Usage::of_object(ByteCount::new(bytes));
        let two = object(5).plus(&object(7)).expect("fits");
        assert_eq!((two.objects, two.versions, two.bytes), (2, 2, 12));
        assert_eq!(two.minus(&object(7)), Some(object(5)));
        assert_eq!(object(5).minus(&object(6)), None);
        assert_eq!(object(u64::MAX).plus(&object(1)), None);
        assert_eq!(object(u64::MAX).plus(&Usage::of_upload(1)), None);
        let full = object(u64::MAX - 1).plus(&Usage::of_upload(1));
        assert_eq!(full.expect("fits").quota_bytes(), u64::MAX);
    }

    /// A change keeps the limits that it does not contain.
    #[test]
    fn changes_keep_other_limits() {
        let before = Quota {
            bytes: Some(5),
            objects: None,
        };
        let change = |bytes, objects| QuotaChange { bytes, objects };
        assert_eq!(QuotaChange::default().apply_to(before), before);
        let objects = change(LimitChange::Keep, LimitChange::AtMost(0)).apply_to(before);
        assert_eq!((objects.bytes, objects.objects), (Some(5), Some(0)));
        let none = change(LimitChange::Unlimited, LimitChange::Unlimited).apply_to(objects);
        assert_eq!(none, Quota::default());
    }
}
