//! The list of who has access. Storage servers keep it for a restore of the metadata, and cannot read it.
//!
//! ```text
//! sealed list      suite (1) ‖ ring key version (4) ‖ nonce (12) ‖ ciphertext ‖ tag (16)
//! associated data  suite (1) ‖ ring key version (4)
//! key              HKDF-SHA-256 of the ring key
//! ```
//!
//! Nobody can forge a list without a ring key. So a captured storage server cannot give anybody access.

use crate::SUITE;
use crate::header::SealedHeader;
use crate::key::RingKey;
use crate::key_derivation::{self, KeyPurpose};
use crate::provider::{OpenError, Provider};
use bytes::Bytes;
use types::block::SEAL_OVERHEAD;

/// Why a list does not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AccessListError {
    /// Too short, or of another suite.
    #[error("it is no sealed list that this build knows")]
    Malformed,
    /// It was sealed under a ring key that was not given.
    #[error("it was sealed under master key {0}, which was not given")]
    NoRingKey(u32),
    /// Damaged or forged.
    #[error("it does not open")]
    Refused(#[from] OpenError),
}

fn header(ring: &RingKey) -> [u8; SealedHeader::BYTES] {
    let (suite, version) = (SUITE, ring.version());
    SealedHeader { suite, version }.to_bytes()
}

/// Seals a list under a ring key.
pub fn seal_access_list(provider: &dyn Provider, ring: &RingKey, list: &[u8]) -> Bytes {
    let key = key_derivation::derive_key(ring.expose(), None, KeyPurpose::Access);
    let mut sealed = Vec::with_capacity(SealedHeader::BYTES + list.len() + SEAL_OVERHEAD);
    sealed.extend(header(ring));
    provider.seal_into(&key, &header(ring), list, &mut sealed);
    sealed.into()
}

/// Opens a list with that one of the ring keys under which it was sealed.
///
/// # Errors
/// When it is no list, or none of these keys opens it.
pub fn open_access_list(
    provider: &dyn Provider,
    rings: &[RingKey],
    sealed: &[u8],
) -> Result<Vec<u8>, AccessListError> {
    let malformed = || AccessListError::Malformed;
    let (SealedHeader { version, .. }, body) =
        SealedHeader::parse(sealed, &[SUITE], |_| malformed(), |_| malformed())?;
    let ring = rings.iter().find(|ring| ring.version() == version);
    let ring = ring.ok_or(AccessListError::NoRingKey(version))?;
    let key = key_derivation::derive_key(ring.expose(), None, KeyPurpose::Access);
    Ok(provider.open(&key, &header(ring), body)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A list opens under its ring key only, and not if a byte was changed.
    #[test]
    fn lists_open_as_they_were() {
        let provider = crate::provider::default();
        let rings = [RingKey::new(1, [1; 32]), RingKey::new(2, [2; 32])];
        let sealed = seal_access_list(&*provider, &rings[1], b"who");
        assert_eq!(
            open_access_list(&*provider, &rings, &sealed).unwrap(),
            b"who"
        );
        let missing = open_access_list(&*provider, &rings[..1], &sealed);
        assert_eq!(missing, Err(AccessListError::NoRingKey(2)));
        let other = [RingKey::new(2, [3; 32])];
        assert!(open_access_list(&*provider, &other, &sealed).is_err());
        for at in 0..sealed.len() {
            let mut damaged = sealed.to_vec();
            damaged[at] ^= 1;
            assert!(
                open_access_list(&*provider, &rings, &damaged).is_err(),
                "{at}"
            );
            assert!(open_access_list(&*provider, &rings, &sealed[..at]).is_err());
        }
    }
}
