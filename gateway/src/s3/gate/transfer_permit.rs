//! The data path for transfers and erasures.

use super::access::{Listing, Object, Whole};
use super::permit::Permit;
use crate::s3::protocol::error::ToS3;
use messages::metadata::{
    Arrival, BucketTransfers, ChangePage, ChangePosition, ChangeScope, Dataset, Export,
    ExportRecord, ExportSource, Import, KeyHistory, LeftOutObject, ListChanges, MirrorChange,
    MirrorStage, MirrorWork, PendingRewrite, ShardVerdict, WallTime, WantedExport,
};
use messages::takedown::WaitingShards;
use s3s::S3Result;
use types::BucketId;

impl Permit<Whole> {
    pub(crate) async fn transfers(&self) -> S3Result<BucketTransfers> {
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

    pub(crate) async fn open_older_import(&self, header: String) -> S3Result<Import> {
        self.write(|client, bucket| client.open_older_import(bucket.id, header))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn leave_out(&self, number: u64, objects: Vec<LeftOutObject>) -> S3Result<()> {
        self.write(|client, bucket| client.leave_out(bucket.id, number, objects))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn exchange_letters(&self, letters: Vec<String>) -> S3Result<Vec<String>> {
        self.write(|client, bucket| client.exchange_letters(bucket.id, letters))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn recall_state(&self, at: WallTime) -> S3Result<Dataset> {
        self.write(|client, bucket| client.recall_state(bucket.id, at))
            .await
            .map_err(ToS3::to_s3)
    }

    /// For the gateway's own decisions about what arrives in a mirror.
    pub(crate) async fn key_histories(&self, arrivals: Vec<Arrival>) -> S3Result<Vec<KeyHistory>> {
        self.read(|client, bucket| client.key_histories(bucket.id, arrivals))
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
                scope: None,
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
        (since, scope): (Option<BucketId>, Option<ChangeScope>),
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
                scope,
            })
        })
        .await
        .map_err(ToS3::to_s3)
    }

    /// What was erased under those keys that begin with the listing's prefix.
    pub(crate) async fn erased_keys(
        &self,
        mut arrivals: Vec<Arrival>,
    ) -> S3Result<Vec<KeyHistory>> {
        let prefix = self.target.prefix.as_deref().unwrap_or_default();
        arrivals.retain(|it| it.key.as_str().starts_with(prefix));
        self.read(|client, bucket| client.key_histories(bucket.id, arrivals))
            .await
            .map_err(ToS3::to_s3)
    }

    pub(crate) async fn waiting_shards(&self) -> S3Result<WaitingShards> {
        assert!(self.target.prefix.is_none(), "they may have any name");
        self.read(|client, bucket| client.waiting_shards(bucket.id))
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

    pub(crate) async fn next_rewrite(
        &self,
        last: Option<ShardVerdict>,
    ) -> S3Result<Option<PendingRewrite>> {
        self.write(|client, bucket| client.next_rewrite(bucket.id, self.key().clone(), last))
            .await
            .map_err(ToS3::to_s3)
    }
}
