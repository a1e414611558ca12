//! The content of objects. All objects repeat one random pattern, each from another position in it.
//!
//! The length of the pattern is a prime just below 1 MiB. Object stores move data in powers of two, so data from a
//! wrong position or another object never matches by chance. A check is one comparison with memory that is in the
//! processor's cache, and costs 0.1 s per GB.

use std::ops::Range;
use std::sync::LazyLock;

/// The largest prime below 2²⁰.
pub const PERIOD: usize = 1_048_573;
/// Distance in the pattern between the beginnings of two successive objects.
const STEP: u64 = 65_537;

/// The pattern, which is the same in every process.
pub fn pattern() -> &'static [u8] {
    static PATTERN: LazyLock<Vec<u8>> = LazyLock::new(random_bytes);
    &PATTERN
}

fn random_bytes() -> Vec<u8> {
    // xorshift64*, Vigna 2016. The result cannot be compressed, and has no repetitions by chance.
    let mut state = 0x9E37_79B9_7F4A_7C15u64;
    let words = (0..PERIOD.div_ceil(8)).flat_map(|_| {
        state ^= state >> 12;
        state ^= state << 25;
        state ^= state >> 27;
        state.wrapping_mul(0x2545_F491_4F6C_DD1D).to_le_bytes()
    });
    words.take(PERIOD).collect()
}

/// An object, which its key describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Object {
    /// The number of the object.
    pub seed: u64,
    /// In bytes.
    pub length: u64,
}

impl Object {
    pub fn key(self) -> String {
        format!("{}-{}", self.length, self.seed)
    }

    /// The object that a key describes.
    pub fn of(key: &str) -> Option<Self> {
        let (length, seed) = key.split_once('-')?;
        Some(Self {
            seed: seed.parse().ok()?,
            length: length.parse().ok()?,
        })
    }

    /// The parts of the pattern that form a range of the object.
    pub fn pieces(self, range: Range<u64>) -> impl Iterator<Item = Range<usize>> {
        let mut at = self.place(range.start);
        let mut left = range.end - range.start;
        std::iter::from_fn(move || {
            let piece = at..(PERIOD as u64).min(at + left);
            left -= piece.end - piece.start;
            at = 0;
            let small = |place| usize::try_from(place).expect("below the period");
            (!piece.is_empty()).then(|| small(piece.start)..small(piece.end))
        })
    }

    /// Whether these bytes are the object's from this position on.
    pub(crate) fn holds(self, from: u64, mut bytes: &[u8]) -> bool {
        let range = from..from + bytes.len() as u64;
        self.pieces(range).all(|piece| {
            let (head, rest) = bytes.split_at(piece.len());
            bytes = rest;
            head == &pattern()[piece]
        })
    }

    fn place(self, offset: u64) -> u64 {
        // Numbers begin at 0 and stay small, so this does not overflow.
        (self.seed * STEP + offset) % PERIOD as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(object: Object, range: Range<u64>) -> Vec<u8> {
        let pattern = pattern();
        let pieces = object.pieces(range);
        pieces.flat_map(|piece| pattern[piece].to_vec()).collect()
    }

    /// A range matches its own content. A changed byte, another position and another object do not.
    /// Method: a range that contains two ends of the pattern; then each kind of wrong data.
    #[test]
    fn wrong_bytes_are_noticed() {
        let object = Object {
            seed: 3,
            length: 1 << 30,
        };
        let from = 5 << 20;
        let mut good = bytes(object, from..from + (2 << 20) + 7);
        assert_eq!(good.len(), (2 << 20) + 7);
        assert!(object.holds(from, &good));
        for power in 0..29 {
            assert!(!object.holds(from + (1 << power), &good));
        }
        for seed in (0..10_000).filter(|seed| *seed != object.seed) {
            let other = Object { seed, ..object };
            assert!(!other.holds(from, &good[..64]), "{seed}");
        }
        good[1 << 20] ^= 1;
        assert!(!object.holds(from, &good));
    }

    #[test]
    fn a_key_names_its_object() {
        let object = Object {
            seed: 7,
            length: 100_000,
        };
        assert_eq!(Object::of(&object.key()), Some(object));
        assert_eq!(Object::of("100000"), None);
    }
}
