//! AES-256-GCM behind a small trait, so that the implementation can be exchanged.
//!
//! A provider makes a *sealer* or an *opener* for one key. Keep it if there are many items: preparing a key costs about
//! as much as sealing a few KiB.

mod aws_lc;
mod fastest;
mod portable;
mod ring;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use types::block::SEAL_OVERHEAD;

/// Bytes of the nonce, the first part of sealed data.
pub const NONCE_BYTES: usize = 12;
/// Bytes of the tag, the last part of sealed data.
pub const TAG_BYTES: usize = 16;

const _: () = assert!(NONCE_BYTES + TAG_BYTES == SEAL_OVERHEAD);

/// A 256-bit key for a cipher.
pub type RawKey = [u8; 32];

/// Why sealed data does not open: it is damaged, belongs elsewhere or was sealed under another key. A repetition does
/// not help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// Shorter than a nonce and a tag.
    #[error("{length} bytes are too few to hold a nonce and a tag")]
    Short {
        /// How many there were.
        length: usize,
    },
    /// The tag does not match the bytes, the key and the associated data.
    #[error("the tag does not match: damaged, out of place, or under another key")]
    Refused,
}

/// Seals under one key.
pub trait Sealer: Send + Sync {
    /// Turns `room (12) ‖ plaintext ‖ room (16)` into `nonce ‖ ciphertext ‖ tag`. Compared to [`Sealer::seal_into`]
    /// this saves a copy, which costs about half as much as sealing.
    ///
    /// # Panics
    /// When there is no room for nonce and tag, when the system has no randomness to give, or when the
    /// plaintext is longer than the 64 GiB of the mode.
    fn seal_in_place(&self, associated: &[u8], room: &mut [u8]);

    /// Appends `nonce ‖ ciphertext ‖ tag` of `plain` to `out`: `plain.len() + SEAL_OVERHEAD` bytes.
    ///
    /// # Panics
    /// As [`Sealer::seal_in_place`].
    fn seal_into(&self, associated: &[u8], plain: &[u8], out: &mut Vec<u8>) {
        let start = out.len();
        out.reserve(plain.len() + SEAL_OVERHEAD);
        out.extend_from_slice(&[0; NONCE_BYTES]);
        out.extend_from_slice(plain);
        out.extend_from_slice(&[0; TAG_BYTES]);
        self.seal_in_place(associated, &mut out[start..]);
    }
}

/// A sealer that asserts that each nonce was drawn anew. A nonce that is used twice under one key reveals plaintext, and
/// lets others forge tags.
pub(crate) struct CheckedSealer {
    sealer: Box<dyn Sealer>,
    /// The first 8 bytes of the last nonce. At first zeros, as in the room that a nonce has to fill.
    last_nonce: AtomicU64,
}

impl CheckedSealer {
    pub(crate) fn new(sealer: Box<dyn Sealer>) -> Self {
        Self {
            sealer,
            last_nonce: AtomicU64::new(0),
        }
    }
}

impl Sealer for CheckedSealer {
    fn seal_in_place(&self, associated: &[u8], room: &mut [u8]) {
        self.sealer.seal_in_place(associated, room);
        let nonce = u64::from_ne_bytes(*room.first_chunk().expect("room for a nonce"));
        let last = self.last_nonce.swap(nonce, Ordering::Relaxed);
        assert_ne!(nonce, last, "each nonce is drawn anew");
    }
}

/// Opens data that was sealed under one key.
pub trait Opener: Send + Sync {
    /// Opens `nonce ‖ ciphertext ‖ tag` into `plain`, which is exactly as long as the plaintext
    /// ([`plain_length`]).
    ///
    /// # Errors
    /// When it does not open. `plain` holds zeros then.
    ///
    /// # Panics
    /// When `plain` has another length.
    fn open_into(
        &self,
        associated: &[u8],
        sealed: &[u8],
        plain: &mut [u8],
    ) -> Result<(), OpenError>;

    /// Turns `nonce ‖ ciphertext ‖ tag` into `nonce ‖ plaintext ‖ tag`.
    ///
    /// # Errors
    /// When it does not open. Zeros are then in place of the text.
    fn open_in_place(&self, associated: &[u8], sealed: &mut [u8]) -> Result<(), OpenError>;

    /// Opens into new memory.
    ///
    /// # Errors
    /// When it does not open.
    fn open(&self, associated: &[u8], sealed: &[u8]) -> Result<Vec<u8>, OpenError> {
        let mut plain = vec![0; plain_length(sealed)?];
        self.open_into(associated, sealed, &mut plain)?;
        Ok(plain)
    }
}

/// An implementation of AES-256-GCM.
pub trait Provider: fmt::Debug + Send + Sync + 'static {
    /// Its name in the configuration and in logs.
    fn name(&self) -> &'static str;
    /// Prepares a key for sealing.
    fn sealer(&self, key: &RawKey) -> Box<dyn Sealer>;
    /// Prepares a key for opening.
    fn opener(&self, key: &RawKey) -> Box<dyn Opener>;

    /// Seals one item; see [`Sealer::seal_into`].
    fn seal_into(&self, key: &RawKey, associated: &[u8], plain: &[u8], out: &mut Vec<u8>) {
        self.sealer(key).seal_into(associated, plain, out);
    }

    /// Opens one item.
    ///
    /// # Errors
    /// When it does not open.
    fn open(&self, key: &RawKey, associated: &[u8], sealed: &[u8]) -> Result<Vec<u8>, OpenError> {
        self.opener(key).open(associated, sealed)
    }
}

/// AWS-LC, which also has a FIPS module.
pub fn aws_lc() -> Arc<dyn Provider> {
    Arc::new(aws_lc::AwsLc)
}

/// The `aes-gcm` crate, in pure Rust.
pub fn portable() -> Arc<dyn Provider> {
    Arc::new(portable::Portable)
}

/// The `ring` crate, which is faster on some processors.
pub fn ring() -> Arc<dyn Provider> {
    Arc::new(ring::Ring)
}

/// The providers that this build may use.
pub fn allowed() -> Vec<Arc<dyn Provider>> {
    match is_fips() {
        true => vec![aws_lc()],
        false => vec![aws_lc(), ring(), portable()],
    }
}

/// The provider that encrypts object data fastest on this processor. The first call measures it, for some milliseconds.
pub fn fastest() -> Arc<dyn Provider> {
    fastest::choose()
}

/// Whether AWS-LC is its FIPS module, and says that it is in FIPS mode. Only builds with the feature `fips` have it.
pub fn is_fips() -> bool {
    aws_lc_rs::try_fips_mode().is_ok()
}

/// The default provider, for everything but object data: AWS-LC.
pub fn default() -> Arc<dyn Provider> {
    aws_lc()
}

/// The length of the plaintext in `sealed`.
///
/// # Errors
/// When it is shorter than a nonce and a tag.
pub fn plain_length(sealed: &[u8]) -> Result<usize, OpenError> {
    sealed
        .len()
        .checked_sub(SEAL_OVERHEAD)
        .ok_or(OpenError::Short {
            length: sealed.len(),
        })
}

/// The parts of a buffer that is sealed or opened in place.
struct Room<'a> {
    nonce: &'a mut [u8; NONCE_BYTES],
    text: &'a mut [u8],
    tag: &'a mut [u8; TAG_BYTES],
}

impl<'a> Room<'a> {
    fn of(room: &'a mut [u8]) -> Self {
        let (nonce, rest) = room.split_first_chunk_mut().expect("room for a nonce");
        let (text, tag) = rest.split_last_chunk_mut().expect("room for a tag");
        Self { nonce, text, tag }
    }

    /// Opens sealed data with `open`, which says whether the tag matches. If not, no unproven plaintext is left.
    fn open(sealed: &mut [u8], open: impl FnOnce(&mut Room<'_>) -> bool) -> Result<(), OpenError> {
        plain_length(sealed)?;
        let mut room = Room::of(sealed);
        if open(&mut room) {
            return Ok(());
        }
        room.text.fill(0);
        Err(OpenError::Refused)
    }
}

/// The parts of sealed data.
struct Parts<'a> {
    nonce: &'a [u8; NONCE_BYTES],
    ciphertext: &'a [u8],
    tag: &'a [u8; TAG_BYTES],
}

fn split(sealed: &[u8]) -> Result<Parts<'_>, OpenError> {
    let short = OpenError::Short {
        length: sealed.len(),
    };
    let (nonce, rest) = sealed.split_first_chunk().ok_or(short)?;
    let (ciphertext, tag) = rest.split_last_chunk().ok_or(short)?;
    Ok(Parts {
        nonce,
        ciphertext,
        tag,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sealer that draws no nonce is stopped at its first segment.
    #[test]
    #[should_panic(expected = "each nonce is drawn anew")]
    fn a_missing_nonce_is_noticed() {
        struct Idle;
        impl Sealer for Idle {
            fn seal_in_place(&self, _: &[u8], _: &mut [u8]) {}
        }
        CheckedSealer::new(Box::new(Idle)).seal_into(&[], b"plain", &mut Vec::new());
    }
}
