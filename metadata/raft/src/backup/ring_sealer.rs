//! Makes and uses keys of buckets during a restore, when no server runs yet.

use bytes::Bytes;
use messages::metadata::BucketSetting;
use metadata_state::restore::bucket_sealer::BucketSealer;
use seal::row::{self, RowKey};
use seal::{Kek, Provider, RingKey, wrap};
use types::id::BucketId;

/// Seals as the highest feature level does, which a restored cluster has.
pub struct RingSealer<'a> {
    /// Provides the cryptography.
    pub provider: &'a dyn Provider,
    /// The cluster's ring keys.
    pub rings: &'a [RingKey],
}

impl BucketSealer for RingSealer<'_> {
    fn fresh_kek(&self, bucket: BucketId, version: u32) -> Bytes {
        let newest = self.rings.iter().max_by_key(|ring| ring.version());
        let newest = newest.expect("a ring key has opened the access list");
        let ring = newest.clone().with_item_keys();
        wrap::wrap_kek(self.provider, &ring, &Kek::random(version), bucket)
    }

    fn seal_setting(
        &self,
        (bucket, version): (BucketId, u32),
        wrapped: &[u8],
        kind: BucketSetting,
        document: &str,
    ) -> Option<Bytes> {
        let under = wrap::wrapping_version(wrapped).ok()?;
        let ring = self.rings.iter().find(|ring| ring.version() == under)?;
        let kek = wrap::unwrap_kek(self.provider, ring, wrapped, bucket, version).ok()?;
        let key = RowKey::derive(&kek.with_item_keys());
        let setting = (bucket, kind.number());
        let sealed = row::seal_bucket_setting(self.provider, &key, setting, document.as_bytes());
        Some(sealed)
    }
}
