//! How the service reads rows. Every read is linearizable, on whichever server it runs.
//!
//! ```text
//! round of Raft --> between two batches: settings, and a view of the rows --> the read, on a thread of its own
//!                                    `--> a few rows that come from memory: the read, at once
//! ```
//!
//! So a read that waits for a disk, or scans many rows, holds up neither the runtime nor a commit nor another read.

mod bucket_cache;
mod bucket_index;
mod disk_waits;
mod load;

pub use bucket_cache::{BucketCache, NamedBucket};
pub use load::ReadLoad;

use super::Core;
use crate::errors::unavailable;
use disk_waits::DiskWaits;
use messages::metadata::{BucketFence, MetadataError};
use metadata_state::queries::buckets::is_outdated;
use metadata_state::store::{Store, StoreError};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, oneshot};
use types::BucketId;

/// Threads for lookups, and as many for all other reads. A flash disk needs about so many requests to be busy.
const THREADS: usize = 64;
/// How long a read waits for a thread.
const THREAD_TIMEOUT: Duration = Duration::from_secs(10);

/// What the reads of a server share.
pub(crate) struct RowReads {
    /// Apart from the others, so that scans cannot take them all.
    lookup_threads: Arc<Semaphore>,
    other_threads: Arc<Semaphore>,
    disk_waits: Arc<DiskWaits>,
    /// The last term in which this server has made sure, as the leader, that it has applied what others committed.
    caught_up_in: AtomicU64,
}

impl Default for RowReads {
    fn default() -> Self {
        Self {
            lookup_threads: Arc::new(Semaphore::new(THREADS)),
            other_threads: Arc::new(Semaphore::new(THREADS)),
            disk_waits: Arc::default(),
            caught_up_in: AtomicU64::new(0),
        }
    }
}

impl Core {
    /// Reads any number of rows, all of one moment. Later batches may be applied meanwhile.
    ///
    /// # Errors
    /// `Unavailable` when there is no quorum, or the store is broken.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, MetadataError> {
        self.read_on(Some(&self.reads.other_threads), read).await
    }

    /// Reads a handful of rows.
    pub async fn read_few<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, MetadataError> {
        self.read_objects(1, read).await
    }

    /// Reads a handful of rows for each of `count` objects. That takes less time than a change of threads, so it stays
    /// on this one for as long as such reads hardly wait for a disk.
    pub async fn read_objects<T: Send + 'static>(
        &self,
        count: usize,
        read: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, MetadataError> {
        let waits = Arc::clone(&self.reads.disk_waits);
        let threads = waits.are_frequent().then_some(&self.reads.lookup_threads);
        let timed = move |store: &Store| {
            let began = Instant::now();
            let found = read(store);
            waits.note(count, began.elapsed());
            found
        };
        self.read_on(threads, timed).await
    }

    /// Reads a row for a cache. No batch is applied meanwhile, so the cache hears of every later change.
    pub(crate) async fn read_to_keep<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, MetadataError> {
        self.read_on(None, read).await
    }

    /// Waits until this server has applied what earlier leaders committed. Its caches may lack that until then, and a
    /// command need not read any row.
    pub async fn catch_up_as_leader(&self, term: u64) -> Result<(), MetadataError> {
        if self.reads.caught_up_in.load(Ordering::Acquire) < term {
            self.read_few(|_| Ok(())).await?;
            self.reads.caught_up_in.fetch_max(term, Ordering::AcqRel);
        }
        Ok(())
    }

    async fn read_on<T: Send + 'static>(
        &self,
        threads: Option<&Arc<Semaphore>>,
        read: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, MetadataError> {
        let (answer, answered) = oneshot::channel();
        let read = move |rows: Result<&Store, StoreError>| drop(answer.send(rows.and_then(read)));
        self.run_read(threads, Box::new(read)).await?;
        let found = answered.await.expect("an accepted read has run");
        found.map_err(|error| {
            if !matches!(error, StoreError::ViewEnded) {
                tracing::error!(%error, "a read failed: the store is broken");
            }
            MetadataError::Unavailable(error.to_string())
        })
    }

    /// This is not generic, so that it is compiled once.
    async fn run_read(
        &self,
        threads: Option<&Arc<Semaphore>>,
        read: BoxedRead,
    ) -> Result<(), MetadataError> {
        let threads = threads.filter(|_| self.log.allows_threads());
        let leaves = threads.is_some();
        let (settings, buckets) = (Arc::clone(&self.settings), Arc::clone(&self.buckets));
        let (hand_over, handed_over) = oneshot::channel();
        let begin = Box::new(move |store: &Store| {
            buckets.follow(store);
            match settings.confirm(store) {
                Ok(()) if leaves => drop(hand_over.send((store.view(), read))),
                confirmed => read(confirmed.map(|()| store)),
            }
        });
        self.log.linearizable(begin).await.map_err(unavailable)?;
        let (Some(threads), Ok((view, read))) = (threads, handed_over.await) else {
            return Ok(());
        };
        let thread = tokio::time::timeout(THREAD_TIMEOUT, Arc::clone(threads).acquire_owned());
        let Ok(Ok(thread)) = thread.await else {
            let text = "this metadata server has more reads than it can answer: try again";
            return Err(MetadataError::Unavailable(text.to_owned()));
        };
        let done = tokio::task::spawn_blocking(move || {
            let _thread = thread;
            read(Ok(&view));
        });
        done.await.map_err(|error| match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(error) => MetadataError::Unavailable(error.to_string()),
        })
    }

    /// Checks a fence by a read.
    pub async fn check_fence(
        &self,
        bucket: BucketId,
        fence: Option<BucketFence>,
    ) -> Result<(), MetadataError> {
        if fence.is_none() {
            return Ok(());
        }
        let outdated = self.read_few(move |store| is_outdated(store, bucket, fence.as_ref()));
        match outdated.await? {
            true => Err(MetadataError::BucketChanged),
            false => Ok(()),
        }
    }
}

/// A read that keeps its own result. It gets the rows, or why they cannot be read.
type BoxedRead = Box<dyn FnOnce(Result<&Store, StoreError>) + Send>;
