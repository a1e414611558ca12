//! The CRCs of blocks and of request bodies.
//!
//! `crc-fast` computes them. It multiplies 128 bits at a time, or 512 with AVX-512. Processors such as EPYC Milan can
//! multiply 256 bits, and have no AVX-512. There, `fold.rs` first shortens a long input to one with the same CRC, which takes
//! about two thirds of the time.

#[cfg(target_arch = "x86_64")]
mod fold;

use crc_fast::{CrcAlgorithm, Digest};

/// All of them take the lowest bit of a byte first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    /// CRC-32/ISO-HDLC, as in gzip.
    Crc32,
    /// CRC-32/ISCSI.
    Crc32c,
    Crc64Nvme,
}

/// A CRC that is being computed.
pub struct Crc {
    algorithm: Algorithm,
    digest: Digest,
}

impl Crc {
    pub fn new(algorithm: Algorithm) -> Self {
        Self {
            algorithm,
            digest: Digest::new(algorithm.into()),
        }
    }

    /// Adds the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        #[cfg(target_arch = "x86_64")]
        if let Some((folded, rest)) = fold::shorten(self.algorithm, self.digest.get_state(), bytes)
        {
            self.digest = Digest::new_with_init_state(self.algorithm.into(), 0);
            self.digest.update(folded.as_flattened());
            return self.digest.update(rest);
        }
        self.digest.update(bytes);
    }

    /// The CRC of all bytes.
    pub fn value(&self) -> u64 {
        self.digest.finalize()
    }

    /// The same in 4 or 8 bytes, big-endian.
    pub fn to_be_bytes(&self) -> Vec<u8> {
        let unused = match self.algorithm {
            Algorithm::Crc32 | Algorithm::Crc32c => 4,
            Algorithm::Crc64Nvme => 0,
        };
        self.value().to_be_bytes()[unused..].to_vec()
    }
}

impl From<Algorithm> for CrcAlgorithm {
    fn from(algorithm: Algorithm) -> Self {
        match algorithm {
            Algorithm::Crc32 => Self::Crc32IsoHdlc,
            Algorithm::Crc32c => Self::Crc32Iscsi,
            Algorithm::Crc64Nvme => Self::Crc64Nvme,
        }
    }
}
