//! Versions that a bucket keeps besides the objects that its keys show.

use super::HeadRow;
use messages::metadata::{ObjectVersion, WallTime};
use messages::usage::Usage;
use serde::{Deserialize, Serialize};
use types::id::VersionId;

/// A version that is not in table `heads`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldVersionRow {
    /// The revision since which it is not the current version. `None`: it is a delete marker, and current.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded: Option<u64>,
    pub version: KeptVersion,
}

/// A version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeptVersion {
    /// A version with data.
    Object(HeadRow),
    DeleteMarker(MarkerRow),
}

/// A delete marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkerRow {
    pub version: VersionId,
    /// When it was created. Lifecycle rules count the following midnight from it.
    pub modified: WallTime,
    /// Whether S3 shows its id. If not, it is the null version.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub shows_id: bool,
}

impl KeptVersion {
    /// Its id. The null version has one too, which S3 does not show.
    pub fn id(&self) -> VersionId {
        match self {
            Self::Object(head) => head.version,
            Self::DeleteMarker(marker) => marker.version,
        }
    }

    /// Its name in S3.
    pub fn name(&self) -> ObjectVersion {
        match self {
            Self::Object(head) => head.name(),
            Self::DeleteMarker(marker) => marker.name(),
        }
    }

    pub fn is_null(&self) -> bool {
        self.name() == ObjectVersion::Null
    }

    /// Whether it is a delete marker.
    pub fn is_marker(&self) -> bool {
        matches!(self, Self::DeleteMarker(_))
    }

    /// What it adds to the usage of its bucket, whether or not it is current.
    pub fn usage(&self) -> Usage {
        match self {
            Self::Object(head) => Usage {
                objects: 0,
                ..Usage::of_object(head.length)
            },
            Self::DeleteMarker(_) => Usage {
                delete_markers: 1,
                ..Usage::default()
            },
        }
    }
}

impl HeadRow {
    /// Its name in S3.
    pub fn name(&self) -> ObjectVersion {
        named(self.version, self.shows_id)
    }
}

impl MarkerRow {
    /// Its name in S3.
    pub fn name(&self) -> ObjectVersion {
        named(self.version, self.shows_id)
    }
}

fn named(version: VersionId, shows_id: bool) -> ObjectVersion {
    match shows_id {
        true => ObjectVersion::Id(version),
        false => ObjectVersion::Null,
    }
}
