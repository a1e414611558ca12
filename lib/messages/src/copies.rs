//! Copies of what a destruction deletes. They stay readable, so operators are told where they are.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::id::BucketId;
use types::name::{BucketName, ObjectKey};

/// What no search for copies finds, for people. A cluster keeps records of copies from feature level 8 on.
pub const UNKNOWN_COPIES: &str = "copies that clients have downloaded or uploaded again, any copies that were made \
    before the cluster kept records of copies, and the objects from which the data itself was copied";

/// A bucket that has a copy, in an object, a data set version or an unfinished upload.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CopyHolder {
    pub name: BucketName,
    pub id: BucketId,
}

/// `fork#17`, as `destroy begin --bucket` takes it.
impl fmt::Display for CopyHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.name, self.id.number())
    }
}

/// A part of the search for copies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyPage {
    /// The buckets that were found. An earlier part may have had them, too.
    pub buckets: Vec<CopyHolder>,
    /// Where to go on. `None`: this was the last part.
    pub next: Option<CopyPosition>,
    /// The buckets from which a copy may have left for another site. They need not have it any more.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sent: Vec<BucketId>,
    /// In the last part, for a bucket or a data set version: the versions that were made from it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub derived: Vec<crate::metadata::DerivedVersion>,
}

/// An object with a copy. The record of a copy has only a digest of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CopiedObject {
    pub bucket: BucketId,
    #[serde(with = "serde_bytes")]
    pub digest: [u8; 32],
}

/// How far the search for the key of a copy is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeySearch {
    Found(ObjectKey),
    /// It goes on after this key.
    After(ObjectKey),
    /// Only an unfinished upload has the copy, or nothing any more.
    Missing,
}

/// How far a search for copies is. Only metadata servers read it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CopyPosition(pub Bytes);

/// It may contain the key of an object, so it is never printed.
impl fmt::Debug for CopyPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CopyPosition(..)")
    }
}
