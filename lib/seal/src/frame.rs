//! Frames: pieces of a log or snapshot file. Each is sealed on its own under the file's key.
//!
//! ```text
//! sealed           nonce (12) ‖ ciphertext ‖ tag (16)
//! associated data  file id (16) ‖ frame number (8)
//! key              HKDF-SHA-256 of the storage key, salted with the 32 random bytes in the file's header
//! ```
//!
//! A frame that was moved within its file or into another does not open.
//!
//! The random salt gives each file a key of its own, even if it replaces a file with the same name. So no key seals
//! more than the frames of one file. Each takes a block of 4 KiB, so the limit of 2^32 frames is reached at 16 TiB.
//!
//! If a file was cut between two frames, the rest still opens: the file's format must detect that.

use crate::key::StorageKey;
use crate::key_derivation::{self, KeyPurpose};
use crate::provider::{CheckedSealer, OpenError, Opener, Provider, Sealer};

/// Random bytes in a file's header.
pub const SALT_BYTES: usize = 32;

/// Identifies a file. The file's header contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FileId(pub [u8; 16]);

/// The key of one file.
pub struct FrameKey {
    file: FileId,
    sealer: CheckedSealer,
    opener: Box<dyn Opener>,
}

impl FrameKey {
    /// Derives the key of the file with this id and salt.
    pub fn derive(
        provider: &dyn Provider,
        storage: &StorageKey,
        file: FileId,
        salt: &[u8; SALT_BYTES],
    ) -> Self {
        let key = key_derivation::derive_key(storage.expose(), Some(salt), KeyPurpose::Frame);
        Self {
            file,
            sealer: CheckedSealer::new(provider.sealer(&key)),
            opener: provider.opener(&key),
        }
    }

    /// Appends the sealed frame to `out`: `plain.len() + SEAL_OVERHEAD` bytes.
    pub fn seal(&self, frame: u64, plain: &[u8], out: &mut Vec<u8>) {
        self.sealer
            .seal_into(&self.associated_data(frame), plain, out);
    }

    /// Opens a frame.
    ///
    /// # Errors
    /// When it is damaged, or another frame or of another file.
    pub fn open(&self, frame: u64, sealed: &[u8]) -> Result<Vec<u8>, OpenError> {
        self.opener.open(&self.associated_data(frame), sealed)
    }

    fn associated_data(&self, frame: u64) -> [u8; 24] {
        let mut bytes = [0; 24];
        bytes[..16].copy_from_slice(&self.file.0);
        bytes[16..].copy_from_slice(&frame.to_be_bytes());
        bytes
    }
}

/// A new salt for a file that is about to be written.
///
/// # Panics
/// When the system has no randomness to give.
pub fn random_salt() -> [u8; SALT_BYTES] {
    let mut salt = [0; SALT_BYTES];
    getrandom::fill(&mut salt).expect("the system has randomness");
    salt
}
