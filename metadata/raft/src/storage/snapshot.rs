//! Snapshots: this server's state at one log entry. Together with the log they are the only truth.
//!
//! The file `snapshot` is a manifest that names immutable files of rows:
//!
//! ```text
//! manifest.rs       which files make up the state, and when they are due to be merged
//! row_files.rs      those files on the disk: who uses them, which are damaged, when they are removed
//! layer_writer.rs   writes changes into such files;  layer_reader.rs reads many as one
//! merge.rs          merges them
//! ```
//!
//! A file of format version 1, which releases up to 0.2.0 wrote, has all rows itself:
//!
//! ```text
//! header block | label | rows … | mutations … | trailer
//! ```
//!
//! Every part after the header is one sealed frame (`frame_file.rs`). Its first byte says what it contains:
//!
//! ```text
//! L   `types::codec` of the label: last entry in the state, and the membership
//!     (zeros may follow)
//! R   rows in order of key:      (u32 length ‖ key ‖ u32 length ‖ value)*
//! M   changes of rows that were already scanned, in order, between rows or after them:
//!                                (u32 length ‖ key ‖ 0 | 1 ‖ u32 length ‖ value)*
//! T   `types::codec` of the trailer: the counts, and SHA-256 over (u32 length ‖ frame)* before it
//! ```
//!
//! The state at the label consists of all rows with all mutations applied.
//!
//! Invariants: a file named `snapshot` is always complete and verified, because each file is written under another
//! name, synced and read back before it is renamed. An older snapshot never replaces a newer one. [`VerifiedSnapshot`]
//! rises only after all of this, and only then may the log be purged.

mod layer_reader;
mod layer_writer;
mod manifest;
mod merge;
mod part_file;
mod parts;
mod receiver;
mod row_files;
mod store;
mod temporary_files;

pub(crate) use layer_reader::{LayerReader, RowCheck};
pub(crate) use layer_writer::{LayerWriter, WrittenLayer};
pub(crate) use manifest::{Layer, LayerEnd, Manifest, RowFileId};
pub(crate) use merge::LayerMerger;
pub(crate) use part_file::{SnapshotParts, SnapshotWriter};
pub(crate) use parts::{
    PART_BYTES, RowChange, change_bytes, decode_changes, decode_part, encode_rows, put_change,
};
pub(crate) use receiver::{IncomingSnapshot, ResumePoint, SnapshotReceiver};
pub(crate) use row_files::RowFiles;
pub use row_files::is_row_file;
pub(crate) use store::SnapshotStore;

use crate::storage::frame_file::{FrameError, FrameFile, FrameFileKind};
use crate::type_config::AppliedMark;
use parts::{LABEL, MANIFEST, MANIFEST_LABEL};
use row_files::RowFileClaim;
use std::io;
use std::sync::Arc;
use temporary_files::TemporaryFile;
use types::ByteCount;

pub(crate) const CURRENT: &str = "snapshot";
const UNFINISHED: &str = "snapshot-new-";

/// Why a snapshot cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The disk failed.
    #[error("the snapshot's disk failed")]
    Disk(#[from] io::Error),
    /// A later build has written it.
    #[error("the snapshot has format version {0}, which this build does not know")]
    Version(u32),
    /// Another snapshot was installed while this one was made.
    #[error("another snapshot was installed meanwhile")]
    Superseded,
    /// The bytes are damaged, or come from another server.
    #[error("the snapshot file is damaged: {0}")]
    Damaged(&'static str),
    /// One of the files of rows that it names is damaged or missing.
    #[error("the file {name} is damaged: {fault}")]
    DamagedRows {
        /// The file, in the folder of the server or of the backup.
        name: String,
        /// What is wrong with it.
        fault: &'static str,
    },
    /// Its files are intact, but their rows do not have the digest that it names.
    #[error("the snapshot's rows do not match its digest")]
    OtherRows,
}

impl From<FrameError> for SnapshotError {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Io(source) => Self::Disk(source),
            FrameError::Version(version) => Self::Version(version),
            FrameError::Header => Self::Damaged("its header"),
            FrameError::Damaged { .. } => Self::Damaged("a frame"),
            FrameError::DoesNotOpen { .. } => {
                Self::Damaged("a frame does not open under this server's storage key")
            }
        }
    }
}

/// A snapshot on this server's disk. Its files stay while it exists.
pub(crate) struct SnapshotFile {
    pub(crate) rows: Arc<RowFiles>,
    pub(crate) frames: FrameFile,
    /// Present until the file is the current snapshot.
    unfinished: Option<TemporaryFile>,
    pub(crate) label: AppliedMark,
    /// `None` if the file has all rows itself.
    pub(crate) manifest: Option<Manifest>,
    claims: Vec<RowFileClaim>,
    /// Of all its files.
    pub(crate) bytes: ByteCount,
}

impl std::fmt::Debug for SnapshotFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "snapshot at {:?}", self.label.applied)
    }
}

impl SnapshotFile {
    async fn open(rows: &Arc<RowFiles>, name: &str) -> Result<Self, SnapshotError> {
        let open = |kind| FrameFile::open(rows.disk.as_ref(), name, kind, &rows.sealing);
        let (frames, is_manifest) = match open(FrameFileKind::Snapshot).await {
            Err(FrameError::Version(_)) => (open(FrameFileKind::Manifest).await?, true),
            whole => (whole?, false),
        };
        let mut parts = SnapshotParts::of(&frames).await?;
        let label = label_of(&parts.next().await?.unwrap_or_default())?;
        let manifest = match is_manifest {
            true => Some(read_manifest(parts).await?),
            false => None,
        };
        let files = || manifest.iter().flat_map(Manifest::files);
        let claims = rows.claim(files().map(|file| file.id.name.clone()).collect());
        let bytes = files().map(|file| file.bytes).sum::<u64>();
        Ok(Self {
            rows: Arc::clone(rows),
            claims: claims.await,
            bytes: ByteCount::new(frames.file.length().await?.get() + bytes),
            frames,
            unfinished: None,
            label,
            manifest,
        })
    }

    /// About how many bytes the next snapshot writes.
    pub(crate) fn likely_next(&self) -> ByteCount {
        match &self.manifest {
            Some(manifest) => ByteCount::new(manifest.base().bytes().min(self.rows.file_bytes())),
            None => self.bytes,
        }
    }

    /// Whether a file that it names was found to be damaged or missing.
    pub(crate) fn is_damaged(&self) -> bool {
        (self.manifest.as_ref()).is_some_and(|manifest| self.rows.has_damage_in(manifest))
    }

    /// Whether a merge is still to remove rows that were deleted before a destruction.
    pub(crate) fn has_destroyed_rows(&self) -> bool {
        self.manifest
            .as_ref()
            .is_some_and(Manifest::has_destroyed_rows)
    }

    fn continues_from(&self) -> Option<u64> {
        let is_usable = self.manifest.is_some() && !self.is_damaged();
        self.label.applied.filter(|_| is_usable).map(|at| at.index)
    }

    /// Reads all its files, and compares them with their trailers and with the manifest.
    pub(crate) async fn verify(&self) -> Result<(), SnapshotError> {
        self.pieces().await?.verify().await?;
        if let Some(manifest) = &self.manifest {
            let mut check = RowCheck::of(&self.rows, manifest).await?;
            while !check.is_done().await? {}
        }
        Ok(())
    }

    /// The parts of the file `snapshot` itself, in order.
    pub(crate) async fn pieces(&self) -> Result<SnapshotParts<'_>, SnapshotError> {
        SnapshotParts::of(&self.frames).await
    }
}

async fn read_manifest(mut parts: SnapshotParts<'_>) -> Result<Manifest, SnapshotError> {
    let mut encoded = Vec::new();
    while let Some(part) = parts.next().await? {
        let body = part.strip_prefix(&[MANIFEST]);
        encoded.extend_from_slice(body.ok_or(SnapshotError::Damaged("its manifest"))?);
    }
    Manifest::decode(&encoded).ok_or(SnapshotError::Damaged("its manifest"))
}

/// Encodes a label as a first part of this kind.
fn label_piece(kind: u8, label: &AppliedMark) -> Vec<u8> {
    let mut piece = vec![kind];
    piece.extend_from_slice(&types::codec::encode(label));
    piece
}

/// Decodes the label from the first part.
fn label_of(piece: &[u8]) -> Result<AppliedMark, SnapshotError> {
    let label = match piece.split_first() {
        Some((&(LABEL | MANIFEST_LABEL), body)) => types::codec::decode(body).ok(),
        _ => None,
    };
    label.ok_or(SnapshotError::Damaged("its label"))
}

#[cfg(test)]
mod tests;
#[cfg(test)]
pub(crate) use tests::{contents, encode_mutation};
