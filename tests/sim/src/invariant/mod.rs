//! The invariants, one in each file. Every invariant follows a run from beginning to end and reports violations. The
//! run continues after a violation, so that all invariants can report.
//!
//! ```text
//! seen        the servers at one moment: leaders, applied entries, logs
//! entry       a committed entry, once and in order, with the rows before it, its changes and its answer
//! event       a call of a gateway or of a repair, and its answer; a durable shard; a read
//! stored      all shards on the disks at one moment, with the rows of that moment
//! end         the end of the run
//! ```
//!
//! The servers are checked every quarter of a second of simulated time, and the disks every two seconds. Events in
//! between are reported as they happen. The checks change nothing in the cluster.

mod acknowledged;
mod checked_plaintext;
mod copy_reads_whole;
mod dead_stays_dead;
mod election_safety;
mod equal_digests;
mod exact_usage;
mod exactly_once;
mod expired_on_time;
mod fenced_deletes;
mod keys_outlive_their_use;
mod locked_versions;
mod log_matching;
mod moved_last;
mod nothing_missing;
mod reclaimed_data;
mod restored_backup;
mod shards;
mod snapshot_is_replay;
mod versions;
mod whole_elsewhere;
mod written_once;

use crate::chronicle::{Chronicle, Entry};
use crate::clocks::Clocks;
use metadata::Store;
use metadata::raft::{LogPosition, LoggedEntry};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::shard::ChunkDescription;
use types::{DiskId, RequestId, ShardKey, codec};

pub(crate) use shards::kept_run;

/// An error describes a violation.
pub(crate) type Holds = Result<(), String>;

/// A rule that always holds.
pub(crate) trait Invariant: Send {
    /// The beginning of its reports.
    fn name(&self) -> &'static str;

    /// Checks the servers at one moment.
    fn seen(&mut self, _seen: &Seen<'_>) -> Holds {
        Ok(())
    }

    /// Checks a committed entry.
    fn entry(&mut self, _entry: &Entry<'_>) -> Holds {
        Ok(())
    }

    /// Checks an event.
    fn event(&mut self, _event: &Event) -> Holds {
        Ok(())
    }

    /// Checks the shards on the disks at one moment.
    fn stored(&mut self, _stored: &Stored<'_>) -> Holds {
        Ok(())
    }

    /// Checks the end of the run.
    fn end(&mut self) -> Holds {
        Ok(())
    }
}

/// All invariants, for a cluster with this reclaim delay.
pub(crate) fn all(reclaim_after: Duration, clocks: &Arc<Clocks>) -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(election_safety::ElectionSafety::default()),
        Box::new(log_matching::LogMatching::default()),
        Box::new(acknowledged::Acknowledged::default()),
        Box::new(exactly_once::ExactlyOnce::default()),
        Box::new(equal_digests::EqualDigests::default()),
        Box::new(snapshot_is_replay::SnapshotIsReplay),
        Box::new(nothing_missing::NothingMissing::default()),
        Box::new(written_once::WrittenOnce::default()),
        Box::new(dead_stays_dead::DeadStaysDead { reclaim_after }),
        Box::new(fenced_deletes::FencedDeletes::default()),
        Box::new(moved_last::MovedLast::default()),
        Box::new(whole_elsewhere::WholeElsewhere::default()),
        Box::new(restored_backup::RestoredBackup::default()),
        Box::new(keys_outlive_their_use::KeysOutliveTheirUse),
        Box::new(checked_plaintext::CheckedPlaintext),
        Box::new(locked_versions::LockedVersions {
            clocks: Arc::clone(clocks),
            bypasses: BTreeSet::new(),
        }),
        Box::new(expired_on_time::ExpiredOnTime::default()),
        Box::new(reclaimed_data::ReclaimedData),
        Box::new(copy_reads_whole::CopyReadsWhole::default()),
        Box::new(exact_usage::ExactUsage),
    ]
}

/// The servers at one moment.
pub(crate) struct Seen<'a> {
    pub(crate) servers: &'a [Server],
    /// All entries that are known to be committed, with the digests of the rows after each.
    pub(crate) committed: &'a Chronicle,
}

pub(crate) type Digest = [u8; 32];

/// A running server.
pub(crate) struct Server {
    pub(crate) id: u64,
    /// The term in which it leads, if it believes to be the leader.
    pub(crate) leads: Option<u64>,
    /// The last applied entry.
    pub(crate) applied: Option<LogPosition>,
    /// The digest of the rows that the server maintains.
    pub(crate) kept: Digest,
    /// The digest of the stored rows, which is computed only sometimes.
    pub(crate) stored: Option<Digest>,
    /// The end of the log, including uncommitted entries.
    pub(crate) log: Vec<LoggedEntry>,
}

/// The shards on the disks at one moment.
pub(crate) struct Stored<'a> {
    /// The shards of each disk that serves.
    pub(crate) disks: &'a BTreeMap<DiskId, BTreeSet<ShardKey>>,
    /// Shards that were ever damaged. They may count as missing until they are repaired.
    pub(crate) spoilt: &'a BTreeSet<(DiskId, ShardKey)>,
    /// The rows, as far as they are known.
    pub(crate) rows: &'a Rows,
    /// Cluster time of the rows.
    pub(crate) now_ms: u64,
    /// Whether deletions must be held, because nobody has released them since a restore.
    pub(crate) holds: bool,
}

pub(crate) enum Event {
    /// A gateway sends a numbered request, for the first time or again.
    Asked(RequestId),
    /// The request may bypass governance.
    Bypasses(RequestId),
    /// A request was answered with success.
    Done(RequestId),
    /// A disk has stored a shard durably. Contains a digest of the chunk's description.
    Stored {
        disk: DiskId,
        key: ShardKey,
        chunk: Digest,
    },
    /// A reader got other bytes than were written.
    ReadWrongly { content: u64, behind: usize },
    /// All walks for lifecycle rules that are due have ended.
    Walked,
    /// The copy on the disks has all entries before this index.
    Copied { next: u64 },
}

impl Event {
    pub(crate) fn stored(disk: DiskId, key: ShardKey, chunk: &ChunkDescription) -> Self {
        let chunk = *blake3::hash(&codec::encode(chunk)).as_bytes();
        Self::Stored { disk, key, chunk }
    }
}

/// The rows before an entry.
pub(crate) type Rows = Store;
