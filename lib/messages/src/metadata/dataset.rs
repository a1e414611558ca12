//! Versions of data sets: a bucket, or the keys in it with one prefix, as they were at one moment.
//!
//! Such a version is itself a bucket, which nobody can change: version 3 of the bucket `corpus` is the bucket
//! `corpus--v3`. Clients read and list it like any other. No byte is copied for it.

use super::{Bucket, DatasetIdentity, Versioning, WallTime};
use serde::{Deserialize, Serialize};
use types::id::{BucketId, RequestId};
use types::name::{BucketName, ObjectKey};
use types::size::ByteCount;

/// The bucket that a data set version belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatasetSource {
    pub bucket: BucketId,
    pub name: BucketName,
    /// As in [`Dataset`]: that of the version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<DatasetIdentity>,
    /// The revision at which the version got its name. 0: not known.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub revision: u64,
}

/// A data set version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dataset {
    /// The id of the read-only bucket.
    pub id: BucketId,
    /// The name of that bucket.
    pub name: BucketName,
    /// Only keys that begin with this belong to it. `None`: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<ObjectKey>,
    /// When it was made.
    pub created: WallTime,
    /// All that it has. `None`: unknown, because it has a part of its bucket, or the bucket had old versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<DatasetObjects>,
    /// Objects that the source has replaced, changed or deleted since, and that no later version of the data set has.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub own: DatasetObjects,
    /// `None`: it was named below feature level 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<DatasetIdentity>,
    /// Of a mirror's state: how many of the sender's objects it lacks, or has with an earlier content.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub left_out: u64,
}

/// Objects in numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatasetObjects {
    /// How many.
    pub objects: u64,
    pub bytes: u64,
}

impl DatasetObjects {
    /// One object.
    pub fn one(length: ByteCount) -> Self {
        Self {
            objects: 1,
            bytes: length.get(),
        }
    }

    /// The sum. `None` if a number overflows.
    #[must_use]
    pub fn plus(self, more: Self) -> Option<Self> {
        Some(Self {
            objects: self.objects.checked_add(more.objects)?,
            bytes: self.bytes.checked_add(more.bytes)?,
        })
    }

    /// The difference. `None` if `less` was not a part of it.
    #[must_use]
    pub fn minus(self, less: Self) -> Option<Self> {
        Some(Self {
            objects: self.objects.checked_sub(less.objects)?,
            bytes: self.bytes.checked_sub(less.bytes)?,
        })
    }
}

/// Makes a version of a data set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameDataset {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    /// Its number, from 1 on.
    pub number: u32,
    /// Only keys that begin with this belong to it. `None`: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<ObjectKey>,
}

/// Removes a version of a data set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DropDataset {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    /// The id of the read-only bucket.
    pub bucket: BucketId,
}

/// How far a data set version is brought to flash. The bytes are those of objects that were on spinning disks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatasetStaging {
    pub state: StagingState,
    pub bytes_moved: u64,
    /// An upper bound while not all objects have been looked at.
    pub bytes_left: u64,
    pub bytes_failed: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StagingState {
    /// Nobody has asked for it, or its data may go back.
    #[default]
    NotStaged,
    Moving,
    /// All of it is on flash, and stays there.
    Staged,
    /// Some data could not be moved, or an operator has stopped the move. What is on flash stays there.
    Incomplete,
}

impl Bucket {
    /// The identity of a data set version. `None`: it is an ordinary bucket.
    pub fn dataset_identity(&self) -> Option<DatasetIdentity> {
        let derived = || DatasetIdentity::derived(self.name.as_str(), self.created);
        Some(self.dataset.as_ref()?.identity.unwrap_or_else(derived))
    }
}

impl Dataset {
    /// Its identity, also if none is stored.
    pub fn shown_identity(&self) -> DatasetIdentity {
        let derived = || DatasetIdentity::derived(self.name.as_str(), self.created);
        self.identity.unwrap_or_else(derived)
    }

    /// The bucket as which clients see it. `source` is the bucket that it belongs to, and still decides about access.
    pub fn as_bucket(&self, source: Bucket) -> Bucket {
        let mut settings = source.settings;
        settings.retain(|setting| setting.kind.applies_to_datasets());
        Bucket {
            id: self.id,
            name: self.name.clone(),
            created: self.created,
            versioning: Versioning::Unversioned,
            settings,
            lock: None,
            dataset: Some(DatasetSource {
                bucket: source.id,
                name: source.name,
                identity: self.identity,
                revision: 0,
            }),
            ..source
        }
    }
}
