//! Gives a bucket another class of disks, and brings data set versions to flash.

use super::Recoder;
use messages::metadata::{DatasetStaging, MetadataError};
use metadata_state::command::{ClassCommand, Command, NamespaceCommand};
use metadata_state::queries::datasets::shown_bucket;
use metadata_state::queries::disk_classes::{next_to_release, staging};
use metadata_state::queries::recoding::has_room;
use metadata_state::store::Store;
use metadata_state::tables::RECODINGS;
use types::profile::DiskClass;
use types::{BucketId, Profile};

impl Recoder {
    /// Gives a bucket's new data a class of disks. With `moves`, its existing data follows. Returns its profile.
    ///
    /// # Errors
    /// When the class has no groups, the bucket is being moved to another one, or the service does not answer.
    pub async fn set_bucket_class(
        &self,
        bucket: BucketId,
        class: DiskClass,
        moves: bool,
    ) -> Result<Profile, MetadataError> {
        let profile = self.required_profile(bucket, class).await?;
        let recoding = self
            .core
            .read(move |store| RECODINGS.get(store, &bucket))
            .await?;
        let running = recoding.filter(|row| !row.has_ended());
        let other = running.and_then(|row| row.goal.wanted_class());
        if let Some(other) = other.filter(|other| *other != class && !moves) {
            return Err(MetadataError::DisksUnchanged(format!(
                "the bucket is being moved to {other} disks; add --move, or end that with: strongroom recode stop"
            )));
        }
        let set = ClassCommand::SetBucketClass {
            bucket,
            profile,
            moves,
        };
        self.change_class(set).await?;
        Ok(profile)
    }

    pub(crate) async fn stage_dataset(&self, dataset: BucketId) -> Result<(), MetadataError> {
        let profile = self.required_profile(dataset, DiskClass::Flash).await?;
        self.change_class(ClassCommand::Stage { dataset, profile })
            .await
    }

    pub(crate) async fn unstage_dataset(&self, dataset: BucketId) -> Result<(), MetadataError> {
        self.change_class(ClassCommand::Unstage { dataset }).await
    }

    pub(crate) async fn dataset_staging(
        &self,
        dataset: BucketId,
    ) -> Result<DatasetStaging, MetadataError> {
        self.core.read(move |store| staging(store, dataset)).await
    }

    /// Releases some blobs of a version that was unstaged or removed. Returns whether there were any.
    pub(crate) async fn release_staged(&self) -> Result<bool, MetadataError> {
        let next = |store: &Store| match next_to_release(store)? {
            Some(dataset) if has_room(store)? => Ok(Some(dataset)),
            _ => Ok(None),
        };
        let Some(dataset) = self.core.read(next).await? else {
            return Ok(false);
        };
        self.change_class(ClassCommand::Release { dataset }).await?;
        Ok(true)
    }

    /// The profile that data of a bucket or data set version gets on a class of disks: the bucket's own, or else the
    /// cluster's. `None`: the class has no groups.
    pub(crate) async fn profile_in(
        &self,
        bucket: BucketId,
        class: DiskClass,
    ) -> Result<Option<Profile>, MetadataError> {
        let found = self
            .core
            .read(move |store| shown_bucket(store, bucket))
            .await?;
        match found.ok_or(MetadataError::NoSuchBucket)?.profile {
            own if own.class() == class => Ok(Some(own)),
            _ => self.core.profile_of_class(class).await,
        }
    }

    async fn required_profile(
        &self,
        bucket: BucketId,
        class: DiskClass,
    ) -> Result<Profile, MetadataError> {
        self.profile_in(bucket, class).await?.ok_or_else(|| {
            MetadataError::DisksUnchanged(format!(
                "the cluster has no groups on {class} disks; admit such disks, then run: strongroom group create"
            ))
        })
    }

    async fn change_class(&self, command: ClassCommand) -> Result<(), MetadataError> {
        let command = Command::Namespace(NamespaceCommand::Class(command));
        self.core.propose(command).await?;
        self.core.jobs.wake(super::JOB);
        Ok(())
    }
}
