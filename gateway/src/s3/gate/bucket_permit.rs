//! The data path for a bucket as a whole, and for listings.

use super::access::{Listing, Whole};
use super::decision::SeenBucket;
use super::permit::Permit;
use crate::auth::action::{LIST_BUCKET, LIST_BUCKET_VERSIONS};
use crate::auth::caller::Requester;
use crate::auth::decision::Clearance;
use crate::s3::protocol::error::ToS3;
use bytes::Bytes;
use client::{BucketError, ListError};
use messages::accounts::AccessKeyState;
use messages::metadata::{
    Bucket, BucketLock, BucketSetting, Dataset, DatasetDescription, DatasetStaging, DigestPage,
    ListObjects, ListPage, ListUploads, ListVersions, Tags, UploadPage, VersionPage,
    VersionPosition, Versioning,
};
use messages::resolution::{ListableBucket, ResolveStep, ResolvedPage};
use messages::trail::{AuditFilter, BucketReport, BucketReportPage};
use s3s::{S3ErrorCode, S3Result};
use types::{BucketId, Label, LabelCatalogue, ObjectKey, VersionId};

impl Permit<Whole> {
    /// Deletes the bucket, or the data set version.
    pub(crate) async fn delete(&self) -> Result<(), BucketError> {
        match self.bucket().dataset {
            Some(_) => {
                self.write(|client, version| client.drop_dataset(version))
                    .await
            }
            None => {
                self.write(|client, bucket| client.delete_bucket(bucket))
                    .await
            }
        }
    }

    pub(crate) async fn stored_setting(
        &self,
        kind: BucketSetting,
    ) -> Result<Option<String>, BucketError> {
        self.read(|client, bucket| client.bucket_setting(bucket, kind))
            .await
    }

    pub(crate) async fn set_setting(
        &self,
        kind: BucketSetting,
        document: Option<String>,
    ) -> Result<(), BucketError> {
        let author = self.new_author(kind == BucketSetting::Policy && document.is_some());
        self.write(|client, bucket| client.set_bucket_setting(bucket, kind, document, None, author))
            .await
    }

    /// Replaces the policy that this access was decided with, and no other.
    pub(crate) async fn replace_policy(
        &self,
        document: Option<String>,
        keeps_author: bool,
    ) -> Result<(), BucketError> {
        let kind = BucketSetting::Policy;
        let seen = Some(self.bucket().setting(kind).unwrap_or(0));
        let author = self.new_author(document.is_some() && !keeps_author);
        self.write(|client, bucket| client.set_bucket_setting(bucket, kind, document, seen, author))
            .await
    }

    /// The setting that names the caller as the policy's author, if one is needed.
    fn new_author(&self, is_author: bool) -> Option<(BucketSetting, Option<String>)> {
        let (kind, person) = (BucketSetting::PolicyAuthor, self.requester().person());
        let is_needed = is_author && (person.is_some() || self.bucket().setting(kind).is_some());
        is_needed.then_some((kind, person))
    }

    pub(crate) async fn tags(&self) -> Result<Option<Tags>, BucketError> {
        self.read(|client, bucket| client.bucket_tags(bucket)).await
    }

    pub(crate) async fn set_tags(&self, tags: Option<Tags>) -> Result<(), BucketError> {
        self.write(|client, bucket| client.set_bucket_tags(bucket, tags))
            .await
    }

    pub(crate) async fn set_versioning(&self, versioning: Versioning) -> Result<(), BucketError> {
        self.write(|client, bucket| client.set_versioning(bucket, versioning))
            .await
    }

    pub(crate) async fn set_lock(&self, lock: BucketLock) -> Result<(), BucketError> {
        self.write(|client, bucket| client.set_bucket_lock(bucket, lock))
            .await
    }

    pub(crate) async fn raise_label(&self, label: Label) -> Result<(), BucketError> {
        self.write(|client, bucket| client.raise_label(bucket, label))
            .await
    }

    pub(crate) async fn release(&self) -> Result<(), BucketError> {
        self.write(|client, bucket| client.release_bucket(bucket))
            .await
    }

    /// The names of labels, and the labels of the caller's active access keys. A person of a directory has those of their rules.
    pub(crate) async fn own_labels(&self) -> S3Result<(LabelCatalogue, Vec<Label>)> {
        let accounts = self.asker.house.authenticator.accounts();
        let failed = |error| BucketError::from(error).to_s3();
        let names = LabelCatalogue::of_checked(accounts.label_names().await.map_err(failed)?);
        let keys = match self.requester() {
            Requester::User(caller) if caller.role_session().is_none() => {
                let keys = async { accounts.keys(Some(caller.name().to_owned()), None).await };
                self.asker.scope(keys).await.map_err(failed)?
            }
            Requester::User(caller) => {
                let person = caller
                    .session()
                    .and_then(|it| it.claims.as_ref()?.person.as_ref());
                return Ok((
                    names,
                    person
                        .map(|it| it.higher_labels.clone())
                        .unwrap_or_default(),
                ));
            }
            Requester::Anonymous => Vec::new(),
        };
        let active = keys
            .into_iter()
            .filter(|key| key.state == AccessKeyState::Active);
        Ok((names, active.map(|key| key.label).collect()))
    }

    /// A page of the audit's report on the bucket, with the readers whose label the caller's label dominates.
    pub(crate) async fn report(
        &self,
        filter: AuditFilter,
        after: Option<String>,
    ) -> Result<BucketReportPage, BucketError> {
        let label = match self.requester() {
            Requester::User(caller) => caller.label().clone(),
            Requester::Anonymous => Label::default(),
        };
        self.read(|client, bucket| {
            client.bucket_report(BucketReport {
                bucket: bucket.id,
                label,
                filter,
                after,
            })
        })
        .await
    }

    /// A step of a takedown's preview. It names only what the caller's label covers, and only keys that the caller may list.
    pub(crate) async fn preview_takedown(&self, step: ResolveStep) -> S3Result<ResolvedPage> {
        let Requester::User(caller) = self.requester() else {
            return Err(S3ErrorCode::AccessDenied.into());
        };
        let mut listable = Vec::new();
        if let ResolveStep::Begin(_) = step {
            let own = self.asker.client().list_buckets(caller.own_buckets());
            for bucket in self.asker.scope(own).await.map_err(ToS3::to_s3)? {
                let id = bucket.id;
                if caller.owns(&bucket)
                    && self.requester().clearance(&bucket) != Clearance::Hidden
                    && self
                        .asker
                        .may_list(bucket, &[LIST_BUCKET, LIST_BUCKET_VERSIONS])
                        .await?
                {
                    listable.push(ListableBucket { bucket: id });
                }
            }
        }
        let label = caller.label().clone();
        self.read(|client, bucket| client.preview_takedown(bucket.id, label, listable, step))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn datasets(&self) -> Result<Vec<Dataset>, BucketError> {
        self.read(|client, bucket| client.datasets(bucket.id)).await
    }

    /// At least the versions with these ids, as far as they exist.
    pub(crate) async fn selected_datasets(
        &self,
        ids: &[BucketId],
    ) -> Result<Vec<Dataset>, BucketError> {
        self.read(|client, bucket| client.selected_datasets(bucket.id, ids))
            .await
    }

    /// Brings a version of this bucket to flash, or lets it go back.
    pub(crate) async fn stage(
        &self,
        version: &SeenBucket,
        staged: bool,
    ) -> Result<(), BucketError> {
        let version = self.own_version(version);
        self.write(|client, _| client.stage_dataset(version, staged))
            .await
    }

    pub(crate) async fn staging(
        &self,
        version: &SeenBucket,
    ) -> Result<DatasetStaging, BucketError> {
        let version = self.own_version(version);
        self.read(|client, _| client.dataset_staging(version)).await
    }

    fn own_version<'v>(&self, version: &'v SeenBucket) -> &'v Bucket {
        let source = version.bucket.dataset.as_ref().map(|source| source.bucket);
        assert_eq!(
            source,
            Some(self.bucket().id),
            "the permit is for the version's bucket"
        );
        &version.bucket
    }

    pub(crate) async fn name_dataset(
        &self,
        number: u32,
        prefix: Option<&ObjectKey>,
        description: Option<&DatasetDescription>,
    ) -> Result<Dataset, BucketError> {
        self.write(|client, bucket| client.name_dataset(bucket, number, prefix, description))
            .await
    }
}

impl Permit<Listing> {
    pub(crate) async fn objects(
        &self,
        after: Option<String>,
        limit: u32,
    ) -> Result<ListPage, ListError> {
        self.read(|client, _| client.list(self.page(after, limit)))
            .await
    }

    pub(crate) async fn digests(
        &self,
        after: Option<String>,
        limit: u32,
    ) -> Result<DigestPage, ListError> {
        self.read(|client, _| client.list_digests(self.page(after, limit)))
            .await
    }

    pub(crate) async fn versions(
        &self,
        after: Option<VersionPosition>,
        limit: u32,
    ) -> Result<VersionPage, ListError> {
        let (prefix, delimiter) = self.bounds();
        self.read(|client, bucket| {
            client.list_versions(ListVersions {
                bucket: bucket.id,
                prefix,
                delimiter,
                after,
                limit,
            })
        })
        .await
    }

    pub(crate) async fn uploads(
        &self,
        after: Option<String>,
        after_upload: Option<VersionId>,
        after_position: Option<Bytes>,
        limit: u32,
    ) -> Result<UploadPage, ListError> {
        let (prefix, delimiter) = self.bounds();
        let list = ListUploads {
            bucket: self.bucket().id,
            prefix,
            delimiter,
            after,
            after_upload,
            after_position,
            limit,
        };
        self.read(|client, _| client.uploads(list)).await
    }

    /// A signed page of a data set version's manifest.
    pub(crate) async fn manifest(&self, after: Option<String>) -> Result<String, BucketError> {
        assert!(self.target.prefix.is_none(), "a manifest has all names");
        self.read(|client, version| client.signed_list(version, after))
            .await
    }

    /// What a data set version says about itself.
    pub(crate) async fn description(&self) -> Result<DatasetDescription, BucketError> {
        assert!(
            self.target.prefix.is_none(),
            "a description is about all names"
        );
        self.read(|client, version| client.dataset_description(version))
            .await
    }

    fn page(&self, after: Option<String>, limit: u32) -> ListObjects {
        let (prefix, delimiter) = self.bounds();
        ListObjects {
            bucket: self.bucket().id,
            prefix,
            delimiter,
            after,
            limit,
        }
    }

    /// The prefix and the delimiter that were decided.
    fn bounds(&self) -> (String, Option<String>) {
        let Listing {
            prefix, delimiter, ..
        } = &self.target;
        (
            prefix.clone().unwrap_or_default(),
            delimiter.clone().filter(|text| !text.is_empty()),
        )
    }
}
