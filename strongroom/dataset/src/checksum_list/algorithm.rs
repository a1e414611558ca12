//! The algorithms of lists. Suppliers use two that S3 does not have.

use super::{excerpt, plain_word};
use anyhow::{Result, bail, ensure};
use serde::{Deserialize, Serialize};
use sha2::Digest;
use types::attributes::ChecksumAlgorithm::{self, Md5, Sha1, Sha256, Sha512};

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

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Algorithm {
    S3(ChecksumAlgorithm),
    Sha224,
    Sha384,
}

/// Computes the checksums that the gateway's hasher does not know, if they are wanted.
#[derive(Default)]
pub(crate) struct ListHasher {
    sha224: Option<sha2::Sha224>,
    sha384: Option<sha2::Sha384>,
}

impl From<ChecksumAlgorithm> for Algorithm {
    fn from(algorithm: ChecksumAlgorithm) -> Self {
        Self::S3(algorithm)
    }
}

impl PartialEq<ChecksumAlgorithm> for Algorithm {
    fn eq(&self, other: &ChecksumAlgorithm) -> bool {
        matches!(self, Self::S3(own) if own == other)
    }
}

impl ListHasher {
    /// Adds an algorithm before the first byte. Returns it if it is one for the gateway's hasher.
    pub(crate) fn want(&mut self, algorithm: Algorithm) -> Option<ChecksumAlgorithm> {
        match algorithm {
            Algorithm::S3(algorithm) => return Some(algorithm),
            Algorithm::Sha224 => self.sha224 = Some(sha2::Sha224::new()),
            Algorithm::Sha384 => self.sha384 = Some(sha2::Sha384::new()),
        }
        None
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        if let Some(hasher) = &mut self.sha224 {
            hasher.update(bytes);
        }
        if let Some(hasher) = &mut self.sha384 {
            hasher.update(bytes);
        }
    }

    /// A wanted checksum. `others` are the results of the gateway's hasher.
    pub(crate) fn sum(&self, algorithm: Algorithm, others: &gateway::BodyDigests) -> Vec<u8> {
        let sum = match algorithm {
            Algorithm::S3(algorithm) => Some(others.of(algorithm).value.clone()),
            Algorithm::Sha224 => self.sha224.clone().map(|it| it.finalize().to_vec()),
            Algorithm::Sha384 => self.sha384.clone().map(|it| it.finalize().to_vec()),
        };
        sum.expect("every checksum that is compared was wanted")
    }
}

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
