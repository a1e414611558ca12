//! How fast a disk writes and reads, with the engine that shards use.
//!
//! The measurement has a file of its own, and removes its name before the first byte. So the kernel returns the space
//! however the process ends. No volume is read or written, and an error here does not count against the disk.

use super::DiskHandle;
use crate::format::stamp;
use disk::{Buffer, File, IoFuture};
use futures::FutureExt;
use futures::future::join_all;
use messages::shard_store::DiskState;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;
use types::size::{GIB, KIB, MIB};
use types::{ByteCount, ByteOffset};

const FILE_NAME: &str = "bench";
/// The file takes one part in this many of the free space. Many disks of a trial share one file system.
const FREE_SPACE_PART: u64 = 100;
const MIN_FILE_BYTES: u64 = 8 * MIB;
const MAX_FILE_BYTES: u64 = 16 * GIB;
/// As a full shard on flash, and so many at a time.
const LONG_BYTES: u64 = MIB;
const LONG_DEPTH: usize = 8;
/// As the two blocks of an object of 100 KB, and so many at a time.
const SHORT_BYTES: u64 = 128 * KIB;
const SHORT_DEPTH: usize = 32;
/// Its multiples visit the places of a file in an order that no read-ahead follows.
const STRIDE: u64 = 2_654_435_761;

/// What a disk does in a second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DiskSpeed {
    /// In order, with one sync at the end.
    pub written_bytes: f64,
    pub read_bytes: f64,
    /// Of 128 KiB each, all over the file.
    pub short_reads: f64,
}

/// Why a disk was not measured.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SpeedError {
    #[error("it does not serve")]
    NotServing,
    #[error("another measurement is under way")]
    Running,
    #[error("it has too little free space")]
    Full,
    #[error("{0}")]
    Io(#[from] io::Error),
}

impl DiskHandle {
    /// Writes, reads, and reads at random, each for this long.
    pub(crate) async fn measure_speed(&self, time: Duration) -> Result<DiskSpeed, SpeedError> {
        let _only_one = self.measuring.try_lock().map_err(|_| SpeedError::Running)?;
        let (file, pieces) = self.scratch_file().await?;
        let speed = measure(&*file, pieces, time, || self.takes_shards()).await;
        // Closing the file would free the space too, but on a thread that serves requests.
        file.set_length(ByteCount::ZERO).await?;
        speed
    }

    /// Once it does not, its folder must be released soon: it is about to be opened again, or replaced.
    fn takes_shards(&self) -> bool {
        self.open_disk.condition() == DiskState::Serving && self.requests.lock().is_some()
    }

    /// A file without a name, and how many long pieces it may have.
    async fn scratch_file(&self) -> Result<(Arc<dyn File>, u64), SpeedError> {
        let device = &*self.open_disk.disk;
        // A folder that was just emptied has to stay empty, so that a new disk can take its place.
        if !self.takes_shards() || device.open_read_only(stamp::FILE_NAME).await.is_err() {
            return Err(SpeedError::NotServing);
        }
        let bytes = (device.free_space().await?.get() / FREE_SPACE_PART).min(MAX_FILE_BYTES);
        if bytes < MIN_FILE_BYTES || self.open_disk.state().store.is_full() {
            return Err(SpeedError::Full);
        }
        let file = match device.create(FILE_NAME).await {
            // A process ended between creating and removing it.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                device.open(FILE_NAME).await
            }
            created => created,
        };
        let file = file?;
        device.remove(FILE_NAME).await?;
        Ok((file, bytes / LONG_BYTES))
    }
}

async fn measure(
    file: &dyn File,
    pieces: u64,
    time: Duration,
    serves: impl Fn() -> bool,
) -> Result<DiskSpeed, SpeedError> {
    file.allocate(ByteCount::new(pieces * LONG_BYTES)).await?;
    // Random, because some drives and file systems compress.
    let mut content = Buffer::recycled(ByteCount::new(LONG_BYTES).as_usize());
    blake3::Hasher::new().finalize_xof().fill(&mut content);
    let write = |number| {
        file.write(
            ByteOffset::new(number % pieces * LONG_BYTES),
            Buffer::copy_of(&content),
        )
    };
    let began = Instant::now();
    let (writes, _) = repeat(LONG_DEPTH, time, &serves, write).await?;
    file.sync().await?;
    let written_bytes = (writes * LONG_BYTES) as f64 / began.elapsed().as_secs_f64();

    // What was never written would be answered without the disk.
    let written = writes.min(pieces) * LONG_BYTES;
    let read = |length: u64, step: u64| {
        move |number: u64| {
            let at = ByteOffset::new(number * step % (written / length) * length);
            file.read(at, ByteCount::new(length))
                .map(|read| read.map(drop))
                .boxed()
        }
    };
    let (_, long_reads) = repeat(LONG_DEPTH, time, &serves, read(LONG_BYTES, 1)).await?;
    let (_, short_reads) = repeat(SHORT_DEPTH, time, &serves, read(SHORT_BYTES, STRIDE)).await?;
    Ok(DiskSpeed {
        written_bytes,
        read_bytes: long_reads * LONG_BYTES as f64,
        short_reads,
    })
}

/// Keeps `depth` numbered operations under way for this long. Returns how many there were, in all and in a second.
async fn repeat(
    depth: usize,
    time: Duration,
    serves: impl Fn() -> bool,
    operation: impl Fn(u64) -> IoFuture<()>,
) -> Result<(u64, f64), SpeedError> {
    let (began, count) = (Instant::now(), AtomicU64::new(0));
    let lane = |_| async {
        while serves() {
            operation(count.fetch_add(1, Relaxed)).await?;
            if began.elapsed() >= time {
                return Ok(());
            }
        }
        Err(SpeedError::NotServing)
    };
    let ended = join_all((0..depth).map(lane)).await;
    ended.into_iter().collect::<Result<(), _>>()?;
    let count = count.into_inner();
    Ok((count, count as f64 / began.elapsed().as_secs_f64()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_disk_that_stops_serving_is_released_at_once() {
        let done = AtomicU64::new(0);
        let operation = |_| {
            done.fetch_add(1, Relaxed);
            std::future::ready(Ok(())).boxed()
        };
        let ended = repeat(
            4,
            Duration::from_secs(5),
            || done.load(Relaxed) < 9,
            operation,
        )
        .await;
        assert!(matches!(ended, Err(SpeedError::NotServing)));
        assert_eq!(done.into_inner(), 9);
    }
}
