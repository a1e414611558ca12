//! Rows of data set versions.
//!
//! ```text
//! bucket at revision       1     2     3 named v1    4     5
//! key a                    put a.1             .     put a.2
//! heads                    a.1 since 1         .     a.2 since 5
//! kept heads               .                   .     a.1, since 1, until 5: v1 shows it
//! ```
//!
//! Naming a version writes no row for any object. When a key shows something else for the first time after that, the
//! row that it showed until then is kept.
//!
//! A version has an id like a bucket, but no row among the buckets, so every write to it is refused. Its card is a row,
//! because an object could not be written in the same step as the name, and loaders would take it for a sample.

use super::HeadRow;
use bytes::Bytes;
use messages::metadata::{Dataset, DatasetIdentity, DatasetObjects, WallTime};
use serde::{Deserialize, Serialize};
use types::id::BucketId;
use types::name::{BucketName, ObjectKey};

/// A data set version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatasetRow {
    /// The bucket that it belongs to.
    pub source: BucketId,
    /// It has what the bucket showed at this revision.
    pub revision: u64,
    /// Only keys that begin with this belong to it. `None`: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<ObjectKey>,
    /// The name of the read-only bucket.
    pub name: BucketName,
    /// When it was made, for display.
    pub created: WallTime,
    /// As in [`Dataset::size`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<DatasetObjects>,
    /// The kept heads of which it is the newest version.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub own: DatasetObjects,
    /// `None`: it was named below feature level 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<DatasetIdentity>,
    /// As in [`Dataset::left_out`].
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub left_out: u64,
    /// The revision that gave an earlier state this name. 0: it is `revision`, or it was below feature level 11.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub named: u64,
}

/// What a data set version says about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescriptionRow {
    /// That of the version. The seal is bound to it.
    pub identity: DatasetIdentity,
    /// `DatasetDescription`, sealed, with the version of the bucket's key.
    pub sealed: Bytes,
}

/// A named revision, as [`super::NAMED_REVISIONS`] has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedRevisionRow {
    /// The data set version.
    pub dataset: BucketId,
    /// As in [`DatasetRow::prefix`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<ObjectKey>,
}

/// What a key showed until the revision in the row's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptHeadRow {
    /// The revision since which it did.
    pub since: u64,
    /// The object.
    pub head: HeadRow,
    /// Its sealed tags at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<Bytes>,
}

/// The sealed values of an object version that decide who may read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardsRow {
    /// As in [`HeadRow::attributes`]. They have the owner and the access control list.
    pub attributes: Bytes,
    /// Its tags, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<Bytes>,
}

impl DatasetRow {
    /// Whether a key belongs to it.
    pub fn covers(&self, key: &ObjectKey) -> bool {
        is_covered(self.prefix.as_ref(), key)
    }

    /// As [`Dataset::shown_identity`].
    pub fn shown_identity(&self) -> DatasetIdentity {
        let derived = || DatasetIdentity::derived(self.name.as_str(), self.created);
        self.identity.unwrap_or_else(derived)
    }

    /// The version as the service shows it.
    pub fn shown(&self, id: BucketId) -> Dataset {
        Dataset {
            id,
            name: self.name.clone(),
            prefix: self.prefix.clone(),
            created: self.created,
            size: self.size,
            own: self.own,
            identity: self.identity,
            left_out: self.left_out,
        }
    }
}

impl NamedRevisionRow {
    /// Whether a key belongs to it.
    pub fn covers(&self, key: &ObjectKey) -> bool {
        is_covered(self.prefix.as_ref(), key)
    }
}

fn is_covered(prefix: Option<&ObjectKey>, key: &ObjectKey) -> bool {
    prefix.is_none_or(|prefix| key.as_str().starts_with(prefix.as_str()))
}
