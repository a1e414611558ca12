//! The stamp of a disk: a file `stamp` with the ids of its cluster, its server and itself.
//!
//! A disk is stamped once, when it is admitted. An emptied folder has lost its shards, and must not return
//! under an id that the cluster believes to hold them. So it is admitted as a new disk with a new id. A disk
//! that moves to another server keeps its stamp; the group table says where it is.

use crate::format::fields::{CHECKSUM_BYTES, FieldReader, FieldWriter, checksum};
use disk::{BLOCK, Buffer, DiskIo, EngineChoice};
use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;
use types::{ByteCount, ByteOffset, ClusterId, DiskId, NodeId};

/// The version that this build writes, and the only one so far.
pub const VERSION: u16 = 1;

const MAGIC: &[u8; 8] = b"STRSTAMP";
pub(crate) const FILE_NAME: &str = "stamp";
/// A stamp that is not finished. It has no meaning before it is renamed.
const TEMPORARY_NAME: &str = "stamp.new";
/// An engine or [`probe_write`] may leave this file behind. It has no meaning either.
const PROBE_NAME: &str = ".probe";
/// Exists on every new ext4.
const LOST_AND_FOUND: &str = "lost+found";
const CHECKSUM_AT: usize = BLOCK - CHECKSUM_BYTES;

/// Identity of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The cluster whose data the disk holds.
    pub cluster: ClusterId,
    /// The server to which it was admitted.
    pub node: NodeId,
    pub disk: DiskId,
}

/// What was found in a folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FolderContent {
    /// A disk of some cluster.
    Stamp(Stamp),
    /// No file: a new or an emptied disk.
    Empty,
    /// Files, but no stamp.
    Foreign,
    /// A stamp that is damaged or of a later build.
    Damaged(StampError),
}

/// Why bytes are not a valid stamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StampError {
    #[error("the stamp is damaged")]
    Damaged,
    /// A later build wrote the stamp.
    #[error("stamp version {0} is not known to this build (it knows {VERSION})")]
    Version(u16),
}

/// Why a folder was not stamped.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// The folder is not empty. Only empty folders are admitted.
    #[error("the folder is not empty: it holds {found:?}")]
    NotEmpty {
        /// What it holds.
        found: FolderContent,
    },
    /// The device failed.
    #[error("stamping the folder")]
    Io(#[from] io::Error),
}

impl Stamp {
    /// Encodes the stamp as one block.
    pub fn encode(&self) -> Buffer {
        let mut bytes = Buffer::zeroed(BLOCK);
        FieldWriter::new(&mut bytes)
            .put(MAGIC)
            .put(&VERSION.to_be_bytes())
            .reserve(6)
            .put(self.cluster.as_bytes())
            .put(&self.node.to_be_bytes())
            .put(&self.disk.to_be_bytes());
        let sum = checksum(&[&bytes[..CHECKSUM_AT]]);
        bytes[CHECKSUM_AT..].copy_from_slice(&sum);
        bytes
    }

    /// Reads a stamp from its block.
    ///
    /// # Errors
    /// When the block is damaged, or a later build wrote it.
    pub fn decode(bytes: &[u8]) -> Result<Self, StampError> {
        let intact = bytes.len() == BLOCK
            && bytes.starts_with(MAGIC)
            && checksum(&[&bytes[..CHECKSUM_AT]]) == bytes[CHECKSUM_AT..];
        if !intact {
            return Err(StampError::Damaged);
        }
        let mut reader = FieldReader::new(bytes);
        let version = reader.skip(MAGIC.len()).u16();
        if version != VERSION {
            return Err(StampError::Version(version));
        }
        Ok(Self {
            cluster: ClusterId::new(reader.skip(6).read_array()),
            node: NodeId::new(reader.u64()),
            disk: DiskId::new(reader.u64()),
        })
    }
}

/// Whether a folder with a file of this name still counts as empty.
pub fn is_ignored_name(name: &OsStr) -> bool {
    [LOST_AND_FOUND, TEMPORARY_NAME, PROBE_NAME]
        .iter()
        .any(|nothing| name == *nothing)
}

/// Reads the stamp of an open folder.
///
/// # Errors
/// When the device fails.
pub async fn read_from(disk: &dyn DiskIo) -> io::Result<FolderContent> {
    let files = disk.list().await?;
    match files.iter().find(|file| file.name == FILE_NAME) {
        None if files.iter().all(|file| file.name == TEMPORARY_NAME) => Ok(FolderContent::Empty),
        None => Ok(FolderContent::Foreign),
        Some(file) if file.length.get() != BLOCK as u64 => {
            Ok(FolderContent::Damaged(StampError::Damaged))
        }
        Some(_) => {
            let file = disk.open_read_only(FILE_NAME).await?;
            let length = ByteCount::new(BLOCK as u64);
            let bytes = file.read(ByteOffset::ZERO, length).await?;
            Ok(Stamp::decode(&bytes).map_or_else(FolderContent::Damaged, FolderContent::Stamp))
        }
    }
}

/// Reads the stamp of a serving disk, and measures how long the read takes.
///
/// # Errors
/// When the stamp cannot be read.
pub(crate) async fn read_with_latency(
    disk: &dyn DiskIo,
) -> io::Result<(Result<Stamp, StampError>, Duration)> {
    let file = disk.open_read_only(FILE_NAME).await?;
    let began = Instant::now();
    let block = file.read(ByteOffset::ZERO, ByteCount::new(BLOCK as u64));
    let block = block.await?;
    Ok((Stamp::decode(&block), began.elapsed()))
}

/// Tests whether a disk that refused a write accepts writes again, with a file of its own.
///
/// # Errors
/// When it does not.
pub(crate) async fn probe_write(disk: &dyn DiskIo) -> io::Result<()> {
    match disk.remove(PROBE_NAME).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let file = disk.create(PROBE_NAME).await?;
    file.write(ByteOffset::ZERO, Buffer::zeroed(BLOCK)).await?;
    file.sync().await?;
    disk.remove(PROBE_NAME).await?;
    disk.sync_folder().await
}

/// Reads the stamp of a folder without opening the folder as a disk: nothing is locked or written. Blocks the
/// thread.
///
/// # Errors
/// When the system refuses.
pub(crate) fn peek_folder(folder: &Path) -> io::Result<FolderContent> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            names.push(entry.file_name());
        }
    }
    if names.iter().any(|name| name == FILE_NAME) {
        let bytes = std::fs::read(folder.join(FILE_NAME))?;
        return Ok(Stamp::decode(&bytes).map_or_else(FolderContent::Damaged, FolderContent::Stamp));
    }
    let empty = names.iter().all(|name| is_ignored_name(name));
    Ok(if empty {
        FolderContent::Empty
    } else {
        FolderContent::Foreign
    })
}

/// Stamps an open, empty folder. The stamp is durable when this returns.
///
/// # Errors
/// When the folder is not empty, or the device fails.
pub async fn write_to(disk: &dyn DiskIo, stamp: &Stamp) -> Result<(), FormatError> {
    match read_from(disk).await? {
        FolderContent::Empty => {}
        found => return Err(FormatError::NotEmpty { found }),
    }
    match disk.remove(TEMPORARY_NAME).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }
    let file = disk.create(TEMPORARY_NAME).await?;
    file.write(ByteOffset::ZERO, stamp.encode()).await?;
    file.sync().await?;
    disk.rename(TEMPORARY_NAME, FILE_NAME).await?;
    disk.sync_folder().await?;
    Ok(())
}

/// Opens a folder and reads its stamp.
///
/// # Errors
/// `NotFound` when the folder does not exist, `ResourceBusy` when a server has it open, and errors of the
/// device.
pub async fn read(folder: &Path) -> io::Result<FolderContent> {
    read_from(&*disk::open(folder, EngineChoice::Threads)?).await
}

/// Opens an empty folder and stamps it.
///
/// # Errors
/// When the folder is not empty or in use, or the device fails.
pub async fn format(folder: &Path, stamp: &Stamp) -> Result<(), FormatError> {
    write_to(&*disk::open(folder, EngineChoice::Threads)?, stamp).await
}
