//! How fast does one core decrypt segments, and how much does new memory for each segment cost?
//!
//! Estimate: the same as for encryption, 21 GB/s with aws-lc and 3 GB/s portably. aws-lc decrypts shared bytes without
//! a copy. New memory for each segment (`open`) is filled with zeros first. So `open_into` an existing buffer should be
//! a fifth faster, if zeros are written at about 60 GB/s.

use crate::input::{PROVIDERS, plaintext, provider, segments_of};
use divan::Bencher;
use seal::segment::{LastSegment, SegmentOpener, SegmentSealer};
use std::hint::black_box;
use types::BlobId;
use types::block::SEGMENT_BYTES;
use types::secret::DataKey;

#[divan::bench(args = PROVIDERS, counter = segments_of(SEGMENT_BYTES))]
fn fresh_memory(bencher: Bencher, name: &str) {
    let (opener, segments) = sealed_by(name);
    bencher.bench_local(|| {
        for (index, sealed) in (0..).zip(&segments) {
            let opened = opener.open(index, LastSegment::No, black_box(sealed));
            black_box(opened.expect("it was sealed so"));
        }
    });
}

#[divan::bench(args = PROVIDERS, counter = segments_of(SEGMENT_BYTES))]
fn into_a_buffer(bencher: Bencher, name: &str) {
    let (opener, segments) = sealed_by(name);
    let mut buffer = vec![0; SEGMENT_BYTES];
    bencher.bench_local(|| {
        for (index, sealed) in (0..).zip(&segments) {
            let (sealed, buffer) = black_box((sealed, &mut buffer));
            let opened = opener.open_into(index, LastSegment::No, sealed, buffer);
            opened.expect("it was sealed so");
        }
    });
}

fn sealed_by(name: &str) -> (SegmentOpener, Vec<Vec<u8>>) {
    let (provider, blob, key) = (provider(name), BlobId::new(1), DataKey::new([7; 32]));
    let sealer = SegmentSealer::new(&*provider, blob, &key);
    let sealed = (0..).zip(plaintext()).map(|(index, plain)| {
        let mut out = Vec::new();
        sealer.seal(index, LastSegment::No, &plain, &mut out);
        out
    });
    (SegmentOpener::new(&*provider, blob, &key), sealed.collect())
}
