//! Rows of the lineage of data set versions. They outlive what they are about, so they have no names.

use super::{ReadKey, TableKey};
use messages::metadata::{DatasetIdentity, Input};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::ops::Range;
use types::Label;
use types::id::{BucketId, TenantId};
use types::name::ObjectKey;

/// The folders that a key or a prefix lies in, the outermost first, each as a short digest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Folders(Vec<u32>);

/// That a version was made from another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DerivedRow {
    pub tenant: TenantId,
    /// That of the bucket when the version was named. Nobody below it has ever known this row.
    pub label: Label,
}

/// A data set version, also after its removal: what was made from it may still exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryRow {
    pub identity: DatasetIdentity,
    /// The [digest](prefix_digest) of its prefix.
    pub prefix: Option<u32>,
    /// Of a state of replication that has expired: the edges for which this row stays. It exists only for their readers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_for: Vec<DerivedRow>,
}

/// A version that was copied into a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedInputRow {
    pub input: Input,
    /// What all keys of its copies have in common.
    pub folders: Folders,
}

/// Which data set versions have or had an object version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpanRow {
    /// The revisions at which its key showed it.
    pub revisions: Vec<Range<u64>>,
    /// The [digests](prefix_digest) of those prefixes of versions that its key begins with.
    pub prefixes: Vec<u32>,
}

/// The first 4 bytes of the SHA-256 of the bucket's id and the prefix.
pub fn prefix_digest(bucket: BucketId, prefix: &[u8]) -> u32 {
    let digest = Sha256::digest([&bucket.bytes(), prefix].concat());
    u32::from_be_bytes(*digest.first_chunk().expect("SHA-256 has 32 bytes"))
}

impl Folders {
    pub fn of(bucket: BucketId, key: Option<&ObjectKey>) -> Self {
        let text = key.map_or("", ObjectKey::as_str);
        let digest = |(end, _)| prefix_digest(bucket, &text.as_bytes()[..=end]);
        // Deeper folders count as their parent.
        Self(text.match_indices('/').take(8).map(digest).collect())
    }

    pub fn contain(&self, other: &Self) -> bool {
        other.0.starts_with(&self.0)
    }

    /// The innermost folder that contains both.
    #[must_use]
    pub fn common(&self, other: &Self) -> Self {
        let pairs = self.0.iter().zip(&other.0);
        Self(pairs.map_while(|(a, b)| (a == b).then_some(*a)).collect())
    }
}

impl TableKey for DatasetIdentity {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }
}

impl ReadKey for DatasetIdentity {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        bytes.split_off(..16)?.try_into().ok().map(Self)
    }
}
