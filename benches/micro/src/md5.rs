//! How fast does one core compute the ETag of one stream, and of several at once?
//!
//! Estimate: MD5 has 64 steps for 64 bytes. Each depends on the previous one and takes four cycles. With loads, that is
//! 5 cycles per byte, or 0.9 GB/s at 4.5 GHz in assembly, and a fifth less from a compiler. The work cannot be split,
//! so no upload in one stream is faster. Eight streams in the lanes of AVX2 wait for the same chain of steps, at up to
//! seven cycles each, and so reach four to five times as much together.

use crate::input::{plaintext, segments_of};
use divan::Bencher;
use seal::md5::{Md5, update_together};
use std::hint::black_box;
use types::block::SEGMENT_BYTES;

#[divan::bench(counter = segments_of(SEGMENT_BYTES))]
fn one_stream(bencher: Bencher) {
    let segments = plaintext();
    bencher.bench_local(|| {
        let mut md5 = Md5::new();
        for segment in &segments {
            md5.update(black_box(segment));
        }
        md5.finalize()
    });
}

/// Every stream gets the same bytes.
#[divan::bench(args = [4, 8])]
fn streams(bencher: Bencher, count: usize) {
    let (segments, bytes) = (plaintext(), segments_of(count * SEGMENT_BYTES));
    bencher.counter(bytes).bench_local(|| {
        let mut sums: Vec<_> = (0..count).map(|_| Md5::new()).collect();
        let pieces = || segments.iter().map(|segment| black_box(&segment[..]));
        update_together(sums.iter_mut().map(|sum| (sum, pieces())));
        for sum in sums {
            black_box(sum.finalize());
        }
    });
}
