//! The MAC of a manifest row. Such a row lists the blobs of a completed multipart object in their order.
//!
//! ```text
//! stored   suite (1) ‖ KEK version (4) ‖ HMAC-SHA-256 (32) under a key derived from the KEK
//! over     suite (1) ‖ KEK version (4) ‖ H(bucket id, key, version id) (32)
//!          ‖ first offset (8) ‖ total length (8) ‖ last row (1)
//!          ‖ for each part: number (4) ‖ blob (8) ‖ offset in the blob (8) ‖ end in the object (8)
//! ```
//!
//! A reference binds a data key to its part, and the MAC binds the parts to one another. A row does not verify if parts
//! were left out, repeated, reordered or taken from another object or version. A missing last row is noticed, too,
//! since the row before it is not marked as the last. Rows are not secret: they contain only ids and offsets.

use crate::SUITE;
use crate::header::SealedHeader;
use crate::key::Kek;
use crate::key_derivation::{self, KeyPurpose};
use crate::wrap::object_digest;
use aws_lc_rs::hmac;
use subtle::ConstantTimeEq;
use types::{BlobId, BucketId, ByteCount, ByteOffset, ObjectKey, VersionId};
use zeroize::Zeroizing;

/// Limit of the parts in one manifest row.
pub const MAX_ROW_PARTS: usize = 256;

pub const STORED_MAC_BYTES: usize = SealedHeader::BYTES + 32;

/// One part in a manifest row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ManifestPart {
    pub number: u32,
    /// The blob that contains its bytes.
    pub blob: BlobId,
    /// Where the bytes begin in the blob.
    pub blob_offset: ByteOffset,
    /// Where they end in the object.
    pub object_end: ByteOffset,
}

/// The content that a MAC protects.
#[derive(Clone, Debug)]
pub struct ManifestRow<'a> {
    pub bucket: BucketId,
    pub key: &'a ObjectKey,
    pub version: VersionId,
    /// Where the row's first part begins in the object.
    pub first_offset: ByteOffset,
    /// Length of the whole object.
    pub total: ByteCount,
    /// Whether the object ends with this row.
    pub last: bool,
    /// The parts, in order; at most [`MAX_ROW_PARTS`].
    pub parts: &'a [ManifestPart],
}

/// Why a row does not verify. Only after `Version` does another key help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ManifestError {
    /// Too short for a MAC.
    #[error("{length} bytes are no manifest MAC")]
    Malformed {
        /// How long it is.
        length: usize,
    },
    /// Made by a build that is too new.
    #[error("cipher suite {0} is not known to this build (it knows {SUITE})")]
    Suite(u8),
    /// Made under another version of the KEK, which must be fetched first.
    #[error("made under KEK version {made}, and version {given} was given")]
    Version {
        /// The version in the MAC.
        made: u32,
        /// The version of the given key.
        given: u32,
    },
    /// The row was changed, or belongs elsewhere.
    #[error("the manifest row does not match its MAC")]
    Refused,
}

/// The version of the KEK under which a MAC was made.
///
/// # Errors
/// When it is no MAC that this build knows.
pub fn kek_version(stored: &[u8]) -> Result<u32, ManifestError> {
    parse(stored).map(|(header, _)| header.version)
}

fn parse(stored: &[u8]) -> Result<(SealedHeader, &[u8]), ManifestError> {
    let malformed = |length| ManifestError::Malformed { length };
    SealedHeader::parse(stored, &[SUITE], malformed, ManifestError::Suite)
}

/// The key for a bucket's manifest rows under one KEK.
pub struct ManifestKey {
    header: SealedHeader,
    raw: Zeroizing<[u8; 32]>,
}

impl ManifestKey {
    pub fn derive(kek: &Kek) -> Self {
        Self {
            header: SealedHeader {
                suite: SUITE,
                version: kek.version(),
            },
            raw: key_derivation::derive_key(kek.expose(), None, KeyPurpose::Manifest),
        }
    }

    /// The MAC to store with a row.
    ///
    /// # Panics
    /// When the row has more than [`MAX_ROW_PARTS`] parts.
    pub fn mac(&self, row: &ManifestRow<'_>) -> [u8; STORED_MAC_BYTES] {
        let mut stored = [0; STORED_MAC_BYTES];
        let (header, mac) = stored.split_at_mut(SealedHeader::BYTES);
        header.copy_from_slice(&self.header.to_bytes());
        mac.copy_from_slice(self.hmac_of(row).as_ref());
        stored
    }

    /// Checks a row against its stored MAC. The time that it takes does not depend on where they differ.
    ///
    /// # Errors
    /// When the row was changed, or the MAC was made under another KEK.
    ///
    /// # Panics
    /// When the row has more than [`MAX_ROW_PARTS`] parts.
    pub fn verify(&self, row: &ManifestRow<'_>, stored: &[u8]) -> Result<(), ManifestError> {
        let (header, mac) = parse(stored)?;
        let (made, given) = (header.version, self.header.version);
        if made != given {
            return Err(ManifestError::Version { made, given });
        }
        let is_same: bool = self.hmac_of(row).as_ref().ct_eq(mac).into();
        is_same.then_some(()).ok_or(ManifestError::Refused)
    }

    fn hmac_of(&self, row: &ManifestRow<'_>) -> hmac::Tag {
        assert!(
            row.parts.len() <= MAX_ROW_PARTS,
            "{} parts",
            row.parts.len()
        );
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.raw.as_ref());
        let mut mac = hmac::Context::with_key(&key);
        mac.update(&self.header.to_bytes());
        mac.update(&object_digest(row.bucket, row.key, row.version));
        mac.update(&row.first_offset.get().to_be_bytes());
        mac.update(&row.total.get().to_be_bytes());
        mac.update(&[u8::from(row.last)]);
        for part in row.parts {
            mac.update(&part.number.to_be_bytes());
            mac.update(&part.blob.to_be_bytes());
            mac.update(&part.blob_offset.get().to_be_bytes());
            mac.update(&part.object_end.get().to_be_bytes());
        }
        mac.sign()
    }
}
