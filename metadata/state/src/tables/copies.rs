//! Records of copies: which object version was copied into which other one.
//!
//! A record outlives its source, and has to outlive a destruction of it. So it names objects by a digest only.

use super::{ReadKey, TableKey};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use types::Label;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// An object, without its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HashedObject {
    pub bucket: BucketId,
    /// SHA-256 of its row key in table `heads`.
    #[serde(with = "serde_bytes")]
    pub digest: [u8; 32],
}

/// The key of a record: the source, its version, and the version or upload that has the copy.
pub type CopyKey = (HashedObject, VersionId, VersionId);

/// A record of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyRow {
    /// The object that has the copy.
    pub to: HashedObject,
    /// The revision that made the copy. A copy of this copy has a higher one.
    pub born: u64,
    /// The copy has nothing but the source's bytes. Not known below feature level 9.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_whole: bool,
}

/// A raise of a bucket's label, which the buckets with its copies have to follow. It outlives the bucket, as they do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseRow {
    /// The revision that wrote it.
    pub revision: u64,
    pub from: Label,
    pub to: Label,
    /// Only the buckets of this user follow. `None`: an operator has raised it, and all do.
    pub owner: Option<String>,
    /// The first buckets that have not followed, as of the last search.
    pub open: Vec<BucketId>,
}

impl HashedObject {
    /// The object with this key.
    pub fn new(bucket: BucketId, key: &ObjectKey) -> Self {
        let mut row_key = bucket.bytes();
        key.write(&mut row_key);
        let digest = Sha256::digest(row_key).into();
        Self { bucket, digest }
    }
}

impl TableKey for HashedObject {
    fn write(&self, out: &mut Vec<u8>) {
        (self.bucket, self.digest).write(out);
    }
}

impl ReadKey for HashedObject {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let bucket = BucketId::read(bytes)?;
        let digest = bytes.split_off(..32)?.try_into().ok()?;
        Some(Self { bucket, digest })
    }
}
