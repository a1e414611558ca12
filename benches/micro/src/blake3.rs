//! How fast does one core hash shards?
//!
//! Estimate: 9.5 GB/s for long input. A shard is hashed block by block, because there are checksums between the blocks.
//! A block has 65 564 bytes, which is not a multiple of the pieces that BLAKE3 processes in parallel, so this costs a
//! few per cent more than blocks of 64 KiB. All k + m shards are hashed: with 4+2, each byte of data is hashed one and
//! a half times.

use crate::input::{SEGMENTS, random, segments_of};
use divan::Bencher;
use std::hint::black_box;
use types::block::{SEALED_SEGMENT_BYTES, SEGMENT_BYTES};

#[divan::bench(counter = segments_of(SEALED_SEGMENT_BYTES))]
fn at_once(bencher: Bencher) {
    let sealed = random(SEGMENTS * SEALED_SEGMENT_BYTES);
    bencher.bench_local(|| blake3::hash(black_box(&sealed)));
}

#[divan::bench(args = [SEGMENT_BYTES, SEALED_SEGMENT_BYTES], counter = segments_of(SEALED_SEGMENT_BYTES))]
fn in_pieces_of(bencher: Bencher, length: usize) {
    let sealed = random(SEGMENTS * SEALED_SEGMENT_BYTES);
    bencher.bench_local(|| {
        let mut hasher = blake3::Hasher::new();
        for piece in sealed.chunks(length) {
            hasher.update(black_box(piece));
        }
        hasher.finalize()
    });
}
