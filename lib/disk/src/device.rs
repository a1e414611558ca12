//! The I/O trait: a flat folder of files on one disk.
//!
//! What always holds, whichever engine:
//! - An operation that was started runs to its end. Dropping its future abandons the result, never the buffer or the
//!   file.
//! - Reads and writes are whole: the engine completes short transfers.
//! - Only `sync`, also as a part of `write_and_sync`, makes the earlier writes to a file durable. Only `sync_folder`
//!   makes created, renamed and removed names durable.
//! - After a failed `sync`, nothing is known about the file's unsynced bytes: stop using the disk.
//!
//! Offsets and lengths are multiples of [`BLOCK`](crate::BLOCK).

use crate::buffer::Buffer;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use types::{ByteCount, ByteOffset};

/// An operation under way.
pub type IoFuture<T> = BoxFuture<'static, io::Result<T>>;

/// Buffers, each with its place in a file.
pub type Writes = Vec<(ByteOffset, Buffer)>;

/// Writes and their sync, under way. The result is how long the sync took.
pub type SyncedWriteFuture = BoxFuture<'static, Result<Duration, SyncedWriteError>>;

/// Which step of [`File::write_and_sync`] failed.
#[derive(Debug)]
pub enum SyncedWriteError {
    /// A write, and no sync was made. If several fail, an error other than a full disk comes first.
    Write(io::Error),
    Sync(io::Error),
}

impl From<SyncedWriteError> for io::Error {
    fn from(error: SyncedWriteError) -> Self {
        match error {
            SyncedWriteError::Write(error) | SyncedWriteError::Sync(error) => error,
        }
    }
}

/// Whether there is no room, on the file system or within a quota.
pub fn is_full(error: &io::Error) -> bool {
    use io::ErrorKind::{QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded)
}

/// Whether a read failed because of that place on the disk (EIO). It may succeed later, and other places may be intact.
pub fn is_unreadable(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EIO)
}

/// Whether the file system is read-only: mounted so, or since an error.
pub fn is_read_only(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ReadOnlyFilesystem
}

/// A name in the folder and the length of its file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileEntry {
    /// The name, without a path.
    pub name: String,
    pub length: ByteCount,
}

/// A flat folder of files on one disk.
pub trait DiskIo: Send + Sync + 'static {
    /// Creates a file. `AlreadyExists` when the name is taken.
    fn create(&self, name: &str) -> IoFuture<Arc<dyn File>>;

    /// Opens a file for reading and writing. `NotFound` when there is none.
    fn open(&self, name: &str) -> IoFuture<Arc<dyn File>>;

    /// Opens a file for reading only, which also works on a read-only file system. `NotFound` when there is none.
    fn open_read_only(&self, name: &str) -> IoFuture<Arc<dyn File>>;

    /// The files, in order of name.
    fn list(&self) -> IoFuture<Vec<FileEntry>>;

    /// Renames a file. Replaces the file `to` if there is one.
    fn rename(&self, from: &str, to: &str) -> IoFuture<()>;

    /// Removes a file.
    fn remove(&self, name: &str) -> IoFuture<()>;

    /// Makes all names durable: created, renamed and removed ones.
    fn sync_folder(&self) -> IoFuture<()>;

    /// Bytes that may still be written to the file system. An error if it is read-only ([`is_read_only`]).
    fn free_space(&self) -> IoFuture<ByteCount>;

    /// Whether the path by which the folder was opened still leads to it. A folder that was removed, or covered by a
    /// mount, still works for a process that has it open.
    fn is_attached(&self) -> IoFuture<bool>;

    /// Which engine this is and why, for logs, status and metrics: `threads (as configured)`.
    fn engine(&self) -> String;
}

/// One open file.
pub trait File: Send + Sync + 'static {
    /// Reads `length` bytes. `UnexpectedEof` when the file ends before that.
    fn read(&self, at: ByteOffset, length: ByteCount) -> IoFuture<Bytes>;

    /// Writes a whole buffer, and extends the file if necessary.
    fn write(&self, at: ByteOffset, data: Buffer) -> IoFuture<()>;

    /// Makes all writes durable that completed before this call, and the file's length.
    fn sync(&self) -> IoFuture<()>;

    /// Writes buffers, and then syncs. For a few small buffers that costs less than separate calls: the real engines
    /// wake one thread for all of it, and give adjacent buffers to the disk as one write.
    fn write_and_sync(self: Arc<Self>, writes: Writes) -> SyncedWriteFuture {
        async move {
            let writes = writes.into_iter().map(|(at, data)| self.write(at, data));
            let errors = join_all(writes).await.into_iter().filter_map(Result::err);
            if let Some(error) = errors.min_by_key(is_full) {
                return Err(SyncedWriteError::Write(error));
            }
            let began = Instant::now();
            self.sync().await.map_err(SyncedWriteError::Sync)?;
            Ok(began.elapsed())
        }
        .boxed()
    }

    /// Sets the length; new bytes read as zeros.
    fn set_length(&self, length: ByteCount) -> IoFuture<()>;

    /// Reserves space, so that later writes inside it do not fail on a full disk. Extends the file with zeros.
    fn allocate(&self, length: ByteCount) -> IoFuture<()>;

    /// Frees the space of a range, which then reads as zeros.
    fn punch_hole(&self, at: ByteOffset, length: ByteCount) -> IoFuture<()>;

    fn length(&self) -> IoFuture<ByteCount>;

    /// Bytes that the file takes on the disk. Holes take none; the file system may count its own metadata.
    fn allocated(&self) -> IoFuture<ByteCount>;

    /// How many names the file has. 0 if somebody removed it while it was open: later writes are lost then, so none may
    /// be acknowledged.
    fn link_count(&self) -> IoFuture<u64>;
}
