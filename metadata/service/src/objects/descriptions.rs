//! Descriptions of data set versions. They are sealed when the version is named, and never change.

use super::Objects;
use messages::metadata::{
    Dataset, DatasetDescription, DatasetIdentity, MetadataError, NameDataset, ParentDataset,
};
use metadata_core::errors::report_damaged;
use metadata_state::command::{NameDescribedDataset, NamespaceCommand};
use metadata_state::queries::datasets::{find_dataset, find_parent};
use metadata_state::store::Store;
use metadata_state::tables::{DESCRIPTIONS, DROPPED_DATASETS};
use types::id::BucketId;

impl Objects {
    pub(crate) async fn name_described_dataset(
        &self,
        name: NameDataset,
        identity: DatasetIdentity,
        mut description: DatasetDescription,
    ) -> Result<Dataset, MetadataError> {
        description
            .check_lengths()
            .map_err(MetadataError::Malformed)?;
        let bucket = name.bucket;
        let prefix = name.prefix.clone();
        let find = move |store: &Store| find_parent(store, bucket, prefix.as_ref());
        let parent = self.core.read(find).await?.map(|(id, row)| row.shown(id));
        description.parent = parent.map(|parent| ParentDataset {
            name: parent.name.to_string(),
            identity: parent.shown_identity().to_string(),
        });
        let kek_version = self.core.bucket_row(bucket).await?.kek_version;
        let sealer = self.core.bucket_key(bucket, kek_version).await?;
        let is_empty = description == DatasetDescription::default();
        let described = NameDescribedDataset {
            name,
            identity,
            kek_version,
            sealed: (!is_empty).then(|| sealer.seal_description(identity, &description)),
        };
        let command = NamespaceCommand::NameDescribedDataset(described);
        self.propose_dataset(bucket, command).await
    }

    pub(crate) async fn dataset_description(
        &self,
        dataset: BucketId,
    ) -> Result<DatasetDescription, MetadataError> {
        let find = move |store: &Store| {
            let Some(found) = find_dataset(store, dataset)? else {
                return Ok(None);
            };
            let bucket = found.dataset.source;
            let row = DESCRIPTIONS.get(store, &(bucket, dataset))?;
            // A removed version has lost its description, and must not be signed without it.
            let is_removed = DROPPED_DATASETS.contains(store, &dataset)?;
            Ok((!is_removed).then_some((bucket, row)))
        };
        let found = self.core.read_few(find).await?;
        let (bucket, row) = found.ok_or(MetadataError::NoSuchBucket)?;
        let Some(row) = row else {
            return Ok(DatasetDescription::default());
        };
        let opener = self.core.opener(bucket, &row.sealed).await?;
        let description = opener.open_description(row.identity, &row.sealed);
        description.map_err(|error| report_damaged("the description of a data set", bucket, error))
    }
}
