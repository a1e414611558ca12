//! Opens the sealed rows that several parts read.

use super::Core;
use crate::errors::{report_damaged, unopened};
use crate::keyring::BucketKey;
use crate::keyring::targets::DestroyedTarget;
use messages::metadata::{BucketSetting, MetadataError};
use metadata_state::store::Store;
use metadata_state::tables::{SEALED_TARGETS, TableKey};
use seal::row;
use std::sync::Arc;
use types::id::BucketId;

impl Core {
    /// The key that seals a row.
    pub async fn opener(
        &self,
        bucket: BucketId,
        sealed: &[u8],
    ) -> Result<Arc<BucketKey>, MetadataError> {
        let version = row::kek_version(sealed).map_err(|_| MetadataError::RowDamaged)?;
        self.bucket_key(bucket, version).await
    }

    /// Opens the document of a setting.
    pub async fn open_setting(
        &self,
        bucket: BucketId,
        kind: BucketSetting,
        sealed: &[u8],
    ) -> Result<String, MetadataError> {
        let opener = self.opener(bucket, sealed).await?;
        let document = opener.open_setting(kind, sealed);
        document.map_err(|error| report_damaged("a bucket's setting", bucket, error))
    }

    /// The targets of a destruction that are in sealed rows.
    pub async fn sealed_targets(&self, number: u64) -> Result<Vec<DestroyedTarget>, MetadataError> {
        let read = move |store: &Store| {
            SEALED_TARGETS
                .entries(store, &number.bytes())
                .collect::<Result<Vec<_>, _>>()
        };
        let rows = self.read(read).await?;
        let keys = &self.keyring;
        let opened = rows
            .iter()
            .map(|(at, sealed)| keys.open_target(*at, sealed));
        opened.collect::<Result<_, _>>().map_err(unopened)
    }
}
