//! Reads and writes a file of parts that ends with a trailer.

use super::SnapshotError;
use super::parts::{LABEL, PartsChecksum, TRAILER, Trailer, split};
use super::temporary_files::TemporaryFile;
use crate::storage::frame_file::{FrameFile, FrameReader};
use types::{ByteCount, ByteOffset};

/// A snapshot's parts, in order.
pub(crate) struct SnapshotParts<'a> {
    pub(super) frames: FrameReader<'a>,
    pub(super) sum: PartsChecksum,
}

impl SnapshotParts<'_> {
    /// The next part, with its first byte. `None` after the last part of a complete snapshot.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<u8>>, SnapshotError> {
        let frame = self.frames.next().await?;
        let plain = frame
            .ok_or(SnapshotError::Damaged("its trailer is missing"))?
            .plain;
        match split(&plain)? {
            (TRAILER, body) => {
                let trailer: Trailer = types::codec::decode(body)
                    .map_err(|_| SnapshotError::Damaged("its trailer"))?;
                if trailer == self.sum.trailer() {
                    Ok(None)
                } else {
                    Err(SnapshotError::Damaged("it does not add up to its trailer"))
                }
            }
            _ => {
                self.sum.add(&plain)?;
                Ok(Some(plain))
            }
        }
    }
}

/// A snapshot that is being written, under a name of its own.
pub(crate) struct SnapshotWriter {
    pub(super) frames: FrameFile,
    pub(super) unfinished: TemporaryFile,
    pub(super) at: u64,
    pub(super) next: u64,
    pub(super) sum: PartsChecksum,
    /// Length of the first part.
    pub(super) label: usize,
}

impl SnapshotWriter {
    /// Adds a part, as [`SnapshotParts`] returns it. The label is already written.
    pub(crate) async fn add(&mut self, piece: &[u8]) -> Result<(), SnapshotError> {
        self.sum.add(piece)?;
        self.write(piece).await
    }

    /// Adds a part from another server. Only rows and mutations are accepted.
    pub(crate) async fn add_received(&mut self, piece: &[u8]) -> Result<(), SnapshotError> {
        if piece.first() == Some(&LABEL) {
            return Err(SnapshotError::Damaged("a second label"));
        }
        self.add(piece).await
    }

    /// Bytes written so far.
    pub(crate) fn bytes(&self) -> ByteCount {
        ByteCount::new(self.at)
    }

    /// Writes the trailer, and makes everything durable. Returns the trailer.
    pub(super) async fn end(&mut self) -> Result<Vec<u8>, SnapshotError> {
        let mut piece = vec![TRAILER];
        piece.extend_from_slice(&types::codec::encode(&self.sum.trailer()));
        self.write(&piece).await?;
        self.frames.file.sync().await?;
        Ok(piece)
    }

    async fn write(&mut self, plain: &[u8]) -> Result<(), SnapshotError> {
        let buffer = self.frames.encode(self.next, plain);
        let length = buffer.len() as u64;
        let at = ByteOffset::new(self.at);
        self.frames.file.write(at, buffer).await?;
        self.at += length;
        self.next += 1;
        Ok(())
    }
}
