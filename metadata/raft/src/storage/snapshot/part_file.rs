//! Reads and writes a file of parts that ends with a trailer.

use super::SnapshotError;
use super::parts::{
    LABEL, MANIFEST, MANIFEST_LABEL, MUTATIONS, NAME, PartsChecksum, ROWS, TRAILER, split,
};
use super::temporary_files::TemporaryFile;
use crate::storage::frame_file::{FrameFile, FrameFileKind, FrameReader};
use types::{ByteCount, ByteOffset};

/// A snapshot's parts, in order.
pub(crate) struct SnapshotParts<'a> {
    frames: FrameReader<'a>,
    sum: PartsChecksum,
}

impl<'a> SnapshotParts<'a> {
    /// The parts of a file. Their end is reached only if everything before it matches the trailer.
    pub(crate) async fn of(file: &'a FrameFile) -> Result<Self, SnapshotError> {
        Ok(Self {
            frames: file.frames().await?,
            sum: PartsChecksum::default(),
        })
    }

    /// The next part, with its first byte. `None` after the last part of a complete snapshot.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<u8>>, SnapshotError> {
        let frame = self.frames.next().await?;
        let frame = frame.ok_or(SnapshotError::Damaged("its trailer is missing"))?;
        self.sum.accept(frame.plain)
    }

    /// Reads the rest, and returns the digest in the trailer.
    pub(super) async fn verify(mut self) -> Result<[u8; 32], SnapshotError> {
        while self.next().await?.is_some() {}
        Ok(self.sum.trailer().digest)
    }
}

/// The kind of file that begins with this part.
pub(super) fn kind_of(first: &[u8]) -> Result<FrameFileKind, SnapshotError> {
    match split(first)?.0 {
        LABEL => Ok(FrameFileKind::Snapshot),
        MANIFEST_LABEL => Ok(FrameFileKind::Manifest),
        NAME => Ok(FrameFileKind::Rows),
        _ => Err(SnapshotError::Damaged("its label")),
    }
}

/// A snapshot that is being written, under a name of its own.
pub(crate) struct SnapshotWriter {
    pub(super) frames: FrameFile,
    pub(super) kind: FrameFileKind,
    pub(super) unfinished: TemporaryFile,
    pub(super) at: u64,
    pub(super) next: u64,
    pub(super) sum: PartsChecksum,
    /// The first part.
    pub(super) first: Vec<u8>,
}

impl SnapshotWriter {
    /// Adds a part, as [`SnapshotParts`] returns it. The label is already written.
    pub(crate) async fn add(&mut self, piece: &[u8]) -> Result<(), SnapshotError> {
        self.sum.add(piece)?;
        self.write(piece).await
    }

    /// Adds a part from another server, if this kind of file has such parts after its first one.
    pub(crate) async fn add_received(&mut self, piece: &[u8]) -> Result<(), SnapshotError> {
        let allowed: &[u8] = match self.kind {
            FrameFileKind::Manifest => &[MANIFEST],
            FrameFileKind::Rows => &[MUTATIONS],
            _ => &[ROWS, MUTATIONS],
        };
        if !allowed.contains(&split(piece)?.0) {
            return Err(SnapshotError::Damaged("a part does not belong in it"));
        }
        self.add(piece).await
    }

    /// Bytes written so far.
    pub(crate) fn bytes(&self) -> ByteCount {
        ByteCount::new(self.at)
    }

    /// Writes the trailer, and makes everything durable.
    pub(super) async fn end(&mut self) -> Result<(), SnapshotError> {
        let mut piece = vec![TRAILER];
        piece.extend_from_slice(&types::codec::encode(&self.sum.trailer()));
        self.write(&piece).await?;
        Ok(self.frames.file.sync().await?)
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
