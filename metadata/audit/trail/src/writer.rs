//! The writer: the only task that writes to the trail.
//!
//! ```text
//! open: reads the last file with records -> the trail's end -> the next append begins a new file after it
//! append fails -> everything is read back as at the start, with the next append
//! ```
//!
//! The last frame may have been written but not synced. What is read back decides whether it belongs to the trail. It is
//! written again unchanged, because after a failed sync another one proves nothing. Only then does another frame name
//! it.

use crate::chain::TrailFrame;
use crate::files::{TrailFile, TrailSealing, file_name, file_numbers};
use crate::{Append, TrailError, TrailState};
use disk::WriteTimer;
use disk::{BLOCK, Buffer, DiskIo};
use messages::trail::TrailHead;
use metadata_raft::frame_file::{self, FrameError, FrameFile, FrameFileKind};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::time::{Instant, timeout_at};
use types::{ByteCount, ByteOffset};

/// Records in one frame, unless a single append has more.
const FRAME: usize = 1 << 20;
/// So many files of the trail still fit on the disk when a new one begins. The metadata log needs this room: without
/// an audit the cluster refuses requests, and without a log it loses its servers.
const FILES_LEFT: u64 = 4;
/// The reserve is this part of a file.
const RESERVE_PART: u64 = 16;
/// Zeros are written so far ahead of the frames. A write into blocks that are only allocated changes the file system's
/// metadata, which its sync then has to write too.
const ZEROED_AHEAD: u64 = 256 << 10;
/// A frame waits for further callers only if the last sync took this long, and for no longer than this. Timers are no finer.
const GATHER_TIME: Duration = Duration::from_millis(1);
/// Between two looks at a full disk.
const ROOM_INTERVAL: Duration = Duration::from_secs(1);

/// The file that is written, and where its next frame goes.
struct OpenTrailFile {
    number: u32,
    file: FrameFile,
    at: u64,
    frame: u64,
    /// Everything before this position was written, if only with zeros.
    written: u64,
    size: u64,
}

/// How far a write may go.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Allowance {
    Free,
    /// On a full disk it uses the end of the open file, which is allocated already, or else a small new file.
    Reserve,
}

pub(super) struct TrailWriter {
    disk: Arc<dyn DiskIo>,
    sealing: TrailSealing,
    shared: Arc<Mutex<TrailState>>,
    live: broadcast::Sender<Arc<Vec<u8>>>,
    file_size: ByteCount,
    /// The end of the trail. `None`: it has to be read back.
    head: Option<TrailHead>,
    file: Option<OpenTrailFile>,
    /// The number of the file that is being written.
    to_packer: watch::Sender<u32>,
}

impl TrailWriter {
    pub(super) async fn open(
        disk: Arc<dyn DiskIo>,
        sealing: TrailSealing,
        shared: Arc<Mutex<TrailState>>,
        live: broadcast::Sender<Arc<Vec<u8>>>,
        to_packer: watch::Sender<u32>,
        file_size: ByteCount,
    ) -> io::Result<Self> {
        let mut writer = Self {
            disk,
            sealing,
            shared,
            live,
            file_size,
            head: None,
            file: None,
            to_packer,
        };
        writer.recover().await?;
        Ok(writer)
    }

    /// Runs until nobody can append any more.
    pub(super) async fn run(
        mut self,
        mut incoming: mpsc::Receiver<Append>,
        timer: Arc<WriteTimer>,
    ) {
        let mut expected = 0;
        while let Some(first) = self.next_append(&mut incoming, &timer).await {
            let mut appends = gather(first, &mut incoming, expected).await;
            let (timed, began) = (timer.begin(), Instant::now());
            let written = self.write(&appends, Allowance::Free).await;
            // Those who get their answer now are likely to ask again, beside those who have come meanwhile.
            let callers = appends.iter().filter(|it| it.done.is_some()).count() + incoming.len();
            let is_slow = began.elapsed() >= GATHER_TIME;
            expected = if is_slow { callers } else { 0 };
            let is_full = written.as_ref().is_err_and(disk::is_full);
            timer.set_full(is_full);
            self.report(written.as_ref().err());
            let reserved = Vec::from_iter(
                appends.extract_if(.., |it| is_full && it.allowance == Allowance::Reserve),
            );
            answer(appends, written);
            if !reserved.is_empty() {
                let written = self.write(&reserved, Allowance::Reserve).await;
                answer(reserved, written);
            }
            drop(timed);
        }
        if let Some(open) = self.file.take() {
            self.trim(&open.file, open.at).await;
        }
    }

    /// A full server may get no more calls, so it has to look for room by itself.
    async fn next_append(
        &self,
        incoming: &mut mpsc::Receiver<Append>,
        timer: &WriteTimer,
    ) -> Option<Append> {
        while timer.is_full() {
            match tokio::time::timeout(ROOM_INTERVAL, incoming.recv()).await {
                Ok(next) => return next,
                Err(_) => timer.set_full(!self.has_room().await.unwrap_or(false)),
            }
        }
        incoming.recv().await
    }

    async fn has_room(&self) -> io::Result<bool> {
        Ok(self.disk.free_space().await?.get() >= (1 + FILES_LEFT) * self.file_size.get())
    }

    /// Logs when the trail fails, and when it works again.
    fn report(&self, failure: Option<&io::Error>) {
        if std::mem::replace(&mut self.shared.lock().fails, failure.is_some()) != failure.is_some()
        {
            match failure {
                Some(error) => tracing::error!(%error, "requests fail until they can be audited"),
                None => tracing::warn!("the audit trail can be written again"),
            }
        }
    }

    /// Writes one frame, and returns once it is durable.
    async fn write(&mut self, appends: &[Append], allowance: Allowance) -> io::Result<()> {
        let head = match self.head {
            Some(head) => head,
            None => self.recover().await?,
        };
        if appends.iter().all(|append| append.records.is_empty()) {
            return Ok(());
        }
        let records = appends.iter().flat_map(|append| &append.records);
        let (plain, after) = TrailFrame::encode(head, records);
        let mut open = match self.file.take() {
            Some(open) => open,
            None => self.next_file(None, allowance).await?,
        };
        let mut buffer = open.file.encode(open.frame, &plain);
        let end = open.at + buffer.len() as u64;
        if allowance == Allowance::Free
            && end + self.reserve() > open.size
            && !self.has_room().await?
        {
            self.file = Some(open);
            return Err(no_room());
        }
        if open.frame > 0 && end > open.size {
            self.trim(&open.file, open.at).await;
            // A long trail has too many files to list them while requests wait.
            open = self.next_file(Some(open.number), allowance).await?;
            buffer = open.file.encode(open.frame, &plain);
        }
        let length = buffer.len() as u64;
        // Nothing is known about the end until it is.
        self.head = None;
        let (mut frame, end) = (vec![(ByteOffset::new(open.at), buffer)], open.at + length);
        if end >= open.written {
            open.written = (end + ZEROED_AHEAD).min(open.size);
            let zeros = ByteCount::new(open.written.saturating_sub(end)).as_usize();
            if zeros > 0 {
                frame.push((ByteOffset::new(end), Buffer::zeroed(zeros)));
            }
        }
        Arc::clone(&open.file.file).write_and_sync(frame).await?;
        open.at += length;
        open.frame += 1;
        self.file = Some(open);
        self.set_head(after);
        if self.live.receiver_count() > 0 {
            // All of them may have gone since.
            drop(self.live.send(Arc::new(plain)));
        }
        Ok(())
    }

    fn set_head(&mut self, head: TrailHead) {
        self.head = Some(head);
        self.shared.lock().head = head;
    }

    fn reserve(&self) -> u64 {
        (self.file_size.get() / RESERVE_PART).next_multiple_of(BLOCK as u64)
    }

    async fn next_file(
        &mut self,
        last: Option<u32>,
        allowance: Allowance,
    ) -> io::Result<OpenTrailFile> {
        let disk = Arc::clone(&self.disk);
        let disk = disk.as_ref();
        let size = match allowance {
            Allowance::Reserve => self.reserve().max(2 * BLOCK as u64),
            Allowance::Free if self.has_room().await? => self.file_size.get(),
            Allowance::Free => return Err(no_room()),
        };
        let last = match last {
            Some(last) => Some(last),
            None => file_numbers(disk).await?.pop(),
        };
        let number = last.map_or_else(|| self.shared.lock().first_number.max(1), |last| last + 1);
        let name = file_name(number);
        let kind = FrameFileKind::Trail;
        let sealing = self.sealing.of(kind);
        let created = FrameFile::create(disk, &name, kind, number, ByteCount::new(size), &sealing);
        let file = match created.await {
            Ok(file) => file,
            Err(error) => {
                if disk::is_full(&error) {
                    // What was allocated of it is needed elsewhere.
                    drop(disk.remove(&name).await);
                }
                return Err(error);
            }
        };
        disk.sync_folder().await?;
        self.shared.lock().open_file = Some(number);
        self.to_packer.send_replace(number);
        Ok(OpenTrailFile {
            number,
            file,
            at: BLOCK as u64,
            frame: 0,
            written: 0,
            size,
        })
    }

    /// Returns the space behind the last frame. Nothing depends on it.
    async fn trim(&self, file: &FrameFile, end: u64) {
        if let Err(error) = file.file.set_length(ByteCount::new(end)).await {
            tracing::warn!(%error, "a finished file of the audit trail takes more space than it needs");
        }
    }

    /// Finds the end of the trail in the last file that has records.
    async fn recover(&mut self) -> io::Result<TrailHead> {
        let disk = Arc::clone(&self.disk);
        self.shared.lock().open_file = None;
        for number in file_numbers(disk.as_ref()).await?.into_iter().rev() {
            if let Some(head) = self.end_of(number).await? {
                self.set_head(head);
                return Ok(head);
            }
        }
        self.set_head(TrailHead::default());
        Ok(TrailHead::default())
    }

    /// The end of the trail, if this file has records. A file without any was being created when the server stopped.
    async fn end_of(&self, number: u32) -> io::Result<Option<TrailHead>> {
        let (disk, name) = (self.disk.as_ref(), file_name(number));
        let opened = match TrailFile::open(disk, number, &self.sealing).await {
            Ok(opened) => opened,
            Err(FrameError::Io(error)) => return Err(error),
            Err(error) => {
                if frame_file::holds_frames(disk, &name).await? {
                    tracing::error!(%error, name, "a file of the audit trail is damaged");
                } else {
                    disk.remove(&name).await?;
                    disk.sync_folder().await?;
                }
                return Ok(None);
            }
        };
        // Its segments may have moved.
        if let Some(compact) = opened.compact().await? {
            return Ok(compact.segments().last().map(|last| last.span.after));
        }
        let file = &opened.file;
        let mut frames = file.frames().await?;
        let (mut head, mut last) = (None, 0);
        loop {
            match frames.next().await {
                Ok(Some(frame)) => {
                    last = u64::from(frame.block) * BLOCK as u64;
                    let Some(frames) = opened.unpack(frame.plain).await? else {
                        break;
                    };
                    let parsed = frames.last().and_then(|plain| TrailFrame::parse(plain));
                    head = parsed.map(|frame| frame.after);
                }
                Ok(None) if !frames.has_later_frame().await? => break,
                Err(FrameError::Io(error)) => return Err(error),
                _ => {
                    tracing::error!(name, "a file of the audit trail is damaged");
                    if !frames.skip_damage().await? {
                        break;
                    }
                }
            }
        }
        let end = frames.position();
        if head.is_some() && !opened.is_packed() {
            // The header was synced before the first frame, but maybe by a sync that failed.
            let from = if last == BLOCK as u64 { 0 } else { last };
            let unsure = file
                .file
                .read(ByteOffset::new(from), ByteCount::new(end - from));
            let unsure = Buffer::copy_of(&unsure.await?);
            file.file.write(ByteOffset::new(from), unsure).await?;
            file.file.set_length(ByteCount::new(end)).await?;
            file.file.sync().await?;
            disk.sync_folder().await?;
        } else if head.is_none() && frames.count() == 0 {
            disk.remove(&name).await?;
            disk.sync_folder().await?;
        }
        Ok(head)
    }
}

/// The appends of one frame: all that wait, and for a moment those of the `expected` callers that have not come yet.
/// Otherwise a few clients fall into two groups, and each waits for the other's sync.
async fn gather(
    first: Append,
    incoming: &mut mpsc::Receiver<Append>,
    expected: usize,
) -> Vec<Append> {
    let length = |append: &Append| append.records.iter().map(Vec::len).sum::<usize>();
    let (mut bytes, deadline) = (length(&first), Instant::now() + GATHER_TIME);
    let mut appends = vec![first];
    while bytes < FRAME {
        let next = match incoming.try_recv() {
            Err(_) if appends.len() < expected => {
                timeout_at(deadline, incoming.recv()).await.ok().flatten()
            }
            next => next.ok(),
        };
        let Some(next) = next else { break };
        bytes += length(&next);
        appends.push(next);
    }
    appends
}

fn answer(appends: Vec<Append>, written: io::Result<()>) {
    let written = written.map_err(|error| TrailError::Disk(error.to_string()));
    for done in appends.into_iter().filter_map(|append| append.done) {
        // Whoever asked may have given up.
        drop(done.send(written.clone()));
    }
}

fn no_room() -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, "the disk has too little space")
}
