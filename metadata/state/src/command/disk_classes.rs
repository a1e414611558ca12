//! Commands that choose the class of disks for stored data.

use serde::{Deserialize, Serialize};
use types::Profile;
use types::id::BucketId;

/// Needs level 8. Each `profile` has groups, and is the one for data that comes to its class of disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ClassCommand {
    /// Gives a bucket a class for new data, unless it has that class. With `moves`, its existing data follows.
    SetBucketClass {
        bucket: BucketId,
        profile: Profile,
        moves: bool,
    },
    /// Brings a data set version to flash, and keeps it there.
    Stage { dataset: BucketId, profile: Profile },
    /// Begins to release a staged version, and releases its first blobs.
    Unstage { dataset: BucketId },
    /// Releases the next blobs of a version that is unstaged or removed.
    Release { dataset: BucketId },
}
