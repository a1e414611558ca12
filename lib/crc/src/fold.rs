//! Shortens an input without changing its CRC, by carry-less multiplication in AVX2's registers.
//!
//! An input is a polynomial, and its CRC depends only on its remainder modulo the algorithm's polynomial P. So 128 bits
//! can be removed, if they are multiplied by x^n mod P and added to the bits that come n bits later. Eight registers are
//! moved forward in this way, until they are the last stride of the input.

#![allow(unsafe_code, reason = "instructions that not every processor has")]

use crate::Algorithm;
use std::arch::is_x86_feature_detected;
use std::arch::x86_64::{__m256i, _mm256_clmulepi64_epi128, _mm256_set_epi64x, _mm256_xor_si256};
use std::mem::transmute;

const REGISTER_BYTES: usize = 32;
/// Enough to keep the multiplier busy.
const REGISTERS: usize = 8;
const STRIDE_BYTES: usize = REGISTERS * REGISTER_BYTES;
/// A shorter input gains nothing.
const MIN_BYTES: usize = 8 * STRIDE_BYTES;

type Stride = [[u8; REGISTER_BYTES]; REGISTERS];

/// Two parts that give, from the state 0, what `bytes` give from `state`. `None` if `crc-fast` is as fast.
pub(crate) fn shorten(algorithm: Algorithm, state: u64, bytes: &[u8]) -> Option<(Stride, &[u8])> {
    if bytes.len() < MIN_BYTES || is_x86_feature_detected!("avx512vl") {
        return None;
    }
    shorten_if_supported(algorithm, state, bytes)
}

fn shorten_if_supported(algorithm: Algorithm, state: u64, bytes: &[u8]) -> Option<(Stride, &[u8])> {
    if !is_x86_feature_detected!("avx2") || !is_x86_feature_detected!("vpclmulqdq") {
        return None;
    }
    let factors = match algorithm {
        Algorithm::Crc32 => const { factors(0xedb8_8320, 32) },
        Algorithm::Crc32c => const { factors(0x82f6_3b78, 32) },
        Algorithm::Crc64Nvme => const { factors(0x9a6c_9329_ac4b_c9b5, 64) },
    };
    let (first, later) = bytes.as_chunks().0.as_chunks().0.split_first()?;
    // SAFETY: the processor has both features.
    let folded = unsafe { fold(factors, state, first, later) };
    Some((folded, bytes.as_chunks::<STRIDE_BYTES>().1))
}

#[target_feature(enable = "avx2,vpclmulqdq")]
fn fold([earlier, later]: [i64; 2], state: u64, first: &Stride, strides: &[Stride]) -> Stride {
    let factors = _mm256_set_epi64x(later, earlier, later, earlier);
    let mut sums = load(first);
    sums[0] = _mm256_xor_si256(sums[0], _mm256_set_epi64x(0, 0, 0, state.cast_signed()));
    for stride in strides {
        let next = load(stride);
        for at in 0..REGISTERS {
            let earlier = _mm256_clmulepi64_epi128::<0x00>(sums[at], factors);
            let later = _mm256_clmulepi64_epi128::<0x11>(sums[at], factors);
            sums[at] = _mm256_xor_si256(_mm256_xor_si256(earlier, next[at]), later);
        }
    }
    // SAFETY: both have the same size, and any bits are valid bytes.
    unsafe { transmute::<[__m256i; REGISTERS], Stride>(sums) }
}

#[inline]
fn load(stride: &Stride) -> [__m256i; REGISTERS] {
    // SAFETY: both have the same size, and any bits are a valid register.
    unsafe { transmute::<Stride, [__m256i; REGISTERS]>(*stride) }
}

/// What moves the earlier and the later half of 128 bits by one stride. The product of two reflected numbers has a further
/// factor x, so each power is one less.
const fn factors(reflected_polynomial: u64, degree: u32) -> [i64; 2] {
    let bits = 8 * STRIDE_BYTES;
    [
        power_of_x(bits + 64 - 1, reflected_polynomial, degree),
        power_of_x(bits - 1, reflected_polynomial, degree),
    ]
}

/// x^exponent mod P. Bit 63 is the coefficient of x^0.
const fn power_of_x(mut exponent: usize, reflected_polynomial: u64, degree: u32) -> i64 {
    let mut power = 1_u64 << (degree - 1);
    while exponent > 0 {
        power = (power >> 1) ^ ((power & 1) * reflected_polynomial);
        exponent -= 1;
    }
    (power << (64 - degree)).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Crc;
    use crc_fast::Digest;

    const ALL: [Algorithm; 3] = [Algorithm::Crc32, Algorithm::Crc32c, Algorithm::Crc64Nvme];

    fn noise() -> Vec<u8> {
        let byte = |at: u32| crc_fast::crc32_iscsi(&at.to_le_bytes()).to_le_bytes()[0];
        (0..70_000).map(byte).collect()
    }

    /// Method: `crc-fast` alone is the reference. The input comes in two pieces, of any length and alignment.
    #[test]
    fn long_inputs_have_the_crc_of_the_library() {
        let noise = noise();
        for algorithm in ALL {
            for end in (0..MIN_BYTES + 2 * STRIDE_BYTES).chain([65_564, noise.len()]) {
                for middle in [0, end.min(21), end / 2] {
                    let mut crc = Crc::new(algorithm);
                    crc.update(&noise[..middle]);
                    crc.update(&noise[middle..end]);
                    let expected = crc_fast::checksum(algorithm.into(), &noise[..end]);
                    assert_eq!(crc.value(), expected, "{algorithm:?}: {middle}, {end}");
                }
            }
        }
    }

    /// Processors with AVX-512 never fold, but can test it.
    #[test]
    fn a_folded_input_has_the_same_crc() {
        let (noise, state) = (noise(), 0x1234_5678);
        for algorithm in ALL {
            let of = |state, bytes: &[u8]| {
                let mut digest = Digest::new_with_init_state(algorithm.into(), state);
                digest.update(bytes);
                digest.finalize()
            };
            let folded = shorten_if_supported(algorithm, state, &noise);
            assert_eq!(folded.is_some(), is_x86_feature_detected!("vpclmulqdq"));
            if let Some((folded, rest)) = folded {
                let shorter = [folded.as_flattened(), rest].concat();
                assert_eq!(of(0, &shorter), of(state, &noise), "{algorithm:?}");
            }
        }
    }
}
