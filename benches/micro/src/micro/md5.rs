//! How fast does one core compute the ETag of one stream, and of several at once?
//!
//! Estimate: MD5 has 64 steps for 64 bytes. Each depends on the previous one and takes four cycles. With loads, that is
//! 5 cycles per byte, or 0.9 GB/s at 4.5 GHz in assembly, and a fifth less from a compiler. The work cannot be split,
//! so no upload in one stream is faster. Eight streams in the lanes of AVX2 wait for the same chain of steps, at up to
//! seven cycles each, and so reach four to five times as much together.

use super::plaintext;
use crate::measure::{Figure, throughput};
use seal::md5::{Md5, update_together};
use std::hint::black_box;

pub(crate) fn figures() -> Vec<Figure> {
    let segments = plaintext();
    let bytes = segments.iter().map(Vec::len).sum();
    vec![
        throughput("aws-lc".to_owned(), Some(0.9), bytes, || {
            let mut md5 = Md5::new();
            for segment in &segments {
                md5.update(black_box(segment));
            }
            black_box(md5.finalize());
        }),
        together(&segments, 4),
        together(&segments, 8),
    ]
}

/// Every stream gets the same bytes.
fn together(segments: &[Vec<u8>], streams: usize) -> Figure {
    let bytes = streams * segments.iter().map(Vec::len).sum::<usize>();
    throughput(format!("{streams} streams"), None, bytes, || {
        let mut sums: Vec<_> = (0..streams).map(|_| Md5::new()).collect();
        let pieces = || segments.iter().map(|segment| black_box(&segment[..]));
        update_together(sums.iter_mut().map(|sum| (sum, pieces())));
        for sum in sums {
            black_box(sum.finalize());
        }
    })
}
