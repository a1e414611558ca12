//! Key material in memory. It is wiped when dropped, and never printed.

use serde::{Deserialize, Serialize};
use std::fmt;
use zeroize::{Zeroize, ZeroizeOnDrop};

/// The 256-bit data key of a blob (DEK). It is sent over mutual TLS only, and stored wrapped.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DataKey(#[serde(with = "serde_bytes")] [u8; 32]);

impl DataKey {
    /// Wraps 32 random bytes.
    pub fn new(raw: [u8; 32]) -> Self {
        Self(raw)
    }

    /// The key itself, for a cipher.
    pub fn expose(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DataKey(..)")
    }
}

/// A 256-bit key from outside a bucket: a named key of the cluster, or the key that a customer sends. It is sent over
/// mutual TLS only.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OutsideKey(#[serde(with = "serde_bytes")] [u8; 32]);

impl OutsideKey {
    /// Wraps 32 bytes.
    pub fn new(raw: [u8; 32]) -> Self {
        Self(raw)
    }

    /// The key itself, to derive others from it.
    pub fn expose(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Debug for OutsideKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OutsideKey(..)")
    }
}
