//! Distributes the sums that are computed together over the lanes.

use super::Md5;
use super::lanes::{self, BLOCK, LANES};
use aws_lc_sys::MD5_CTX;

/// Two sums are a third faster in lanes than one after the other.
const FEWEST: usize = 2;

/// One sum, and the bytes that it still needs.
struct Stream<'a, P> {
    sum: &'a mut Md5,
    /// What is left of the present piece.
    bytes: &'a [u8],
    pieces: P,
}

/// Adds all pieces to their sums.
pub(super) fn update<'a>(
    sums: impl IntoIterator<Item = (&'a mut Md5, impl Iterator<Item = &'a [u8]>)>,
) {
    let mut streams: Vec<_> = sums
        .into_iter()
        .map(|(sum, pieces)| Stream {
            sum,
            bytes: &[],
            pieces,
        })
        .collect();
    while streams.len() >= FEWEST {
        streams.retain_mut(Stream::begin_block);
        let used = streams.len().min(LANES);
        if used >= FEWEST {
            advance(&mut streams[..used]);
        }
    }
    for stream in streams {
        stream.sum.update(stream.bytes);
        stream.pieces.for_each(|piece| stream.sum.update(piece));
    }
}

/// Adds as many blocks as each of these has left of its piece.
fn advance<'a>(streams: &mut [Stream<'a, impl Iterator<Item = &'a [u8]>>]) {
    let blocks = streams.iter().map(|stream| stream.bytes.len() / BLOCK);
    let count = blocks.min().unwrap_or(0);
    // Lanes without a stream repeat the first one.
    let stream = |lane| streams.get(lane).unwrap_or(&streams[0]);
    let data = std::array::from_fn(|lane| stream(lane).bytes.as_chunks().0);
    let mut states: [_; LANES] = std::array::from_fn(|lane| stream(lane).sum.0.h);
    // SAFETY: `md5::update_together` has asked for `supported`.
    unsafe { lanes::compress(&mut states, data, count) };
    for (stream, state) in streams.iter_mut().zip(states) {
        stream.bytes = &stream.bytes[count * BLOCK..];
        stream.sum.0.h = state;
        count_bytes(&mut stream.sum.0, count * BLOCK);
    }
}

/// Adds to the length of a sum, which is counted in bits, modulo 2⁶⁴.
#[expect(
    clippy::cast_possible_truncation,
    reason = "these are halves of a number"
)]
fn count_bytes(sum: &mut MD5_CTX, bytes: usize) {
    let bits = u64::from(sum.Nh) << 32 | u64::from(sum.Nl);
    let bits = bits.wrapping_add(8 * bytes as u64);
    (sum.Nh, sum.Nl) = ((bits >> 32) as u32, bits as u32);
}

impl<'a, P: Iterator<Item = &'a [u8]>> Stream<'a, P> {
    /// Adds bytes until a whole block follows and none is begun. `false`: there are no more bytes.
    fn begin_block(&mut self) -> bool {
        loop {
            let missing = (BLOCK - self.sum.0.num as usize) % BLOCK;
            let (end, rest) = self.bytes.split_at(missing.min(self.bytes.len()));
            self.sum.update(end);
            if rest.len() >= BLOCK {
                self.bytes = rest;
                return true;
            }
            self.sum.update(rest);
            match self.pieces.next() {
                Some(piece) => self.bytes = piece,
                None => return false,
            }
        }
    }
}
