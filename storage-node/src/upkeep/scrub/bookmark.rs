//! How far the scrub of a disk has come, in a file `scrub` on that disk.
//!
//! If the file is missing, damaged or of another version, a new round begins. `docs/reference/formats/storage.md` draws
//! every byte.

use crate::disks::open_disk::state_file;
use crate::format::fields::{FieldReader, FieldWriter};
use disk::{BLOCK, Buffer};
use messages::metadata::WallTime;
use types::{ChunkId, DiskId, GroupId, ShardKey};

pub const FILE_NAME: &str = "scrub";
/// The version that this build writes, and the only one so far.
pub const VERSION: u16 = 1;

const MAGIC: &[u8; 8] = b"STRSCRUB";

/// What the scrub of a disk is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ScrubPhase {
    /// No round is running, because the next one is not due.
    #[default]
    Resting,
    /// A round is running, at the speed that the period requires.
    Steady,
    /// A round is running that an operator has started. It goes as fast as possible.
    Hurried,
}

/// Progress of a disk's scrub. Shards are read in order of group, index and chunk, wherever they lie on the
/// disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubBookmark {
    /// Rises with each write. The half of the file with the higher number counts.
    pub sequence: u64,
    /// What the scrub is doing.
    pub phase: ScrubPhase,
    /// Number of the current or last round, counted from 1.
    pub round: u64,
    /// When that round began.
    pub began: WallTime,
    /// When the last complete round ended. 0 if none did.
    pub ended: WallTime,
    /// Shards that this round has read.
    pub shards: u64,
    /// Bytes of their records.
    pub bytes: u64,
    /// How many of them were damaged.
    pub damaged: u64,
    /// All shards before this one were read.
    pub next: ShardKey,
}

impl Default for ScrubBookmark {
    fn default() -> Self {
        Self {
            sequence: 0,
            phase: ScrubPhase::Resting,
            round: 0,
            began: WallTime(0),
            ended: WallTime(0),
            shards: 0,
            bytes: 0,
            damaged: 0,
            next: FIRST_KEY,
        }
    }
}

/// The lowest key.
pub(super) const FIRST_KEY: ShardKey = ShardKey {
    group: GroupId::new(0),
    chunk: ChunkId::new(0),
    index: 0,
};

impl ScrubBookmark {
    /// Encodes one half for that disk: one block.
    pub fn encode(&self, disk: DiskId) -> Buffer {
        let phase: u8 = match self.phase {
            ScrubPhase::Resting => 0,
            ScrubPhase::Steady => 1,
            ScrubPhase::Hurried => 2,
        };
        let mut bytes = Buffer::zeroed(BLOCK);
        FieldWriter::new(&mut bytes)
            .put(MAGIC)
            .put(&VERSION.to_be_bytes())
            .put(&[phase])
            .reserve(5)
            .put(&self.sequence.to_be_bytes())
            .put(&self.round.to_be_bytes())
            .put(&self.began.0.to_be_bytes())
            .put(&self.ended.0.to_be_bytes())
            .put(&self.shards.to_be_bytes())
            .put(&self.bytes.to_be_bytes())
            .put(&self.damaged.to_be_bytes())
            .put(&self.next.group.to_be_bytes())
            .put(&self.next.chunk.to_be_bytes())
            .put(&[self.next.index]);
        state_file::write_checksum(&mut bytes, disk);
        bytes
    }

    /// Reads one half of that disk's file. `None` if it is damaged, belongs to another disk or has another
    /// version.
    pub fn decode(half: &[u8], disk: DiskId) -> Option<Self> {
        let whole = half.starts_with(MAGIC) && state_file::is_valid(half, disk);
        let mut reader = FieldReader::new(half);
        if !whole || reader.skip(MAGIC.len()).u16() != VERSION {
            return None;
        }
        let phase = match reader.u8() {
            0 => ScrubPhase::Resting,
            1 => ScrubPhase::Steady,
            2 => ScrubPhase::Hurried,
            _ => return None,
        };
        Some(Self {
            phase,
            sequence: reader.skip(5).u64(),
            round: reader.u64(),
            began: WallTime(reader.u64()),
            ended: WallTime(reader.u64()),
            shards: reader.u64(),
            bytes: reader.u64(),
            damaged: reader.u64(),
            next: ShardKey {
                group: GroupId::new(reader.u64()),
                chunk: ChunkId::new(reader.u64()),
                index: reader.u8(),
            },
        })
    }
}
