//! The bytes of test objects. Any range of an object can be computed from the object's seed. So a test can check a
//! gigabyte without storing it, and notices bytes from another object or position.

use std::ops::Range;

const WORD: u64 = 8;

/// The content of an object: `length` bytes that depend on `seed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Content {
    /// Contents with different seeds have no common sequence of bytes that a test could meet.
    pub seed: u64,
    /// In bytes.
    pub length: u64,
}

impl Content {
    /// The content with this seed and length.
    pub fn new(seed: u64, length: u64) -> Self {
        Self { seed, length }
    }

    /// The whole content.
    pub fn all(&self) -> Vec<u8> {
        self.range(0..self.length)
    }

    pub fn range(&self, range: Range<u64>) -> Vec<u8> {
        assert!(
            range.start <= range.end && range.end <= self.length,
            "{range:?} of {}",
            self.length
        );
        let (first, last) = (range.start / WORD, range.end.div_ceil(WORD));
        let mut bytes = vec![0; index((last - first) * WORD)];
        let (words, _) = bytes.as_chunks_mut();
        let start = mix(self.seed);
        for (word, number) in words.iter_mut().zip(first..) {
            *word = mix(start.wrapping_add(number)).to_le_bytes();
        }
        bytes.truncate(index(range.end - first * WORD));
        bytes.drain(..index(range.start - first * WORD));
        bytes
    }

    /// Compares `bytes` with the content from position `at` on. Returns the position of the first wrong byte.
    pub fn first_wrong(&self, at: u64, bytes: &[u8]) -> Option<u64> {
        let end = at + bytes.len() as u64;
        if end > self.length {
            return Some(self.length);
        }
        let expected = self.range(at..end);
        let wrong = || {
            expected
                .iter()
                .zip(bytes)
                .position(|(expected, byte)| expected != byte)
        };
        (expected != bytes)
            .then(wrong)
            .flatten()
            .map(|offset| at + offset as u64)
    }
}

/// The finalizer of SplitMix64: every output bit depends on every input bit.
pub(crate) fn mix(value: u64) -> u64 {
    let value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

fn index(value: u64) -> usize {
    usize::try_from(value).expect("a range of a test object fits into memory")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A range equals that part of the whole content.
    #[test]
    fn ranges_are_cut_from_the_whole() {
        let content = Content::new(7, 61);
        let all = content.all();
        assert_eq!(all.len(), 61);
        for start in 0..=61_u64 {
            for end in start..=61 {
                let expected = &all[index(start)..index(end)];
                assert_eq!(content.range(start..end), expected, "{start}..{end}");
                assert_eq!(content.first_wrong(start, expected), None);
            }
        }
    }

    /// One flipped bit is found, and so are bytes of another object or position.
    #[test]
    fn wrong_bytes_are_found() {
        let content = Content::new(7, 4096);
        let mut bytes = content.all();
        bytes[1000] ^= 1;
        assert_eq!(content.first_wrong(0, &bytes), Some(1000));
        assert!(
            Content::new(8, 4096)
                .first_wrong(0, &content.all())
                .is_some()
        );
        assert!(content.first_wrong(8, &content.range(0..64)).is_some());
        assert_eq!(
            content.first_wrong(4090, &[0; 10]),
            Some(4096),
            "longer than the object"
        );
    }
}
