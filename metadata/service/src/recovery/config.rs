//! The cluster's authority and keys, which joining servers and backups get.

use super::backup_folder::BackupFolder;
use bytes::Bytes;
use ca::Authority;
use messages::admin::ServerSettings;
use messages::recovery::RecoveryPublicKey;
use metadata_core::ClusterKeys;
use metadata_core::server_secrets::{AuthorityKey, SecretsFile};
use rpc::AddressBook;
use seal::RingKey;
use types::ClusterId;
use zeroize::Zeroizing;

/// What a metadata server needs to let others join.
pub struct RegistrarConfig {
    /// Signs certificates.
    pub authority: Authority,
    pub cluster: ClusterId,
    /// The cluster's keys.
    pub secrets: SecretsFile,
    /// Settings that joining metadata servers get.
    pub settings: ServerSettings,
    /// Its other settings, such as those of backups and the audit. Backups carry them, and joining metadata servers get
    /// them.
    pub shared_settings: Zeroizing<String>,
    /// The folder for backups.
    pub backups: BackupFolder,
    /// The storage server in this process, if there is one. It has not joined, so its row has no address.
    pub local_storage: AddressBook,
}

impl RegistrarConfig {
    /// The cluster's keys for a recovery key, with the ring keys from `oldest` to the one in use. A later one is not for
    /// this recovery key: it may be the one that replaces it.
    pub(crate) fn sealed_keys(
        &self,
        key: &RecoveryPublicKey,
        oldest: u32,
        in_use: &RingKey,
    ) -> Result<Vec<u8>, String> {
        let mut rings = self.secrets.rings();
        rings.retain(|ring| (oldest..=in_use.version()).contains(&ring.version()));
        let keys = ClusterKeys {
            rings,
            authority: AuthorityKey::new(self.authority.key()),
            ca: ca::to_pem(self.authority.certificate()),
            recovery_key: Some(key.clone()),
        };
        (keys.seal(key, self.cluster)).map_err(|error| error.to_string())
    }

    pub(crate) fn wrapped_settings(&self, ring: &RingKey) -> Bytes {
        let (provider, settings) = (seal::provider::default(), self.shared_settings.as_bytes());
        seal::wrap::wrap_settings(&*provider, ring, self.cluster, settings)
    }
}
