//! The digest of all rows, kept up to date row by row.
//!
//! It has four 64-bit lanes. Each is the wrapping sum of its part of every row's SHA-256. A changed row is subtracted
//! and added again, so the digest always equals the one that is computed from the stored rows.

use types::sha256::LengthPrefixedHasher;

/// A sum of row hashes. It does not depend on the order in which rows came and went.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RowsDigest([u64; 4]);

impl RowsDigest {
    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        self.each(key, value, u64::wrapping_add);
    }

    pub(super) fn remove(&mut self, key: &[u8], value: &[u8]) {
        self.each(key, value, u64::wrapping_sub);
    }

    /// Adds the sum of other rows.
    pub(super) fn join(&mut self, others: Self) {
        for (lane, part) in self.0.iter_mut().zip(others.0) {
            *lane = lane.wrapping_add(part);
        }
    }

    fn each(&mut self, key: &[u8], value: &[u8], step: fn(u64, u64) -> u64) {
        let mut hash = LengthPrefixedHasher::default();
        hash.field(key);
        hash.field(value);
        let hash = Self::from_bytes(hash.finish());
        for (lane, part) in self.0.iter_mut().zip(hash.0) {
            *lane = step(*lane, part);
        }
    }

    pub(super) fn to_bytes(self) -> [u8; 32] {
        let mut bytes = [0; 32];
        for (to, lane) in bytes.as_chunks_mut().0.iter_mut().zip(self.0) {
            *to = lane.to_be_bytes();
        }
        bytes
    }

    pub(super) fn from_bytes(bytes: [u8; 32]) -> Self {
        let mut lanes = [0; 4];
        for (lane, from) in lanes.iter_mut().zip(bytes.as_chunks().0) {
            *lane = u64::from_be_bytes(*from);
        }
        Self(lanes)
    }
}
