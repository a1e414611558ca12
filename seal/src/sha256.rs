//! SHA-256 for the checksums of rows and snapshots.
//!
//! On a processor without SHA instructions, the assembly of `ring` is twice as fast as the crate `sha2`. Unlike AWS-LC, it
//! allocates nothing for a short row.

use ring::digest::{Context, SHA256};

#[derive(Clone)]
pub struct Sha256(Context);

impl Default for Sha256 {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl Sha256 {
    pub fn of(bytes: &[u8]) -> [u8; 32] {
        let mut hash = Self::default();
        hash.0.update(bytes);
        hash.finish()
    }

    /// Appends the length in four big-endian bytes, and then the bytes.
    ///
    /// # Panics
    /// When they are 4 GiB or longer.
    pub fn field(&mut self, bytes: &[u8]) {
        let length = u32::try_from(bytes.len()).expect("a field is short");
        self.0.update(&length.to_be_bytes());
        self.0.update(bytes);
    }

    pub fn finish(self) -> [u8; 32] {
        let digest = self.0.finish();
        digest.as_ref().try_into().expect("a SHA-256 has 32 bytes")
    }
}
