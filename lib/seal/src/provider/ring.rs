//! The `ring` crate: twice as fast as AWS-LC on processors with VAES that lack AVX-512.
//!
//! It works in place only, so opening into other memory copies the sealed bytes first.

use super::{NONCE_BYTES, OpenError, Opener, Provider, RawKey, Room, Sealer, TAG_BYTES, split};
use ::ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, Tag, UnboundKey};

#[derive(Debug)]
pub(super) struct Ring;

impl Provider for Ring {
    fn name(&self) -> &'static str {
        "ring"
    }

    fn sealer(&self, key: &RawKey) -> Box<dyn Sealer> {
        Box::new(RingKey::new(key))
    }

    fn opener(&self, key: &RawKey) -> Box<dyn Opener> {
        Box::new(RingKey::new(key))
    }
}

struct RingKey(LessSafeKey);

impl RingKey {
    fn new(key: &RawKey) -> Self {
        let key = UnboundKey::new(&AES_256_GCM, key).expect("a key of 256 bits");
        Self(LessSafeKey::new(key))
    }

    /// Returns whether the tag matches.
    fn open_text(
        &self,
        associated: &[u8],
        nonce: &[u8; NONCE_BYTES],
        text: &mut [u8],
        tag: &[u8; TAG_BYTES],
    ) -> bool {
        let (nonce, tag) = (Nonce::assume_unique_for_key(*nonce), Tag::from(*tag));
        let opened =
            self.0
                .open_in_place_separate_tag(nonce, Aad::from(associated), tag, text, 0..);
        opened.is_ok()
    }
}

impl Sealer for RingKey {
    fn seal_in_place(&self, associated: &[u8], room: &mut [u8]) {
        let room = Room::of(room);
        getrandom::fill(room.nonce).expect("the system has randomness");
        let nonce = Nonce::assume_unique_for_key(*room.nonce);
        let tag = self
            .0
            .seal_in_place_separate_tag(nonce, Aad::from(associated), room.text)
            .expect("the plaintext is short enough");
        room.tag.copy_from_slice(tag.as_ref());
    }
}

impl Opener for RingKey {
    fn open_into(
        &self,
        associated: &[u8],
        sealed: &[u8],
        plain: &mut [u8],
    ) -> Result<(), OpenError> {
        let parts = split(sealed)?;
        plain.copy_from_slice(parts.ciphertext);
        if self.open_text(associated, parts.nonce, plain, parts.tag) {
            return Ok(());
        }
        plain.fill(0);
        Err(OpenError::Refused)
    }

    fn open_in_place(&self, associated: &[u8], sealed: &mut [u8]) -> Result<(), OpenError> {
        Room::open(sealed, |room| {
            self.open_text(associated, room.nonce, room.text, room.tag)
        })
    }
}
