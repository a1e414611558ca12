//! A write-ahead log of votes, entries, truncations and purges on a disk.
//!
//! ```text
//! openraft --append, save_vote, truncate, purge--> [`LogStore`] --bounded queue--> writer
//!               |                                                                    |
//!               v                                           one frame, write, sync, complete
//!         memory: readable at once                                                   |
//!         callback, durable index <--------------------------------------------------+
//! ```
//!
//! Invariants:
//! - Nothing is answered before its frame is durable.
//! - One writer keeps the order of votes, entries and truncations. It syncs each frame, so only the last frame of the
//!   last file can be torn.
//! - The log never has a gap, neither in memory nor in the files.
//! - Entries are purged only if this server's own verified snapshot file covers them.
//!
//! The files (`log-00000001`, …) are preallocated, and hold sealed frames of records (`record.rs`). A file is removed
//! as a whole once all of its entries are purged. `reserved-space` holds the space of one more file (`reserve.rs`). After
//! a failed write or sync the log answers only with errors, since the content of the disk is unknown until the log is
//! opened again.

mod memory;
mod openraft_log;
mod reader;
mod record;
mod recover;
mod reserve;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use openraft_log::LogStore;
pub(crate) use reader::LogReader;
#[cfg(debug_assertions)]
pub use reader::{LoggedEntry, LoggedPayload};

use crate::storage::frame_file::{FrameError, FrameFile, FrameSealer};
use crate::type_config::{LogPosition, StoredVote};
use disk::WriteTimer;
use disk::{BLOCK, DiskIo};
use memory::{InMemoryLog, LogGapError};
use parking_lot::{Mutex, MutexGuard};
use record::Checkpoint;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use types::ByteCount;
use writer::LogEnd;

/// Sizes of the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogConfig {
    /// Size of one file.
    pub(crate) segment: ByteCount,
    /// Size of the payloads kept in memory.
    pub(crate) cache: ByteCount,
}

/// Why the log cannot be opened. Only `Disk` may pass by itself. After damage this server knows neither its votes nor
/// the entries that it has acknowledged. It could vote twice in a term, or count as the holder of an entry that nobody
/// else has. So it begins a new log only after a snapshot from a leader (`rebuild.rs`).
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LogOpenError {
    /// The disk failed.
    #[error("the log's disk failed")]
    Disk(#[from] io::Error),
    /// The disk cannot read a part of a file: a bad sector, or a cable that fails for a moment.
    #[error("log file {file} cannot be read at byte {at}: {MUST_NOT_VOTE}")]
    Unreadable {
        /// Its name.
        file: String,
        /// Where, or somewhere before.
        at: u64,
        /// What the disk said.
        #[source]
        source: io::Error,
    },
    /// A file is damaged before its end.
    #[error("log file {file} is damaged at byte {at}, and not only at its tail: {MUST_NOT_VOTE}")]
    Damaged {
        /// Its name.
        file: String,
        /// Where.
        at: u64,
    },
    /// A file's header is damaged, or the file belongs under another name.
    #[error(
        "log file {file} has a damaged header, or is not the file of that name: {MUST_NOT_VOTE}"
    )]
    Header {
        /// Its name.
        file: String,
    },
    /// A later build has written the file.
    #[error("log file {file} has format version {version}, which this build does not know")]
    Version {
        /// Its name.
        file: String,
        version: u32,
    },
    /// The storage key in this server's key file is not the log's key.
    #[error(
        "log file {file} does not open under the storage key in this server's secrets file `slot`"
    )]
    DoesNotOpen {
        /// Its name.
        file: String,
    },
    /// A file between others is missing.
    #[error("log file {file} is missing: {MUST_NOT_VOTE}")]
    Missing {
        /// Its name.
        file: String,
    },
    /// The log is an older copy.
    #[error("the log is an older copy of this server's: {MUST_NOT_VOTE}")]
    Reverted,
    /// Entries are missing that were not purged.
    #[error("entry {index} of the log is missing: {MUST_NOT_VOTE}")]
    Hole {
        /// The first missing entry.
        index: u64,
    },
}

/// What the operator can do about lost votes or entries.
const MUST_NOT_VOTE: &str = "votes or entries that this server acknowledged may be lost with it, so it must not vote \
     until a leader has sent it everything; see that the others run, or take this server out (metadata remove), and \
     join a new one";

impl LogOpenError {
    /// Whether the log is damaged, so that it can never be opened again.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::Unreadable { .. }
            | Self::Damaged { .. }
            | Self::Header { .. }
            | Self::Missing { .. }
            | Self::Reverted
            | Self::Hole { .. } => true,
            Self::Disk(_) | Self::Version { .. } | Self::DoesNotOpen { .. } => false,
        }
    }
}

/// How far the log is durable.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogProgress {
    /// The last durable entry.
    pub(crate) durable: Option<u64>,
    /// Why nothing more will become durable.
    pub(crate) failed: Option<Arc<str>>,
    /// Where the next frame goes.
    end: (u32, u64),
}

/// The last entry in this server's own snapshot file. It is set once that file is durable and was read back.
#[derive(Debug, Default)]
pub(crate) struct VerifiedSnapshot(Mutex<Option<u64>>);

impl VerifiedSnapshot {
    /// A snapshot up to `index` is durable and was read back.
    pub(crate) fn raise(&self, index: u64) {
        let mut held = self.0.lock();
        *held = (*held).max(Some(index));
    }

    /// Whether entries up to `index` may be purged.
    pub(crate) fn covers(&self, index: u64) -> bool {
        *self.0.lock() >= Some(index)
    }
}

/// The state that the log's owner, its readers and its writer share.
struct SharedLog {
    memory: Mutex<InMemoryLog>,
    files: Mutex<BTreeMap<u32, Arc<FrameFile>>>,
    progress: watch::Sender<LogProgress>,
    verified: Arc<VerifiedSnapshot>,
    /// Files up to this number take no more frames.
    closed: AtomicU32,
    timer: Arc<WriteTimer>,
    config: LogConfig,
}

impl SharedLog {
    fn memory(&self) -> MutexGuard<'_, InMemoryLog> {
        self.memory.lock()
    }

    fn files(&self) -> MutexGuard<'_, BTreeMap<u32, Arc<FrameFile>>> {
        self.files.lock()
    }

    fn failure(&self) -> io::Error {
        match &self.progress.borrow().failed {
            Some(why) => io::Error::other(format!("the log failed before: {why}")),
            None => io::Error::other("the log is closed"),
        }
    }
}

/// A view of the log from outside Raft.
#[derive(Clone)]
pub(crate) struct LogView {
    shared: Arc<SharedLog>,
}

impl LogView {
    /// Reports how much of the log is durable.
    pub(crate) fn progress(&self) -> watch::Receiver<LogProgress> {
        self.shared.progress.subscribe()
    }

    pub(crate) fn timer(&self) -> Arc<WriteTimer> {
        Arc::clone(&self.shared.timer)
    }

    /// The last entry purged.
    pub(crate) fn purged(&self) -> Option<LogPosition> {
        self.shared.memory().purged()
    }

    /// The last entry. If there is none, the last purged one.
    pub(crate) fn last(&self) -> Option<LogPosition> {
        self.shared.memory().last()
    }

    /// The position of the entry at an index, unless it was purged or does not exist yet.
    pub(crate) fn position_of(&self, index: u64) -> Option<LogPosition> {
        self.shared.memory().position_of(index)
    }

    /// The entries of a range that exist.
    pub(crate) async fn stored(
        &self,
        range: std::ops::Range<u64>,
    ) -> io::Result<Vec<crate::type_config::StoredEntry>> {
        let entries = LogReader::new(Arc::clone(&self.shared)).read(range).await?;
        Ok(entries.iter().map(Into::into).collect())
    }

    /// The entries from an index on, or from the first existing one.
    #[cfg(debug_assertions)]
    pub(crate) async fn entries(&self, from: u64) -> io::Result<Vec<LoggedEntry>> {
        let reader = LogReader::new(Arc::clone(&self.shared));
        reader.logged(from).await
    }

    /// The number of the oldest file.
    pub(crate) fn first_file(&self) -> u32 {
        self.shared.files().keys().next().copied().unwrap_or(0)
    }

    /// Has the next frame begin a new file, so that a purge can remove the newest one. Returns its number.
    pub(crate) fn close_file(&self) -> u32 {
        let newest = self.shared.files().keys().next_back().copied().unwrap_or(0);
        self.shared.closed.fetch_max(newest, Ordering::SeqCst);
        newest
    }

    /// Whether nothing was ever written.
    pub(crate) fn is_pristine(&self) -> bool {
        let memory = self.shared.memory();
        memory.last().is_none() && memory.vote.is_none()
    }

    /// Bytes of the log after an index, or from the oldest entry on.
    pub(crate) fn bytes_behind(&self, index: Option<u64>) -> ByteCount {
        let (segment, at) = self.shared.progress.borrow().end;
        let Some(from) = self.shared.memory().location_behind(index) else {
            return ByteCount::ZERO;
        };
        let files = u64::from(segment.saturating_sub(from.segment));
        let bytes = files * self.shared.config.segment.get() + at;
        ByteCount::new(bytes.saturating_sub(u64::from(from.block) * BLOCK as u64))
    }
}

/// The writer's task, to wait for once Raft has dropped the log.
pub(crate) struct LogTask {
    join: JoinHandle<()>,
    close: oneshot::Sender<()>,
}

impl LogTask {
    /// Waits until everything in the queue is durable, the log is closed, and the writer has ended.
    pub(crate) async fn ended(self) {
        // A writer that has failed does not listen any more.
        let _gone = self.close.send(());
        // If the writer has panicked, every missing answer has shown it.
        drop(self.join.await);
    }
}

/// Opens the log on a disk, or creates one.
///
/// # Errors
/// When the disk fails, or the log is damaged before its end.
pub(crate) async fn open(
    disk: Arc<dyn DiskIo>,
    config: LogConfig,
    sealing: FrameSealer,
    verified: Arc<VerifiedSnapshot>,
) -> Result<(LogStore, LogView, LogTask), LogOpenError> {
    let recovered = recover::recover(disk.as_ref(), &config, &sealing).await?;
    let progress = LogProgress {
        durable: recovered.memory.last().map(|at| at.index),
        failed: None,
        end: recovered.end.position(),
    };
    let shared = Arc::new(SharedLog {
        memory: Mutex::new(recovered.memory),
        files: Mutex::new(recovered.files),
        progress: watch::Sender::new(progress),
        verified,
        closed: AtomicU32::new(0),
        timer: Arc::default(),
        config,
    });
    let (close, asked) = oneshot::channel();
    let (queue, join) = writer::start(
        disk,
        sealing,
        Arc::clone(&shared),
        (recovered.end, recovered.state),
        asked,
    );
    let view = LogView {
        shared: Arc::clone(&shared),
    };
    Ok((LogStore::new(shared, queue), view, LogTask { join, close }))
}

/// Creates a new log in place of a damaged one. It begins after the last entry of a snapshot, and with a vote. The old
/// files no longer count, and are removed when the log is opened.
///
/// # Errors
/// When the disk fails.
pub(crate) async fn restart_log(
    disk: &dyn DiskIo,
    config: &LogConfig,
    sealing: &FrameSealer,
    at: Option<LogPosition>,
    vote: StoredVote,
) -> Result<(), LogOpenError> {
    let newest = recover::numbers(disk).await?.last().copied();
    let number = newest.map_or(1, |newest| newest + 1);
    let checkpoint = Checkpoint {
        frames_before: 0,
        vote: Some(vote),
        committed: at,
        purged: at,
        last: at,
    };
    LogEnd::create(disk, config, sealing, number, checkpoint).await?;
    Ok(())
}

/// Whether a disk holds any log file.
pub(crate) async fn exists(disk: &dyn DiskIo) -> io::Result<bool> {
    let names = disk.list().await?;
    Ok(names.iter().any(|entry| file_number(&entry.name).is_some()))
}

fn file_name(number: u32) -> String {
    format!("log-{number:08x}")
}

fn file_number(name: &str) -> Option<u32> {
    let digits = name.strip_prefix("log-")?;
    let number = u32::from_str_radix(digits, 16).ok()?;
    (file_name(number) == name).then_some(number)
}

/// Adds the file's name and the position to an error.
fn in_file(file: &str, at: u64, error: FrameError) -> LogOpenError {
    let file = file.to_owned();
    match error {
        FrameError::Io(source) if disk::is_unreadable(&source) => {
            LogOpenError::Unreadable { file, at, source }
        }
        FrameError::Io(source) => LogOpenError::Disk(source),
        FrameError::Header => LogOpenError::Header { file },
        FrameError::Version(version) => LogOpenError::Version { file, version },
        FrameError::Damaged { .. } => LogOpenError::Damaged { file, at },
        FrameError::DoesNotOpen { .. } => LogOpenError::DoesNotOpen { file },
    }
}

impl From<LogGapError> for io::Error {
    fn from(hole: LogGapError) -> Self {
        Self::other(hole)
    }
}
