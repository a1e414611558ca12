//! The format of a stored row: a checksum in front, and several pieces for a long value.

use super::engine::WriteBatch;
use super::error::StoreError;
use crc_fast::{CrcAlgorithm, Digest as Crc};

/// Longest piece of a value in one stored row. With its frame it stays under 6 KiB: sled puts 16 rows on a page, and
/// stores pages above about 128 KiB in files that it never syncs.
const MAX_PIECE_BYTES: usize = (6 << 10) - FRAME_BYTES;
pub(super) const FRAME_BYTES: usize = 8 + 2;

pub(super) const ROW: u8 = b'r';
const CONTINUATION: u8 = b'c';
pub(super) const MARK: &[u8] = b"m";

/// Adds a row to a batch, as as many stored rows as its value needs.
pub(super) fn insert_row(batch: &mut WriteBatch, key: &[u8], value: &[u8]) {
    let count = count_continuations(value).to_be_bytes();
    let (first, rest) = value.split_at(value.len().min(MAX_PIECE_BYTES));
    let stored = row_key(key);
    let framed_first = add_frame(&stored, &[&count, first]);
    batch.insert(stored, framed_first);
    for (number, piece) in (0..).zip(rest.chunks(MAX_PIECE_BYTES)) {
        let stored = continuation_key(key, number);
        let framed_piece = add_frame(&stored, &[piece]);
        batch.insert(stored, framed_piece);
    }
}

/// How many continuation rows a value needs.
pub(super) fn count_continuations(value: &[u8]) -> u16 {
    let pieces = value.len().div_ceil(MAX_PIECE_BYTES).max(1) - 1;
    u16::try_from(pieces).expect("no command writes a value of hundreds of megabytes")
}

pub(super) fn row_key(key: &[u8]) -> Vec<u8> {
    [&[ROW], key].concat()
}

pub(super) fn continuation_key(key: &[u8], number: u16) -> Vec<u8> {
    let length = u16::try_from(key.len()).expect("a row's key is short");
    [
        &[CONTINUATION][..],
        &length.to_be_bytes(),
        key,
        &number.to_be_bytes(),
    ]
    .concat()
}

pub(super) fn add_frame(stored_key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    let body_bytes: usize = parts.iter().map(|part| part.len()).sum();
    let mut value = Vec::with_capacity(8 + body_bytes);
    value.extend_from_slice(&[0; 8]);
    for part in parts {
        value.extend_from_slice(part);
    }
    let crc = checksum(stored_key, &value[8..]);
    value[..8].copy_from_slice(&crc);
    value
}

pub(super) fn strip_frame<'a>(stored_key: &[u8], value: &'a [u8]) -> Result<&'a [u8], StoreError> {
    let (crc, body) = value.split_first_chunk::<8>().ok_or(StoreError::Damaged)?;
    if checksum(stored_key, body) == *crc {
        Ok(body)
    } else {
        Err(StoreError::Damaged)
    }
}

fn checksum(stored_key: &[u8], body: &[u8]) -> [u8; 8] {
    let length = u32::try_from(stored_key.len()).expect("a row's key is short");
    let mut crc = Crc::new(CrcAlgorithm::Crc64Nvme);
    crc.update(&length.to_be_bytes());
    crc.update(stored_key);
    crc.update(body);
    crc.finalize().to_be_bytes()
}
