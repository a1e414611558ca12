//! Computes parity blocks from data blocks, and any lost block from k others.
//!
//! The code is systematic Reed-Solomon over GF(2^8) with polynomial 0x11d. Its matrix is a Vandermonde matrix that was
//! made systematic, exactly as `reed-solomon-erasure` builds it (`types::profile::ErasureCode`). Each byte position is
//! coded on its own, so any byte range of a row can be rebuilt from the same range of other blocks.
//!
//! A block may be shorter than the others, or empty. The missing bytes count as zeros and cost nothing. Rows need no
//! memory of their own, and the coefficients of a loss are kept while their table has room.
//!
//! For so few shards, `reed-solomon-erasure` is faster than `reed-solomon-simd`.

use reed_solomon_erasure::galois_8::{self, ReedSolomon};
use std::borrow::Cow;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::OnceLock;
use types::Profile;
use types::profile::{ErasureCode, MAX_SHARDS};

/// A row is coded in strips of this many bytes, so that the output stays in the first-level cache while the inputs are
/// added to it.
const STRIP_BYTES: usize = 4 << 10;

/// How many losses have cached coefficients. All pairs of lost shards at 10+4 need a few hundred.
const MAX_CACHED_LOSSES: u16 = 1024;
/// If other losses have this many places from that of a loss on, its coefficients are computed for each row.
const PLACES_PER_LOSS: usize = 8;

/// Encodes and rebuilds the rows of one profile. Threads can share it.
#[derive(Debug)]
pub struct ErasureCoder {
    profile: Profile,
    /// m rows of k coefficients: parity block j is the sum over i of `parity[j][i]` × data block i.
    parity: Vec<Vec<u8>>,
    /// A hash table whose entries never change, so that threads read it without a lock.
    losses: Box<[OnceLock<(LossPattern, RebuildCoefficients)>]>,
}

/// Fewer than k blocks of a row are present, so it cannot be rebuilt until there are more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{present} shards are present, and rebuilding needs {needed}")]
pub struct TooFewShards {
    /// Blocks that were given, without the wanted one.
    pub present: usize,
    /// k.
    pub needed: usize,
}

/// Which shard is rebuilt, and from which others: one bit for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct LossPattern {
    from: u32,
    wanted: usize,
}

const _: () = assert!(MAX_SHARDS <= 32, "a loss has a bit for each shard");

/// The wanted block is the sum of coefficient × block of these k shards.
type RebuildCoefficients = Vec<(usize, u8)>;

impl ErasureCoder {
    /// Makes a coder for a profile.
    pub fn new(profile: Profile) -> Self {
        let parity = match profile.code() {
            ErasureCode::ReedSolomon => parity_matrix(profile),
            other => {
                unreachable!(
                    "{other:?} is a code of a later build, which is refused when it is parsed"
                )
            }
        };
        Self {
            profile,
            parity,
            losses: (0..MAX_CACHED_LOSSES).map(|_| OnceLock::new()).collect(),
        }
    }

    pub fn profile(&self) -> Profile {
        self.profile
    }

    /// Computes the m parity blocks of a row from its k data blocks. A data block may be shorter than
    /// the parity blocks, or empty.
    ///
    /// # Panics
    /// When there are not k data and m parity blocks, or a data block is longer than a parity block.
    pub fn encode_row(&self, data: &[&[u8]], parity: &mut [&mut [u8]]) {
        assert_eq!(data.len(), self.profile.data_shards(), "k data blocks");
        assert_eq!(
            parity.len(),
            self.profile.parity_shards(),
            "m parity blocks"
        );
        let length = parity[0].len();
        assert!(
            parity.iter().all(|block| block.len() == length)
                && data.iter().all(|block| block.len() <= length),
            "no data block is longer than the parity blocks, which are equally long"
        );
        for start in (0..length).step_by(STRIP_BYTES) {
            let end = length.min(start + STRIP_BYTES);
            for (coefficients, out) in self.parity.iter().zip(parity.iter_mut()) {
                let inputs = coefficients.iter().copied().zip(data.iter().copied());
                sum_products(inputs, start, &mut out[start..end]);
            }
        }
    }

    /// Rebuilds `out.len()` bytes of block `wanted` of a row from k of the blocks in `present`.
    ///
    /// `present` has an entry for each of the k + m shards, `None` for a lost one. A data block that does not exist
    /// because the chunk is short is not lost: its entry is `Some(&[])`. The entry of the wanted block is ignored, and
    /// so are bytes of other blocks beyond the length of `out`.
    ///
    /// # Errors
    /// When fewer than k blocks are present. `out` is unchanged then.
    ///
    /// # Panics
    /// When there are not k + m entries, or `wanted` is not one of them.
    pub fn rebuild_row(
        &self,
        present: &[Option<&[u8]>],
        wanted: usize,
        out: &mut [u8],
    ) -> Result<(), TooFewShards> {
        assert_eq!(present.len(), self.profile.total_shards(), "k + m entries");
        assert!(wanted < present.len(), "no shard {wanted}");
        let coefficients = self.cached_coefficients(self.choose_sources(present, wanted)?);
        for start in (0..out.len()).step_by(STRIP_BYTES) {
            let end = out.len().min(start + STRIP_BYTES);
            let inputs = coefficients
                .iter()
                .map(|(shard, coefficient)| (*coefficient, present[*shard].unwrap_or_default()));
            sum_products(inputs, start, &mut out[start..end]);
        }
        Ok(())
    }

    /// Chooses the first k present shards. Data shards are first, since an empty one costs nothing.
    fn choose_sources(
        &self,
        present: &[Option<&[u8]>],
        wanted: usize,
    ) -> Result<LossPattern, TooFewShards> {
        let needed = self.profile.data_shards();
        let usable = |shard: &usize| *shard != wanted && present[*shard].is_some();
        let (count, from) = (0..present.len())
            .filter(usable)
            .take(needed)
            .fold((0, 0), |(count, from), shard| {
                (count + 1, from | 1 << shard)
            });
        if count < needed {
            return Err(TooFewShards {
                present: count,
                needed,
            });
        }
        Ok(LossPattern { from, wanted })
    }

    fn cached_coefficients(&self, loss: LossPattern) -> Cow<'_, RebuildCoefficients> {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(loss);
        let first = usize::try_from(hash % u64::from(MAX_CACHED_LOSSES)).expect("a small number");
        for place in self.losses[first..].iter().take(PLACES_PER_LOSS) {
            let (cached, coefficients) =
                place.get_or_init(|| (loss, self.rebuild_coefficients(loss)));
            if *cached == loss {
                return Cow::Borrowed(coefficients);
            }
        }
        Cow::Owned(self.rebuild_coefficients(loss))
    }

    /// With one row of M for each present shard, present = M × data. So data = M⁻¹ × present, and the wanted shard is
    /// (its row of the code) × M⁻¹ × present.
    fn rebuild_coefficients(&self, loss: LossPattern) -> RebuildCoefficients {
        let k = self.profile.data_shards();
        let from: Vec<usize> = (0..self.profile.total_shards())
            .filter(|shard| loss.from & 1 << shard != 0)
            .collect();
        let inverse = invert(from.iter().map(|shard| self.code_row(*shard)).collect());
        let wanted = self.code_row(loss.wanted);
        let coefficient = |column: usize| {
            (0..k).fold(0, |sum, i| {
                sum ^ galois_8::mul(wanted[i], inverse[i][column])
            })
        };
        let coefficients: RebuildCoefficients = from
            .iter()
            .enumerate()
            .map(|(column, shard)| (*shard, coefficient(column)))
            .collect();
        let mut rebuilt = vec![0; k];
        for (shard, coefficient) in &coefficients {
            galois_8::mul_slice_xor(*coefficient, &self.code_row(*shard), &mut rebuilt);
        }
        assert_eq!(rebuilt, wanted, "the sum is the wanted shard");
        coefficients
    }

    /// How a shard depends on the k data shards.
    fn code_row(&self, shard: usize) -> Vec<u8> {
        let k = self.profile.data_shards();
        match shard.checked_sub(k) {
            Some(parity) => self.parity[parity].clone(),
            None => (0..k).map(|i| u8::from(i == shard)).collect(),
        }
    }
}

/// The coefficients of the code: the parity of unit vectors.
fn parity_matrix(profile: Profile) -> Vec<Vec<u8>> {
    let (k, m) = (profile.data_shards(), profile.parity_shards());
    let code = ReedSolomon::new(k, m).expect("a profile's k and m are in range");
    let mut matrix = vec![vec![0; k]; m];
    for column in 0..k {
        let data: Vec<[u8; 1]> = (0..k).map(|i| [u8::from(i == column)]).collect();
        let mut parity = vec![[0; 1]; m];
        code.encode_sep(&data, &mut parity)
            .expect("k and m blocks of one byte");
        for (row, [coefficient]) in matrix.iter_mut().zip(parity) {
            assert_ne!(coefficient, 0, "each parity shard protects each data shard");
            row[column] = coefficient;
        }
    }
    matrix
}

/// out = Σ coefficient × block, over the bytes of each block from `start` on.
fn sum_products<'a>(inputs: impl Iterator<Item = (u8, &'a [u8])>, start: usize, out: &mut [u8]) {
    let mut begun = 0;
    for (coefficient, block) in inputs {
        let end = block.len().min(start + out.len());
        let Some(input) = block.get(start..end).filter(|input| !input.is_empty()) else {
            continue;
        };
        if coefficient == 0 {
            continue;
        }
        // Up to `begun`, the product is added to the sum. After it, this product is the first one.
        let (more, fresh) = input.split_at(begun.min(input.len()));
        if !more.is_empty() {
            galois_8::mul_slice_xor(coefficient, more, &mut out[..more.len()]);
        }
        if !fresh.is_empty() {
            galois_8::mul_slice(coefficient, fresh, &mut out[more.len()..input.len()]);
            begun = input.len();
        }
    }
    out[begun..].fill(0);
}

/// Inverts a square matrix over GF(2^8) by Gauss-Jordan elimination.
fn invert(mut matrix: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let k = matrix.len();
    for (i, row) in matrix.iter_mut().enumerate() {
        row.extend((0..k).map(|column| u8::from(column == i)));
    }
    for column in 0..k {
        let pivot = (column..k)
            .find(|row| matrix[*row][column] != 0)
            .expect("any k rows of the code are independent");
        matrix.swap(column, pivot);
        let scale = galois_8::div(1, matrix[column][column]);
        for value in &mut matrix[column] {
            *value = galois_8::mul(*value, scale);
        }
        let pivot_row = matrix[column].clone();
        for row in (0..k).filter(|row| *row != column) {
            let factor = matrix[row][column];
            for (value, pivot_value) in matrix[row].iter_mut().zip(&pivot_row) {
                *value ^= galois_8::mul(factor, *pivot_value);
            }
        }
    }
    matrix.into_iter().map(|row| row[k..].to_vec()).collect()
}
