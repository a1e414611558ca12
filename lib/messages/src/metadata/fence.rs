//! What lets a gateway decide with a bucket that it has seen earlier, and save the call that finds the bucket.

use super::Bucket;
use serde::{Deserialize, Serialize};
use types::codec;
use types::label::Label;
use types::sha256::LengthPrefixedHasher;

/// The buckets with one name, as a gateway has seen them. A lookup or a commit with a fence is refused with
/// [`BucketChanged`](super::MetadataError::BucketChanged) unless the buckets with the name of its bucket are still the
/// same. It covers all of them, because a new bucket at another label may be the one that the caller means.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketFence {
    #[serde(with = "serde_bytes")]
    digest: [u8; 32],
    /// The label of the gateway's certificate: buckets above it do not count. The metadata server sets it, whatever the
    /// gateway sends. `None`: all buckets count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_to: Option<Box<Label>>,
}

impl BucketFence {
    /// The fence for an answer of [`buckets_named`](super::MetadataService::buckets_named).
    pub fn around(named: &[Bucket]) -> Self {
        Self {
            digest: digest(named.iter()),
            up_to: None,
        }
    }

    /// Whether the gateway has seen exactly these buckets, as far as its label covers them.
    pub fn holds(&self, named: &[Bucket]) -> bool {
        let up_to = self.up_to.as_deref();
        let is_covered = |bucket: &&Bucket| up_to.is_none_or(|own| own.dominates(&bucket.label));
        self.digest == digest(named.iter().filter(is_covered))
    }
}

/// SHA-256 over the encoded buckets, each with its length in front.
fn digest<'b>(buckets: impl Iterator<Item = &'b Bucket>) -> [u8; 32] {
    let mut hash = LengthPrefixedHasher::default();
    for bucket in buckets {
        hash.field(&codec::encode(bucket));
    }
    hash.finish()
}
