//! Unpacks data up to a limit, whatever length the data claims to have.

use flate2::bufread::MultiGzDecoder;
use std::io::{self, Read};

#[derive(Clone, Copy)]
pub(super) enum Codec {
    Gzip,
    Zstd,
    /// Without frames, as in Parquet.
    Snappy,
}

impl Codec {
    /// The codec of a file that begins with these bytes.
    pub(super) fn of_file(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            // A frame, or the skippable frame that `pzstd` begins with.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            _ => None,
        }
    }

    /// Appends at most `most` bytes. What comes before an error is appended too.
    pub(super) fn unpack(self, packed: &[u8], most: u64, to: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Self::Gzip => {
                MultiGzDecoder::new(packed).take(most).read_to_end(to)?;
            }
            Self::Zstd => {
                // The decoder refuses a window of more than 128 MiB.
                let decoder = zstd::stream::read::Decoder::with_buffer(packed)?;
                decoder.take(most).read_to_end(to)?;
            }
            Self::Snappy => {
                if snap::raw::decompress_len(packed)? as u64 > most {
                    return Err(io::Error::other("it is too large for a preview"));
                }
                to.extend(snap::raw::Decoder::new().decompress_vec(packed)?);
            }
        }
        Ok(())
    }
}
