//! Tells operators whether the cluster could be restored, and records what they keep for that.

use super::CallingOperator;
use crate::membership::Registrar;
use crate::recovery::disk_copy::disks::CopyDisks;
use messages::metadata::MetadataError;
use messages::recovery::{GiveUpStep, KeyFilesProof, RecoveryPublicKey, RecoveryStatus};
use metadata_core::errors::unexpected_reply;
use metadata_state::command::{ClusterCommand, RecoveryCommand};
use metadata_state::reply::Reply;
use types::id::BucketId;
use types::name::ObjectKey;

/// The number in the certificate that a new cluster comes with.
const FIRST_OPERATOR: u64 = 1;

impl Registrar {
    /// Gives a new cluster its recovery key.
    ///
    /// # Errors
    /// When this server does not lead.
    pub async fn confirm_first_key(&self, key: RecoveryPublicKey) -> Result<(), MetadataError> {
        let by = FIRST_OPERATOR;
        let confirm = RecoveryCommand::ConfirmKey { by, key };
        self.propose_recovery(confirm).await.map(drop)
    }

    async fn propose_recovery(&self, command: RecoveryCommand) -> Result<Reply, MetadataError> {
        self.member.propose(ClusterCommand::Recovery(command)).await
    }
}

messages::recovery_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn recovery_status(&self) -> Result<RecoveryStatus, MetadataError> {
        self.registrar.member.require_config()?;
        self.server()
            .recovery
            .recovery()
            .await?
            .ok_or_else(unexpected_reply)
    }

    async fn confirm_recovery_key(&self, key: RecoveryPublicKey) -> Result<bool, MetadataError> {
        let cluster = self.registrar.member.require_config()?.cluster;
        // Otherwise every later backup would fail.
        seal::recovery::seal_for(&key, cluster, &[])
            .map_err(|error| MetadataError::Malformed(error.to_string()))?;
        let (by, id) = (self.number, key.id());
        let confirm = RecoveryCommand::ConfirmKey { by, key };
        let is_in_use = self.registrar.propose_recovery(confirm).await? == Reply::Done;
        tracing::warn!(operator = by, key = %id, is_in_use, "a recovery key was confirmed");
        Ok(is_in_use)
    }

    async fn confirm_key_files(&self, proof: KeyFilesProof) -> Result<(), MetadataError> {
        let config = self.registrar.member.require_config()?;
        let ring = self.registrar.backups().backup_ring(config).await;
        if ring.map_err(MetadataError::Unavailable)?.prove_kept() != proof {
            let text = "these files do not hold the master key in use: copy them from a metadata server again";
            return Err(MetadataError::MembersUnchanged(text.to_owned()));
        }
        let confirm = RecoveryCommand::ConfirmKeyFiles { ring: proof.ring };
        self.registrar.propose_recovery(confirm).await.map(drop)
    }

    async fn give_up_lost_objects(
        &self,
        objects: u64,
        after: Option<(BucketId, ObjectKey)>,
    ) -> Result<GiveUpStep, MetadataError> {
        let cluster = self.registrar.member.require_config()?.cluster;
        let credentials = self
            .server()
            .core
            .credentials()
            .ok_or_else(unexpected_reply)?;
        let disks = CopyDisks::new(cluster, credentials.clone());
        disks.learn_addresses(self.registrar.storage());
        self.server()
            .fleet
            .give_up(disks, (self.number, objects), after)
            .await
    }

    async fn release_restored_bucket(&self, bucket: BucketId) -> Result<(), MetadataError> {
        self.server().objects.release_bucket(bucket).await
    }
}
