//! How fast does one core read data with two lost disks?
//!
//! Estimate: 24 GB/s of data with 4+2. Two lost data blocks are two sums of k products, like two parities, so the speed
//! should be close to that of encoding. With more parity than losses (8+3, 10+4) it should be higher. The figures count
//! all bytes of data of the chunk, of which the two lost blocks in each row are rebuilt.

use crate::input::{PROFILES, chunk_bytes, coded_chunk};
use divan::Bencher;
use erasure::ErasureCoder;
use std::hint::black_box;
use types::Profile;
use types::block::SEALED_SEGMENT_BYTES;

const LOST: [usize; 2] = [0, 1];

#[divan::bench(args = PROFILES)]
fn two_data_shards(bencher: Bencher, name: &str) {
    let profile: Profile = name.parse().expect("a profile");
    let coder = ErasureCoder::new(profile);
    let chunk = coded_chunk(profile);
    let mut out = vec![0; SEALED_SEGMENT_BYTES];
    bencher.counter(chunk_bytes(profile)).bench_local(|| {
        for row in &chunk {
            let mut present: Vec<Option<&[u8]>> =
                row.iter().map(|block| Some(block.as_slice())).collect();
            for lost in LOST {
                present[lost] = None;
            }
            for lost in LOST {
                coder
                    .rebuild_row(black_box(&present), lost, black_box(&mut out))
                    .expect("k blocks are present");
            }
        }
    });
}
