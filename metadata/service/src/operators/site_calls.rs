//! Answers operators who add sites and approve exports.

use super::CallingOperator;
use messages::metadata::MetadataError;
use messages::recovery::RecoveryPublicKey;
use messages::sites::{ExportScope, RequestedErasure, Site, SiteIdentity, SitesReport};
use metadata_state::command::TransferCommand;
use metadata_state::feature_level;
use metadata_state::reply::Reply;
use types::id::BucketId;
use types::id::ErasureRequestId;

messages::site_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn site_identity(&self) -> Result<SiteIdentity, MetadataError> {
        self.server().transfers.site_identity(None).await
    }

    async fn replace_site_key(
        &self,
        old: RecoveryPublicKey,
    ) -> Result<SiteIdentity, MetadataError> {
        self.server().transfers.site_identity(Some(old)).await
    }

    async fn add_site(&self, site: Site) -> Result<bool, MetadataError> {
        self.server().transfers.add_site(self.number, site).await
    }

    async fn remove_site(&self, name: String) -> Result<(), MetadataError> {
        self.server()
            .transfers
            .propose_transfer(TransferCommand::RemoveSite { name })
            .await
            .map(drop)
    }

    async fn approve_export(&self, scope: ExportScope) -> Result<bool, MetadataError> {
        self.server()
            .transfers
            .approve_export(self.number, scope)
            .await
    }

    async fn admit_destroyed(&self, id: BucketId) -> Result<bool, MetadataError> {
        let (server, level) = (self.server(), feature_level::DESTROYED_SOURCES);
        server.core.require_level(level).await?;
        let admit = TransferCommand::Admit {
            by: self.number,
            destroyed: id,
        };
        Ok(server.transfers.propose_transfer(admit).await? == Reply::Done)
    }

    async fn withdraw_exports(&self, bucket: BucketId, site: String) -> Result<(), MetadataError> {
        self.server()
            .transfers
            .propose_transfer(TransferCommand::Withdraw { bucket, site })
            .await
            .map(drop)
    }

    async fn requested_erasures(
        &self,
        bucket: BucketId,
        from: Option<ErasureRequestId>,
    ) -> Result<(Vec<RequestedErasure>, Option<ErasureRequestId>), MetadataError> {
        self.server()
            .transfers
            .open_requests_from(bucket, from)
            .await
    }

    async fn decline_erasures(&self, bucket: BucketId) -> Result<(), MetadataError> {
        self.server().transfers.decline_erasures(bucket).await
    }

    async fn allow_carry_over(&self, bucket: BucketId, for_ms: u64) -> Result<(), MetadataError> {
        self.server()
            .transfers
            .propose_transfer(TransferCommand::AllowCarryOver { bucket, for_ms })
            .await
            .map(drop)
    }

    async fn sites(&self) -> Result<SitesReport, MetadataError> {
        self.server().transfers.sites().await
    }
}
