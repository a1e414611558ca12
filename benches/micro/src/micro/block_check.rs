//! How much do block checksums cost?
//!
//! Estimate: 63 GB/s for the CRC alone, which is a few per cent of a core's other work on a block. Storage servers and
//! gateways check framed blocks (`verify`), which also makes a slice of shared memory for each. Framing copies each
//! block once, at about 20 GB/s.

use super::SEGMENTS;
use crate::measure::{Figure, random, throughput};
use bytes::Bytes;
use std::hint::black_box;
use types::block::{self, SEALED_SEGMENT_BYTES};
use types::{ChunkId, GroupId, ShardKey};

pub(crate) fn figures() -> Vec<Figure> {
    let key = ShardKey {
        group: GroupId::new(1),
        chunk: ChunkId::new(2),
        index: 3,
    };
    let sealed = random(SEGMENTS * SEALED_SEGMENT_BYTES);
    let mut framed = Vec::new();
    block::frame(key, 0, &sealed, &mut framed);
    let mut out = Vec::with_capacity(framed.len());
    let framed = Bytes::from(framed);
    vec![
        throughput("checksum", Some(63.0), sealed.len(), || {
            for (number, block) in (0..).zip(sealed.chunks(SEALED_SEGMENT_BYTES)) {
                black_box(block::checksum(key, number, black_box(block)));
            }
        }),
        throughput("verify", None, sealed.len(), || {
            let blocks = block::verify_and_strip(key, 0, black_box(&framed));
            black_box(blocks.expect("they were framed so"));
        }),
        throughput("frame", None, sealed.len(), || {
            out.clear();
            block::frame(key, 0, black_box(&sealed), &mut out);
        }),
    ]
}
