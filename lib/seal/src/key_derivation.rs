//! HKDF-SHA-256 (RFC 5869): keys derived from keys, and commitments to keys.
//!
//! AES-GCM does not bind a ciphertext to one key: an attacker can make two keys that open the same wrap to different
//! secrets. So a wrap also has a commitment, which identifies the secret without revealing it.
//!
//! Each purpose has its own `info`, so that no derived value has two uses.

use aws_lc_rs::hkdf::{HKDF_SHA256, Prk, Salt};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

pub(crate) const COMMITMENT_BYTES: usize = 32;

/// The use of a derived value. The texts are part of the stored formats.
#[derive(Clone, Copy, Debug)]
pub(crate) enum KeyPurpose {
    /// Commitment to a wrapped secret.
    Commitment,
    /// Key for a bucket's rows.
    Row,
    /// Key for the MACs of a bucket's manifest rows.
    Manifest,
    /// Key of one log or snapshot file.
    Frame,
    /// Key for the secrets of access keys.
    Account,
    /// Key of backups of the metadata.
    Backup,
    /// Key of the compact files of a server's audit trail.
    Trail,
    /// Key of the access list that storage servers keep.
    Access,
    /// Proof between two holders of a ring key on a connection.
    Peer,
    /// Proof that an operator keeps a ring key.
    Kept,
    /// A customer's part in the keys of an object.
    CustomerKey,
    /// What recognises a customer's key.
    CustomerKeyDigest,
    /// A named key's part in the keys of an object.
    NamedKey,
    /// Key for the segments of a blob that needs another key besides its data key.
    BoundDataKey,
    /// ETag of a part whose MD5 is not computed.
    PartTag,
    /// What joins two packs of a transfer.
    PackLink,
}

impl KeyPurpose {
    fn info(self) -> &'static [u8] {
        match self {
            Self::Commitment => b"strongroom wrap commitment v1",
            Self::Row => b"strongroom row key v1",
            Self::Manifest => b"strongroom manifest key v1",
            Self::Frame => b"strongroom frame key v1",
            Self::Account => b"strongroom access key secrets v1",
            Self::Backup => b"strongroom metadata backup v1",
            Self::Trail => b"strongroom audit trail v1",
            Self::Access => b"strongroom access list v1",
            Self::Peer => b"strongroom metadata peer v1",
            Self::Kept => b"strongroom kept key files v1",
            Self::CustomerKey => b"strongroom customer key v1",
            Self::CustomerKeyDigest => b"strongroom customer key digest v1",
            Self::NamedKey => b"strongroom named key v1",
            Self::BoundDataKey => b"strongroom bound data key v1",
            Self::PartTag => b"strongroom part tag v1",
            Self::PackLink => b"strongroom pack link v1",
        }
    }
}

/// Derives 32 bytes from secret input. No salt means the default of RFC 5869: as many zeros as the hash has bytes.
pub(crate) fn derive_key(
    secret: &[u8],
    salt: Option<&[u8]>,
    purpose: KeyPurpose,
) -> Zeroizing<[u8; 32]> {
    // An empty salt is the same as zeros.
    let salt = Salt::new(HKDF_SHA256, salt.unwrap_or_default());
    expand(&salt.extract(secret), &[purpose.info()])
}

/// The AES key of one item, from the key above it and the item's salt. HKDF's first step, extraction, is left out
/// because the key is already uniformly random.
pub(crate) fn derive_item_key(key: &[u8; 32], salt: &[u8]) -> Zeroizing<[u8; 32]> {
    let key = Prk::new_less_safe(HKDF_SHA256, key);
    expand(&key, &[b"strongroom sealed apart v2", salt])
}

fn expand(key: &Prk, info: &[&[u8]]) -> Zeroizing<[u8; 32]> {
    let mut derived = Zeroizing::new([0; 32]);
    key.expand(info, HKDF_SHA256)
        .and_then(|derivation| derivation.fill(derived.as_mut()))
        .expect("32 bytes are one block of SHA-256");
    derived
}

/// The commitment to a secret.
pub(crate) fn commitment(secret: &[u8]) -> [u8; COMMITMENT_BYTES] {
    *derive_key(secret, None, KeyPurpose::Commitment)
}

/// Whether this is the commitment to that secret. The time that it takes depends on neither.
pub(crate) fn commitment_matches(commitment_found: &[u8], secret: &[u8]) -> bool {
    commitment(secret).ct_eq(commitment_found).into()
}
