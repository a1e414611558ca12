//! How fast does one core encrypt segments, and does it help to keep a prepared key?
//!
//! Estimate: 21 GB/s with aws-lc where there is AVX-512, 7 GB/s with ring, and 3 GB/s portably, in place. Encrypting
//! into a shard's buffer first copies each segment at about 20 GB/s. That should halve the speed of aws-lc, and hardly
//! matter otherwise. Preparing a key takes much less than a microsecond, and a segment three. That is a few per cent,
//! but at 4 KiB, the size of inline objects, as much as the encryption.

use super::{SEGMENTS, plaintext};
use crate::measure::{Figure, random, throughput};
use seal::provider::{aws_lc, portable, ring};
use seal::segment::{LastSegment, SegmentId, SegmentSealer, seal};
use std::hint::black_box;
use types::BlobId;
use types::block::{SEALED_SEGMENT_BYTES, SEGMENT_BYTES};
use types::secret::DataKey;

pub(crate) fn figures() -> Vec<Figure> {
    let plain = plaintext();
    let key = DataKey::new([7; 32]);
    let blob = BlobId::new(1);
    let rooms = vec![random(SEALED_SEGMENT_BYTES); SEGMENTS];
    let mut out = Vec::with_capacity(SEGMENTS * SEALED_SEGMENT_BYTES);
    let mut figures = Vec::new();
    for (provider, estimate) in [(aws_lc(), 21.0), (ring(), 7.0), (portable(), 3.0)] {
        let provider = &*provider;
        let name = provider.name();
        let sealer = SegmentSealer::new(provider, blob, &key);
        let bytes = SEGMENTS * SEGMENT_BYTES;
        let mut room = rooms.clone();
        let case = format!("{name}, in place");
        figures.push(throughput(case, Some(estimate), bytes, || {
            for (index, room) in (0..).zip(&mut room) {
                sealer.seal_in_place(index, LastSegment::No, black_box(room));
            }
        }));
        let case = format!("{name}, into a buffer");
        figures.push(throughput(case, None, bytes, || {
            out.clear();
            for (index, plain) in (0..).zip(&plain) {
                sealer.seal(index, LastSegment::No, black_box(plain), &mut out);
            }
        }));
        for (what, length) in [("64 KiB", SEGMENT_BYTES), ("4 KiB", 4096)] {
            let case = format!("{name}, a key set up for each {what}");
            figures.push(throughput(case, None, SEGMENTS * length, || {
                out.clear();
                for (index, plain) in (0..).zip(&plain) {
                    let last = LastSegment::Yes;
                    let id = SegmentId { blob, index, last };
                    seal(provider, &key, id, black_box(&plain[..length]), &mut out);
                }
            }));
        }
    }
    figures
}
