//! SHA-256 by AWS-LC. On a processor without SHA instructions, it is twice as fast as that of s3s.

use aws_lc_rs::digest::{Context, SHA256};
use s3s::crypto::Checksum;

pub(crate) struct Sha256(Context);

impl Checksum for Sha256 {
    type Output = [u8; 32];

    fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finalize(self) -> Self::Output {
        let digest = self.0.finish();
        digest.as_ref().try_into().expect("a SHA-256 has 32 bytes")
    }
}
