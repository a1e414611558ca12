//! Rows of the erasure that is under way, and the outcomes of all.

use super::{HashedObject, ReadKey, TableKey};
use messages::metadata::ErasureObstacle;
use messages::records::RemainingVersion;
use serde::{Deserialize, Serialize};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListRow {
    pub summary: messages::takedown::ListSummary,
    /// Cluster time at which it goes, unless a destruction has it.
    pub expires_ms: u64,
}

/// What an object version in the queue waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueStage {
    /// Its copies are added to the queue.
    Follow,
    /// The leader searches for its key.
    Name,
    /// It is erased, or read and rewritten.
    Erase,
    /// It is verified and counted.
    Done,
}

pub type QueueKey = (QueueStage, HashedObject, VersionId);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedRow {
    /// The number of the destruction, and the record's place there.
    pub at: (u64, u32),
    pub key: Option<ObjectKey>,
    /// The erasure waits while it is locked. Not so for a copy, nor in a list, where that would hold up all later records.
    pub is_named: bool,
    /// It was written in this erasure, without the member.
    pub is_rewritten: bool,
    /// The last of its copies that is in the queue.
    pub followed: Option<VersionId>,
    pub end: Option<QueueEnd>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueEnd {
    Erased,
    /// Something else has deleted or replaced it.
    Gone,
    /// It does not have the record.
    Clean,
    Remains(ErasureObstacle),
}

/// What became of a record. It has no name, so it stays unsealed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutcomeRow {
    /// Object versions, like the next one.
    pub erased: u64,
    pub remaining: u64,
    pub first_remaining: Vec<RemainingVersion>,
    /// The buckets that had it, sorted.
    pub buckets: Vec<BucketId>,
    pub is_final: bool,
    /// How many marks it has left.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub marks: u64,
}

impl QueueStage {
    pub const ALL: [Self; 4] = [Self::Follow, Self::Name, Self::Erase, Self::Done];
}

impl TableKey for QueueStage {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }
}

impl ReadKey for QueueStage {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let number = *bytes.split_off_first()?;
        Self::ALL.get(usize::from(number)).copied()
    }
}
