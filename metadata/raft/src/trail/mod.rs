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
//! one. Finished files are packed (`files.rs`).
//!
//! This module neither knows what a record says nor removes one.

pub mod chain;
mod files;
mod follower;
mod writer;

pub use follower::TrailFollower;

use crate::storage::frame_file::{FrameError, FrameSealer};
use disk::DiskIo;
use files::{TrailFile, file_name, file_numbers};
use seal::{Provider, StorageKey};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio::task::JoinHandle;
use types::ByteCount;
use types::wire::trail::{TrailHead, TrailPage, TrailPiece, TrailPosition};

/// Appends that can wait for the writer. Further ones wait for a place in the queue.
const QUEUE: usize = 4096;
/// After this many bytes, a page ends.
const PAGE: usize = 16 << 20;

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
    /// Answered once they are durable.
    done: Option<oneshot::Sender<Result<(), TrailError>>>,
}

/// What the writer shows of its state.
#[derive(Debug, Default)]
struct TrailState {
    head: TrailHead,
    /// The file that is being written.
    open_file: Option<u32>,
}

/// The trail of this server.
pub struct AuditTrail {
    disk: Arc<dyn DiskIo>,
    sealing: FrameSealer,
    state: Arc<Mutex<TrailState>>,
    queue: mpsc::Sender<Append>,
    /// Frames as they become durable.
    live: broadcast::Sender<Arc<Vec<u8>>>,
    writer: Mutex<Option<JoinHandle<()>>>,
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
        let sealing = FrameSealer::new(provider, storage);
        let state = Arc::new(Mutex::default());
        let (queue, incoming) = mpsc::channel(QUEUE);
        let (live, _) = broadcast::channel(follower::LIVE_FRAMES);
        let writer = writer::TrailWriter::open(
            Arc::clone(&disk),
            sealing.clone(),
            Arc::clone(&state),
            live.clone(),
            file_size,
        );
        let writer = tokio::spawn(writer.await?.run(incoming));
        Ok(Self {
            disk,
            sealing,
            state,
            queue,
            live,
            writer: Mutex::new(Some(writer)),
        })
    }

    /// Appends records, and returns once they are durable.
    ///
    /// # Errors
    /// When they may not be.
    pub async fn append(&self, records: Vec<Vec<u8>>) -> Result<(), TrailError> {
        let (done, written) = oneshot::channel();
        let done = Some(done);
        let sent = self.queue.send(Append { records, done }).await;
        sent.map_err(|_| TrailError::Closed)?;
        written.await.unwrap_or(Err(TrailError::Closed))
    }

    /// Appends records with the next frame, without waiting for it. They are lost if the server fails before.
    pub async fn append_later(&self, records: Vec<Vec<u8>>) {
        let done = None;
        if self.queue.send(Append { records, done }).await.is_err() {
            tracing::warn!("an outcome was not recorded: the audit trail is closed");
        }
    }

    /// The present end.
    pub fn head(&self) -> TrailHead {
        lock(&self.state).head
    }

    /// Reads pieces from a position on, or from the beginning.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn read(&self, from: Option<TrailPosition>) -> io::Result<TrailPage> {
        let from = from.unwrap_or_default();
        let (head, open_file) = {
            let state = lock(&self.state);
            (state.head, state.open_file)
        };
        let mut page = TrailPage {
            on: true,
            head,
            ..TrailPage::default()
        };
        let mut bytes = 0;
        for number in file_numbers(self.disk.as_ref()).await? {
            if number < from.file {
                continue;
            }
            let is_open = open_file.is_some_and(|open| number >= open);
            // The file may have been packed since the page before, so positions in it do not help.
            let mut skips = number == from.file;
            let name = file_name(number);
            let file = match TrailFile::open(self.disk.as_ref(), number, &self.sealing).await {
                Ok(file) => file,
                Err(FrameError::Io(error)) => return Err(error),
                Err(error) => {
                    page.add_damage(&name, &error.to_string());
                    continue;
                }
            };
            let mut frames = file.file.frames().await?;
            loop {
                let damage = match frames.next().await {
                    Ok(Some(frame)) => {
                        for plain in file.unpack(frame.plain) {
                            let before = chain::records_before(&plain);
                            skips &= before.is_some_and(|before| before < from.records);
                            if skips {
                                continue;
                            }
                            if bytes >= PAGE {
                                let records = before.unwrap_or_default();
                                page.next = Some(TrailPosition {
                                    file: number,
                                    records,
                                });
                                return Ok(page);
                            }
                            bytes += plain.len();
                            page.pieces.push(TrailPiece::Frame(plain));
                        }
                        continue;
                    }
                    // The writer may add frames at this very moment. The head says whether one is missing.
                    Ok(None) if is_open => break,
                    Ok(None) => match frames.has_later_frame().await? {
                        true => format!("frame {} is damaged", frames.count()),
                        false => break,
                    },
                    Err(FrameError::Io(error)) => return Err(error),
                    Err(error) => error.to_string(),
                };
                if !skips {
                    page.add_damage(&name, &damage);
                }
                if !frames.skip_damage().await? {
                    break;
                }
            }
        }
        Ok(page)
    }

    /// The first file that may be kept if records up to this number may go, and the end of the trail before it. `None`:
    /// no file can be removed.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn first_kept(&self, records: u64) -> io::Result<Option<(u32, TrailHead)>> {
        let mut first = None;
        for number in file_numbers(self.disk.as_ref()).await? {
            let file = TrailFile::open(self.disk.as_ref(), number, &self.sealing).await;
            // A damaged file stays as evidence, and so do all after it.
            let Ok(file) = file else { break };
            let Ok(Some(frame)) = file.file.frames().await?.next().await else {
                break;
            };
            let frames = file.unpack(frame.plain);
            let parsed = frames
                .first()
                .and_then(|plain| chain::TrailFrame::parse(plain));
            let Some(before) = parsed.map(|frame| frame.before) else {
                break;
            };
            if before.records > records {
                break;
            }
            first = Some((number, before));
            // Something may be packing this file, or writing to it.
            if !file.is_packed {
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
        for old in file_numbers(self.disk.as_ref()).await? {
            if old < number {
                self.disk.remove(&file_name(old)).await?;
            }
        }
        self.disk.sync_folder().await
    }

    /// Writes what is in the queue, and ends.
    pub async fn close(self) {
        let Self { queue, writer, .. } = self;
        drop(queue);
        let writer = lock(&writer).take();
        if let Some(writer) = writer
            && let Err(error) = writer.await
        {
            tracing::error!(%error, "the writer of the audit trail failed");
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
