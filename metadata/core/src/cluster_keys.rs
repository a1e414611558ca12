//! The keys that a restore needs, as a backup carries them for the recovery key.
//!
//! They are encoded by `types::codec`, and sealed by `seal::recovery`.

use crate::server_secrets::AuthorityKey;
use messages::recovery::RecoveryPublicKey;
use seal::RingKey;
use seal::recovery::{RecoveryError, RecoveryKey, seal_for};
use serde::{Deserialize, Serialize};
use types::ClusterId;
use types::codec::{self, DecodeError};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

/// What every metadata server of a cluster has, and no row contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterKeys {
    /// Ring keys, by version.
    pub rings: Vec<RingKey>,
    pub authority: AuthorityKey,
    /// The certificate of the authority, in PEM.
    pub ca: String,
    /// The recovery key that was in use. `None` if the keys come from key files.
    pub recovery_key: Option<RecoveryPublicKey>,
}

/// Why the keys in a backup cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenKeysError {
    /// The recovery key does not open them.
    #[error(transparent)]
    Sealed(#[from] RecoveryError),
    /// They come from a later build.
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

#[derive(Serialize, Deserialize, Zeroize, ZeroizeOnDrop)]
struct EncodedKeys {
    rings: Vec<(u32, [u8; 32])>,
    #[serde(with = "serde_bytes")]
    authority: Vec<u8>,
    ca: String,
    #[zeroize(skip)]
    recovery_key: Option<RecoveryPublicKey>,
}

impl ClusterKeys {
    /// Seals the keys so that only the private half of `key` opens them.
    ///
    /// # Errors
    /// When `key` is no recovery key.
    pub fn seal(
        &self,
        key: &RecoveryPublicKey,
        cluster: ClusterId,
    ) -> Result<Vec<u8>, RecoveryError> {
        let rings = self.rings.iter();
        let encoded = EncodedKeys {
            rings: rings.map(|ring| (ring.version(), *ring.expose())).collect(),
            authority: self.authority.expose().to_vec(),
            ca: self.ca.clone(),
            recovery_key: self.recovery_key.clone(),
        };
        seal_for(key, cluster, &Zeroizing::new(codec::encode(&encoded)))
    }

    /// Opens the result of [`Self::seal`].
    ///
    /// # Errors
    /// When it is damaged, sealed for another key, or of a later build.
    pub fn open(
        key: &RecoveryKey,
        cluster: ClusterId,
        sealed: &[u8],
    ) -> Result<Self, OpenKeysError> {
        let encoded: EncodedKeys = codec::decode(&key.open(cluster, sealed)?)?;
        let rings = encoded.rings.iter();
        Ok(Self {
            rings: rings
                .map(|(version, key)| RingKey::new(*version, *key))
                .collect(),
            authority: AuthorityKey::new(Zeroizing::new(encoded.authority.clone())),
            ca: encoded.ca.clone(),
            recovery_key: encoded.recovery_key.clone(),
        })
    }

    /// The ring key of a version.
    pub fn ring(&self, version: u32) -> Option<&RingKey> {
        self.rings.iter().find(|ring| ring.version() == version)
    }

    /// Adds the ring keys of a later backup. Keys with another authority are not of this cluster, and are ignored.
    pub fn add_later(&mut self, later: Self) {
        if later.authority != self.authority {
            return;
        }
        for ring in later.rings {
            if self.ring(ring.version()).is_none() {
                self.rings.push(ring);
            }
        }
        self.rings.sort_by_key(RingKey::version);
    }
}
