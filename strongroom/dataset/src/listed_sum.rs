//! The checksum that a list expects of a file, and how it is computed.

use serde::{Deserialize, Serialize};
use sha2::Digest;
use types::attributes::ChecksumAlgorithm;

/// What a list says about one file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListedSum {
    pub(crate) name: String,
    /// `None`: the list has no checksum that can be compared.
    pub(crate) sum: Option<(Algorithm, Vec<u8>)>,
    pub(crate) line: u64,
    /// The list, if it was found in the delivery. `None`: the user has named it, or it is a manifest.
    pub(crate) list: Option<String>,
}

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

impl ListedSum {
    pub(crate) fn new(name: String, sum: Option<(Algorithm, Vec<u8>)>, line: u64) -> Self {
        Self {
            name,
            sum,
            line,
            list: None,
        }
    }

    /// Where it stands, for a message.
    pub(crate) fn origin(&self) -> String {
        match &self.list {
            Some(list) => format!("line {} of {list}", self.line),
            None => format!("line {}", self.line),
        }
    }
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
