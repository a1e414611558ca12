//! When a copy may share bytes by reference, instead of writing them again.
//!
//! A shared blob has one data key, so whoever may open one of its references could open them all. That is why only
//! equal labels share. A reference also costs rows and a wrap, whatever its size, so small or many pieces are cheaper
//! to write again. Their sealed bytes cannot simply be duplicated, because a segment is bound to its blob's id.

use types::size::{ByteCount, MIB};

/// Smallest piece that is shared.
pub const MIN_SHARED_PIECE: ByteCount = ByteCount::new(MIB);
/// Most pieces that one copy shares. Each takes a wrap in the command, and up to two rows.
pub const MAX_SHARED_PIECES: usize = 256;

/// Whether pieces of these lengths may be shared, from an object under the label with digest `from` to one under the
/// label with digest `to`.
pub fn may_share(
    from: &[u8; 32],
    to: &[u8; 32],
    mut pieces: impl ExactSizeIterator<Item = ByteCount>,
) -> bool {
    from == to
        && (1..=MAX_SHARED_PIECES).contains(&pieces.len())
        && pieces.all(|piece| piece >= MIN_SHARED_PIECE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::Label;

    /// Only up to 256 pieces of at least 1 MiB each are shared, under equal labels.
    #[test]
    fn only_large_pieces_of_one_label_are_shared() {
        let low = Label::default().digest();
        let high = Label {
            level: 1,
            ..Label::default()
        }
        .digest();
        let large = MIN_SHARED_PIECE.get();
        for (from, to, pieces, expected) in [
            (low, low, vec![large], true),
            (low, low, vec![large, u64::MAX, large], true),
            (high, high, vec![large], true),
            (low, high, vec![large], false),
            (high, low, vec![large], false),
            (low, low, vec![large - 1], false),
            (low, low, vec![large, large - 1], false),
            (low, low, vec![0], false),
            (low, low, vec![], false),
            (low, low, vec![large; MAX_SHARED_PIECES], true),
            (low, low, vec![large; MAX_SHARED_PIECES + 1], false),
        ] {
            let lengths = pieces.iter().copied().map(ByteCount::new);
            assert_eq!(may_share(&from, &to, lengths), expected, "{pieces:?}");
        }
    }
}
