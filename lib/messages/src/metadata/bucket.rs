//! Buckets.

use super::{BucketLock, DatasetSource, Tags, Versioning, WallTime};
use serde::{Deserialize, Serialize};
use std::fmt;
use types::id::{BucketId, RequestId, TenantId};
use types::label::Label;
use types::name::BucketName;
use types::profile::Profile;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    pub id: BucketId,
    /// The tenant that it belongs to.
    pub tenant: TenantId,
    /// The id of the user who owns it.
    pub owner: String,
    pub name: BucketName,
    pub label: Label,
    /// The profile of its objects.
    pub profile: Profile,
    /// When it was created.
    pub created: WallTime,
    /// Whether it keeps versions.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub versioning: Versioning,
    /// The settings that clients have stored for it, in the order of their kinds.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub settings: Vec<StoredSetting>,
    /// Its object lock. A bucket that has one keeps versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock: Option<BucketLock>,
    /// Present if it is a version of a data set, which nobody can change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dataset: Option<DatasetSource>,
    /// Whether it is open to its owner alone, whatever policies and access control lists grant. A restore sets this if
    /// it cannot repeat what was closed after the backup. A data set version has the value of its bucket.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub owner_only: bool,
    /// Whether it has marks of erased records, with which new objects are compared.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub has_marks: bool,
}

impl Bucket {
    /// Those of `wanted` that a gateway computes of a body, beside its own checksum: all or none.
    pub fn checksums_for_marks<'a, T>(&self, wanted: &'a [T]) -> &'a [T] {
        if self.has_marks { wanted } else { &[] }
    }

    /// The revision of a setting. `None`: it is not set.
    pub fn setting(&self, kind: BucketSetting) -> Option<u64> {
        let mut settings = self.settings.iter();
        Some(settings.find(|setting| setting.kind == kind)?.revision)
    }
}

/// Lists the buckets of one owner. Data set versions are not among them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListBuckets {
    pub tenant: TenantId,
    /// As in [`Bucket::owner`].
    pub owner: String,
    /// Only buckets whose label this one dominates. The others do not count towards `limit`.
    pub label: Label,
    /// Only names that begin with this.
    pub prefix: String,
    /// Only names after this.
    pub after: Option<String>,
    /// The most names. A name has a bucket for each of its labels.
    pub limit: u32,
}

/// Beginnings of names are never printed, like names.
impl fmt::Debug for ListBuckets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListBuckets")
            .field("tenant", &self.tenant)
            .field("limit", &self.limit)
            .finish_non_exhaustive()
    }
}

/// A kind of setting that a bucket has at most one of. The gateway writes and reads its document; the metadata servers
/// only store it, encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum BucketSetting {
    /// Which other users may read or write.
    Acl,
    /// Which web pages may send requests.
    Cors,
    /// How new objects are encrypted.
    Encryption,
    /// When objects and versions are removed.
    Lifecycle,
    /// Who is told about changes.
    Notification,
    /// Who owns the objects that others write.
    Ownership,
    Policy,
    /// Which kinds of public access are blocked.
    PublicAccessBlock,
    /// The person who has written the policy, in lower case. No client reads or writes it.
    PolicyAuthor,
}

/// What a setting has an effect on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SettingEffect {
    /// Who has access.
    Access,
    /// How requests are answered, also those that read.
    Answers,
    /// What is written or removed.
    Changes,
}

impl BucketSetting {
    /// The setting's number, its feature level and its effect.
    fn facts(self) -> (u32, u32, SettingEffect) {
        use SettingEffect::{Access, Answers, Changes};
        match self {
            Self::Acl => (1, 7, Access),
            Self::Cors => (2, 7, Answers),
            Self::Encryption => (3, 7, Changes),
            Self::Lifecycle => (4, 7, Changes),
            Self::Notification => (5, 7, Changes),
            Self::Ownership => (6, 7, Access),
            Self::Policy => (7, 7, Access),
            Self::PublicAccessBlock => (8, 7, Access),
            Self::PolicyAuthor => (9, 10, Changes),
        }
    }

    /// The number in the key of the setting's row and in its seal. It never changes its meaning.
    pub fn number(self) -> u32 {
        self.facts().0
    }

    /// The feature level from which a bucket may have the setting. Builds below it cannot decode its name.
    pub fn feature_level(self) -> u32 {
        self.facts().1
    }

    pub fn decides_access(self) -> bool {
        self.facts().2 == SettingEffect::Access
    }

    /// Whether the bucket's data set versions have the setting, too. They never change.
    pub fn applies_to_datasets(self) -> bool {
        self.facts().2 != SettingEffect::Changes
    }
}

/// Says that a bucket has a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredSetting {
    pub kind: BucketSetting,
    /// The revision that stored its document. A document with the same revision has not changed.
    pub revision: u64,
}

pub use types::size::MAX_SETTING_BYTES;

/// Stores or removes a setting of a bucket.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetBucketSetting {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub kind: BucketSetting,
    /// Its document, at most [`MAX_SETTING_BYTES`] long. `None` removes the setting.
    pub document: Option<String>,
    /// The revision that the bucket's policy must have; 0 if there must be none. Otherwise the bucket has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_policy: Option<u64>,
    /// A second setting that changes with it: a policy's author.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with: Option<(BucketSetting, Option<String>)>,
}

/// Documents may be classified, so they are never printed.
impl fmt::Debug for SetBucketSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SetBucketSetting")
            .field("bucket", &self.bucket)
            .field("kind", &self.kind)
            .field(
                "statements",
                &self
                    .document
                    .as_deref()
                    .filter(|_| self.kind == BucketSetting::Policy)
                    .map(crate::policies::principals),
            )
            .finish_non_exhaustive()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateBucket {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    /// The tenant that it belongs to.
    pub tenant: TenantId,
    /// The id of the user who creates it.
    pub owner: String,
    /// Its name, which is unique among the buckets with its label.
    pub name: BucketName,
    pub label: Label,
    /// The profile of its objects. `None`: the cluster's default.
    pub profile: Option<Profile>,
}

/// Deletes an empty bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteBucket {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetBucketTags {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    /// All its tags. `None` removes the tag set.
    pub tags: Option<Tags>,
}
