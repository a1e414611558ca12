//! SHA-256 of rows, snapshots and lists of fields.
//!
//! On a processor without SHA instructions, the assembly of `ring` is faster than the crate `sha2`. Unlike AWS-LC, it
//! allocates nothing for a short row.

use ring::digest::{Context, SHA256};

pub fn of(bytes: &[u8]) -> [u8; 32] {
    let mut hash = LengthPrefixedHasher::default();
    hash.0.update(bytes);
    hash.finish()
}

/// SHA-256 over fields, each after its length in four big-endian bytes. So different lists of fields never give the
/// same input.
#[derive(Clone)]
pub struct LengthPrefixedHasher(Context);

impl Default for LengthPrefixedHasher {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl LengthPrefixedHasher {
    /// Appends one field.
    ///
    /// # Panics
    /// When the field is 4 GiB or longer.
    pub fn field(&mut self, bytes: &[u8]) {
        let length = u32::try_from(bytes.len()).expect("a field is short");
        self.0.update(&length.to_be_bytes());
        self.0.update(bytes);
    }

    /// The digest of all fields.
    pub fn finish(self) -> [u8; 32] {
        let digest = self.0.finish();
        digest.as_ref().try_into().expect("a SHA-256 has 32 bytes")
    }
}
