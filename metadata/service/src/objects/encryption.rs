//! Which other keys a new object may need besides its data keys.

use super::Objects;
use messages::metadata::MetadataError;
use metadata_state::tables::{NAMED_KEYS, NamedKeyRow};
use types::attributes::Attributes;
use types::encryption::ObjectEncryption;
use types::id::BucketId;

impl Objects {
    /// Refuses a named key whose label the bucket no longer covers. Gateways still get that key, for the objects
    /// from before the bucket was lowered.
    pub(super) async fn check_encryption(
        &self,
        bucket: BucketId,
        attributes: &Attributes,
    ) -> Result<(), MetadataError> {
        let Some(ObjectEncryption::Named(used)) = &attributes.encryption else {
            return Ok(());
        };
        let row = self.core.bucket_row(bucket).await?;
        if row.earlier_labels.is_empty() {
            return Ok(());
        }
        let name = used.name().unwrap_or_default().to_owned();
        match self
            .core
            .read_few(move |store| NAMED_KEYS.get(store, &name))
            .await?
        {
            Some(NamedKeyRow::Held { key, .. }) if !row.bucket.label.dominates(&key.label) => {
                Err(MetadataError::NoSuchNamedKey)
            }
            _ => Ok(()),
        }
    }
}
