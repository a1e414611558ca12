//! The audit trail of one metadata server: records in files beside the log, each frame chained to the one before.
//!
//! ```text
//! append --queue--> writer: everything that waits goes into one frame --write, sync--> answered
//! trail-00000001   frame 0 (hash of the last frame of the file before ‖ records), frame 1, …
//! ```
//!
//! What always holds: [`AuditTrail::append`] returns `Ok` only once the records are durable. Records are numbered
//! without gaps, and a frame contains the BLAKE3 of the one before it. So whoever knows a later hash finds any change to
//! an earlier record ([`chain`]). A file is never continued after the server has stopped: the next run begins another
//! one. Finished files are packed (`packer.rs`), and get an index (`compact/`) by which readers skip frames (`pages.rs`).
//! Then they leave for the data disks (`copier.rs`), which get the latest frames in pieces meanwhile (`tail.rs`). They may
//! also go to a locked store (`mover.rs`).
//!
//! This crate never changes a record. Only the index depends on what a record says. Of `metadata-raft` it uses the
//! format of sealed frames. The service decides what is recorded (`audit/` there).

pub mod chain;
mod compact;
mod copier;
mod expiry;
mod files;
mod follower;
mod mover;
mod packer;
mod pages;
mod search;
mod store;
mod tail;
mod writer;

pub use copier::TrailCopier;
pub use follower::TrailFollower;
pub use mover::{Retention, TrailMover};
pub use packer::pack_all;
pub use store::{Replicas, StoreFuture, StoredFiles, StoredTrail, TrailDisks, TrailStore};
pub use writer::Allowance;

use disk::DiskIo;
use disk::WriteTimer;
use files::{TrailSealing, file_name, file_numbers};
use messages::trail::TrailHead;
use metadata_raft::frame_file::{FrameFileKind, FrameSealer};
use packer::Packer;
use parking_lot::Mutex;
use seal::{Provider, StorageKey};
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;
use store::{Listing, Places};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use types::background::essential;
use types::{ByteCount, NodeId};

/// Appends that can wait for the writer. Further ones wait for a place in the queue.
const QUEUE: usize = 4096;

/// Why records are not durable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TrailError {
    /// The disk has failed or is full. The next append tries again.
    #[error("the audit trail cannot be written: {0}")]
    Disk(String),
    /// The server is stopping.
    #[error("the audit trail is closed")]
    Closed,
}

/// Records for one frame.
struct Append {
    records: Vec<Vec<u8>>,
    allowance: Allowance,
    /// Answered once they are durable.
    done: Option<oneshot::Sender<Result<(), TrailError>>>,
}

/// What the writer, the copier and the mover show of their state.
#[derive(Debug, Default)]
struct TrailState {
    head: TrailHead,
    /// The file that is being written.
    open_file: Option<u32>,
    fails: bool,
    /// The number of the first file in an empty folder, if it is not 1.
    first_number: u32,
    /// The files before this one have expired, as far as this run knows.
    first_kept: u32,
    moves_to_disks: bool,
    /// The last file that the store has got.
    in_store: u32,
}

/// The trail of this server.
pub struct AuditTrail {
    disk: Arc<dyn DiskIo>,
    sealing: TrailSealing,
    /// Where compact files move to.
    stored: Mutex<Option<StoredTrail>>,
    state: Arc<Mutex<TrailState>>,
    queue: mpsc::Sender<Append>,
    /// Frames as they become durable.
    live: broadcast::Sender<Arc<Vec<u8>>>,
    /// As in [`Packer`].
    names: Arc<tokio::sync::Mutex<()>>,
    timer: Arc<WriteTimer>,
    /// The writer and the packer.
    tasks: [JoinHandle<()>; 2],
}

impl AuditTrail {
    /// Opens the trail in a folder of its own, or begins one.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn open(
        disk: Arc<dyn DiskIo>,
        provider: Arc<dyn Provider>,
        storage: StorageKey,
        file_size: ByteCount,
    ) -> io::Result<Self> {
        let sealing = TrailSealing::new(provider, storage);
        let state = Arc::new(Mutex::default());
        let (queue, incoming) = mpsc::channel(QUEUE);
        let (live, _) = broadcast::channel(follower::LIVE_FRAMES);
        let (to_packer, to_pack) = watch::channel(0);
        let writer = writer::TrailWriter::open(
            Arc::clone(&disk),
            sealing.clone(),
            Arc::clone(&state),
            live.clone(),
            to_packer,
            file_size,
        );
        let timer = Arc::<WriteTimer>::default();
        let writer = writer.await?.run(incoming, Arc::clone(&timer));
        let writer = tokio::spawn(essential("audit writer", writer));
        let names = Arc::default();
        let packer = Packer {
            disk: Arc::clone(&disk),
            sealing: sealing.clone(),
            names: Arc::clone(&names),
        };
        Ok(Self {
            disk,
            sealing,
            stored: Mutex::default(),
            state,
            queue,
            live,
            names,
            timer,
            tasks: [
                writer,
                tokio::spawn(essential("packing of the audit", packer.run(to_pack))),
            ],
        })
    }

    /// For [`RaftNode::depend_on`](metadata_raft::RaftNode::depend_on).
    pub fn timer(&self) -> Arc<WriteTimer> {
        Arc::clone(&self.timer)
    }

    /// Appends records, and returns once they are durable.
    ///
    /// # Errors
    /// When they may not be.
    pub async fn append(&self, records: Vec<Vec<u8>>) -> Result<(), TrailError> {
        self.append_with(records, Allowance::Free).await
    }

    /// The same for records that may need the reserve.
    ///
    /// # Errors
    /// When they may not be durable.
    pub async fn append_with(
        &self,
        records: Vec<Vec<u8>>,
        allowance: Allowance,
    ) -> Result<(), TrailError> {
        let (done, written) = oneshot::channel();
        let done = Some(done);
        let sent = self
            .queue
            .send(Append {
                records,
                allowance,
                done,
            })
            .await;
        sent.map_err(|_| TrailError::Closed)?;
        written.await.unwrap_or(Err(TrailError::Closed))
    }

    /// Appends records with the next frame, without waiting for it. They are lost if the server fails before.
    pub async fn append_later(&self, records: Vec<Vec<u8>>) {
        let (allowance, done) = (Allowance::Reserve, None);
        if self
            .queue
            .send(Append {
                records,
                allowance,
                done,
            })
            .await
            .is_err()
        {
            tracing::warn!("an outcome was not recorded: the audit trail is closed");
        }
    }

    /// Whether the last append has failed, or has needed the reserve.
    pub fn fails(&self) -> bool {
        self.state.lock().fails
    }

    /// The present end.
    pub fn head(&self) -> TrailHead {
        self.state.lock().head
    }

    /// The key of the compact files.
    pub fn key(&self) -> &StorageKey {
        &self.sealing.key
    }

    /// Numbers the files from this one on, if the folder has none. The disks may have those of a folder that was lost.
    pub fn number_files_from(&self, number: u32) {
        self.state.lock().first_number = number;
    }

    /// Names the store to which a [`TrailMover`] moves the files of this server, and from which they are read.
    pub fn use_store(&self, store: Arc<dyn TrailStore>, server: NodeId) {
        self.use_place(server, |places| places.store = Some(store));
    }

    /// The same for the data disks and a [`TrailCopier`].
    pub fn use_disks(&self, disks: Arc<dyn TrailDisks>, server: NodeId) {
        self.use_place(server, |places| places.disks = Some(disks));
    }

    /// The files that another server has in those places. `None`: there is no place.
    pub fn stored_trail_of(&self, server: NodeId, key: StorageKey) -> Option<StoredTrail> {
        Some(StoredTrail {
            places: self.stored()?.places,
            server,
            sealing: FrameSealer::new(Arc::clone(&self.sealing.provider), key),
        })
    }

    /// Writes what is in the queue, and ends.
    pub async fn close(self) {
        drop(self.queue);
        for task in self.tasks {
            if let Err(error) = task.await {
                tracing::error!(%error, "a task of the audit trail failed");
            }
        }
    }

    fn use_place(&self, server: NodeId, add: impl FnOnce(&mut Places)) {
        let mut stored = self.stored.lock();
        let stored = stored.get_or_insert_with(|| StoredTrail {
            places: Places::default(),
            server,
            sealing: self.sealing.of(FrameFileKind::CompactTrail),
        });
        add(&mut stored.places);
    }

    fn stored(&self) -> Option<StoredTrail> {
        self.stored.lock().clone()
    }

    /// Whether a file stays on the volume for the store's sake. Only the latest one does: the store gets others from the disks.
    fn is_awaited_by_store(&self, number: u32) -> bool {
        let has_store = self.stored().is_some_and(|it| it.places.store.is_some());
        let state = self.state.lock();
        has_store && state.in_store < number && state.open_file == number.checked_add(1)
    }

    /// The files from `first` on, wherever they are. Other places are asked only for what the volume lacks, and for at
    /// most so many files.
    async fn list(&self, first: u32, most: usize) -> io::Result<Listing> {
        let (local, mut listing) = (file_numbers(self.disk.as_ref()).await?, Listing::default());
        for number in local.iter().filter(|number| **number >= first) {
            listing.files.entry(*number).or_default().is_local = true;
        }
        if let Some(stored) = self.stored().filter(|_| first.max(1) < last_run(&local)) {
            stored.list_disks(&mut listing, first, most).await?;
            // The store has what the disks have lost, and also expired files.
            let (moves, first_kept) = {
                let state = self.state.lock();
                (state.moves_to_disks, state.first_kept.max(first))
            };
            if moves && listing.has_hole(first_kept) {
                stored.list_store(&mut listing, first_kept, most).await?;
            }
        }
        Ok(listing)
    }

    async fn remove_local(&self, numbers: impl RangeBounds<u32>) -> io::Result<()> {
        let _names = self.names.lock().await;
        for number in file_numbers(self.disk.as_ref()).await? {
            if numbers.contains(&number) {
                self.disk.remove(&file_name(number)).await?;
            }
        }
        self.disk.sync_folder().await
    }
}

/// The first of the consecutive numbers at the end.
fn last_run(numbers: &[u32]) -> u32 {
    let last = numbers.chunk_by(|one, next| one + 1 == *next).next_back();
    last.map_or(u32::MAX, |run| run[0])
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
