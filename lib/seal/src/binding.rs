//! Data keys that are bound to a key from outside the bucket: that of a customer (SSE-C), or a named key (SSE-KMS).
//!
//! ```text
//! customer's key ──HKDF──> binding key ──┐
//! named key, context ─HKDF─> binding key ┴─ HKDF, salted with the data key ──> key of the blob's segments
//! ```
//!
//! Whoever has only one of the two keys can open nothing: neither the cluster without the customer, nor the customer
//! without the cluster. The bucket's key wraps the data key as always, so that copies, repairs and rotations work without
//! the other key.

use crate::key_derivation::{self, KeyPurpose};
use subtle::ConstantTimeEq;
use types::encryption::CustomerKeyDigest;
use types::secret::{DataKey, OutsideKey};
use zeroize::Zeroizing;

/// What a key from outside contributes to the keys of an object. It is wiped when dropped.
#[derive(Clone)]
pub struct BindingKey(Zeroizing<[u8; 32]>);

impl BindingKey {
    /// For objects under a customer's key.
    pub fn of_customer(key: &OutsideKey) -> Self {
        let purpose = KeyPurpose::CustomerKey;
        Self(key_derivation::derive_key(key.expose(), None, purpose))
    }

    /// For objects under a named key. They open only with the same `context`.
    pub fn of_named(key: &OutsideKey, context: &str) -> Self {
        let context = Some(context.as_bytes());
        let purpose = KeyPurpose::NamedKey;
        Self(key_derivation::derive_key(key.expose(), context, purpose))
    }

    /// The key that seals the segments of a blob with this data key.
    pub fn bind(&self, data: &DataKey) -> DataKey {
        let salt = Some(&data.expose()[..]);
        let bound = key_derivation::derive_key(&*self.0, salt, KeyPurpose::BoundDataKey);
        DataKey::new(*bound)
    }
}

/// What recognises a customer's key later.
///
/// # Panics
/// When the system has no randomness to give.
pub fn digest_customer_key(key: &OutsideKey) -> CustomerKeyDigest {
    let mut salt = [0; 16];
    getrandom::fill(&mut salt).expect("the system has randomness");
    CustomerKeyDigest {
        digest: *salted(key, &salt),
        salt,
    }
}

/// Whether this is the customer's key with that digest. The time that it takes depends on neither.
pub fn is_customer_key(key: &OutsideKey, known: &CustomerKeyDigest) -> bool {
    salted(key, &known.salt)[..].ct_eq(&known.digest).into()
}

fn salted(key: &OutsideKey, salt: &[u8; 16]) -> Zeroizing<[u8; 32]> {
    key_derivation::derive_key(key.expose(), Some(salt), KeyPurpose::CustomerKeyDigest)
}

/// An ETag for a part whose MD5 is not computed: equal for equal `facts`. Without the binding key, nobody can use it to
/// check a guess of the bytes that the facts describe.
pub fn part_tag(binding: Option<&BindingKey>, facts: &[u8]) -> [u8; 16] {
    let none = Zeroizing::new([0; 32]);
    let key = binding.map_or(&none, |binding| &binding.0);
    let tag = key_derivation::derive_key(&key[..], Some(facts), KeyPurpose::PartTag);
    let (tag, _) = tag.split_first_chunk().expect("32 bytes");
    *tag
}
