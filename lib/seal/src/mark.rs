//! The keyed tags of which the marks of erased records consist.
//!
//! ```text
//! tag   HMAC-SHA-256 over fields, each with its length (8) in front
//! key   32 random bytes, one for the cluster
//! ```
//!
//! A mark has to outlive the keys of its record, and cannot be computed again once the record is gone. So its key is
//! derived from no other key. Without the key, a tag confirms no guess of a name or a content.

use aws_lc_rs::hmac;

pub struct MarkKey(hmac::Key);

impl MarkKey {
    pub fn new(secret: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, secret))
    }

    pub fn tag(&self, fields: &[&[u8]]) -> [u8; 32] {
        let mut mac = hmac::Context::with_key(&self.0);
        for field in fields {
            mac.update(&(field.len() as u64).to_be_bytes());
            mac.update(field);
        }
        let mut tag = [0; 32];
        tag.copy_from_slice(mac.sign().as_ref());
        tag
    }
}
