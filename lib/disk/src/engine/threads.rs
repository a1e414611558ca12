//! The engine where the kernel forbids io_uring: threads make every call.

use crate::buffer::Buffer;
use crate::device::{DiskIo, IoFuture};
use crate::engine::folder::{Folder, RawFile};
use crate::engine::folder_disk::{FolderDisk, Transfers};
use crate::engine::thread_pool::ThreadPool;
use bytes::Bytes;
use std::io;
use std::sync::Arc;
use types::{ByteCount, ByteOffset};

/// Enough to keep a flash disk busy with reads of 64 KiB. A spinning disk orders them itself.
const THREADS: usize = 8;

/// Serves a folder by threads. `reason` says why, see [`DiskIo::engine`].
pub(crate) fn start(folder: Arc<Folder>, reason: String) -> io::Result<Arc<dyn DiskIo>> {
    let pool = ThreadPool::start(THREADS)?;
    let transfers = ThreadTransfers {
        pool: pool.clone(),
        reason,
    };
    Ok(Arc::new(FolderDisk::new(folder, pool, transfers)))
}

struct ThreadTransfers {
    pool: ThreadPool,
    reason: String,
}

impl Transfers for ThreadTransfers {
    fn read(&self, file: Arc<RawFile>, at: ByteOffset, length: ByteCount) -> IoFuture<Bytes> {
        self.pool.run(move || file.read(at, length))
    }

    fn write(&self, file: Arc<RawFile>, at: ByteOffset, data: Buffer) -> IoFuture<()> {
        self.pool.run(move || file.write(at, &data))
    }

    fn sync_threads(&self) -> &ThreadPool {
        &self.pool
    }

    fn check_writable(&self) -> io::Result<()> {
        Ok(())
    }

    fn engine(&self) -> String {
        format!("threads ({})", self.reason)
    }
}
