//! Sealing any number of items under one key.
//!
//! One key of AES-GCM may seal at most 2^32 items with random nonces (NIST SP 800-38D, 8.3). Two items with the same
//! nonce reveal how they differ, and let an attacker forge others. A bucket's key would reach the limit within days. So
//! each item is sealed under an AES key of its own, derived with a random salt:
//!
//! ```text
//! suite 1    nonce (12) ‖ ciphertext ‖ tag (16)                under the key itself
//! suite 2    salt (12) ‖ nonce (12) ‖ ciphertext ‖ tag (16)    under HKDF-Expand(key, purpose ‖ salt)
//! ```
//!
//! Salt and nonce have 192 random bits together. Among 2^80 items, the probability that two are equal is 2^-32. So uses
//! of such a key need not be counted, and it is not replaced because of them. Earlier builds wrote suite 1, which still
//! opens.

use crate::key_derivation;
use crate::provider::{OpenError, Provider, RawKey};
use crate::{SUITE, SUITE_ITEM_KEYS};
use types::block::SEAL_OVERHEAD;

const SALT_BYTES: usize = 12;
/// How much longer sealed data is than its plaintext, at most.
pub(crate) const MAX_OVERHEAD: usize = SALT_BYTES + SEAL_OVERHEAD;

/// The suites that this build can open.
pub(crate) const KNOWN_SUITES: [u8; 2] = [SUITE, SUITE_ITEM_KEYS];

/// Seals an item and appends it to `out`. `associated` begins with the suite.
///
/// # Panics
/// When the system has no randomness to give.
pub(crate) fn seal_into(
    provider: &dyn Provider,
    key: &RawKey,
    associated: &[u8],
    plain: &[u8],
    out: &mut Vec<u8>,
) {
    if associated.first() != Some(&SUITE_ITEM_KEYS) {
        return provider.seal_into(key, associated, plain, out);
    }
    let mut salt = [0; SALT_BYTES];
    getrandom::fill(&mut salt).expect("the system has randomness");
    out.extend_from_slice(&salt);
    let item_key = key_derivation::derive_item_key(key, &salt);
    provider.seal_into(&item_key, associated, plain, out);
}

/// Opens an item that [`seal_into`] sealed.
///
/// # Errors
/// When it does not open.
pub(crate) fn open(
    provider: &dyn Provider,
    key: &RawKey,
    associated: &[u8],
    sealed: &[u8],
) -> Result<Vec<u8>, OpenError> {
    if associated.first() != Some(&SUITE_ITEM_KEYS) {
        return provider.open(key, associated, sealed);
    }
    let length = sealed.len();
    let (salt, sealed) = sealed
        .split_first_chunk::<SALT_BYTES>()
        .ok_or(OpenError::Short { length })?;
    provider.open(
        &key_derivation::derive_item_key(key, salt),
        associated,
        sealed,
    )
}
