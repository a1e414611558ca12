//! Combines the CRCs of consecutive pieces into the CRC of the whole.
//!
//! A CRC is the remainder of a polynomial over GF(2). Appending n bytes to a piece multiplies its polynomial by x^8n,
//! so the remainder of the whole is `crc(first) × x^8n mod P + crc(second)`. (The initial value and the final inversion
//! are all ones in the CRCs of S3, and cancel out.) x^8n is computed by squaring, in about 2 log n multiplications of
//! 64 steps. The last result is kept, because most parts of an upload have the same length. So 10 000 parts take some
//! milliseconds; `crc_fast::checksum_combine`, which uses matrices, takes over a second.
//!
//! Method: Mark Adler, `crc32_combine` of zlib 1.2.12 and later.

use super::ChecksumAlgorithm;

/// A CRC with its bits reflected: the coefficient of x^0 is the highest of `width` bits.
#[derive(Clone, Copy)]
struct CrcField {
    width: u32,
    /// The polynomial without its highest term.
    polynomial: u64,
}

/// Computes a CRC from the lengths and CRCs of pieces.
pub struct CrcCombiner {
    field: CrcField,
    crc: u64,
    /// The last length, and x^(8 × length).
    shift: (u64, u64),
}

impl CrcCombiner {
    /// Begins without pieces. `None`: the algorithm is not a CRC, and cannot be combined.
    pub fn new(algorithm: ChecksumAlgorithm) -> Option<Self> {
        let field = match algorithm {
            ChecksumAlgorithm::Crc32 => CrcField {
                width: 32,
                polynomial: 0xEDB8_8320,
            },
            ChecksumAlgorithm::Crc32c => CrcField {
                width: 32,
                polynomial: 0x82F6_3B78,
            },
            ChecksumAlgorithm::Crc64Nvme => CrcField {
                width: 64,
                polynomial: 0x9A6C_9329_AC4B_C9B5,
            },
            _ => return None,
        };
        Some(Self {
            field,
            crc: 0,
            shift: (0, field.power(0)),
        })
    }

    /// Appends a piece of `length` bytes whose CRC, big-endian, is `crc`.
    pub fn append(&mut self, crc: &[u8], length: u64) {
        if self.shift.0 != length {
            self.shift = (length, self.field.shift(length));
        }
        let crc = crc.iter().fold(0, |crc, byte| crc << 8 | u64::from(*byte));
        self.crc = self.field.multiply(self.shift.1, self.crc) ^ crc;
    }

    /// The CRC of all pieces, big-endian, with the length of the algorithm's checksums.
    pub fn finish(self) -> Vec<u8> {
        let bytes = self.field.width as usize / 8;
        self.crc.to_be_bytes()[8 - bytes..].to_vec()
    }
}

impl CrcField {
    /// x^n, for n below the width.
    fn power(self, n: u32) -> u64 {
        1 << (self.width - 1 - n)
    }

    /// a × b mod P.
    fn multiply(self, a: u64, mut b: u64) -> u64 {
        let mut product = 0;
        for n in 0..self.width {
            if a & self.power(n) != 0 {
                product ^= b;
            }
            b = (b >> 1) ^ (self.polynomial & (b & 1).wrapping_neg());
        }
        product
    }

    /// x^(8 × bytes) mod P.
    fn shift(self, mut bytes: u64) -> u64 {
        let mut shift = self.power(0);
        let mut square = self.power(8);
        while bytes > 0 {
            if bytes & 1 == 1 {
                shift = self.multiply(shift, square);
            }
            square = self.multiply(square, square);
            bytes >>= 1;
        }
        shift
    }
}
