//! Holds combined CRCs against those that the gateway computes of all bytes.

use crate::checksum::digest::BodyHasher;
use proptest::prelude::*;
use types::attributes::{ChecksumAlgorithm, CrcCombiner};

const CRCS: [ChecksumAlgorithm; 3] = [
    ChecksumAlgorithm::Crc32,
    ChecksumAlgorithm::Crc32c,
    ChecksumAlgorithm::Crc64Nvme,
];

fn crc(algorithm: ChecksumAlgorithm, bytes: &[u8]) -> Vec<u8> {
    let mut hasher = BodyHasher::new(&[algorithm]);
    hasher.update(bytes);
    hasher.finish().of(algorithm).value.clone()
}

fn combined<'a>(algorithm: ChecksumAlgorithm, pieces: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut combined = CrcCombiner::new(algorithm).expect("a CRC");
    for piece in pieces {
        combined.append(&crc(algorithm, piece), piece.len() as u64);
    }
    combined.finish()
}

proptest! {
    /// The CRCs of the pieces combine to the CRC of the whole, however it is cut.
    /// Method: random bytes and cuts, also with empty pieces, compared with the CRC of all bytes.
    #[test]
    fn pieces_combine_to_the_whole(
        bytes in proptest::collection::vec(any::<u8>(), 0..3000),
        cuts in proptest::collection::vec(0..3000usize, 0..8),
    ) {
        let mut ends: Vec<usize> = cuts.iter().map(|cut| cut % (bytes.len() + 1)).collect();
        ends.push(bytes.len());
        ends.sort_unstable();
        let starts = std::iter::once(0).chain(ends.iter().copied());
        for algorithm in CRCS {
            let pieces = starts.clone().zip(&ends).map(|(start, end)| &bytes[start..*end]);
            prop_assert_eq!(combined(algorithm, pieces), crc(algorithm, &bytes));
        }
    }
}

/// Long pieces are combined correctly.
/// Method: one byte and 64 MiB of zeros, compared with the CRC of all bytes.
#[test]
fn long_pieces_combine() {
    const LENGTH: usize = (64 << 20) - 1;
    let zeros = vec![0; 1 << 20];
    for algorithm in CRCS {
        let mut hasher = BodyHasher::new(&[algorithm]);
        let mut whole = BodyHasher::new(&[algorithm]);
        whole.update(b"x");
        let mut left = LENGTH;
        while left > 0 {
            let piece = &zeros[..left.min(zeros.len())];
            hasher.update(piece);
            whole.update(piece);
            left -= piece.len();
        }
        let mut combined = CrcCombiner::new(algorithm).expect("a CRC");
        combined.append(&crc(algorithm, b"x"), 1);
        combined.append(&hasher.finish().of(algorithm).value, LENGTH as u64);
        assert_eq!(combined.finish(), whole.finish().of(algorithm).value);
    }
}

/// Hashes cannot be combined.
/// Method: SHA-1 and SHA-256.
#[test]
fn hashes_do_not_combine() {
    assert!(CrcCombiner::new(ChecksumAlgorithm::Sha1).is_none());
    assert!(CrcCombiner::new(ChecksumAlgorithm::Sha256).is_none());
}
