//! How fast does one core hash shards?
//!
//! Estimate: 9.5 GB/s for long input. A shard is hashed block by block, because there are checksums between the blocks.
//! A block has 65 564 bytes, which is not a multiple of the pieces that BLAKE3 processes in parallel, so this costs a
//! few per cent more than blocks of 64 KiB. All k + m shards are hashed: with 4+2, each byte of data is hashed one and
//! a half times.

use super::SEGMENTS;
use crate::measure::{Figure, random, throughput};
use std::hint::black_box;
use types::block::{SEALED_SEGMENT_BYTES, SEGMENT_BYTES};

pub(crate) fn figures() -> Vec<Figure> {
    let sealed = random(SEGMENTS * SEALED_SEGMENT_BYTES);
    vec![
        throughput("a shard at once", Some(9.5), sealed.len(), || {
            black_box(blake3::hash(black_box(&sealed)));
        }),
        by_pieces("a shard block by block", &sealed, SEALED_SEGMENT_BYTES),
        by_pieces("a shard 64 KiB at a time", &sealed, SEGMENT_BYTES),
    ]
}

fn by_pieces(case: &str, sealed: &[u8], piece: usize) -> Figure {
    throughput(case, None, sealed.len(), || {
        let mut hasher = blake3::Hasher::new();
        for piece in sealed.chunks(piece) {
            hasher.update(black_box(piece));
        }
        black_box(hasher.finalize());
    })
}
