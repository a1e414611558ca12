//! How fast does one core decrypt segments, and how much does new memory for each segment cost?
//!
//! Estimate: the same as for encryption, 21 GB/s with aws-lc and 3 GB/s portably. aws-lc decrypts shared bytes without
//! a copy. New memory for each segment (`open`) is filled with zeros first. So `open_into` an existing buffer should be
//! a fifth faster, if zeros are written at about 60 GB/s.

use super::{SEGMENTS, plaintext};
use crate::measure::{Figure, throughput};
use seal::provider::{aws_lc, portable, ring};
use seal::segment::{LastSegment, SegmentOpener, SegmentSealer};
use std::hint::black_box;
use types::BlobId;
use types::block::SEGMENT_BYTES;
use types::secret::DataKey;

pub(crate) fn figures() -> Vec<Figure> {
    let plain = plaintext();
    let key = DataKey::new([7; 32]);
    let blob = BlobId::new(1);
    let mut figures = Vec::new();
    for (provider, estimate) in [(aws_lc(), 21.0), (ring(), 7.0), (portable(), 3.0)] {
        let provider = &*provider;
        let name = provider.name();
        let sealer = SegmentSealer::new(provider, blob, &key);
        let sealed: Vec<Vec<u8>> = (0..)
            .zip(&plain)
            .map(|(index, plain)| {
                let mut out = Vec::new();
                sealer.seal(index, LastSegment::No, plain, &mut out);
                out
            })
            .collect();
        let opener = SegmentOpener::new(provider, blob, &key);
        let bytes = SEGMENTS * SEGMENT_BYTES;
        let case = format!("{name}, fresh memory");
        figures.push(throughput(case, Some(estimate), bytes, || {
            for (index, sealed) in (0..).zip(&sealed) {
                let opened = opener.open(index, LastSegment::No, black_box(sealed));
                black_box(opened.expect("it was sealed so"));
            }
        }));
        let mut buffer = vec![0; SEGMENT_BYTES];
        let case = format!("{name}, memory at hand");
        figures.push(throughput(case, None, bytes, || {
            for (index, sealed) in (0..).zip(&sealed) {
                opener
                    .open_into(
                        index,
                        LastSegment::No,
                        black_box(sealed),
                        black_box(&mut buffer),
                    )
                    .expect("it was sealed so");
            }
        }));
    }
    figures
}
