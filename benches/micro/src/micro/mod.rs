//! One question in each file.

pub(crate) mod blake3;
pub(crate) mod block_check;
pub(crate) mod contention;
pub(crate) mod encode;
pub(crate) mod md5;
pub(crate) mod open;
pub(crate) mod policy;
pub(crate) mod rebuild;
pub(crate) mod seal;

use crate::measure;
use types::Profile;
use types::block::{SEALED_SEGMENT_BYTES, SEGMENT_BYTES};

/// Number of segments that are processed in turns. They are 4 MiB, a chunk with 4+2, which is more than the
/// second-level cache holds, as in a gateway that streams.
const SEGMENTS: usize = 64;

fn plaintext() -> Vec<Vec<u8>> {
    (0..SEGMENTS)
        .map(|_| measure::random(SEGMENT_BYTES))
        .collect()
}

/// A full, coded chunk: k + m blocks for each row.
fn coded_chunk(profile: Profile) -> Vec<Vec<Vec<u8>>> {
    let coder = erasure::ErasureCoder::new(profile);
    (0..profile.segments_per_shard())
        .map(|_| {
            let mut row: Vec<Vec<u8>> = (0..profile.total_shards())
                .map(|_| measure::random(SEALED_SEGMENT_BYTES))
                .collect();
            let (data, parity) = row.split_at_mut(profile.data_shards());
            let data: Vec<&[u8]> = data.iter().map(Vec::as_slice).collect();
            let mut parity: Vec<&mut [u8]> = parity.iter_mut().map(Vec::as_mut_slice).collect();
            coder.encode_row(&data, &mut parity);
            row
        })
        .collect()
}

fn chunk_bytes(profile: Profile) -> usize {
    profile.segments_per_chunk() * SEALED_SEGMENT_BYTES
}
