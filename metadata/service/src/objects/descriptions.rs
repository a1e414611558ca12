//! Descriptions of data set versions. They are sealed when the version is named, and never change.

use super::Objects;
use messages::metadata::{
    Dataset, DatasetDescription, DatasetIdentity, MetadataError, NameDataset, ParentDataset,
};
use metadata_core::errors::report_damaged;
use metadata_core::random;
use metadata_state::command::{NameDescribedDataset, NamespaceCommand};
use metadata_state::feature_level;
use metadata_state::queries::datasets::{find_dataset, find_parent};
use metadata_state::store::Store;
use metadata_state::tables::{DESCRIPTIONS, DROPPED_DATASETS, DescriptionRow};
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
        if self.core.has_reached_level(feature_level::LINEAGE).await? {
            let keys = (bucket, name.prefix.clone());
            self.complete_inputs(keys, parent.as_ref(), &mut description)
                .await?;
        } else if description.has_lineage() {
            return Err(MetadataError::LevelTooLow(feature_level::LINEAGE));
        }
        if !description.has_lineage() {
            description.declared_by = None;
        }
        description.salt = None;
        if description != DatasetDescription::default()
            && self.core.has_reached_level(feature_level::LINEAGE).await?
        {
            description.salt = Some(hex::encode(random::<16>()));
        }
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
            inputs: description.input_identities(),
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
        self.open_description(bucket, row).await
    }

    pub(super) async fn open_description(
        &self,
        bucket: BucketId,
        row: Option<DescriptionRow>,
    ) -> Result<DatasetDescription, MetadataError> {
        let Some(row) = row else {
            return Ok(DatasetDescription::default());
        };
        let opener = self.core.opener(bucket, &row.sealed).await?;
        let description = opener.open_description(row.identity, &row.sealed);
        description.map_err(|error| report_damaged("the description of a data set", bucket, error))
    }
}
