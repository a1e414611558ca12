//! The algorithms of lists. Suppliers use two that S3 does not have.

use super::{excerpt, plain_word};
use crate::listed_sum::Algorithm;
use anyhow::{Result, bail, ensure};
use types::attributes::ChecksumAlgorithm::{Md5, Sha1, Sha256, Sha512};

/// The preferred one first, with their names and the lengths of their checksums.
pub(super) const ALGORITHMS: [(Algorithm, &str, usize); 6] = [
    (Algorithm::S3(Sha256), "sha256", 32),
    (Algorithm::S3(Sha512), "sha512", 64),
    (Algorithm::Sha384, "sha384", 48),
    (Algorithm::Sha224, "sha224", 28),
    (Algorithm::S3(Sha1), "sha1", 20),
    (Algorithm::S3(Md5), "md5", 16),
];
/// The same for messages.
pub(super) const NAMES: &str = "SHA-224, SHA-256, SHA-384, SHA-512, SHA-1 or MD5";

/// A checksum in hex. Its length tells the algorithm, and `named` must agree.
pub(super) fn parse_sum(text: &str, named: Option<&str>) -> Result<(Algorithm, Vec<u8>)> {
    let value = hex::decode(text).ok();
    let known = ALGORITHMS
        .iter()
        .find(|(.., length)| Some(*length) == value.as_ref().map(Vec::len));
    let (Some(value), Some((algorithm, name, _))) = (value, known) else {
        bail!("this is no checksum of {NAMES}: {:?}", excerpt(text));
    };
    if let Some(named) = named {
        let word = plain_word(&named.to_lowercase().replace("sha2-", "sha"));
        ensure!(
            word == *name,
            "the algorithm {:?} is not supported, or does not fit its checksum",
            excerpt(named)
        );
    }
    Ok((*algorithm, value))
}
