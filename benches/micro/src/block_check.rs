//! How much do block checksums cost?
//!
//! Estimate: 63 GB/s for the CRC alone, which is a few per cent of a core's other work on a block. Storage servers and
//! gateways check framed blocks (`verify`), which also makes a slice of shared memory for each. Framing copies each
//! block once, at about 20 GB/s.

use crate::input::{SEGMENTS, random, segments_of};
use bytes::Bytes;
use divan::Bencher;
use std::hint::black_box;
use types::block::{self, SEALED_SEGMENT_BYTES};
use types::{ChunkId, GroupId, ShardKey};

const KEY: ShardKey = ShardKey {
    group: GroupId::new(1),
    chunk: ChunkId::new(2),
    index: 3,
};

#[divan::bench(counter = segments_of(SEALED_SEGMENT_BYTES))]
fn checksum(bencher: Bencher) {
    let sealed = random(SEGMENTS * SEALED_SEGMENT_BYTES);
    bencher.bench_local(|| {
        for (number, block) in (0..).zip(sealed.chunks(SEALED_SEGMENT_BYTES)) {
            black_box(block::checksum(KEY, number, black_box(block)));
        }
    });
}

#[divan::bench(counter = segments_of(SEALED_SEGMENT_BYTES))]
fn verify(bencher: Bencher) {
    let sealed = random(SEGMENTS * SEALED_SEGMENT_BYTES);
    let mut framed = Vec::new();
    block::frame(KEY, 0, &sealed, &mut framed);
    let framed = Bytes::from(framed);
    bencher.bench_local(|| {
        let blocks = block::verify_and_strip(KEY, 0, black_box(&framed));
        black_box(blocks.expect("they were framed so"));
    });
}

#[divan::bench(counter = segments_of(SEALED_SEGMENT_BYTES))]
fn frame(bencher: Bencher) {
    let sealed = random(SEGMENTS * SEALED_SEGMENT_BYTES);
    let mut out = Vec::new();
    bencher.bench_local(|| {
        out.clear();
        block::frame(KEY, 0, black_box(&sealed), &mut out);
    });
}
