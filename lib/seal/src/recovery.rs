//! The recovery key: a key pair whose private half is kept offline, and opens what servers seal for the public half.
//!
//! ```text
//! suite (1) ‖ encapsulated key (97) ‖ ciphertext ‖ tag (16)
//! ```
//!
//! This is HPKE (RFC 9180) in base mode, with DHKEM(P-384, HKDF-SHA-384), HKDF-SHA-384 and AES-256-GCM. The associated
//! data is the suite and the cluster's id. Anyone who knows the public half can seal, so what opens is secret, but it
//! does not prove who sealed it.

use aws_lc_rs::agreement::{ECDH_P384, PrivateKey};
use messages::recovery::{RecoveryKeyId, RecoveryPublicKey};
use rustls::crypto::aws_lc_rs::hpke::DH_KEM_P384_HKDF_SHA384_AES_256 as HPKE;
use rustls::crypto::hpke::{EncapsulatedSecret, Hpke, HpkePrivateKey, HpkePublicKey};
use std::fmt;
use types::ClusterId;
use types::secret::OutsideKey;
use zeroize::Zeroizing;

/// The number of this suite. It follows those of [`crate::SUITE`] and [`crate::SUITE_ITEM_KEYS`].
const SUITE: u8 = 3;
const INFO: &[u8] = b"strongroom recovery v1";
/// For a site key, which is a key of the same kind.
const TRANSFER_INFO: &[u8] = b"strongroom transfer v1";
/// Bytes of an uncompressed point.
const POINT_BYTES: usize = 97;

/// Why something cannot be sealed for a recovery key, or does not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// The bytes are no key of P-384.
    #[error("that is no recovery key")]
    NoKey,
    /// Made by a build that is too new.
    #[error("cipher suite {0} is not known to this build (it knows {SUITE})")]
    Suite(u8),
    /// Damaged, of another cluster, or sealed for another key.
    #[error("it is damaged, or was sealed for another recovery key")]
    Refused,
}

/// The private half. It is wiped when it is dropped, and never printed.
pub struct RecoveryKey {
    private: HpkePrivateKey,
    public: RecoveryPublicKey,
}

impl RecoveryKey {
    /// Bytes of a private half.
    pub const BYTES: usize = 48;

    /// A new key.
    ///
    /// # Panics
    /// When the system has no randomness to give.
    pub fn random() -> Self {
        let (public, private) = HPKE.generate_key_pair().expect("the system has randomness");
        let public = RecoveryPublicKey(public.0);
        Self { private, public }
    }

    /// The key whose [`Self::expose`] gave these bytes.
    ///
    /// # Errors
    /// When they are no such key.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, RecoveryError> {
        let key = PrivateKey::from_private_key(&ECDH_P384, bytes);
        let public = key.map_err(|_| RecoveryError::NoKey)?.compute_public_key();
        let public = public.map_err(|_| RecoveryError::NoKey)?;
        Ok(Self {
            private: bytes.to_vec().into(),
            public: RecoveryPublicKey(public.as_ref().to_vec()),
        })
    }

    /// The private half, for whoever keeps it.
    pub fn expose(&self) -> &[u8] {
        self.private.secret_bytes()
    }

    /// The half that servers get.
    pub fn public(&self) -> &RecoveryPublicKey {
        &self.public
    }

    /// The name of the key.
    pub fn id(&self) -> RecoveryKeyId {
        self.public.id()
    }

    /// Opens the result of [`seal_for`].
    ///
    /// # Errors
    /// When it is damaged, of another cluster, or was sealed for another key.
    pub fn open(
        &self,
        cluster: ClusterId,
        sealed: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, RecoveryError> {
        self.open_as(INFO, cluster, sealed)
    }

    /// Opens the result of [`seal_transfer_key`].
    ///
    /// # Errors
    /// When it is damaged, from another cluster, or was sealed for another key.
    pub fn open_transfer_key(
        &self,
        from: ClusterId,
        sealed: &[u8],
    ) -> Result<OutsideKey, RecoveryError> {
        let key = self.open_as(TRANSFER_INFO, from, sealed)?;
        key[..]
            .try_into()
            .map(OutsideKey::new)
            .map_err(|_| RecoveryError::Refused)
    }

    fn open_as(
        &self,
        info: &[u8],
        cluster: ClusterId,
        sealed: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, RecoveryError> {
        let (suite, rest) = sealed.split_first().ok_or(RecoveryError::Refused)?;
        if *suite != SUITE {
            return Err(RecoveryError::Suite(*suite));
        }
        let parts = rest.split_at_checked(POINT_BYTES);
        let (point, ciphertext) = parts.ok_or(RecoveryError::Refused)?;
        let (point, associated) = (EncapsulatedSecret(point.to_vec()), associated(cluster));
        let opened = HPKE.open(&point, info, &associated, ciphertext, &self.private);
        opened
            .map(Zeroizing::new)
            .map_err(|_| RecoveryError::Refused)
    }
}

impl fmt::Debug for RecoveryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RecoveryKey({}, ..)", self.id())
    }
}

/// Seals a secret of a cluster so that only the private half of a key opens it.
///
/// # Errors
/// When the key is no uncompressed point of the curve.
pub fn seal_for(
    key: &RecoveryPublicKey,
    cluster: ClusterId,
    secret: &[u8],
) -> Result<Vec<u8>, RecoveryError> {
    seal_as(INFO, key, cluster, secret)
}

/// Seals the key of a transfer for the site key of its receiver.
///
/// # Errors
/// As [`seal_for`].
pub fn seal_transfer_key(
    site: &RecoveryPublicKey,
    from: ClusterId,
    key: &OutsideKey,
) -> Result<Vec<u8>, RecoveryError> {
    seal_as(TRANSFER_INFO, site, from, key.expose())
}

fn seal_as(
    info: &[u8],
    key: &RecoveryPublicKey,
    cluster: ClusterId,
    secret: &[u8],
) -> Result<Vec<u8>, RecoveryError> {
    // The key goes into the derivation as it is written, and its holder would write it uncompressed.
    if key.0.len() != POINT_BYTES || key.0[0] != 4 {
        return Err(RecoveryError::NoKey);
    }
    let key = HpkePublicKey(key.0.clone());
    let sealed = HPKE.seal(info, &associated(cluster), secret, &key);
    let (point, ciphertext) = sealed.map_err(|_| RecoveryError::NoKey)?;
    Ok([&[SUITE][..], &point.0, &ciphertext].concat())
}

fn associated(cluster: ClusterId) -> Vec<u8> {
    [&[SUITE][..], cluster.as_bytes()].concat()
}
