//! Named keys (SSE-KMS), kept for a few seconds: that long a disabled key still works here.

use crate::error::{GetError, KeyRefusal};
use crate::retry::MetadataCaller;
use messages::metadata::NamedKey;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;
use types::id::BucketId;
use types::secret::OutsideKey;

/// How long a key is kept.
const KEPT: Duration = Duration::from_secs(3);
/// Most keys that are kept.
const MAX_KEYS: usize = 1000;

/// The keys that were used last, by bucket and name.
#[derive(Default)]
pub(crate) struct NamedKeyCache {
    keys: Mutex<HashMap<(BucketId, String), (Instant, OutsideKey)>>,
}

impl NamedKeyCache {
    /// A named key, for the objects of a bucket.
    pub(crate) async fn get(
        &self,
        metadata: &MetadataCaller,
        bucket: BucketId,
        name: &str,
    ) -> Result<OutsideKey, GetError> {
        let id = (bucket, name.to_owned());
        if let Some((asked, key)) = self.keys.lock().get(&id)
            && asked.elapsed() < KEPT
        {
            return Ok(key.clone());
        }
        let asked = Instant::now();
        let found = metadata
            .call(|| metadata.named_key(bucket, name.to_owned()))
            .await;
        let key = match found {
            Ok(NamedKey::Active(key)) => key,
            Ok(NamedKey::Disabled) => return Err(KeyRefusal::NamedKeyDisabled.into()),
            Ok(NamedKey::PendingRemoval) => return Err(KeyRefusal::NamedKeyPendingRemoval.into()),
            Ok(_) => return Err(KeyRefusal::NoNamedKey.into()),
            Err(error) => return Err(error.into()),
        };
        let mut keys = self.keys.lock();
        if keys.len() >= MAX_KEYS {
            keys.retain(|_, (asked, _)| asked.elapsed() < KEPT);
        }
        if keys.len() < MAX_KEYS {
            keys.insert(id, (asked, key.clone()));
        }
        Ok(key)
    }
}
