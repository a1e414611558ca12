//! Files of sealed frames: the common format of log and snapshot files, and of the audit trail.
//!
//! ```text
//! block 0   magic (8) ‖ format version (4) ‖ number (4) ‖ file id (16) ‖ salt (32) ‖ CRC (8) ‖ zeros
//! frame     magic (4) ‖ sealed length (4) ‖ frame number (8) ‖ CRC (8) ‖ sealed ‖ zeros
//! ```
//!
//! Integers are big-endian. Each frame begins on a block of 4 KiB and is padded to whole blocks. So no write touches a
//! block with an earlier frame, and a torn write can only lose itself. (Frames that share a block would save space, but
//! each rewrite would risk acknowledged data.) The CRC is CRC-64/NVME over `file id ‖ frame up to the CRC ‖ sealed`,
//! and finds damage without a key. The seal (`seal::frame`) hides names and binds each frame to its place.

use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest as Crc};
use disk::{BLOCK, Buffer, DiskIo, File};
use metadata_state::checksum::checksum;
use seal::frame::{FileId, FrameKey, SALT_BYTES, random_salt};
use seal::{Provider, StorageKey};
use std::io;
use std::sync::Arc;
use types::{ByteCount, ByteOffset};

/// The format version of all files but manifests.
pub(crate) const FORMAT: u32 = 1;
/// Bytes before the sealed part.
pub const FRAME_HEAD: usize = 24;
const FRAME_MAGIC: &[u8; 4] = b"SRfr";
const HEADER: usize = 72;
/// Bytes that one read fetches when frames are read in order.
const WINDOW: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameFileKind {
    /// A piece of the log.
    Log,
    Snapshot,
    /// A snapshot that names files of rows. It has a snapshot's magic and the next version.
    Manifest,
    /// A file that a manifest names.
    Rows,
    /// A piece of the audit trail, as it was written.
    Trail,
    /// The same, packed.
    PackedTrail,
    /// The same, compressed and with an index.
    CompactTrail,
}

impl FrameFileKind {
    fn version(self) -> u32 {
        match self {
            Self::Manifest => FORMAT + 1,
            _ => FORMAT,
        }
    }

    fn magic(self) -> &'static [u8; 8] {
        match self {
            Self::Log => b"SRoomLog",
            Self::Snapshot | Self::Manifest => b"SRoomSna",
            Self::Rows => b"SRoomRow",
            Self::Trail => b"SRoomTrl",
            Self::PackedTrail => b"SRoomTrP",
            Self::CompactTrail => b"SRoomTrC",
        }
    }
}

/// Seals the frames of one server's files.
#[derive(Clone, Debug)]
pub struct FrameSealer {
    provider: Arc<dyn Provider>,
    storage: StorageKey,
}

impl FrameSealer {
    pub fn new(provider: Arc<dyn Provider>, storage: StorageKey) -> Self {
        Self { provider, storage }
    }
}

/// Why frames cannot be read. Frames that were read before the error are not in doubt.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The disk failed.
    #[error("the disk failed")]
    Io(#[from] io::Error),
    /// The first block is not the header of such a file.
    #[error("the header is damaged, or of another kind of file")]
    Header,
    /// A later build has written the file.
    #[error("format version {0} is not known to this build (it knows {FORMAT})")]
    Version(u32),
    /// There is no intact frame where one must be.
    #[error("frame {number} is damaged")]
    Damaged { number: u64 },
    /// A frame is intact but does not open: it comes from another server, or from an attacker.
    #[error("frame {number} does not open under this server's storage key")]
    DoesNotOpen { number: u64 },
}

/// An open file of frames.
pub struct FrameFile {
    pub file: Arc<dyn File>,
    pub number: u32,
    id: FileId,
    key: FrameKey,
}

impl FrameFile {
    /// Creates a file and makes its header durable, but not its name.
    pub async fn create(
        disk: &dyn DiskIo,
        name: &str,
        kind: FrameFileKind,
        number: u32,
        allocate: ByteCount,
        sealing: &FrameSealer,
    ) -> io::Result<Self> {
        let file = disk.create(name).await?;
        if allocate > ByteCount::ZERO {
            file.allocate(allocate).await?;
        }
        let header = FileHeader {
            number,
            id: FileId(random_id()),
            salt: random_salt(),
        };
        file.write(ByteOffset::ZERO, Buffer::copy_of(&header.encode(kind)))
            .await?;
        // The header has to be durable before any frame. A frame after a bad header counts as damage.
        file.sync().await?;
        Ok(Self::new(file, &header, sealing))
    }

    /// Opens a file and reads its header.
    pub async fn open(
        disk: &dyn DiskIo,
        name: &str,
        kind: FrameFileKind,
        sealing: &FrameSealer,
    ) -> Result<Self, FrameError> {
        Self::of(disk.open(name).await?, kind, sealing).await
    }

    /// Reads the header of an open file.
    pub async fn of(
        file: Arc<dyn File>,
        kind: FrameFileKind,
        sealing: &FrameSealer,
    ) -> Result<Self, FrameError> {
        if file.length().await?.get() < BLOCK as u64 {
            return Err(FrameError::Header);
        }
        let block = file
            .read(ByteOffset::ZERO, ByteCount::new(BLOCK as u64))
            .await?;
        let header = FileHeader::decode(kind, &block)?;
        Ok(Self::new(file, &header, sealing))
    }

    fn new(file: Arc<dyn File>, header: &FileHeader, sealing: &FrameSealer) -> Self {
        let provider = sealing.provider.as_ref();
        Self {
            file,
            number: header.number,
            id: header.id,
            key: FrameKey::derive(provider, &sealing.storage, header.id, &header.salt),
        }
    }

    pub fn id(&self) -> FileId {
        self.id
    }

    /// Encodes a frame for the disk.
    pub fn encode(&self, number: u64, plain: &[u8]) -> Buffer {
        let mut sealed = Vec::with_capacity(plain.len() + types::block::SEAL_OVERHEAD);
        self.key.seal(number, plain, &mut sealed);
        let length = u32::try_from(sealed.len()).expect("frames are far below 4 GiB");
        let mut buffer = Buffer::zeroed(FRAME_HEAD + sealed.len());
        buffer[..4].copy_from_slice(FRAME_MAGIC);
        buffer[4..8].copy_from_slice(&length.to_be_bytes());
        buffer[8..16].copy_from_slice(&number.to_be_bytes());
        let crc = self.checksum(&buffer[..16], &sealed);
        buffer[16..FRAME_HEAD].copy_from_slice(&crc);
        buffer[FRAME_HEAD..FRAME_HEAD + sealed.len()].copy_from_slice(&sealed);
        buffer
    }

    /// Reads and opens the frame that begins at a block.
    pub async fn read(&self, block: u32) -> Result<Vec<u8>, FrameError> {
        let at = ByteOffset::new(u64::from(block) * BLOCK as u64);
        let first = self.file.read(at, ByteCount::new(BLOCK as u64)).await?;
        let bad = FrameError::Damaged { number: 0 };
        let head = FrameHeader::parse(&first).ok_or(bad)?;
        let number = head.number;
        let bytes = if head.bytes() > BLOCK as u64 {
            // The length is not verified yet, and may claim 4 GiB in a small file.
            let length = self.file.length().await?.get();
            if head.bytes() > length.saturating_sub(at.get()) {
                return Err(FrameError::Damaged { number });
            }
            self.file.read(at, ByteCount::new(head.bytes())).await?
        } else {
            first
        };
        let sealed = self.verify(&bytes).ok_or(FrameError::Damaged { number })?;
        self.key
            .open(number, sealed)
            .map_err(|_| FrameError::DoesNotOpen { number })
    }

    /// The blocks that the frame with this content takes.
    pub fn blocks_of(plain: &[u8]) -> u32 {
        let bytes = FRAME_HEAD + plain.len() + types::block::SEAL_OVERHEAD;
        u32::try_from(bytes.div_ceil(BLOCK)).expect("frames are far below 4 GiB")
    }

    /// Reads frames in order, from block 1 on.
    pub async fn frames(&self) -> io::Result<FrameReader<'_>> {
        let length = self.file.length().await?.get();
        Ok(FrameReader {
            of: self,
            at: BLOCK as u64,
            number: 0,
            length: length - length % BLOCK as u64,
            window: (0, Bytes::new()),
        })
    }

    /// The sealed part of a frame, if its checksum matches.
    fn verify<'a>(&self, frame: &'a [u8]) -> Option<&'a [u8]> {
        let head = FrameHeader::parse(frame)?;
        let sealed = frame.get(FRAME_HEAD..FRAME_HEAD + head.length)?;
        (self.checksum(&frame[..16], sealed) == frame[16..FRAME_HEAD]).then_some(sealed)
    }

    fn checksum(&self, head: &[u8], sealed: &[u8]) -> [u8; 8] {
        let mut crc = Crc::new(CrcAlgorithm::Crc64Nvme);
        crc.update(&self.id.0);
        crc.update(head);
        crc.update(sealed);
        crc.finalize().to_be_bytes()
    }
}

/// Whether any block of a file begins like a frame. Then the file had a good header once.
pub async fn holds_frames(disk: &dyn DiskIo, name: &str) -> io::Result<bool> {
    let file = disk.open(name).await?;
    let length = file.length().await?.get();
    let mut at = 0;
    while at + BLOCK as u64 <= length {
        let size = WINDOW.min(length - at) / BLOCK as u64 * BLOCK as u64;
        let bytes = file.read(ByteOffset::new(at), ByteCount::new(size)).await?;
        if bytes
            .chunks(BLOCK)
            .any(|block| block.starts_with(FRAME_MAGIC))
        {
            return Ok(true);
        }
        at += size;
    }
    Ok(false)
}

/// A frame that was read.
pub struct Frame {
    /// The block where it begins.
    pub block: u32,
    /// Its opened content.
    pub plain: Vec<u8>,
}

/// Reads a file's frames in order.
pub struct FrameReader<'a> {
    of: &'a FrameFile,
    at: u64,
    number: u64,
    length: u64,
    window: (u64, Bytes),
}

impl FrameReader<'_> {
    /// The next frame. `None` if no intact frame follows.
    ///
    /// # Errors
    /// When the disk fails, or an intact frame does not open.
    pub async fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        let Some(bytes) = self.whole_at(self.at).await? else {
            return Ok(None);
        };
        let head = FrameHeader::parse(&bytes).expect("it was verified");
        let number = self.number;
        if head.number != number {
            return Ok(None);
        }
        let plain = self
            .of
            .key
            .open(number, &bytes[FRAME_HEAD..FRAME_HEAD + head.length])
            .map_err(|_| FrameError::DoesNotOpen { number })?;
        let block = u32::try_from(self.at / BLOCK as u64).expect("files stay below 16 TiB");
        self.at += head.bytes();
        self.number += 1;
        Ok(Some(Frame { block, plain }))
    }

    /// The number of the next frame, which equals the number of frames so far.
    pub fn count(&self) -> u64 {
        self.number
    }

    /// Goes on where another reader of this file has stopped, by its [position](Self::position) and [count](Self::count).
    pub fn resume(&mut self, position: u64, count: u64) {
        (self.at, self.number) = (position, count);
    }

    /// Where the next frame begins or would begin.
    pub fn position(&self) -> u64 {
        self.at
    }

    /// Whether an intact later frame follows anywhere. Then the bad frame is damage, and not the file's torn end.
    pub async fn has_later_frame(&mut self) -> io::Result<bool> {
        let mut at = self.at;
        while at < self.length {
            if let Some(bytes) = self.whole_at(at).await? {
                let head = FrameHeader::parse(&bytes).expect("it was verified");
                if head.number >= self.number {
                    return Ok(true);
                }
            }
            at += BLOCK as u64;
        }
        Ok(false)
    }

    /// Goes on to the next intact frame with a later number. Returns false if there is none.
    pub async fn skip_damage(&mut self) -> io::Result<bool> {
        let mut at = self.at;
        while at < self.length {
            if let Some(bytes) = self.whole_at(at).await? {
                let head = FrameHeader::parse(&bytes).expect("it was verified");
                if head.number > self.number {
                    (self.at, self.number) = (at, head.number);
                    return Ok(true);
                }
            }
            at += BLOCK as u64;
        }
        Ok(false)
    }

    /// The bytes of the frame at `at`, if its checksum matches.
    async fn whole_at(&mut self, at: u64) -> io::Result<Option<Bytes>> {
        if at + BLOCK as u64 > self.length {
            return Ok(None);
        }
        let first = self.bytes(at, BLOCK as u64).await?;
        let Some(head) = FrameHeader::parse(&first) else {
            return Ok(None);
        };
        if at + head.bytes() > self.length {
            return Ok(None);
        }
        let bytes = self.bytes(at, head.bytes()).await?;
        Ok(self.of.verify(&bytes).is_some().then_some(bytes))
    }

    async fn bytes(&mut self, at: u64, count: u64) -> io::Result<Bytes> {
        let (from, window) = &self.window;
        let inside = *from <= at && at + count <= from + window.len() as u64;
        if !inside {
            let size = count.max(WINDOW).min(self.length - at);
            let read = self
                .of
                .file
                .read(ByteOffset::new(at), ByteCount::new(size))
                .await?;
            self.window = (at, read);
        }
        let start = ByteCount::new(at - self.window.0).as_usize();
        let count = ByteCount::new(count).as_usize();
        Ok(self.window.1.slice(start..start + count))
    }
}

/// The part of a frame before the sealed bytes.
struct FrameHeader {
    length: usize,
    number: u64,
}

impl FrameHeader {
    fn parse(block: &[u8]) -> Option<Self> {
        let rest = block.strip_prefix(FRAME_MAGIC)?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (number, _) = rest.split_first_chunk::<8>()?;
        Some(Self {
            length: usize::try_from(u32::from_be_bytes(*length)).ok()?,
            number: u64::from_be_bytes(*number),
        })
    }

    /// Length of the padded frame.
    fn bytes(&self) -> u64 {
        ((FRAME_HEAD + self.length).div_ceil(BLOCK) * BLOCK) as u64
    }
}

/// The content of the first block.
struct FileHeader {
    number: u32,
    id: FileId,
    salt: [u8; SALT_BYTES],
}

impl FileHeader {
    fn encode(&self, kind: FrameFileKind) -> [u8; HEADER] {
        let mut bytes = [0; HEADER];
        bytes[..8].copy_from_slice(kind.magic());
        bytes[8..12].copy_from_slice(&kind.version().to_be_bytes());
        bytes[12..16].copy_from_slice(&self.number.to_be_bytes());
        bytes[16..32].copy_from_slice(&self.id.0);
        bytes[32..64].copy_from_slice(&self.salt);
        let crc = checksum(&bytes[..64]);
        bytes[64..].copy_from_slice(&crc);
        bytes
    }

    fn decode(kind: FrameFileKind, block: &[u8]) -> Result<Self, FrameError> {
        let bytes: &[u8; HEADER] = block.first_chunk().ok_or(FrameError::Header)?;
        if &bytes[..8] != kind.magic() || checksum(&bytes[..64]) != bytes[64..] {
            return Err(FrameError::Header);
        }
        match u32::from_be_bytes(array(&bytes[8..12])) {
            version if version == kind.version() => Ok(Self {
                number: u32::from_be_bytes(array(&bytes[12..16])),
                id: FileId(array(&bytes[16..32])),
                salt: array(&bytes[32..64]),
            }),
            version => Err(FrameError::Version(version)),
        }
    }
}

fn array<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.try_into().expect("the caller sliced it so")
}

fn random_id() -> [u8; 16] {
    let mut id = [0; 16];
    getrandom::fill(&mut id).expect("the system has randomness");
    id
}

#[cfg(test)]
mod tests;
