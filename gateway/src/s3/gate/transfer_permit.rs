//! The data path for transfers and erasures.

use super::access::{Listing, Object, Whole};
use super::permit::Permit;
use crate::s3::protocol::error::ToS3;
use s3s::S3Result;
use types::wire::metadata::{
    BucketTransfers, ChangePage, ChangePosition, Export, ExportRecord, ExportSource, Import,
    ListChanges, MirrorChange, MirrorStage, MirrorWork, PendingRewrite, WantedExport,
};
use types::{BucketId, VersionId};

impl Permit<Whole> {
    pub(crate) async fn transfers(&self) -> S3Result<BucketTransfers> {
        self.require_import_level().await?;
        self.read(|client, bucket| client.bucket_transfers(bucket.id))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn begin_export(
        &self,
        site: String,
        wanted: WantedExport,
    ) -> S3Result<Option<Export>> {
        self.write(|client, bucket| client.begin_export(bucket.id, site, wanted))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn export_source(&self, number: u64) -> S3Result<ExportSource> {
        self.write(|client, bucket| client.export_source(bucket.id, number))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn confirm_export(&self, receipt: String) -> S3Result<ExportRecord> {
        self.write(|client, bucket| client.confirm_export(bucket.id, receipt))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn open_import(&self, header: String) -> S3Result<Import> {
        self.write(|client, bucket| client.open_import(bucket.id, header))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn mirror_work(&self) -> S3Result<Option<MirrorWork>> {
        self.write(|client, bucket| client.mirror_work(bucket.id))
            .await
            .map_err(ToS3::to_s3)
    }

    /// Moves the mirror on from `work`.
    pub(crate) async fn note_mirror(&self, work: &MirrorWork, to: MirrorStage) -> S3Result<()> {
        self.write(|client, bucket| {
            client.note_mirror(bucket.id, work.turn, work.stage.clone(), to)
        })
        .await
        .map_err(ToS3::to_s3)
    }

    /// What the mirror has that its base has not, or has otherwise.
    pub(crate) async fn unsettled(
        &self,
        work: &MirrorWork,
        after: Option<ChangePosition>,
        limit: u32,
    ) -> S3Result<ChangePage> {
        let since = work.base.map(|(id, _)| id);
        self.write(|client, bucket| {
            client.list_changes(ListChanges {
                bucket: bucket.id,
                since,
                after,
                limit,
            })
        })
        .await
        .map_err(ToS3::to_s3)
    }

    pub(crate) async fn promote(&self) -> S3Result<bool> {
        self.write(|client, bucket| client.promote_mirror(bucket.id))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn demote(&self) -> S3Result<()> {
        self.write(|client, bucket| client.demote_bucket(bucket.id))
            .await
            .map_err(ToS3::to_s3)
    }
}

impl Permit<Listing> {
    /// What differs from another version of the same bucket.
    pub(crate) async fn changes(
        &self,
        since: Option<BucketId>,
        after: Option<ChangePosition>,
        limit: u32,
    ) -> S3Result<ChangePage> {
        assert!(self.target.prefix.is_none(), "changes are about all names");
        self.read(|client, version| {
            client.list_changes(ListChanges {
                bucket: version.id,
                since,
                after,
                limit,
            })
        })
        .await
        .map_err(ToS3::to_s3)
    }

    /// Keeps the version for a while, if the cluster has named it.
    pub(crate) async fn hold(&self) -> S3Result<()> {
        self.read(|client, version| client.hold_dataset(version.id))
            .await
            .map_err(ToS3::to_s3)
    }
}

impl Permit<Object> {
    pub(crate) async fn change_mirror(&self, turn: u64, change: MirrorChange) -> S3Result<()> {
        self.write(|client, bucket| {
            client.change_mirror(bucket.id, self.key().clone(), turn, change)
        })
        .await
        .map_err(ToS3::to_s3)
    }

    pub(crate) async fn pending_rewrite(
        &self,
        clean: Option<VersionId>,
    ) -> S3Result<Option<PendingRewrite>> {
        self.write(|client, bucket| client.pending_rewrite(bucket.id, self.key().clone(), clean))
            .await
            .map_err(ToS3::to_s3)
    }
}
