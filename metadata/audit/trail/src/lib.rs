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
//! Then they may move to a store (`mover.rs`).
//!
//! This crate never changes a record. Only the index depends on what a record says. Of `metadata-raft` it uses the
//! format of sealed frames. The service decides what is recorded (`audit/` there).

pub mod chain;
mod compact;
mod files;
mod follower;
mod mover;
mod packer;
mod pages;
mod search;
mod store;
mod writer;

pub use follower::TrailFollower;
pub use mover::{Retention, TrailMover};
pub use store::{StoreFuture, StoredTrail, TrailStore};
pub use writer::Allowance;

use chain::TrailFrame;
use disk::DiskIo;
use disk::WriteTimer;
use files::{TrailFile, TrailSealing, file_name, file_numbers};
use messages::trail::{TrailHead, TrailPiece, TrailPosition};
use metadata_raft::frame_file::{FrameFileKind, FrameSealer};
use packer::{Packer, PackingOrder};
use parking_lot::Mutex;
use seal::{Provider, StorageKey};
use std::io;
use std::sync::{Arc, OnceLock};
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

/// What the writer shows of its state.
#[derive(Debug, Default)]
struct TrailState {
    head: TrailHead,
    /// The file that is being written.
    open_file: Option<u32>,
    fails: bool,
}

/// The trail of this server.
pub struct AuditTrail {
    disk: Arc<dyn DiskIo>,
    sealing: TrailSealing,
    /// Where compact files move to.
    stored: OnceLock<StoredTrail>,
    state: Arc<Mutex<TrailState>>,
    queue: mpsc::Sender<Append>,
    /// Frames as they become durable.
    live: broadcast::Sender<Arc<Vec<u8>>>,
    orders: watch::Sender<PackingOrder>,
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
        let (orders, to_pack) = watch::channel(PackingOrder::default());
        let writer = writer::TrailWriter::open(
            Arc::clone(&disk),
            sealing.clone(),
            Arc::clone(&state),
            live.clone(),
            orders.clone(),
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
            stored: OnceLock::new(),
            state,
            queue,
            live,
            orders,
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

    /// From now on finished files become compact, also those of earlier runs. Earlier builds cannot read such files.
    pub fn use_compact_files(&self) {
        (self.orders).send_if_modified(|order| !std::mem::replace(&mut order.compacts, true));
    }

    /// The key of the compact files.
    pub fn key(&self) -> &StorageKey {
        &self.sealing.key
    }

    /// Names the store to which a [`TrailMover`] moves the files of this server, and from which they are read.
    pub fn use_store(&self, store: Arc<dyn TrailStore>, server: NodeId) {
        let sealing = self.sealing.of(FrameFileKind::CompactTrail);
        self.stored.get_or_init(|| StoredTrail {
            store,
            server,
            sealing,
        });
    }

    /// The files that another server has moved to that store. `None`: there is no store.
    pub fn stored_trail_of(&self, server: NodeId, key: StorageKey) -> Option<StoredTrail> {
        Some(StoredTrail {
            store: Arc::clone(&self.stored.get()?.store),
            server,
            sealing: FrameSealer::new(Arc::clone(&self.sealing.provider), key),
        })
    }

    /// The first file to keep if the records up to an earlier end have expired, and the end of the trail before that
    /// file. `None`: no file can be removed.
    ///
    /// A trail that was begun again in an empty folder reaches the same count with younger records. So files may only go
    /// if this trail had that end, with its hash.
    ///
    /// # Errors
    /// When the disk or the store of moved files fails.
    pub async fn first_unexpired(
        &self,
        expired: TrailHead,
    ) -> io::Result<Option<(u32, TrailHead)>> {
        let Some((file, begins)) = self.first_kept(expired.records).await? else {
            return Ok(None);
        };
        let removes_nothing = file_numbers(self.disk.as_ref()).await?.first() == Some(&file);
        let is_safe = removes_nothing || self.had_end(expired, file).await?;
        Ok(is_safe.then_some((file, begins)))
    }

    /// Whether the trail had this end, in this file or a later one.
    async fn had_end(&self, end: TrailHead, file: u32) -> io::Result<bool> {
        if self.head() == end {
            return Ok(true);
        }
        let records = end.records;
        let mut from = Some(TrailPosition { file, records });
        while from.is_some() {
            let page = self.read(from).await?;
            for piece in &page.pieces {
                if let TrailPiece::Frame(plain) = piece
                    && let Some(frame) = TrailFrame::parse(plain)
                    && (frame.before == end || frame.before.records > records)
                {
                    return Ok(frame.before == end);
                }
            }
            from = page.next;
        }
        Ok(false)
    }

    /// The last file that begins at or before this number of records, and the end of the trail before it. `None`: that
    /// is the beginning of the trail.
    async fn first_kept(&self, records: u64) -> io::Result<Option<(u32, TrailHead)>> {
        let mut first = None;
        for number in file_numbers(self.disk.as_ref()).await? {
            let file = TrailFile::open(self.disk.as_ref(), number, &self.sealing).await;
            // A damaged file stays as evidence, and so do all after it.
            let Ok(file) = file else { break };
            let Some(before) = file.begins().await? else {
                break;
            };
            if before.records > records {
                break;
            }
            first = Some((number, before));
            // Something may be packing this file, or writing to it.
            if !file.is_packed() {
                break;
            }
        }
        let first = first.filter(|(_, before)| before.records > 0);
        Ok(first)
    }

    /// Removes all files before this one.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn remove_before(&self, number: u32) -> io::Result<()> {
        let _names = self.names.lock().await;
        for old in file_numbers(self.disk.as_ref()).await? {
            if old < number {
                self.disk.remove(&file_name(old)).await?;
            }
        }
        self.disk.sync_folder().await
    }

    /// Writes what is in the queue, and ends.
    pub async fn close(self) {
        drop((self.queue, self.orders));
        for task in self.tasks {
            if let Err(error) = task.await {
                tracing::error!(%error, "a task of the audit trail failed");
            }
        }
    }
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
