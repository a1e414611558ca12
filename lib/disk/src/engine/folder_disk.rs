//! The disk that both real engines serve. They differ in how they read, write and sync ([`Transfers`]).
//!
//! Calls for names, lengths and space are rare and may block, so threads make them.

use crate::buffer::Buffer;
use crate::device::{
    DiskIo, File, FileEntry, IoFuture, SyncedWriteError, SyncedWriteFuture, Writes,
};
use crate::engine::folder::{Folder, RawFile};
use crate::engine::thread_pool::ThreadPool;
use bytes::Bytes;
use futures::FutureExt;
use std::future::ready;
use std::io;
use std::sync::Arc;
use types::{ByteCount, ByteOffset};

/// How an engine reads, writes and syncs. The promises are those of [`File`].
pub(crate) trait Transfers: Send + Sync + 'static {
    fn read(&self, file: Arc<RawFile>, at: ByteOffset, length: ByteCount) -> IoFuture<Bytes>;

    fn write(&self, file: Arc<RawFile>, at: ByteOffset, data: Buffer) -> IoFuture<()>;

    /// The threads that sync.
    fn sync_threads(&self) -> &ThreadPool;

    /// Fails if the engine takes no more writes.
    fn check_writable(&self) -> io::Result<()>;

    /// See [`DiskIo::engine`].
    fn engine(&self) -> String;
}

/// A folder served by an engine.
pub(crate) struct FolderDisk<T> {
    folder: Arc<Folder>,
    calls: ThreadPool,
    transfers: Arc<T>,
}

impl<T: Transfers> FolderDisk<T> {
    /// `calls` makes the calls that are no transfers.
    pub(crate) fn new(folder: Arc<Folder>, calls: ThreadPool, transfers: T) -> Self {
        Self {
            folder,
            calls,
            transfers: Arc::new(transfers),
        }
    }

    fn run<R: Send + 'static>(
        &self,
        call: impl FnOnce(&Folder) -> io::Result<R> + Send + 'static,
    ) -> IoFuture<R> {
        let folder = Arc::clone(&self.folder);
        self.calls.run(move || call(&folder))
    }

    fn file(
        &self,
        name: &str,
        open: impl FnOnce(&Folder, &str) -> io::Result<RawFile> + Send + 'static,
    ) -> IoFuture<Arc<dyn File>> {
        let name = name.to_owned();
        let (calls, transfers) = (self.calls.clone(), Arc::clone(&self.transfers));
        self.run(move |folder| {
            let file = FolderFile {
                raw: Arc::new(open(folder, &name)?),
                calls,
                transfers,
            };
            Ok(Arc::new(file) as Arc<dyn File>)
        })
    }
}

impl<T: Transfers> DiskIo for FolderDisk<T> {
    fn create(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.file(name, |folder, name| folder.open_file(name, true))
    }

    fn open(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.file(name, |folder, name| folder.open_file(name, false))
    }

    fn open_read_only(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.file(name, Folder::open_file_read_only)
    }

    fn list(&self) -> IoFuture<Vec<FileEntry>> {
        self.run(Folder::list)
    }

    fn rename(&self, from: &str, to: &str) -> IoFuture<()> {
        let (from, to) = (from.to_owned(), to.to_owned());
        self.run(move |folder| folder.rename(&from, &to))
    }

    fn remove(&self, name: &str) -> IoFuture<()> {
        let name = name.to_owned();
        self.run(move |folder| folder.remove(&name))
    }

    fn sync_folder(&self) -> IoFuture<()> {
        self.run(Folder::sync)
    }

    fn free_space(&self) -> IoFuture<ByteCount> {
        ready(self.folder.free_space()).boxed()
    }

    fn is_attached(&self) -> IoFuture<bool> {
        self.run(Folder::is_attached)
    }

    fn engine(&self) -> String {
        self.transfers.engine()
    }
}

struct FolderFile<T> {
    raw: Arc<RawFile>,
    calls: ThreadPool,
    transfers: Arc<T>,
}

impl<T> FolderFile<T> {
    fn run<R: Send + 'static>(
        &self,
        call: impl FnOnce(&RawFile) -> io::Result<R> + Send + 'static,
    ) -> IoFuture<R> {
        let raw = Arc::clone(&self.raw);
        self.calls.run(move || call(&raw))
    }
}

impl<T: Transfers> File for FolderFile<T> {
    fn read(&self, at: ByteOffset, length: ByteCount) -> IoFuture<Bytes> {
        self.transfers.read(Arc::clone(&self.raw), at, length)
    }

    fn write(&self, at: ByteOffset, data: Buffer) -> IoFuture<()> {
        self.transfers.write(Arc::clone(&self.raw), at, data)
    }

    fn sync(&self) -> IoFuture<()> {
        let raw = Arc::clone(&self.raw);
        self.transfers.sync_threads().run(move || raw.sync())
    }

    fn write_and_sync(self: Arc<Self>, writes: Writes) -> SyncedWriteFuture {
        async move {
            let writable = self.transfers.check_writable();
            writable.map_err(SyncedWriteError::Write)?;
            let raw = Arc::clone(&self.raw);
            let threads = self.transfers.sync_threads();
            let done = threads.run(move || Ok(raw.write_and_sync(&writes)));
            // Without an answer, the sync may have been made and failed.
            done.await.map_err(SyncedWriteError::Sync)?
        }
        .boxed()
    }

    fn set_length(&self, length: ByteCount) -> IoFuture<()> {
        self.run(move |raw| raw.set_length(length))
    }

    fn allocate(&self, length: ByteCount) -> IoFuture<()> {
        self.run(move |raw| raw.allocate(length))
    }

    fn punch_hole(&self, at: ByteOffset, length: ByteCount) -> IoFuture<()> {
        self.run(move |raw| raw.punch_hole(at, length))
    }

    fn length(&self) -> IoFuture<ByteCount> {
        ready(self.raw.length()).boxed()
    }

    fn allocated(&self) -> IoFuture<ByteCount> {
        ready(self.raw.allocated()).boxed()
    }

    fn link_count(&self) -> IoFuture<u64> {
        ready(self.raw.link_count()).boxed()
    }
}
