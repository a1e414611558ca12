//! The MD5 and the checksums of a body. [`background`](super::background) computes them beside the upload.

use super::sha256::Sha256;
use aws_lc_rs::digest::{Context, SHA512};
use bytes::Bytes;
use crc::{Algorithm, Crc};
use s3s::crypto::{self, Checksum as _, Sha1};
use seal::md5::{self, Md5};
use types::attributes::{Checksum, ChecksumAlgorithm, ChecksumKind};
use xxhash_rust::xxh3::Xxh3;
use xxhash_rust::xxh64::Xxh64;

/// Computes the MD5 and the checksums of a body.
pub struct BodyHasher {
    /// `None`: it is not needed.
    md5: Option<Md5>,
    checksums: Vec<ChecksumHasher>,
}

/// Computes one checksum.
struct ChecksumHasher {
    algorithm: ChecksumAlgorithm,
    hasher: Box<dyn Hasher>,
}

trait Hasher: Send {
    fn update(&mut self, bytes: &[u8]);
    fn finish(self: Box<Self>) -> Vec<u8>;
}

/// Any algorithm of s3s.
struct OfS3s<T>(T);

impl<T: crypto::Checksum + Send> Hasher for OfS3s<T> {
    fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(self: Box<Self>) -> Vec<u8> {
        self.0.finalize().as_ref().to_vec()
    }
}

/// The state of any other algorithm, with the functions that update and finish it.
struct OfFunctions<T>(T, fn(&mut T, &[u8]), fn(T) -> Vec<u8>);

impl<T: Send> Hasher for OfFunctions<T> {
    fn update(&mut self, bytes: &[u8]) {
        self.1(&mut self.0, bytes);
    }

    fn finish(self: Box<Self>) -> Vec<u8> {
        self.2(self.0)
    }
}

impl Hasher for Crc {
    fn update(&mut self, bytes: &[u8]) {
        Self::update(self, bytes);
    }

    fn finish(self: Box<Self>) -> Vec<u8> {
        self.to_be_bytes()
    }
}

/// Whether the MD5 of a body is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Md5Use {
    /// It becomes the ETag.
    Computed,
    /// Only if the client has declared one to compare.
    OnlyDeclared,
}

/// The MD5 and the checksums of a body.
pub struct BodyDigests {
    /// `None`: it was not needed.
    pub(crate) md5: Option<[u8; 16]>,
    /// In the order in which they were requested.
    pub(crate) checksums: Vec<Checksum>,
}

impl BodyHasher {
    /// Computes MD5 and each of `algorithms`. An algorithm that is named twice is computed once.
    pub fn new(algorithms: &[ChecksumAlgorithm]) -> Self {
        let first =
            |(at, algorithm): &(usize, &ChecksumAlgorithm)| !algorithms[..*at].contains(algorithm);
        let once = algorithms.iter().enumerate().filter(first);
        Self {
            md5: Some(Md5::new()),
            checksums: once
                .map(|(_, algorithm)| ChecksumHasher::new(*algorithm))
                .collect(),
        }
    }

    /// The same without the MD5.
    #[must_use]
    pub fn without_md5(self) -> Self {
        Self { md5: None, ..self }
    }

    /// Adds the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        if let Some(md5) = &mut self.md5 {
            md5.update(bytes);
        }
        self.update_checksums(bytes);
    }

    /// Adds the next pieces of several bodies. That takes less time than one body after the other.
    pub(crate) fn update_together<'a>(bodies: impl Iterator<Item = (&'a mut Self, &'a [Bytes])>) {
        let mut bodies: Vec<_> = bodies.collect();
        let sums = bodies.iter_mut().filter_map(|(hasher, pieces)| {
            Some((hasher.md5.as_mut()?, pieces.iter().map(|piece| &piece[..])))
        });
        md5::update_together(sums);
        for (hasher, pieces) in bodies {
            for piece in pieces {
                hasher.update_checksums(piece);
            }
        }
    }

    fn update_checksums(&mut self, bytes: &[u8]) {
        for checksum in &mut self.checksums {
            checksum.hasher.update(bytes);
        }
    }

    /// The results for all bytes.
    pub fn finish(self) -> BodyDigests {
        BodyDigests {
            md5: self.md5.map(Md5::finalize),
            checksums: self
                .checksums
                .into_iter()
                .map(ChecksumHasher::finish)
                .collect(),
        }
    }
}

/// The MD5 of each body. That takes a fraction of the time of one body after the other.
pub(crate) fn md5_of_each(bodies: &[&[u8]]) -> Vec<[u8; 16]> {
    /// Enough to keep the lanes full. Each step looks at all sums that are not finished.
    const TOGETHER: usize = 64;
    let mut found = Vec::with_capacity(bodies.len());
    for bodies in bodies.chunks(TOGETHER) {
        let mut sums: Vec<Md5> = bodies.iter().map(|_| Md5::new()).collect();
        let pieces = bodies.iter().map(|body| std::iter::once(*body));
        md5::update_together(sums.iter_mut().zip(pieces));
        found.extend(sums.into_iter().map(Md5::finalize));
    }
    found
}

impl ChecksumHasher {
    fn new(algorithm: ChecksumAlgorithm) -> Self {
        let hasher: Box<dyn Hasher> = match algorithm {
            ChecksumAlgorithm::Crc32 => Box::new(Crc::new(Algorithm::Crc32)),
            ChecksumAlgorithm::Crc32c => Box::new(Crc::new(Algorithm::Crc32c)),
            ChecksumAlgorithm::Sha1 => Box::new(OfS3s(Sha1::new())),
            ChecksumAlgorithm::Sha256 => Box::new(OfS3s(Sha256::new())),
            ChecksumAlgorithm::Sha512 => {
                Box::new(OfFunctions(Context::new(&SHA512), Context::update, |sum| {
                    sum.finish().as_ref().into()
                }))
            }
            ChecksumAlgorithm::Md5 => Box::new(OfS3s(crypto::Md5::new())),
            ChecksumAlgorithm::XxHash64 => {
                Box::new(OfFunctions(Xxh64::new(0), Xxh64::update, |sum| {
                    sum.digest().to_be_bytes().into()
                }))
            }
            ChecksumAlgorithm::XxHash3 => Box::new(OfFunctions(Xxh3::new(), Xxh3::update, |sum| {
                sum.digest().to_be_bytes().into()
            })),
            ChecksumAlgorithm::XxHash128 => {
                Box::new(OfFunctions(Xxh3::new(), Xxh3::update, |sum| {
                    sum.digest128().to_be_bytes().into()
                }))
            }
            _ => Box::new(Crc::new(Algorithm::Crc64Nvme)),
        };
        Self { algorithm, hasher }
    }

    fn finish(self) -> Checksum {
        Checksum {
            algorithm: self.algorithm,
            kind: ChecksumKind::FullObject,
            value: self.hasher.finish(),
        }
    }
}

impl BodyDigests {
    /// The checksum of a requested algorithm.
    ///
    /// # Panics
    /// It was not requested.
    pub fn of(&self, algorithm: ChecksumAlgorithm) -> &Checksum {
        let mut all = self.checksums.iter();
        all.find(|checksum| checksum.algorithm == algorithm)
            .expect("every checksum that is compared was computed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Several checksums of one body do not influence each other.
    /// Method: two algorithms together and alone, one of them named twice.
    #[test]
    fn checksums_do_not_mix() {
        let (crc, sha) = (ChecksumAlgorithm::Crc32, ChecksumAlgorithm::Sha1);
        let of = |algorithms: &[ChecksumAlgorithm]| {
            let mut hasher = BodyHasher::new(algorithms);
            hasher.update(b"123456789");
            hasher.finish()
        };
        let both = of(&[crc, sha, crc]);
        assert_eq!(both.checksums.len(), 2);
        assert!(both.of(crc) == of(&[crc]).of(crc) && both.of(sha) == of(&[sha]).of(sha));
        assert_eq!(both.md5, of(&[]).md5);
        let without = BodyHasher::new(&[crc]).without_md5().finish();
        assert_eq!(without.md5, None);
    }

    /// Bodies of any lengths that are hashed together have the MD5 that each has alone.
    #[test]
    fn sums_do_not_mix() {
        let bytes: Vec<u8> = (0..=250).cycle().take(10_000).collect();
        let bodies: Vec<&[u8]> = (0..150_usize)
            .map(|at| &bytes[at..][..at * 37 % 999])
            .collect();
        let alone = |body: &&[u8]| {
            let mut sum = Md5::new();
            sum.update(body);
            sum.finalize()
        };
        let expected: Vec<_> = bodies.iter().map(alone).collect();
        assert_eq!(md5_of_each(&bodies), expected);
    }

    /// The checksums are the published ones.
    /// Method: the check value of each algorithm over "123456789"; for XXH, the result of its reference implementation.
    #[test]
    fn checksums_match_published_values() {
        for (algorithm, value) in [
            (ChecksumAlgorithm::Crc32, "cbf43926"),
            (ChecksumAlgorithm::Crc32c, "e3069283"),
            (ChecksumAlgorithm::Crc64Nvme, "ae8b14860a799888"),
            (
                ChecksumAlgorithm::Sha1,
                "f7c3bc1d808e04732adf679965ccc34ca7ae3441",
            ),
            (
                ChecksumAlgorithm::Sha256,
                "15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225",
            ),
            (
                ChecksumAlgorithm::Sha512,
                "d9e6762dd1c8eaf6d61b3c6192fc408d4d6d5f1176d0c29169bc24e71c3f274ad27fcd5811b313d681f7e55ec02d73d499c95455b6b5bb503acf574fba8ffe85",
            ),
            (ChecksumAlgorithm::Md5, "25f9e794323b453885f5181f1b624d0b"),
            (ChecksumAlgorithm::XxHash64, "8cb841db40e6ae83"),
            (ChecksumAlgorithm::XxHash3, "72dcb18b67a17dff"),
            (
                ChecksumAlgorithm::XxHash128,
                "33119477ede5dcd5e9716427681d5860",
            ),
        ] {
            let mut hasher = BodyHasher::new(&[algorithm]);
            hasher.update(b"123456789");
            let digests = hasher.finish();
            assert_eq!(hex::encode(&digests.of(algorithm).value), value);
            let md5 = digests.md5.map(hex::encode);
            assert_eq!(md5.as_deref(), Some("25f9e794323b453885f5181f1b624d0b"));
        }
    }
}
