//! Eight MD5 sums at once, one in each 32-bit lane of AVX2's registers.
//!
//! Each step of MD5 waits for the step before it, so one sum leaves most of a core idle. Eight independent sums take
//! little longer than one.

use std::arch::x86_64::{
    __m256i, _mm256_add_epi32, _mm256_and_si256, _mm256_andnot_si256, _mm256_or_si256,
    _mm256_permute2x128_si256, _mm256_set1_epi32, _mm256_setzero_si256, _mm256_slli_epi32,
    _mm256_srli_epi32, _mm256_unpackhi_epi32, _mm256_unpackhi_epi64, _mm256_unpacklo_epi32,
    _mm256_unpacklo_epi64, _mm256_xor_si256,
};

/// How many sums are computed at once.
pub(super) const LANES: usize = 8;
/// MD5 takes this many bytes at a time.
pub(super) const BLOCK: usize = 64;

/// The state of one sum between two blocks.
pub(super) type State = [u32; 4];

/// The constants of RFC 1321: the first 32 bits of |sin i| for i from 1 to 64.
#[rustfmt::skip]
const SINES: [u32; 64] = [
    0xd76a_a478, 0xe8c7_b756, 0x2420_70db, 0xc1bd_ceee, 0xf57c_0faf, 0x4787_c62a, 0xa830_4613, 0xfd46_9501,
    0x6980_98d8, 0x8b44_f7af, 0xffff_5bb1, 0x895c_d7be, 0x6b90_1122, 0xfd98_7193, 0xa679_438e, 0x49b4_0821,
    0xf61e_2562, 0xc040_b340, 0x265e_5a51, 0xe9b6_c7aa, 0xd62f_105d, 0x0244_1453, 0xd8a1_e681, 0xe7d3_fbc8,
    0x21e1_cde6, 0xc337_07d6, 0xf4d5_0d87, 0x455a_14ed, 0xa9e3_e905, 0xfcef_a3f8, 0x676f_02d9, 0x8d2a_4c8a,
    0xfffa_3942, 0x8771_f681, 0x6d9d_6122, 0xfde5_380c, 0xa4be_ea44, 0x4bde_cfa9, 0xf6bb_4b60, 0xbebf_bc70,
    0x289b_7ec6, 0xeaa1_27fa, 0xd4ef_3085, 0x0488_1d05, 0xd9d4_d039, 0xe6db_99e5, 0x1fa2_7cf8, 0xc4ac_5665,
    0xf429_2244, 0x432a_ff97, 0xab94_23a7, 0xfc93_a039, 0x655b_59c3, 0x8f0c_cc92, 0xffef_f47d, 0x8584_5dd1,
    0x6fa8_7e4f, 0xfe2c_e6e0, 0xa301_4314, 0x4e08_11a1, 0xf753_7e82, 0xbd3a_f235, 0x2ad7_d2bb, 0xeb86_d391,
];

/// Whether this processor can do it.
pub(super) fn supported() -> bool {
    std::arch::is_x86_feature_detected!("avx2")
}

/// Advances each sum by the first `count` blocks of its data.
///
/// # Panics
/// When data is shorter.
#[target_feature(enable = "avx2")]
pub(super) fn compress(states: &mut [State; LANES], data: [&[[u8; BLOCK]]; LANES], count: usize) {
    // Generic functions such as `map` are compiled without AVX2, so none of them handles vectors here.
    let mut state = [_mm256_setzero_si256(); 4];
    for (word, lanes) in state.iter_mut().enumerate() {
        *lanes = from_lanes(states.map(|state| state[word]));
    }
    let data = data.map(|blocks| &blocks[..count]);
    for block in 0..count {
        let added = steps(state, data.map(|blocks| &blocks[block]));
        for word in 0..4 {
            state[word] = _mm256_add_epi32(state[word], added[word]);
        }
    }
    for (word, lanes) in state.into_iter().enumerate() {
        for (state, lane) in states.iter_mut().zip(to_lanes(lanes)) {
            state[word] = lane;
        }
    }
}

/// The 64 steps for one block of each sum, in the names of RFC 1321.
#[target_feature(enable = "avx2")]
#[inline]
fn steps(
    [mut a, mut b, mut c, mut d]: [__m256i; 4],
    blocks: [&[u8; BLOCK]; LANES],
) -> [__m256i; 4] {
    let mut words = [_mm256_setzero_si256(); 16];
    for (half, words) in words.as_chunks_mut::<LANES>().0.iter_mut().enumerate() {
        let mut rows = [_mm256_setzero_si256(); LANES];
        for (row, block) in rows.iter_mut().zip(blocks) {
            *row = load(&block.as_chunks().0[half]);
        }
        *words = transpose(rows);
    }
    macro_rules! step {
        ($sum:expr, $mixed:expr, $next:expr, $word:expr, $sine:expr, $left:literal) => {
            let constant = _mm256_add_epi32(
                words[$word % 16],
                _mm256_set1_epi32(SINES[$sine].cast_signed()),
            );
            let sum = _mm256_add_epi32(_mm256_add_epi32($sum, constant), $mixed);
            let rotated = _mm256_or_si256(
                _mm256_slli_epi32::<$left>(sum),
                _mm256_srli_epi32::<{ 32 - $left }>(sum),
            );
            $sum = _mm256_add_epi32(rotated, $next);
        };
    }
    macro_rules! round {
        ($first:literal, $mix:ident, $word:expr, [$s0:literal, $s1:literal, $s2:literal, $s3:literal]) => {
            for at in ($first..$first + 16).step_by(4) {
                step!(a, $mix(b, c, d), b, $word(at), at, $s0);
                step!(d, $mix(a, b, c), a, $word(at + 1), at + 1, $s1);
                step!(c, $mix(d, a, b), d, $word(at + 2), at + 2, $s2);
                step!(b, $mix(c, d, a), c, $word(at + 3), at + 3, $s3);
            }
        };
    }
    round!(0, f, |at: usize| at, [7, 12, 17, 22]);
    round!(16, g, |at: usize| 5 * at + 1, [5, 9, 14, 20]);
    round!(32, h, |at: usize| 3 * at + 5, [4, 11, 16, 23]);
    round!(48, i, |at: usize| 7 * at, [6, 10, 15, 21]);
    [a, b, c, d]
}

/// Eight words of a block.
fn load(words: &[u8; 32]) -> __m256i {
    // SAFETY: any 32 bytes are eight 32-bit integers.
    unsafe { std::mem::transmute(*words) }
}

fn from_lanes(lanes: [u32; LANES]) -> __m256i {
    // SAFETY: both types are eight 32-bit integers.
    unsafe { std::mem::transmute(lanes) }
}

fn to_lanes(lanes: __m256i) -> [u32; LANES] {
    // SAFETY: both types are eight 32-bit integers.
    unsafe { std::mem::transmute(lanes) }
}

/// Turns eight words of each lane into one vector for each word.
#[target_feature(enable = "avx2")]
#[inline]
fn transpose([a, b, c, d, e, f, g, h]: [__m256i; LANES]) -> [__m256i; LANES] {
    let pairs = |one, other| {
        (
            _mm256_unpacklo_epi32(one, other),
            _mm256_unpackhi_epi32(one, other),
        )
    };
    let ((ab0, ab1), (cd0, cd1)) = (pairs(a, b), pairs(c, d));
    let ((ef0, ef1), (gh0, gh1)) = (pairs(e, f), pairs(g, h));
    let fours = |one, other| {
        (
            _mm256_unpacklo_epi64(one, other),
            _mm256_unpackhi_epi64(one, other),
        )
    };
    // Each holds the same two words of four lanes, one in each half.
    let ((abcd0, abcd1), (abcd2, abcd3)) = (fours(ab0, cd0), fours(ab1, cd1));
    let ((efgh0, efgh1), (efgh2, efgh3)) = (fours(ef0, gh0), fours(ef1, gh1));
    let (low, high) = (
        |one, other| _mm256_permute2x128_si256::<0x20>(one, other),
        |one, other| _mm256_permute2x128_si256::<0x31>(one, other),
    );
    [
        low(abcd0, efgh0),
        low(abcd1, efgh1),
        low(abcd2, efgh2),
        low(abcd3, efgh3),
        high(abcd0, efgh0),
        high(abcd1, efgh1),
        high(abcd2, efgh2),
        high(abcd3, efgh3),
    ]
}

#[target_feature(enable = "avx2")]
#[inline]
fn f(x: __m256i, y: __m256i, z: __m256i) -> __m256i {
    _mm256_xor_si256(z, _mm256_and_si256(x, _mm256_xor_si256(y, z)))
}

#[target_feature(enable = "avx2")]
#[inline]
fn g(x: __m256i, y: __m256i, z: __m256i) -> __m256i {
    _mm256_or_si256(_mm256_and_si256(z, x), _mm256_andnot_si256(z, y))
}

#[target_feature(enable = "avx2")]
#[inline]
fn h(x: __m256i, y: __m256i, z: __m256i) -> __m256i {
    _mm256_xor_si256(x, _mm256_xor_si256(y, z))
}

#[target_feature(enable = "avx2")]
#[inline]
fn i(x: __m256i, y: __m256i, z: __m256i) -> __m256i {
    let not_z = _mm256_xor_si256(z, _mm256_set1_epi32(-1));
    _mm256_xor_si256(y, _mm256_or_si256(x, not_z))
}
