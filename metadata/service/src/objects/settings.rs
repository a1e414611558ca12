//! Settings of buckets. Their documents are sealed when they are set, and opened when they are read.

use super::Objects;
use messages::metadata::{BucketSetting, MAX_SETTING_BYTES, MetadataError, SetBucketSetting};
use metadata_state::command::{self, Command, NamespaceCommand};
use metadata_state::queries::datasets::storing_bucket;
use metadata_state::store::Store;
use metadata_state::tables::{BUCKET_SETTINGS, BUCKETS};
use types::id::BucketId;

impl Objects {
    pub(crate) async fn set_bucket_setting(
        &self,
        request: SetBucketSetting,
    ) -> Result<(), MetadataError> {
        let second = request.with.iter().flat_map(|it| &it.1);
        let length: usize = request.document.iter().chain(second).map(String::len).sum();
        if length > MAX_SETTING_BYTES {
            let text = format!("a setting of {length} bytes; {MAX_SETTING_BYTES} are allowed");
            return Err(MetadataError::Malformed(text));
        }
        let row = self.core.bucket_row(request.bucket).await?;
        let sealer = self
            .core
            .bucket_key(request.bucket, row.kek_version)
            .await?;
        let seal =
            |kind, document: Option<String>| document.map(|it| sealer.seal_setting(kind, &it));
        let set = command::SetBucketSetting {
            request: request.request,
            bucket: request.bucket,
            kind: request.kind,
            kek_version: row.kek_version,
            sealed: seal(request.kind, request.document),
            with: request
                .with
                .map(|(kind, document)| (kind, seal(kind, document))),
            if_policy: request.if_policy,
        };
        let command = Command::Namespace(NamespaceCommand::SetBucketSetting(set));
        self.core.propose(command).await.map(drop)
    }

    pub(crate) async fn bucket_setting(
        &self,
        bucket: BucketId,
        kind: BucketSetting,
    ) -> Result<Option<String>, MetadataError> {
        let find = move |store: &Store| {
            // A version of a data set has the settings of its bucket.
            let bucket = storing_bucket(store, bucket)?;
            Ok(match BUCKETS.contains(store, &bucket)? {
                true => {
                    let row = BUCKET_SETTINGS.get(store, &(bucket, kind.number()))?;
                    Ok((bucket, row))
                }
                false => Err(MetadataError::NoSuchBucket),
            })
        };
        let (bucket, sealed) = self.core.read_few(find).await??;
        match sealed {
            Some(sealed) => self
                .core
                .open_setting(bucket, kind, &sealed)
                .await
                .map(Some),
            None => Ok(None),
        }
    }
}
