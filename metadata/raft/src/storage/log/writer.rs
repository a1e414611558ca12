//! The writer: the only task that writes to the log.
//!
//! It puts everything in its queue into one frame, writes and syncs it, and only then answers. What arrives meanwhile
//! goes into the next frame. No timer delays a sync. The commit index is only a hint, since reads ask a quorum first.
//! So it is written with the next frame, or on its own when nothing else was written for a while.
//!
//! A closed log ends with a frame that contains only such a hint. So acknowledged data is never at the very end of the
//! log, where damage would look like a torn write.

use crate::storage::frame_file::{FrameFile, FrameFileKind, FrameSealer};
use crate::storage::log::memory::EntryLocation;
use crate::storage::log::record;
use crate::storage::log::record::{Checkpoint, Record};
use crate::storage::log::reserve::Reserve;
use crate::storage::log::{LogConfig, SharedLog, file_name};
use crate::type_config::{LogPosition, StoredVote, TypeConfig};
use disk::{BLOCK, DiskIo};
use openraft::storage::IOFlushed;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use types::ByteOffset;
use types::background::essential;

/// Appends that can wait for the writer. Further ones wait for a place in the queue.
const QUEUE: usize = 1024;
/// Plaintext in one frame, unless a single record is larger.
const FRAME: usize = 1 << 20;
/// After this long without other writes, the commit index is written on its own.
const IDLE: Duration = Duration::from_millis(50);

/// Answers the caller of an operation.
pub(super) type Completion = oneshot::Sender<io::Result<()>>;

/// A record to write, and its effect once it is durable.
pub(super) struct QueuedRecord {
    pub(super) record: Record,
    pub(super) effect: RecordEffect,
}

pub(super) enum RecordEffect {
    /// An entry can be read from the file.
    Entry {
        at: LogPosition,
        append: u32,
        /// Only for the last entry of an append.
        done: Option<IOFlushed<TypeConfig>>,
    },
    Vote(StoredVote, Completion),
    /// The log ends here.
    Truncated(Option<LogPosition>, Completion),
    /// The log begins after this entry.
    Purged(LogPosition, Completion),
    Committed(Option<LogPosition>),
}

/// Where the next frame goes.
pub(super) struct LogEnd {
    pub(super) file: Arc<FrameFile>,
    pub(super) at: u64,
    pub(super) frame: u64,
}

impl LogEnd {
    /// Creates the first file of a new log.
    pub(super) async fn first(
        disk: &dyn DiskIo,
        config: &LogConfig,
        sealing: &FrameSealer,
    ) -> io::Result<Self> {
        Self::create(disk, config, sealing, 1, Checkpoint::default()).await
    }

    /// Creates a file that begins with a checkpoint. The file and its name are durable afterwards.
    pub(super) async fn create(
        disk: &dyn DiskIo,
        config: &LogConfig,
        sealing: &FrameSealer,
        number: u32,
        checkpoint: Checkpoint,
    ) -> io::Result<Self> {
        let name = file_name(number);
        let file = FrameFile::create(
            disk,
            &name,
            FrameFileKind::Log,
            number,
            config.segment,
            sealing,
        )
        .await?;
        let plain = record::encode(&Record::Checkpoint(checkpoint));
        let buffer = file.encode(0, &plain);
        let at = BLOCK as u64 + buffer.len() as u64;
        file.file
            .write(ByteOffset::new(BLOCK as u64), buffer)
            .await?;
        file.file.sync().await?;
        disk.sync_folder().await?;
        Ok(Self {
            file: Arc::new(file),
            at,
            frame: 1,
        })
    }

    pub(super) fn position(&self) -> (u32, u64) {
        (self.file.number, self.at)
    }
}

/// Starts the writer. It ends when the queue is dropped and everything in it is durable. It closes the log only if
/// `close` says so, because another owner may already have opened a log that was simply dropped.
pub(super) fn start(
    disk: Arc<dyn DiskIo>,
    sealing: FrameSealer,
    shared: Arc<SharedLog>,
    (end, state): (LogEnd, Checkpoint),
    close: oneshot::Receiver<()>,
) -> (mpsc::Sender<Vec<QueuedRecord>>, JoinHandle<()>) {
    let (queue, incoming) = mpsc::channel(QUEUE);
    let writer = LogWriter {
        disk,
        sealing,
        shared,
        incoming,
        waiting: VecDeque::new(),
        committed: None,
        end,
        state,
        reserve: Reserve::default(),
    };
    (
        queue,
        tokio::spawn(essential("log writer", writer.run(close))),
    )
}

struct LogWriter {
    disk: Arc<dyn DiskIo>,
    sealing: FrameSealer,
    shared: Arc<SharedLog>,
    incoming: mpsc::Receiver<Vec<QueuedRecord>>,
    waiting: VecDeque<QueuedRecord>,
    /// The commit index to write with the next frame.
    committed: Option<Option<LogPosition>>,
    end: LogEnd,
    /// The state of the log as the files have it.
    state: Checkpoint,
    reserve: Reserve,
}

impl LogWriter {
    async fn run(mut self, close: oneshot::Receiver<()>) {
        let segment = self.shared.config.segment;
        self.reserve.fill(self.disk.as_ref(), segment).await;
        let timer = Arc::clone(&self.shared.timer);
        while self.wait_for_work().await {
            let _timed = timer.begin();
            let items = self.take();
            if let Err(error) = self.write_and_settle(items).await {
                self.fail(&error).await;
                return;
            }
        }
        if close.await.is_ok()
            && let Err(error) = self.close().await
        {
            // The log is left as after a crash: everything that was answered is durable.
            tracing::warn!(%error, "the metadata log was not closed");
        }
    }

    /// Writes a last frame, so that the end of the log contains nothing important.
    async fn close(&mut self) -> io::Result<()> {
        let hint = record::encode(&Record::Committed(self.state.committed));
        self.write(&hint).await.map(drop)
    }

    /// Waits for something to write. Returns false once nothing more can come.
    async fn wait_for_work(&mut self) -> bool {
        loop {
            while let Ok(items) = self.incoming.try_recv() {
                self.accept(items);
            }
            if !self.waiting.is_empty() {
                return true;
            }
            let next = match self.committed {
                None => Ok(self.incoming.recv().await),
                Some(_) => tokio::time::timeout(IDLE, self.incoming.recv()).await,
            };
            match next {
                Ok(Some(items)) => self.accept(items),
                Ok(None) | Err(_) if self.committed.is_some() => return true,
                Ok(None) => return false,
                Err(_) => {}
            }
        }
    }

    fn accept(&mut self, items: Vec<QueuedRecord>) {
        for item in items {
            match item.effect {
                RecordEffect::Committed(committed) => self.committed = Some(committed),
                _ => self.waiting.push_back(item),
            }
        }
    }

    /// Takes the records of the next frame from the queue.
    fn take(&mut self) -> Vec<(Vec<u8>, RecordEffect)> {
        let mut items = Vec::new();
        let mut bytes = 0;
        while bytes < FRAME
            && let Some(item) = self.waiting.pop_front()
        {
            let record = record::encode(&item.record);
            bytes += record.len();
            items.push((record, item.effect));
        }
        if let Some(committed) = self.committed.take() {
            let record = record::encode(&Record::Committed(committed));
            items.push((record, RecordEffect::Committed(committed)));
        }
        items
    }

    async fn write_and_settle(&mut self, items: Vec<(Vec<u8>, RecordEffect)>) -> io::Result<()> {
        assert_no_gap(self.state.last, items.iter().map(|(_, effect)| effect));
        let records: Vec<&[u8]> = items.iter().map(|(record, _)| record.as_slice()).collect();
        let plain = records.concat();
        match self.write(&plain).await {
            Ok(block) => self.complete(items, block).await,
            Err(error) => {
                for (_, effect) in items {
                    effect.answer(Err(copy_of(&error)));
                }
                Err(error)
            }
        }
    }

    /// Writes a frame and makes it durable. Returns the block where it begins.
    async fn write(&mut self, plain: &[u8]) -> io::Result<u32> {
        let padded = self.end.file.encode(self.end.frame, plain);
        let fits = self.end.at + padded.len() as u64 <= self.shared.config.segment.get();
        let is_open = self.end.file.number > self.shared.closed.load(Ordering::SeqCst);
        let buffer = if is_open && (fits || self.end.frame == 1) {
            padded
        } else {
            self.next_file().await?;
            self.end.file.encode(self.end.frame, plain)
        };
        let length = buffer.len() as u64;
        let file = &self.end.file.file;
        assert!(
            self.end.at.is_multiple_of(BLOCK as u64),
            "no write touches the block of an earlier frame"
        );
        let frame = vec![(ByteOffset::new(self.end.at), buffer)];
        Arc::clone(file).write_and_sync(frame).await?;
        if file.link_count().await? == 0 {
            return Err(io::Error::other(
                "the log's file was removed by someone else",
            ));
        }
        let block = u32::try_from(self.end.at / BLOCK as u64).expect("files stay below 16 TiB");
        self.end.at += length;
        self.end.frame += 1;
        Ok(block)
    }

    async fn next_file(&mut self) -> io::Result<()> {
        let number = self.end.file.number + 1;
        let checkpoint = Checkpoint {
            frames_before: self.end.frame,
            ..self.state.clone()
        };
        let config = &self.shared.config;
        let disk = self.disk.as_ref();
        let sealing = &self.sealing;
        let created = LogEnd::create(disk, config, sealing, number, checkpoint.clone()).await;
        self.end = match created {
            Err(error) if self.reserve.release(disk, &error).await => {
                // The failed attempt may have left a part of the file.
                drop(disk.remove(&file_name(number)).await);
                LogEnd::create(disk, config, sealing, number, checkpoint).await?
            }
            created => created?,
        };
        let file = Arc::clone(&self.end.file);
        self.shared.files().insert(number, file);
        self.reserve.fill(disk, config.segment).await;
        Ok(())
    }

    /// Completes all operations of a durable frame.
    async fn complete(
        &mut self,
        items: Vec<(Vec<u8>, RecordEffect)>,
        block: u32,
    ) -> io::Result<()> {
        let mut durable = self.shared.progress.borrow().durable;
        let mut offset = 0;
        let mut purged = false;
        for (record, effect) in &items {
            match effect {
                RecordEffect::Entry { at, append, .. } => {
                    let location = EntryLocation {
                        segment: self.end.file.number,
                        block,
                        offset,
                    };
                    self.shared.memory().written(at.index, *append, location);
                    self.state.last = Some(*at);
                    durable = Some(at.index);
                }
                RecordEffect::Vote(vote, _) => {
                    self.state.vote = Some(*vote);
                    self.shared.memory().vote = Some(*vote);
                }
                RecordEffect::Truncated(last, _) => {
                    self.state.last = *last;
                    durable = last.map(|at| at.index);
                }
                RecordEffect::Purged(upto, _) => {
                    purged = true;
                    self.state.purged = Some(*upto);
                    let behind = self.state.last.filter(|last| last.index > upto.index);
                    self.state.last = behind.or(Some(*upto));
                    durable = durable.max(Some(upto.index));
                }
                RecordEffect::Committed(committed) => self.state.committed = *committed,
            }
            offset += u32::try_from(record.len()).expect("frames are far below 4 GiB");
        }
        self.shared.memory().evict();
        let end = self.end.position();
        self.shared.progress.send_modify(|progress| {
            progress.durable = durable;
            progress.end = end;
        });
        let removed = if purged {
            self.remove_purged().await
        } else {
            Ok(())
        };
        for (_, effect) in items {
            effect.answer(match &removed {
                Ok(()) => Ok(()),
                Err(error) => Err(copy_of(error)),
            });
        }
        removed
    }

    /// Removes the files without live entries, the oldest first. Each removal is durable before the next one, so there
    /// is never a gap.
    async fn remove_purged(&mut self) -> io::Result<()> {
        let current = self.end.file.number;
        let live = self.shared.memory().location_behind(None);
        let keep = live.map_or(current, |location| location.segment.min(current));
        loop {
            let oldest = self
                .shared
                .files()
                .first_key_value()
                .map(|(number, _)| *number);
            let Some(number) = oldest.filter(|number| *number < keep) else {
                return Ok(());
            };
            self.disk.remove(&file_name(number)).await?;
            self.disk.sync_folder().await?;
            self.shared.files().remove(&number);
        }
    }

    /// Fails all waiting operations and all later ones.
    async fn fail(&mut self, error: &io::Error) {
        tracing::error!(%error, "the metadata log failed");
        let why: Arc<str> = error.to_string().into();
        self.shared
            .progress
            .send_modify(|progress| progress.failed = Some(why));
        self.incoming.close();
        while let Some(items) = self.incoming.recv().await {
            self.accept(items);
        }
        for item in self.waiting.drain(..) {
            item.effect.answer(Err(copy_of(error)));
        }
    }
}

impl RecordEffect {
    fn answer(self, result: io::Result<()>) {
        match self {
            Self::Entry { done, .. } => {
                if let Some(done) = done {
                    done.io_completed(result);
                }
            }
            // A caller that has given up needs no answer.
            Self::Vote(_, answer) | Self::Truncated(_, answer) | Self::Purged(_, answer) => {
                drop(answer.send(result));
            }
            Self::Committed(_) => {}
        }
    }
}

/// A gap in the files would make the next start refuse the whole log. The log in memory has refused any gap from outside.
fn assert_no_gap<'a>(last: Option<LogPosition>, effects: impl Iterator<Item = &'a RecordEffect>) {
    let mut last = last.map(|at| at.index);
    for effect in effects {
        match effect {
            RecordEffect::Entry { at, .. } => {
                assert!(
                    last.is_none_or(|last| at.index == last + 1),
                    "entry {at} follows {last:?}"
                );
                last = Some(at.index);
            }
            RecordEffect::Truncated(end, _) => last = end.map(|at| at.index),
            RecordEffect::Purged(upto, _) => last = last.max(Some(upto.index)),
            RecordEffect::Vote(..) | RecordEffect::Committed(_) => {}
        }
    }
}

/// Copies an error for another caller.
fn copy_of(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}
