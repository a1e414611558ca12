//! The cryptography that a restore needs to change buckets.

use bytes::Bytes;
use messages::metadata::BucketSetting;
use types::id::BucketId;

/// Makes and uses keys of buckets. It holds the ring keys, and draws the randomness that this crate does not.
pub trait BucketSealer {
    /// A new version of a bucket's key, wrapped under the newest ring key.
    fn fresh_kek(&self, bucket: BucketId, version: u32) -> Bytes;

    /// Seals a setting under a version of the bucket's key. `None`: the `wrapped` key does not open.
    fn seal_setting(
        &self,
        key: (BucketId, u32),
        wrapped: &[u8],
        kind: BucketSetting,
        document: &str,
    ) -> Option<Bytes>;
}
