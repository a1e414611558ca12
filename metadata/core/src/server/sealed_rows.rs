//! Opens the sealed rows that several parts read.

use super::Core;
use crate::errors::{report_damaged, unopened};
use crate::keyring::BucketKey;
use crate::keyring::targets::NamedTargets;
use messages::metadata::{BucketSetting, MetadataError};
use metadata_state::queries::erasure::targets::targets_from;
use metadata_state::store::Store;
use metadata_state::tables::{DESTRUCTIONS, SEALED_TARGETS, TableKey};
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

    /// What a destruction names. Once it has begun, this has what was found about each target.
    pub async fn named_targets(&self, number: u64) -> Result<NamedTargets, MetadataError> {
        let read = move |store: &Store| {
            let (mut named, mut sealed) = (NamedTargets::default(), Vec::new());
            let row = DESTRUCTIONS.get(store, &number)?;
            match row
                .as_ref()
                .filter(|it| !it.unsealed().is_empty() || !it.targets.is_empty())
            {
                Some(row) => {
                    for found in targets_from(store, row, 0) {
                        named.targets.push(found?.1.into());
                    }
                }
                None => {
                    sealed = SEALED_TARGETS
                        .entries(store, &number.bytes())
                        .collect::<Result<_, _>>()?
                }
            }
            Ok((named, sealed, row.is_some_and(|it| it.list.is_some())))
        };
        let (mut named, rows, is_list) = self.read(read).await?;
        for (at, sealed) in rows {
            if is_list {
                let part: NamedTargets = self.keyring.open_target(at, &sealed).map_err(unopened)?;
                named.targets.extend(part.targets);
                named.sums.extend(part.sums);
                named.not_checked = named.not_checked.max(part.not_checked);
            } else {
                named
                    .targets
                    .push(self.keyring.open_target(at, &sealed).map_err(unopened)?);
            }
        }
        Ok(named)
    }
}
