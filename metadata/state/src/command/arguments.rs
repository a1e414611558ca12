//! What commands about objects, versions and uploads have in common.

use bytes::Bytes;
use messages::metadata::WrittenRun;
use serde::{Deserialize, Serialize};
use types::id::{BucketId, VersionId};
use types::{ObjectKey, Profile};

/// Where a blob's bytes are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CommittedLocation {
    /// Sealed as one segment.
    Inline {
        /// nonce ‖ ciphertext ‖ tag.
        sealed: Bytes,
    },
    /// In chunks.
    Runs {
        /// How the chunks are coded.
        profile: Profile,
        /// Sorted by `first_index`, without gaps.
        runs: Vec<WrittenRun>,
    },
}

/// The version to copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedVersion {
    pub bucket: BucketId,
    pub key: ObjectKey,
    pub version: VersionId,
}

/// What a key must show for a command to take effect: a compare-and-set on the version id. The proposer has judged
/// conditions that `apply` cannot judge, since it opens no attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExpectedVersion {
    /// No version.
    Absent,
    /// This version.
    Version(VersionId),
}
