//! What several benchmarks work on.

use divan::counter::BytesCount;
use seal::provider::{Provider, aws_lc, portable, ring};
use std::sync::Arc;
use types::Profile;
use types::block::{SEALED_SEGMENT_BYTES, SEGMENT_BYTES};

/// Number of segments that are processed in turns. They are 4 MiB, a chunk with 4+2, which is more than the
/// second-level cache holds, as in a gateway that streams.
pub(crate) const SEGMENTS: usize = 64;

pub(crate) const PROFILES: [&str; 3] = ["4+2", "8+3", "10+4"];
pub(crate) const PROVIDERS: [&str; 3] = ["aws-lc", "ring", "aes-gcm"];

pub(crate) fn provider(name: &str) -> Arc<dyn Provider> {
    match name {
        "aws-lc" => aws_lc(),
        "ring" => ring(),
        "aes-gcm" => portable(),
        _ => unreachable!("{name} is not among the providers"),
    }
}

/// The bytes of all segments, if each has this length.
pub(crate) fn segments_of(length: usize) -> BytesCount {
    BytesCount::new(SEGMENTS * length)
}

pub(crate) fn plaintext() -> Vec<Vec<u8>> {
    (0..SEGMENTS).map(|_| random(SEGMENT_BYTES)).collect()
}

/// A full, coded chunk: k + m blocks for each row.
pub(crate) fn coded_chunk(profile: Profile) -> Vec<Vec<Vec<u8>>> {
    let coder = erasure::ErasureCoder::new(profile);
    (0..profile.segments_per_shard())
        .map(|_| {
            let mut row: Vec<Vec<u8>> = (0..profile.total_shards())
                .map(|_| random(SEALED_SEGMENT_BYTES))
                .collect();
            let (data, parity) = row.split_at_mut(profile.data_shards());
            let data: Vec<&[u8]> = data.iter().map(Vec::as_slice).collect();
            let mut parity: Vec<&mut [u8]> = parity.iter_mut().map(Vec::as_mut_slice).collect();
            coder.encode_row(&data, &mut parity);
            row
        })
        .collect()
}

pub(crate) fn chunk_bytes(profile: Profile) -> BytesCount {
    BytesCount::new(profile.segments_per_chunk() * SEALED_SEGMENT_BYTES)
}

/// Random bytes, so that no code profits from a pattern.
///
/// # Panics
/// If the system provides no random bytes.
pub(crate) fn random(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    getrandom::fill(&mut bytes).expect("the system has randomness");
    bytes
}
