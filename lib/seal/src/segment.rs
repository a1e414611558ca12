//! Segments: pieces of 64 KiB of a blob's plaintext. Each is sealed on its own under the blob's data key.
//!
//! ```text
//! sealed           nonce (12) ‖ ciphertext ‖ tag (16)
//! associated data  suite (1) ‖ blob id (8) ‖ segment index in the blob (8) ‖ last (1)
//! ```
//!
//! A segment that was swapped, reordered, cut or replayed from another blob does not open. If the last segment of a
//! blob is missing, that is noticed, too: the one before it does not open as the last.
//!
//! Chunks, groups and codes are not in the associated data, so that servers without the key can code, move and repair
//! shards.

use crate::SUITE;
use crate::provider::{CheckedSealer, OpenError, Opener, Provider, Sealer};
use bytes::Bytes;
use types::BlobId;
use types::block::{SEAL_OVERHEAD, SEGMENT_BYTES};
use types::secret::DataKey;

/// Bytes of associated data.
const ASSOCIATED_BYTES: usize = 1 + 8 + 8 + 1;

/// Whether a segment is the last of its blob. Only the last may be short.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LastSegment {
    /// Another one follows.
    No,
    /// The blob ends with it.
    Yes,
}

impl From<bool> for LastSegment {
    fn from(last: bool) -> Self {
        if last { Self::Yes } else { Self::No }
    }
}

/// Identifies a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SegmentId {
    pub blob: BlobId,
    /// Counted from the blob's first.
    pub index: u64,
    /// Whether the blob ends with it.
    pub last: LastSegment,
}

impl SegmentId {
    fn associated(self) -> [u8; ASSOCIATED_BYTES] {
        let mut bytes = [0; ASSOCIATED_BYTES];
        bytes[0] = SUITE;
        bytes[1..9].copy_from_slice(&self.blob.to_be_bytes());
        bytes[9..17].copy_from_slice(&self.index.to_be_bytes());
        bytes[17] = u8::from(self.last == LastSegment::Yes);
        bytes
    }
}

/// Seals the segments of one blob.
pub struct SegmentSealer {
    blob: BlobId,
    sealer: CheckedSealer,
}

impl SegmentSealer {
    /// Sets the blob's key up.
    pub fn new(provider: &dyn Provider, blob: BlobId, key: &DataKey) -> Self {
        Self {
            blob,
            sealer: CheckedSealer::new(provider.sealer(key.expose())),
        }
    }

    /// Appends the sealed segment to `out`: `plain.len() + SEAL_OVERHEAD` bytes.
    ///
    /// # Panics
    /// When `plain` is longer than a segment, or shorter and not the last.
    pub fn seal(&self, index: u64, last: LastSegment, plain: &[u8], out: &mut Vec<u8>) {
        let associated = self.associated(index, last, plain.len());
        self.sealer.seal_into(&associated, plain, out);
    }

    /// Turns `room (12) ‖ plaintext ‖ room (16)` into the sealed segment, without a copy.
    ///
    /// # Panics
    /// When there is no such room, or the plaintext is longer than a segment, or shorter and not the
    /// last.
    pub fn seal_in_place(&self, index: u64, last: LastSegment, room: &mut [u8]) {
        let plain = room.len().checked_sub(SEAL_OVERHEAD);
        let plain = plain.expect("room for nonce and tag");
        let associated = self.associated(index, last, plain);
        self.sealer.seal_in_place(&associated, room);
    }

    fn associated(&self, index: u64, last: LastSegment, plain: usize) -> [u8; ASSOCIATED_BYTES] {
        assert!(
            plain == SEGMENT_BYTES || (last == LastSegment::Yes && plain < SEGMENT_BYTES),
            "{plain} bytes are no segment"
        );
        let blob = self.blob;
        SegmentId { blob, index, last }.associated()
    }
}

/// Opens the segments of one blob.
pub struct SegmentOpener {
    blob: BlobId,
    opener: Box<dyn Opener>,
}

impl SegmentOpener {
    /// Sets the blob's key up.
    pub fn new(provider: &dyn Provider, blob: BlobId, key: &DataKey) -> Self {
        Self {
            blob,
            opener: provider.opener(key.expose()),
        }
    }

    /// Opens a segment.
    ///
    /// # Errors
    /// When it is not that segment of that blob as it was sealed.
    pub fn open(&self, index: u64, last: LastSegment, sealed: &[u8]) -> Result<Bytes, OpenError> {
        let blob = self.blob;
        let id = SegmentId { blob, index, last };
        self.opener.open(&id.associated(), sealed).map(Bytes::from)
    }

    /// Opens a segment into `plain`, which is exactly as long as its plaintext.
    ///
    /// # Errors
    /// When it is not that segment of that blob as it was sealed; `plain` holds zeros then.
    ///
    /// # Panics
    /// When `plain` has another length than the plaintext.
    pub fn open_into(
        &self,
        index: u64,
        last: LastSegment,
        sealed: &[u8],
        plain: &mut [u8],
    ) -> Result<(), OpenError> {
        let blob = self.blob;
        let id = SegmentId { blob, index, last };
        self.opener.open_into(&id.associated(), sealed, plain)
    }

    /// Turns a sealed segment into `nonce ‖ plaintext ‖ tag`, without a copy.
    ///
    /// # Errors
    /// When it is not that segment of that blob as it was sealed. Zeros are then in place of the text.
    pub fn open_in_place(
        &self,
        index: u64,
        last: LastSegment,
        sealed: &mut [u8],
    ) -> Result<(), OpenError> {
        let blob = self.blob;
        let id = SegmentId { blob, index, last };
        self.opener.open_in_place(&id.associated(), sealed)
    }
}

/// Seals a single segment, such as that of an inline object. For several, keep a [`SegmentSealer`].
pub fn seal(
    provider: &dyn Provider,
    key: &DataKey,
    id: SegmentId,
    plain: &[u8],
    out: &mut Vec<u8>,
) {
    SegmentSealer::new(provider, id.blob, key).seal(id.index, id.last, plain, out);
}

/// Opens a single segment. For several, keep a [`SegmentOpener`].
///
/// # Errors
/// When it is not that segment of that blob as it was sealed.
pub fn open(
    provider: &dyn Provider,
    key: &DataKey,
    id: SegmentId,
    sealed: &[u8],
) -> Result<Bytes, OpenError> {
    SegmentOpener::new(provider, id.blob, key).open(id.index, id.last, sealed)
}
