//! Rows that decide on which class of disks a blob is while wishes differ.

use messages::recoding::RecodeGoal;
use serde::{Deserialize, Serialize};
use types::Profile;
use types::id::{BlobId, BucketId, VersionId};

/// A data set version that a steward has brought to flash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StagingRow {
    /// The bucket that it belongs to.
    pub source: BucketId,
    /// Present once it may go back: the staged blobs before this one are released.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_below: Option<BlobId>,
}

/// A blob that stays on flash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StagedBlobRow {
    /// The data set versions that keep it there.
    pub datasets: Vec<BucketId>,
    /// The profile that it gets when the last of them releases it.
    pub home: Profile,
}

/// A shared blob that some of its object versions want on spinning disks, and others do not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedBlobRow {
    /// Those that want it, once for each of their references.
    pub versions: Vec<VersionId>,
    /// The bucket and the goal of the last one.
    pub bucket: BucketId,
    pub goal: RecodeGoal,
}
