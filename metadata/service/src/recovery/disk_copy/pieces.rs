//! Keeps the bytes that are copied in proportion to the changes, and the number of files small. No I/O.

use super::format::Piece;

/// A tip ends with the entries that take it beyond this length.
pub(super) const TIP_BYTES: usize = 4 << 20;
/// How many pieces of one size become one. An entry is written once more for each power of it.
const FAN_IN: u64 = 16;
/// A snapshot may cost this many times the bytes of the log that it replaces.
const SNAPSHOT_COST: u64 = 4;
/// A snapshot that replaces so many pieces may cost anything. Each tip names all pieces, and has room for about 60 000.
const MANY_PIECES: usize = 8192;

/// How many pieces stay. The next tip repeats the entries of the others.
pub(super) fn kept_pieces(pieces: &[Piece]) -> usize {
    let (mut kept, mut later) = (pieces.len(), 0);
    for (at, piece) in pieces.iter().enumerate().rev() {
        if later + piece.bytes > TIP_BYTES as u64 / 2 {
            break;
        }
        if (pieces.len() - at) as u64 >= FAN_IN && later >= piece.bytes * (FAN_IN / 2) {
            kept = at;
        }
        later += piece.bytes;
    }
    kept
}

/// Whether to send a newer snapshot, of which the disks lack so many bytes. A new leader's files all differ from those
/// on the disks, so it only adds its log for a long time.
pub(super) fn is_snapshot_due(pieces: &[Piece], snapshot_entry: u64, lacking: u64) -> bool {
    let replaced = pieces.iter().filter(|piece| piece.last <= snapshot_entry);
    let bytes: u64 = replaced.clone().map(|piece| piece.bytes).sum();
    bytes > 0 && lacking <= bytes.saturating_mul(SNAPSHOT_COST) || replaced.count() >= MANY_PIECES
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::disk_copy::{CopyEpoch, CopyFileKind, CopyFileName};

    fn piece(first: u64, last: u64, bytes: u64) -> Piece {
        let (incarnation, entry) = (0, 1);
        let epoch = CopyEpoch { incarnation, entry };
        Piece {
            name: CopyFileName::of(epoch, last, CopyFileKind::Tip, b""),
            first,
            last,
            bytes,
        }
    }

    /// A trickle of small changes leaves few files, and each is written a few times at most.
    /// Method: 50 000 tips of 500 bytes each, which is a day of one small upload every two seconds.
    #[test]
    fn pieces_stay_few_and_merges_cheap() {
        let (mut pieces, mut written, mut most) = (Vec::new(), 0, 0);
        for entry in 0..50_000 {
            let merged = pieces.split_off(kept_pieces(&pieces));
            let bytes = 500 + merged.iter().map(|it: &Piece| it.bytes).sum::<u64>();
            pieces.push(piece(
                merged.first().map_or(entry, |it| it.first),
                entry,
                bytes,
            ));
            (written, most) = (written + bytes, most.max(pieces.len()));
        }
        assert!(most < 70 && written < 5 * 50_000 * 500, "{most} {written}");
        assert!(pieces.windows(2).all(|two| two[0].last + 1 == two[1].first));
    }

    /// A large snapshot is not sent for a short log, nor any snapshot that replaces nothing.
    #[test]
    fn a_snapshot_waits_until_it_pays() {
        let pieces = [piece(1, 10, 100), piece(11, 20, 100)];
        for (entry, lacking, due) in [
            (20, 800, true),
            (20, 801, false),
            (15, 401, false),
            (9, 0, false),
        ] {
            assert_eq!(
                is_snapshot_due(&pieces, entry, lacking),
                due,
                "{entry} {lacking}"
            );
        }
        assert!(is_snapshot_due(
            &pieces.repeat(MANY_PIECES / 2),
            20,
            u64::MAX
        ));
    }
}
