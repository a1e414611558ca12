//! Sealed blocks on a local disk.
//!
//! The cache is one file without a name, so the kernel frees it when the process ends in any way. It has nothing but
//! blocks, each sealed with AES-256-GCM for its place in its file. The keys and the index are only in memory.
//!
//! No failure of the cache fails a read. A block that does not open, or that the disk does not return in time, is
//! fetched from the cluster again.

mod segments;

use crate::ids::{BlockId, File};
use crate::notices::notice;
use anyhow::{Context, Result};
use bytes::Bytes;
use host::size::size;
use parking_lot::Mutex;
use seal::provider::{self, NONCE_BYTES, Opener, Sealer, TAG_BYTES};
use segments::Segments;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;
use types::background::run_essential;
use types::size::MIB;

/// Blocks that wait to be written: at most 64 MiB. While the queue is full, downloads wait.
const QUEUED_BLOCKS: usize = 1024;
/// A disk that takes longer for a read, or to take a block, is left alone for a while.
const DISK_TIMEOUT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_secs(30);
/// So is one that writes fewer pages in this time: about 20 MB a second. It would slow all downloads to its own speed.
const SLOWEST_WRITES: (usize, Duration) = (50_000, Duration::from_secs(10));
const PAGE_BYTES: usize = 4096;
/// A read that hangs keeps its thread, and dropping the kernel's pages needs threads of the same pool.
const MAX_READERS: usize = 32;
const SLOW: &str = "the cache's disk is too slow; nothing is added to the cache for a while";

pub(crate) struct Cache {
    disk: Arc<Disk>,
    queue: mpsc::Sender<(BlockId, Bytes)>,
    readers: Arc<Semaphore>,
}

struct Disk {
    file: fs::File,
    segments: Mutex<Segments<Arc<SegmentKey>>>,
    reads_resume: Mutex<Instant>,
    writes_resume: Mutex<Instant>,
}

struct SegmentKey {
    sealer: Box<dyn Sealer>,
    opener: Box<dyn Opener>,
}

pub(crate) fn parse_size(text: &str) -> Result<u64, String> {
    match host::size::parse(text)? {
        ..MIB => Err("a cache needs at least 1 MiB; add a unit, as in 500GB".to_owned()),
        bytes => Ok(bytes),
    }
}

impl Cache {
    pub(crate) fn create(folder: &Path, bytes: u64) -> Result<Self> {
        let file = fs::create_dir_all(folder).and_then(|()| tempfile::tempfile_in(folder));
        let file = file.with_context(|| format!("making the cache in {}", folder.display()))?;
        let space = rustix::fs::fstatvfs(&file)?;
        let free = space.f_bavail.saturating_mul(space.f_frsize);
        if free < bytes {
            notice(format!(
                "{} has only {} free, so the cache may fill its disk; lower --cache-size",
                folder.display(),
                size(free)
            ));
        }
        Self::in_file(file, bytes)
    }

    fn in_file(file: fs::File, bytes: u64) -> Result<Self> {
        let disk = Arc::new(Disk {
            file,
            segments: Mutex::new(Segments::new(bytes)),
            reads_resume: Mutex::new(Instant::now()),
            writes_resume: Mutex::new(Instant::now()),
        });
        let (queue, queued) = mpsc::channel(QUEUED_BLOCKS);
        let writer = Arc::clone(&disk);
        let thread = std::thread::Builder::new().name("cache".to_owned());
        thread.spawn(move || run_essential("cache", || writer.write_all(queued)))?;
        let readers = Arc::new(Semaphore::new(MAX_READERS));
        Ok(Self {
            disk,
            queue,
            readers,
        })
    }

    pub(crate) fn has(&self, block: BlockId) -> bool {
        has_come(&self.disk.reads_resume) && self.disk.segments.lock().has(block)
    }

    /// Returns an answer for each block. `None`: it must come from the cluster, and the cache does not have it any more.
    pub(crate) async fn read(&self, blocks: &[BlockId]) -> Vec<Option<Bytes>> {
        let (disk, wanted) = (Arc::clone(&self.disk), blocks.to_vec());
        let reading = async {
            let turn = Arc::clone(&self.readers).acquire_owned().await;
            let read_all = move || {
                let _turn = turn;
                wanted.into_iter().map(|it| disk.read(it)).collect()
            };
            tokio::task::spawn_blocking(read_all).await
        };
        match timeout(DISK_TIMEOUT, reading).await {
            Ok(Ok(read)) => read,
            _ => {
                notice("the cache's disk is too slow; reading from the cluster for a while");
                pause(&self.disk.reads_resume);
                vec![None; blocks.len()]
            }
        }
    }

    /// Offers a block that has come from the cluster.
    pub(crate) async fn offer(&self, block: BlockId, plain: Bytes) {
        if has_come(&self.disk.writes_resume)
            && timeout(DISK_TIMEOUT, self.queue.send((block, plain)))
                .await
                .is_err()
        {
            notice(SLOW);
            pause(&self.disk.writes_resume);
        }
    }

    /// A file is opened for the first time.
    pub(crate) fn note_new_file(&self, file: &File) {
        self.disk.segments.lock().note_new_file(file.size);
    }

    pub(crate) fn forget(&self, file: &File) {
        self.disk.segments.lock().forget_file(file);
    }
}

impl Disk {
    fn read(&self, block: BlockId) -> Option<Bytes> {
        let (place, key) = self.segments.lock().find(block)?;
        let mut sealed = vec![0; place.length as usize];
        let read = self.file.read_exact_at(&mut sealed, place.offset);
        let opened = read.and_then(|()| {
            let opened = key.opener.open_in_place(&associated(block), &mut sealed);
            opened.map_err(io::Error::other)
        });
        if let Err(error) = opened {
            notice(format!("a block of the cache is fetched again: {error}"));
            self.segments.lock().forget(block);
            return None;
        }
        let end = sealed.len() - TAG_BYTES;
        Some(Bytes::from(sealed).slice(NONCE_BYTES..end))
    }

    fn write_all(&self, mut queued: mpsc::Receiver<(BlockId, Bytes)>) {
        let (mut sealed, mut pages, mut busy) = (Vec::new(), 0, Duration::ZERO);
        while let Some((block, plain)) = queued.blocking_recv() {
            let began = Instant::now();
            self.write(block, &plain, &mut sealed);
            pages += plain.len().div_ceil(PAGE_BYTES);
            busy += began.elapsed();
            if busy > SLOWEST_WRITES.1 {
                notice(SLOW);
                pause(&self.writes_resume);
            }
            if busy > SLOWEST_WRITES.1 || pages >= SLOWEST_WRITES.0 {
                (pages, busy) = (0, Duration::ZERO);
            }
        }
    }

    fn write(&self, block: BlockId, plain: &[u8], sealed: &mut Vec<u8>) {
        let length =
            u32::try_from(NONCE_BYTES + plain.len() + TAG_BYTES).expect("a block is short");
        let mut segments = self.segments.lock();
        if segments.has(block) {
            return;
        }
        let Some((place, key)) = segments.place_for(length) else {
            return;
        };
        drop(segments);
        sealed.clear();
        key.sealer.seal_into(&associated(block), plain, sealed);
        match self.file.write_all_at(sealed, place.offset) {
            Ok(()) => self.segments.lock().fill(block, place),
            Err(error) => {
                notice(format!(
                    "nothing is added to the cache for a while: {error}"
                ));
                pause(&self.writes_resume);
            }
        }
    }
}

/// A random key. A segment has far fewer blocks than the 2^32 that a key may seal.
impl Default for SegmentKey {
    fn default() -> Self {
        let (key, provider) = (seal::key::random_data_key(), provider::default());
        Self {
            sealer: provider.sealer(key.expose()),
            opener: provider.opener(key.expose()),
        }
    }
}

fn associated(block: BlockId) -> [u8; 16] {
    (u128::from(block.file.0) << 64 | u128::from(block.number)).to_be_bytes()
}

fn has_come(moment: &Mutex<Instant>) -> bool {
    *moment.lock() <= Instant::now()
}

fn pause(resume: &Mutex<Instant>) {
    *resume.lock() = Instant::now() + PAUSE;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Inode;

    const SEALED: usize = NONCE_BYTES + 100 + TAG_BYTES;

    fn block(number: u8) -> BlockId {
        let (file, number) = (Inode(2), number.into());
        BlockId { file, number }
    }

    /// A block that was changed, moved or cut off is missing, and its neighbours are not.
    #[tokio::test]
    async fn damaged_blocks_are_missing() {
        let cache = Cache::in_file(tempfile::tempfile().unwrap(), MIB).unwrap();
        for number in 0..4 {
            cache
                .disk
                .write(block(number), &[number; 100], &mut Vec::new());
        }
        let (file, mut first) = (&cache.disk.file, [0; SEALED]);
        file.read_exact_at(&mut first, 0).unwrap();
        file.write_all_at(&first, SEALED as u64).unwrap();
        file.write_all_at(b"damage", 2 * SEALED as u64 + 50)
            .unwrap();
        file.set_len(4 * SEALED as u64 - 1).unwrap();
        let blocks = [0, 1, 2, 3].map(block);
        let intact = Some(Bytes::from_static(&[0; 100]));
        assert_eq!(cache.read(&blocks).await, [intact, None, None, None]);
        assert_eq!(blocks.map(|it| cache.has(it)), [true, false, false, false]);
    }

    /// A block that a full disk refuses is not in the cache.
    #[test]
    fn a_full_disk_keeps_nothing() {
        let full = fs::File::options().write(true).open("/dev/full").unwrap();
        let cache = Cache::in_file(full, MIB).unwrap();
        cache.disk.write(block(0), b"text", &mut Vec::new());
        assert!(!cache.has(block(0)));
        assert!(!has_come(&cache.disk.writes_resume));
    }
}
