//! The digest of rows that are in no store, such as those of a snapshot.

use super::digest::RowsDigest;

/// Equals [`Store::running_digest`](super::Store::running_digest) of a store with the same rows.
#[derive(Clone, Copy, Debug, Default)]
pub struct RowSum(RowsDigest);

impl RowSum {
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        self.0.add(key, value);
    }

    pub fn to_bytes(self) -> [u8; 32] {
        self.0.to_bytes()
    }
}
