//! How fast does one core encrypt segments, and does it help to keep a prepared key?
//!
//! Estimate: 21 GB/s with aws-lc where there is AVX-512, 7 GB/s with ring, and 3 GB/s portably, in place. Encrypting
//! into a shard's buffer first copies each segment at about 20 GB/s. That should halve the speed of aws-lc, and hardly
//! matter otherwise. Preparing a key takes much less than a microsecond, and a segment three. That is a few per cent,
//! but at 4 KiB, the size of inline objects, as much as the encryption.

use crate::input::{PROVIDERS, SEGMENTS, plaintext, provider, random, segments_of};
use divan::Bencher;
use seal::segment::{LastSegment, SegmentId, SegmentSealer, seal};
use std::hint::black_box;
use types::BlobId;
use types::block::{SEALED_SEGMENT_BYTES, SEGMENT_BYTES};
use types::secret::DataKey;

#[divan::bench(args = PROVIDERS, counter = segments_of(SEGMENT_BYTES))]
fn in_place(bencher: Bencher, name: &str) {
    let sealer = sealer(name);
    let mut rooms = vec![random(SEALED_SEGMENT_BYTES); SEGMENTS];
    bencher.bench_local(|| {
        for (index, room) in (0..).zip(&mut rooms) {
            sealer.seal_in_place(index, LastSegment::No, black_box(room));
        }
    });
}

#[divan::bench(args = PROVIDERS, counter = segments_of(SEGMENT_BYTES))]
fn into_a_buffer(bencher: Bencher, name: &str) {
    let (sealer, plain, mut out) = (sealer(name), plaintext(), Vec::new());
    bencher.bench_local(|| {
        out.clear();
        for (index, plain) in (0..).zip(&plain) {
            sealer.seal(index, LastSegment::No, black_box(plain), &mut out);
        }
    });
}

#[divan::bench(args = PROVIDERS, consts = [4096, SEGMENT_BYTES])]
fn a_key_for_each<const LENGTH: usize>(bencher: Bencher, name: &str) {
    let (provider, blob, key) = (provider(name), BlobId::new(1), DataKey::new([7; 32]));
    let (plain, mut out) = (plaintext(), Vec::new());
    bencher.counter(segments_of(LENGTH)).bench_local(|| {
        out.clear();
        for (index, plain) in (0..).zip(&plain) {
            let last = LastSegment::Yes;
            let id = SegmentId { blob, index, last };
            seal(&*provider, &key, id, black_box(&plain[..LENGTH]), &mut out);
        }
    });
}

fn sealer(name: &str) -> SegmentSealer {
    SegmentSealer::new(&*provider(name), BlobId::new(1), &DataKey::new([7; 32]))
}
