//! How fast does one core compute parity?
//!
//! Estimate: 28 GB/s of data with 4+2, 18 with 8+3, 13 with 10+4 (library alone). Each byte of data is multiplied m
//! times with 32-byte shuffles. The work for each byte grows with m, so the speed should fall about as 2 : 3 : 4 rises.
//! The figures count bytes of data in whole chunks, row by row.

use crate::input::{PROFILES, chunk_bytes, coded_chunk};
use divan::Bencher;
use erasure::ErasureCoder;
use std::hint::black_box;
use types::Profile;

#[divan::bench(args = PROFILES)]
fn parity(bencher: Bencher, name: &str) {
    let profile: Profile = name.parse().expect("a profile");
    let coder = ErasureCoder::new(profile);
    let mut chunk = coded_chunk(profile);
    bencher.counter(chunk_bytes(profile)).bench_local(|| {
        for row in &mut chunk {
            let (data, parity) = row.split_at_mut(profile.data_shards());
            let data: Vec<&[u8]> = data.iter().map(Vec::as_slice).collect();
            let mut parity: Vec<&mut [u8]> = parity.iter_mut().map(Vec::as_mut_slice).collect();
            coder.encode_row(black_box(&data), &mut parity);
        }
    });
}
