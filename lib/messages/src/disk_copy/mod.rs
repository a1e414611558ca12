//! What metadata servers keep on the data disks, which is a copy of the metadata and their audit trails: the names of the
//! files, and the calls that store them. No I/O.
//!
//! ```text
//! POST /copy/DISK     body: a CopyCall     answer: a Result of CopyAnswer and CopyError, always with status 200
//! ```
//!
//! Only metadata servers may call. To a storage server the files are opaque, and it goes by their names alone.

mod trail_part;

pub use trail_part::TrailPartName;

use super::metadata::WallTime;
use super::recovery::RecoveryKeyId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use types::id::DiskId;
use types::sha256::LengthPrefixedHasher;

/// The longest content of a file.
pub const MAX_FILE_BYTES: usize = 12 << 20;
/// The longest call or answer: a file, or a page of names.
pub const MAX_MESSAGE_BYTES: usize = 16 << 20;
/// The copy is current while it lacks nothing that was acknowledged this long ago.
pub const CURRENT_WITHIN_MS: u64 = 10_000;

const PATH: &str = "/copy/";
const PREFIX: &str = "copy";

/// The most names in one answer.
pub fn max_listed() -> usize {
    lowered_for_tests(100_000)
}

/// The most files of trails whose parts one answer names.
pub fn max_trail_files() -> usize {
    lowered_for_tests(20_000)
}

/// The most names that a disk removes within the time of a call.
pub fn max_removed() -> usize {
    lowered_for_tests(5000)
}

/// The most bytes of a catalogue in one file, before it is sealed.
pub fn max_catalogue_bytes() -> usize {
    lowered_for_tests(MAX_FILE_BYTES - 4096)
}

/// So that a small cluster passes the limit.
fn lowered_for_tests(limit: usize) -> usize {
    let divisor = cfg!(debug_assertions).then(|| std::env::var("STRONGROOM_TEST_LIMITS_DIVISOR"));
    limit.div_ceil(divisor.and_then(|it| it.ok()?.parse().ok()).unwrap_or(1))
}

/// The path of the calls to a disk.
pub fn path(disk: DiskId) -> String {
    format!("{PATH}{}", disk.get())
}

/// The disk of such a path.
pub fn parse_path(text: &str) -> Option<DiskId> {
    let disk = DiskId::new(text.strip_prefix(PATH)?.parse().ok()?);
    (path(disk) == text).then_some(disk)
}

/// The name of a file that a disk keeps for the metadata servers, and the calls for that file.
pub trait KeptName: fmt::Display + Sync {
    /// SHA-256 of the content.
    fn digest(&self) -> &[u8; 32];
    fn write(&self, content: Bytes) -> CopyCall;
    fn read(&self) -> CopyCall;
    fn verify(&self) -> CopyCall;

    /// Whether this is the file's content.
    fn names(&self, content: &[u8]) -> bool {
        *self.digest() == digest(content)
    }
}

/// One leadership of a metadata server. A later one has a higher epoch, also across restores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CopyEpoch {
    /// How many restores led to its state.
    pub incarnation: u8,
    /// A committed log entry that this leader has proposed.
    pub entry: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyFileKind {
    /// Signed, on every disk: the sealed keys, and which disks get the tips.
    Anchor,
    /// The latest log entries, and the names of everything before them.
    Tip,
    /// A part of a snapshot, or the list of its parts.
    Block,
}

impl CopyFileKind {
    const ALL: [Self; 3] = [Self::Anchor, Self::Tip, Self::Block];

    fn word(self) -> &'static str {
        match self {
            Self::Anchor => "anchor",
            Self::Tip => "tip",
            Self::Block => "block",
        }
    }
}

/// The name of a file. It fixes the content, and sorts by age.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct CopyFileName {
    pub epoch: CopyEpoch,
    /// Counts the files of an epoch.
    pub serial: u64,
    pub kind: CopyFileKind,
    /// SHA-256 of the content.
    pub digest: [u8; 32],
}

impl CopyFileName {
    /// The name of a file with this content.
    pub fn of(epoch: CopyEpoch, serial: u64, kind: CopyFileKind, content: &[u8]) -> Self {
        Self {
            epoch,
            serial,
            kind,
            digest: digest(content),
        }
    }
}

impl KeptName for CopyFileName {
    fn digest(&self) -> &[u8; 32] {
        &self.digest
    }

    fn write(&self, content: Bytes) -> CopyCall {
        CopyCall::Write(*self, content)
    }

    fn read(&self) -> CopyCall {
        CopyCall::Read(*self)
    }

    fn verify(&self) -> CopyCall {
        CopyCall::Verify(*self)
    }
}

fn digest(content: &[u8]) -> [u8; 32] {
    let mut hash = LengthPrefixedHasher::default();
    hash.field(content);
    hash.finish()
}

impl fmt::Display for CopyFileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CopyEpoch { incarnation, entry } = self.epoch;
        let (serial, kind, digest) = (self.serial, self.kind.word(), hex::encode(self.digest));
        write!(f, "{PREFIX}-{incarnation}-{entry}-{serial}-{kind}-{digest}")
    }
}

impl fmt::Debug for CopyFileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is not the name of a file of the metadata's copy")]
pub struct CopyFileNameError;

/// Each name has one spelling.
impl FromStr for CopyFileName {
    type Err = CopyFileNameError;

    fn from_str(text: &str) -> Result<Self, CopyFileNameError> {
        let parse = || {
            let words: Vec<&str> = text.splitn(6, '-').collect();
            let [PREFIX, incarnation, entry, serial, kind, digest] = words[..] else {
                return None;
            };
            Some(Self {
                epoch: CopyEpoch {
                    incarnation: incarnation.parse().ok()?,
                    entry: entry.parse().ok()?,
                },
                serial: serial.parse().ok()?,
                kind: CopyFileKind::ALL.into_iter().find(|it| it.word() == kind)?,
                digest: hex::decode(digest).ok()?.try_into().ok()?,
            })
        };
        let name = parse().filter(|name| name.to_string() == text);
        name.ok_or(CopyFileNameError)
    }
}

impl TryFrom<String> for CopyFileName {
    type Error = CopyFileNameError;

    fn try_from(text: String) -> Result<Self, CopyFileNameError> {
        text.parse()
    }
}

impl From<CopyFileName> for String {
    fn from(name: CopyFileName) -> Self {
        name.to_string()
    }
}

/// What a metadata server asks of one disk. Each call is safe to repeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyCall {
    /// Answered with [`CopyAnswer::Files`], or with [`CopyAnswer::FirstFiles`] if they are too many.
    List,
    /// The same for the files after this one.
    ListAfter(CopyFileName),
    /// Answered once the file is durable.
    Write(CopyFileName, Bytes),
    /// Answered with [`CopyAnswer::Content`]. A damaged file is removed.
    Read(CopyFileName),
    /// The same without sending the content.
    Verify(CopyFileName),
    /// Reads a shard of an object, and says whether it is whole. Before an object is given up.
    VerifyShard(types::ShardKey),
    /// Refused if the disk has a file of a later epoch: that leader may need these files.
    Remove(CopyEpoch, Vec<CopyFileName>),
    /// Answered with [`CopyAnswer::TrailParts`], for the first `most` files that begin with `prefix` and follow `after`.
    ListTrails {
        prefix: String,
        after: String,
        most: usize,
    },
    /// As [`Self::Write`].
    WriteTrail(TrailPartName, Bytes),
    /// As [`Self::Read`], or so many bytes from an offset, which the caller has to check.
    ReadTrail(TrailPartName, Option<(u32, u32)>),
    /// As [`Self::Verify`].
    VerifyTrail(TrailPartName),
    RemoveTrails(Vec<TrailPartName>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyAnswer {
    Done,
    Files(Vec<CopyFileName>),
    /// In order. An earlier leader cannot decode it, and so never takes it for all files.
    FirstFiles(Vec<CopyFileName>),
    Content(Bytes),
    /// In order, and whether further files follow.
    TrailParts(Vec<TrailPartName>, bool),
}

/// Why a disk did not do what it was asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CopyError {
    /// Use another disk.
    #[error("it does not serve: {0}")]
    Unavailable(String),
    /// Use another disk.
    #[error("it is full")]
    Full,
    /// Use another disk's file, and write this one again.
    #[error("the file is missing or damaged")]
    Missing,
    /// The caller no longer leads.
    #[error("a later leader has written to it")]
    Superseded,
    /// The rest of it may still be read.
    #[error("a part of the shard is damaged")]
    DamagedShard,
}

/// How far the copy is, as the leader knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskCopyStatus {
    /// The setting `metadata_on_disks` is off.
    Off,
    /// It begins once operators confirm a recovery key.
    NoRecoveryKey,
    On(DiskCopyProgress),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCopyProgress {
    /// It has everything that was acknowledged until then. `None`: this leader knows of no whole copy yet.
    pub complete_at: Option<WallTime>,
    /// How long ago that was, or since when this leader has worked on a copy.
    pub behind_ms: u64,
    /// The recovery key that opens it.
    pub recovery_key: Option<RecoveryKeyId>,
    /// On how many disks each of its files should be.
    pub replicas: u32,
    /// How many files are on fewer disks.
    pub files_lacking_replicas: u64,
    /// What it waits for, or why the last attempt failed.
    pub obstacle: Option<String>,
}

impl DiskCopyProgress {
    pub fn is_current(&self) -> bool {
        self.complete_at.is_some() && self.behind_ms <= CURRENT_WITHIN_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A name is read back, and nothing else that lies on a disk is taken for one.
    #[test]
    fn names_have_one_spelling() {
        let epoch = CopyEpoch {
            incarnation: 1,
            entry: 20,
        };
        let name = CopyFileName::of(epoch, 3, CopyFileKind::Tip, b"abc");
        let text = name.to_string();
        assert!(text.starts_with("copy-1-20-3-tip-"), "{text}");
        assert_eq!(text.parse(), Ok(name));
        assert!(name.names(b"abc") && !name.names(b"abd"));
        for other in [
            text.replace("-20-", "-020-"),
            text.replace("-3-", "-+3-"),
            text.replace("tip", "../x"),
            format!("{text}.new"),
            text.to_uppercase(),
            "stamp".to_owned(),
        ] {
            assert_eq!(other.parse::<CopyFileName>(), Err(CopyFileNameError));
        }
        assert_eq!(parse_path(&path(DiskId::new(7))), Some(DiskId::new(7)));
        assert_eq!(parse_path("/copy/07"), None);
    }
}
