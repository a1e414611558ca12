//! The io_uring engine, with O_DIRECT. Writes go through a ring that has a thread, reads through one that their tasks
//! submit to.
//!
//! Other calls run on a thread beside the rings, so that no ring waits for the file system. Syncs have threads of their
//! own: a long punch delays none, and the kernel would use a thread for them, too. Writes that are synced at
//! once are made by the thread that syncs.
//!
//! Writes keep their thread, because the kernel serves a ring with a single issuer faster. A machine with many more cores
//! than disks may need several rings for reads.

mod ring;

use crate::buffer::Buffer;
use crate::device::{DiskIo, IoFuture};
use crate::engine::folder::{Folder, RawFile};
use crate::engine::folder_disk::{FolderDisk, Transfers};
use crate::engine::thread_pool::ThreadPool;
use bytes::Bytes;
use futures::FutureExt;
use ring::{OperationWork, ReadRing, RingHandle, RingOperation, ring_failed_error};
use std::io;
use std::sync::Arc;
use tokio::sync::oneshot;
use types::{ByteCount, ByteOffset};

/// Syncs at once: each thread that appends to a disk has one under way, and there are few.
const SYNCS: usize = 2;

/// Starts the rings, and reads a block of this folder's disk through one of them.
pub(crate) fn start(folder: Arc<Folder>) -> io::Result<Arc<dyn DiskIo>> {
    let content = Buffer::copy_of(b"read back through the ring");
    let probe = folder.create_probe(&content)?;
    let (ring, mode) = ring::start(probe, content, folder.path().to_owned())?;
    let reads = ReadRing::start();
    let reads = reads.inspect_err(|why| tracing::debug!("reads have no ring of their own: {why}"));
    let transfers = RingTransfers {
        ring: Arc::new(ring),
        reads: reads.ok().map(Arc::new),
        syncs: ThreadPool::start(SYNCS)?,
        mode,
    };
    let calls = ThreadPool::start(1)?;
    Ok(Arc::new(FolderDisk::new(folder, calls, transfers)))
}

struct RingTransfers {
    ring: Arc<RingHandle>,
    reads: Option<Arc<ReadRing>>,
    syncs: ThreadPool,
    mode: &'static str,
}

impl Transfers for RingTransfers {
    fn read(&self, file: Arc<RawFile>, at: ByteOffset, length: ByteCount) -> IoFuture<Bytes> {
        let (ring, reads) = (Arc::clone(&self.ring), self.reads.clone());
        async move {
            let (answer, read) = oneshot::channel();
            let buffer = Buffer::recycled(length.as_usize());
            let operation = RingOperation::new(file, buffer, at, OperationWork::Read(answer));
            let returned = match &reads {
                // After a failure all calls fail, so that the disk's owner closes it.
                Some(reads) if !ring.has_failed() => reads.submit(operation),
                _ => Err(operation),
            };
            if let Err(operation) = returned {
                ring.submit(operation).await?;
            }
            read.await.map_err(|_| ring_failed_error())?
        }
        .boxed()
    }

    fn write(&self, file: Arc<RawFile>, at: ByteOffset, data: Buffer) -> IoFuture<()> {
        let ring = Arc::clone(&self.ring);
        async move {
            let (answer, written) = oneshot::channel();
            let operation = RingOperation::new(file, data, at, OperationWork::Write(answer));
            ring.submit(operation).await?;
            written.await.map_err(|_| ring_failed_error())?
        }
        .boxed()
    }

    fn sync_threads(&self) -> &ThreadPool {
        &self.syncs
    }

    fn check_writable(&self) -> io::Result<()> {
        match self.ring.has_failed() {
            true => Err(ring_failed_error()),
            false => Ok(()),
        }
    }

    fn engine(&self) -> String {
        match &self.reads {
            Some(reads) if reads.is_open() => {
                format!("io_uring ({}; tasks submit reads)", self.mode)
            }
            _ => format!("io_uring ({})", self.mode),
        }
    }
}
