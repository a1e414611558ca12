//! What travels to another site, sealed under the key of its transfer.
//!
//! ```text
//! pack      salt (32) ‖ frame 0 ‖ frame 1 …     each has 256 KiB of plaintext, and the last one the rest
//! message   salt (32) ‖ one frame               its number says what it is
//! ```
//!
//! These are [frames](crate::frame) of a file whose id is that of the transfer. Their lengths are fixed, so they do not
//! show where an object ends. The plaintext of a pack says how long it is, which detects a cut between two frames.

use crate::StorageKey;
use crate::frame::{FileId, FrameKey, SALT_BYTES, random_salt};
use crate::key_derivation::{KeyPurpose, derive_key};
use crate::provider::{self, OpenError, Provider};
use std::sync::Arc;
use types::block::SEAL_OVERHEAD;
use types::id::TransferId;
use types::secret::OutsideKey;

const FRAME_BYTES: usize = 256 << 10;

/// The key of one transfer.
pub struct TransferKey {
    id: TransferId,
    key: StorageKey,
    provider: Arc<dyn Provider>,
}

/// A short text beside the packs. The numbers are part of the format.
#[derive(Clone, Copy, Debug)]
#[repr(u64)]
pub enum Message {
    /// In the header.
    Contents = u64::MAX,
    /// Where the next pack begins. The carrier holds it.
    Cursor = u64::MAX - 1,
}

/// Seals one pack.
pub struct PackSealer {
    key: FrameKey,
    frames: u64,
    plain: Vec<u8>,
    sealed: Vec<u8>,
}

/// Opens one pack.
pub struct PackOpener {
    transfer: TransferKey,
    /// `None` until the salt has arrived.
    key: Option<FrameKey>,
    frames: u64,
    sealed: Vec<u8>,
}

impl TransferKey {
    pub fn new(id: TransferId, key: &OutsideKey) -> Self {
        Self {
            id,
            key: StorageKey::new(*key.expose()),
            provider: provider::default(),
        }
    }

    pub fn seal(&self, kind: Message, plain: &[u8]) -> Vec<u8> {
        let salt = random_salt();
        let mut sealed = salt.to_vec();
        self.frame_key(&salt).seal(kind as u64, plain, &mut sealed);
        sealed
    }

    /// # Errors
    /// When it is damaged, of another kind or of another transfer.
    pub fn open(&self, kind: Message, sealed: &[u8]) -> Result<Vec<u8>, OpenError> {
        let (salt, frame) = sealed
            .split_first_chunk()
            .unwrap_or((&[0; SALT_BYTES], &[]));
        self.frame_key(salt).open(kind as u64, frame)
    }

    /// A digest that says nothing about `plain` to anybody without the key.
    pub fn link(&self, plain: &[u8]) -> [u8; 16] {
        let link = derive_key(self.key.expose(), Some(plain), KeyPurpose::PackLink);
        *link.first_chunk().expect("32 bytes")
    }

    pub fn pack_sealer(&self) -> PackSealer {
        let salt = random_salt();
        PackSealer {
            key: self.frame_key(&salt),
            frames: 0,
            plain: Vec::new(),
            sealed: salt.to_vec(),
        }
    }

    pub fn into_pack_opener(self) -> PackOpener {
        PackOpener {
            transfer: self,
            key: None,
            frames: 0,
            sealed: Vec::new(),
        }
    }

    fn frame_key(&self, salt: &[u8; SALT_BYTES]) -> FrameKey {
        FrameKey::derive(
            &*self.provider,
            &self.key,
            FileId(*self.id.as_bytes()),
            salt,
        )
    }
}

impl PackSealer {
    /// The length of a pack with this much plaintext.
    pub fn sealed_length(plain: u64) -> u64 {
        SALT_BYTES as u64 + plain + plain.div_ceil(FRAME_BYTES as u64) * SEAL_OVERHEAD as u64
    }

    /// Takes plaintext, and returns the next bytes of the pack. They are often none.
    pub fn push(&mut self, mut plain: &[u8]) -> Vec<u8> {
        while !plain.is_empty() {
            let (taken, rest) = plain.split_at(plain.len().min(FRAME_BYTES - self.plain.len()));
            self.plain.extend_from_slice(taken);
            plain = rest;
            if self.plain.len() == FRAME_BYTES {
                self.seal_frame();
            }
        }
        std::mem::take(&mut self.sealed)
    }

    /// The last bytes of the pack.
    pub fn finish(mut self) -> Vec<u8> {
        if !self.plain.is_empty() {
            self.seal_frame();
        }
        self.sealed
    }

    fn seal_frame(&mut self) {
        self.key.seal(self.frames, &self.plain, &mut self.sealed);
        self.frames += 1;
        self.plain.clear();
    }
}

impl PackOpener {
    /// Takes the next bytes of the pack, and returns the plaintext of the frames that they complete.
    ///
    /// # Errors
    /// When a frame is damaged, moved or of another pack.
    pub fn push(&mut self, sealed: &[u8]) -> Result<Vec<Vec<u8>>, OpenError> {
        self.sealed.extend_from_slice(sealed);
        if self.key.is_none()
            && let Some(salt) = self.sealed.first_chunk()
        {
            self.key = Some(self.transfer.frame_key(salt));
            self.sealed.drain(..SALT_BYTES);
        }
        let length = FRAME_BYTES + SEAL_OVERHEAD;
        self.open_frames(self.sealed.len() / length * length)
    }

    /// The plaintext of the last frame, after the pack has ended.
    ///
    /// # Errors
    /// As [`Self::push`].
    pub fn finish(&mut self) -> Result<Vec<Vec<u8>>, OpenError> {
        self.open_frames(self.sealed.len())
    }

    fn open_frames(&mut self, bytes: usize) -> Result<Vec<Vec<u8>>, OpenError> {
        let Some(key) = &self.key else {
            return Ok(Vec::new());
        };
        let frames = self.sealed[..bytes].chunks(FRAME_BYTES + SEAL_OVERHEAD);
        let plain = (self.frames..)
            .zip(frames)
            .map(|(number, frame)| key.open(number, frame));
        let plain: Vec<_> = plain.collect::<Result<_, _>>()?;
        self.frames += plain.len() as u64;
        self.sealed.drain(..bytes);
        Ok(plain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(id: u8) -> TransferKey {
        TransferKey::new(TransferId::new([id; 16]), &OutsideKey::new([7; 32]))
    }

    fn seal(plain: &[u8]) -> Vec<u8> {
        let mut sealer = key(1).pack_sealer();
        let mut sealed: Vec<u8> = plain
            .chunks(100_003)
            .flat_map(|it| sealer.push(it))
            .collect();
        sealed.extend(sealer.finish());
        sealed
    }

    fn open(id: u8, sealed: &[u8]) -> Result<Vec<u8>, OpenError> {
        let (mut opener, mut plain) = (key(id).into_pack_opener(), Vec::new());
        for piece in sealed.chunks(30_011) {
            plain.extend(opener.push(piece)?);
        }
        plain.extend(opener.finish()?);
        Ok(plain.concat())
    }

    #[test]
    fn a_pack_has_the_announced_length_and_opens_only_in_its_transfer() {
        for length in [1, FRAME_BYTES - 1, FRAME_BYTES, 2 * FRAME_BYTES + 1] {
            let plain = vec![5; length];
            let sealed = seal(&plain);
            assert_eq!(
                sealed.len() as u64,
                PackSealer::sealed_length(length as u64)
            );
            assert!(open(1, &sealed).unwrap() == plain);
            assert!(open(2, &sealed).is_err());
        }
    }

    #[test]
    fn frames_open_only_in_their_place_and_their_pack() {
        let (plain, frame) = (vec![5; 2 * FRAME_BYTES], FRAME_BYTES + SEAL_OVERHEAD);
        let (one, other) = (seal(&plain), seal(&plain));
        let (salt, second) = (&one[..SALT_BYTES], SALT_BYTES + frame);
        assert!(
            open(
                1,
                &[salt, &one[second..], &one[SALT_BYTES..second]].concat()
            )
            .is_err()
        );
        assert!(open(1, &[&one[..second], &other[second..]].concat()).is_err());
    }

    #[test]
    fn a_message_opens_only_as_its_kind() {
        let sealed = key(1).seal(Message::Cursor, b"a/1");
        assert_eq!(key(1).open(Message::Cursor, &sealed).unwrap(), b"a/1");
        assert!(key(1).open(Message::Contents, &sealed).is_err());
        assert!(key(1).open(Message::Cursor, &sealed[..9]).is_err());
    }
}
