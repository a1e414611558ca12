//! The keys above the data keys. Each kind has its own type, so that none is used in place of another.

use crate::header::SealedHeader;
use crate::key_derivation::{self, KeyPurpose};
use crate::{SUITE, SUITE_ITEM_KEYS};
use messages::recovery::KeyFilesProof;
use std::fmt;
use types::ClusterId;
use types::secret::DataKey;
use zeroize::{Zeroize, ZeroizeOnDrop};

/// 256 random bits.
///
/// # Panics
/// When the system has no randomness to give.
fn random() -> [u8; 32] {
    let mut raw = [0; 32];
    getrandom::fill(&mut raw).expect("the system has randomness");
    raw
}

/// A fresh key for one blob.
pub fn random_data_key() -> DataKey {
    DataKey::new(random())
}

macro_rules! wrapping_key {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop)]
        pub struct $name {
            version: u32,
            raw: [u8; 32],
            suite: u8,
        }

        impl $name {
            /// The key with these 32 random bytes and this version.
            pub fn new(version: u32, raw: [u8; 32]) -> Self {
                let suite = SUITE;
                Self { version, raw, suite }
            }

            /// The same key, which derives an AES key for each item from now on. So it can seal any number of items,
            /// for builds that know [`SUITE_ITEM_KEYS`].
            #[must_use]
            pub fn with_item_keys(mut self) -> Self {
                self.suite = SUITE_ITEM_KEYS;
                self
            }

            /// The header of everything that this key seals. The key opens all suites.
            pub(crate) fn header(&self) -> SealedHeader {
                let (suite, version) = (self.suite, self.version);
                SealedHeader { suite, version }
            }

            /// A new random key with this version.
            ///
            /// # Panics
            /// When the system has no randomness to give.
            pub fn random(version: u32) -> Self {
                Self::new(version, random())
            }

            /// Distinguishes successive keys with the same role. Sealed data names the version that opens it.
            pub fn version(&self) -> u32 {
                self.version
            }

            /// The key itself, for a cipher or for the file that holds it.
            pub fn expose(&self) -> &[u8; 32] {
                &self.raw
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "(version {}, ..)"), self.version)
            }
        }
    )*};
}

wrapping_key! {
    /// Wraps the secrets of a metadata server. It is kept in a file, a vault or an HSM.
    RootKey;
    /// Wraps KEKs. When every holder has erased it, nobody can open them any more.
    RingKey;
    /// Wraps the data keys of one bucket. Each version is a key of its own.
    Kek;
}

impl RingKey {
    /// Proves to another holder of this key that one has it. The proof is valid only on the connection that is bound to
    /// these bytes.
    pub fn prove(&self, binding: &[u8; 32]) -> [u8; 32] {
        *key_derivation::derive_key(self.expose(), Some(binding), KeyPurpose::Peer)
    }

    /// Proves to a metadata server that a copy of key files has this key.
    pub fn prove_kept(&self) -> KeyFilesProof {
        KeyFilesProof {
            ring: self.version,
            proof: *key_derivation::derive_key(self.expose(), None, KeyPurpose::Kept),
        }
    }
}

/// The key of one metadata server, from which the keys of its log and snapshot files are derived.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop)]
pub struct StorageKey([u8; 32]);

impl StorageKey {
    /// The key with these 32 random bytes.
    pub fn new(raw: [u8; 32]) -> Self {
        Self(raw)
    }

    /// A new random key.
    ///
    /// # Panics
    /// When the system has no randomness to give.
    pub fn random() -> Self {
        Self(random())
    }

    /// The key of a cluster's backups, derived from a ring key: every holder of the ring key can open them.
    pub fn for_backups(ring: &RingKey, cluster: ClusterId) -> Self {
        let cluster = Some(&cluster.as_bytes()[..]);
        Self(*key_derivation::derive_key(
            ring.expose(),
            cluster,
            KeyPurpose::Backup,
        ))
    }

    /// The key of the compact files of this server's audit trail. Other servers may get it: it opens no log or snapshot.
    #[must_use]
    pub fn for_trail(&self) -> Self {
        Self(*key_derivation::derive_key(
            &self.0,
            None,
            KeyPurpose::Trail,
        ))
    }

    /// The key itself.
    pub fn expose(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Debug for StorageKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StorageKey(..)")
    }
}
