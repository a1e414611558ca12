//! A disk in memory with slow syncs.

use bytes::Bytes;
use disk::sim::SimDisk;
use disk::{Buffer, DiskIo, File, FileEntry, IoFuture};
use futures::FutureExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use types::{ByteCount, ByteOffset};

/// The disk.
pub struct Slow {
    disk: SimDisk,
    syncs: Arc<Syncs>,
}

struct Syncs {
    count: AtomicU64,
    takes: Duration,
}

impl Slow {
    /// An empty disk.
    pub fn new(takes: Duration) -> Arc<Self> {
        Arc::new(Self {
            disk: SimDisk::new(1),
            syncs: Arc::new(Syncs {
                count: AtomicU64::new(0),
                takes,
            }),
        })
    }

    /// Number of file syncs so far.
    pub fn syncs(&self) -> u64 {
        self.syncs.count.load(Ordering::Relaxed)
    }

    fn wrap(&self, file: IoFuture<Arc<dyn File>>) -> IoFuture<Arc<dyn File>> {
        let syncs = Arc::clone(&self.syncs);
        async move {
            let file = file.await?;
            Ok(Arc::new(SlowFile { file, syncs }) as Arc<dyn File>)
        }
        .boxed()
    }
}

impl DiskIo for Slow {
    fn create(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.wrap(self.disk.create(name))
    }
    fn open(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.wrap(self.disk.open(name))
    }
    fn open_read_only(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.wrap(self.disk.open_read_only(name))
    }
    fn list(&self) -> IoFuture<Vec<FileEntry>> {
        self.disk.list()
    }
    fn rename(&self, from: &str, to: &str) -> IoFuture<()> {
        self.disk.rename(from, to)
    }
    fn remove(&self, name: &str) -> IoFuture<()> {
        self.disk.remove(name)
    }
    fn sync_folder(&self) -> IoFuture<()> {
        self.disk.sync_folder()
    }
    fn free_space(&self) -> IoFuture<ByteCount> {
        self.disk.free_space()
    }
    fn is_attached(&self) -> IoFuture<bool> {
        self.disk.is_attached()
    }
    fn engine(&self) -> String {
        self.disk.engine()
    }
}

struct SlowFile {
    file: Arc<dyn File>,
    syncs: Arc<Syncs>,
}

impl File for SlowFile {
    fn read(&self, at: ByteOffset, length: ByteCount) -> IoFuture<Bytes> {
        self.file.read(at, length)
    }
    fn write(&self, at: ByteOffset, data: Buffer) -> IoFuture<()> {
        self.file.write(at, data)
    }
    fn sync(&self) -> IoFuture<()> {
        self.syncs.count.fetch_add(1, Ordering::Relaxed);
        let (takes, sync) = (self.syncs.takes, self.file.sync());
        async move {
            tokio::time::sleep(takes).await;
            sync.await
        }
        .boxed()
    }
    fn set_length(&self, length: ByteCount) -> IoFuture<()> {
        self.file.set_length(length)
    }
    fn allocate(&self, length: ByteCount) -> IoFuture<()> {
        self.file.allocate(length)
    }
    fn punch_hole(&self, at: ByteOffset, length: ByteCount) -> IoFuture<()> {
        self.file.punch_hole(at, length)
    }
    fn length(&self) -> IoFuture<ByteCount> {
        self.file.length()
    }
    fn allocated(&self) -> IoFuture<ByteCount> {
        self.file.allocated()
    }

    fn link_count(&self) -> IoFuture<u64> {
        self.file.link_count()
    }
}
