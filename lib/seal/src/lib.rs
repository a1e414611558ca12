//! Encryption of everything that is stored or sent. Sealed data opens only in the place for which it was sealed.
//!
//! Keys form a chain, each wrapped by the one before it:
//!
//! ```text
//! root key ──wraps──> ring keys, storage key   the file `slot` of each metadata server   [`wrap`]
//! ring key ──wraps──> KEK (bucket key)         one per bucket, with versions             [`wrap`]
//! KEK      ──wraps──> DEK (data key)           one per blob                              [`wrap`]
//! DEK      ──seals──> segments                 a blob's bytes                            [`segment`]
//! ring key ──HKDF───> account key              secrets of access keys                    [`access_key`]
//! ring key ──HKDF───> access list key          list of who has access                    [`access_list`]
//! KEK      ──HKDF───> row key                  attributes and tags in rows               [`row`]
//! KEK      ──HKDF───> manifest key             MACs of manifest rows                     [`manifest`]
//! storage key ─HKDF─> frame keys               log and snapshot files                    [`frame`]
//! DEK + other ─HKDF─> bound data key           segments under SSE-C and SSE-KMS          [`binding`]
//! recovery key ─HPKE─> ring keys               the file `keys` of each backup            [`recovery`]
//! site key ─HPKE─> transfer key                what travels to another site              [`transfer`]
//! ```
//!
//! - All other sealed data is `nonce (12) ‖ ciphertext ‖ tag (16)` by AES-256-GCM. The provider draws a random nonce for each
//!   call, so a retry never uses one twice.
//! - A key of AES-GCM may seal a limited number of items. Ring keys and KEKs have no limit, so each item gets an AES
//!   key of its own, derived from them (`item_key`). The other keys seal few enough: the segments of one blob, the
//!   frames of one file.
//! - The associated data says what an item is and where it belongs. If it was moved, swapped, cut or replayed, it does
//!   not open.
//! - No plaintext is returned before its tag was checked.
//! - All keys are erased from memory when they are dropped, and are never printed.
//!
//! Each [`provider`] opens what the others sealed. This crate does no I/O and takes only randomness from outside.
//!
//! [`md5`] protects nothing. It is here because AWS-LC has the fastest implementation.

pub mod access_key;
pub mod access_list;
pub mod binding;
pub mod frame;
mod header;
mod item_key;
pub mod key;
mod key_derivation;
pub mod manifest;
pub mod mark;
pub mod md5;
pub mod provider;
pub mod recovery;
pub mod row;
pub mod segment;
pub mod transfer;
pub mod wrap;

pub use key::{Kek, RingKey, RootKey, StorageKey};
pub use provider::{OpenError, Provider};

/// AES-256-GCM with random nonces, HKDF-SHA-256, SHA-256. The number is stored with sealed data and never changes its
/// meaning.
pub const SUITE: u8 = 1;
/// The same with an AES key for each item. KEKs and ring keys seal with it from feature level 7 on.
pub const SUITE_ITEM_KEYS: u8 = 2;
