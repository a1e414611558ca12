//! The entries of an answer, in order, read ahead of the client.
//!
//! ```text
//! lines --128 at a time--> lookups --> groups of entries --memory--> reads --> tar --> client
//! ```
//!
//! A group is one task, so that an entry of a few kilobytes costs no task of its own. What always holds:
//!
//! - The answer has the order of the lines, and ends early only with an error.
//! - A batch reads at most [`GROUPS_AHEAD`] groups at a time, and all batches together only a few more. So a disk
//!   and a processor have time for small requests beside them.
//! - The memory of a group is reserved before it is read, in order. A batch that waits for memory holds none.
//! - While memory is short, a slow client keeps none from others. What it does not take in time is dropped, and is read
//!   again when the client continues.

use super::lines::Lines;
use super::plan::{Content, Entry, FileHead, Planner};
use super::tar_writer::{END, TarWriter};
use crate::s3::gate::RangeReader;
use crate::s3::protocol::error::ToS3;
use bytes::Bytes;
use client::{LocatedRange, ObjectBody, OwnedTask, ReadMemory};
use futures::{Stream, StreamExt, stream};
use parking_lot::{Mutex, MutexGuard};
use s3s::{S3Error, S3ErrorCode, S3Result};
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// Lines that are looked up together. They are more than a call takes, because busy metadata servers divide them.
const LOOKED_UP_TOGETHER: usize = 128;
/// Such sets of lines in flight.
const LOOKUPS_AHEAD: usize = 3;
/// A group has at most this many entries, and about this many bytes.
const GROUP_ENTRIES: usize = 32;
const GROUP_BYTES: u64 = 1 << 20;
/// Longer entries are streamed, one after the other.
const MAX_WHOLE_BYTES: u64 = 4 << 20;
/// Groups that a batch reads, or has read for its client.
const GROUPS_AHEAD: usize = 6;
/// The memory of these groups, unless one alone needs more.
const MEMORY_AHEAD: usize = 16 << 20;
/// While memory is short, this is how long a client may leave what was read for it.
const KEPT: Duration = Duration::from_secs(1);
/// If this is not to spare, memory is short.
const SPARE_BYTES: usize = 64 << 10;

/// An answer that is being written.
pub(super) struct EntryReader {
    planner: Arc<Planner>,
    lines: Lines,
    lookups: VecDeque<OwnedTask<S3Result<Vec<Entry>>>>,
    /// Entries that are in no group yet.
    entries: VecDeque<Entry>,
    groups: VecDeque<Group>,
    /// Why no more items can be found. It is reported when everything before it was sent.
    failure: Option<S3Error>,
    has_ended: bool,
    /// When the client has taken a piece last.
    last_taken: Instant,
}

enum Group {
    Small(SmallGroup),
    Large(LargeEntry),
}

/// Entries that are read together.
struct SmallGroup {
    entries: Arc<Vec<Entry>>,
    memory: usize,
    /// Pieces that the client has.
    sent: usize,
    state: ReadState,
}

enum ReadState {
    Waiting,
    Reading(OwnedTask<S3Result<ReadGroup>>),
    Read(ReadGroup),
}

struct ReadGroup {
    pieces: VecDeque<Bytes>,
    _memory: ReadMemory,
}

/// An entry that is streamed.
struct LargeEntry {
    begins: Option<FileHead>,
    ends: Option<u64>,
    source: LargeSource,
}

enum LargeSource {
    Located(Box<LocatedRange>),
    /// A body, and how much of it is missing.
    Open(ObjectBody, u64),
    Ended,
}

impl EntryReader {
    pub(super) fn new(planner: Planner, lines: Lines) -> Self {
        Self {
            planner: Arc::new(planner),
            lines,
            lookups: VecDeque::new(),
            entries: VecDeque::new(),
            groups: VecDeque::new(),
            failure: None,
            has_ended: false,
            last_taken: Instant::now(),
        }
    }

    /// Finds the first `count` items, so that a missing one is reported before the answer begins.
    pub(super) async fn find_first(&mut self, count: usize) -> S3Result<()> {
        while self.entries.len() < count && self.next_entries(true).await? {}
        Ok(())
    }

    /// The next piece of the answer. `None`: it is complete.
    pub(super) async fn next(&mut self) -> S3Result<Option<Bytes>> {
        loop {
            if self.failure.is_none() {
                self.failure = self.form_groups().await.err();
            }
            self.start_reads().await?;
            let ranges = &self.planner.ranges;
            let Some(first) = self.groups.front_mut() else {
                if let Some(failure) = self.failure.take() {
                    return Err(failure);
                }
                let end = (!self.has_ended).then_some(Bytes::from_static(END));
                self.has_ended = true;
                return Ok(end);
            };
            let piece = match first {
                Group::Small(group) => group.next_piece().await?,
                Group::Large(entry) => entry.next_piece(ranges).await?,
            };
            if piece.is_some() {
                self.last_taken = Instant::now();
                return Ok(piece);
            }
            self.groups.pop_front();
        }
    }

    /// All pieces that are left.
    pub(super) fn stream(self) -> impl Stream<Item = S3Result<Bytes>> + Send {
        let place = Arc::new(Mutex::new(Some(self)));
        stream::unfold((place, None), |(place, mut watcher)| async move {
            let mut reader = lock(&place).take()?;
            let piece = reader.next().await.transpose()?;
            if piece.is_err() {
                // hyper drops what it has not written when a body fails, but writes everything before it waits. So the
                // client always gets further.
                tokio::task::yield_now().await;
            } else {
                *lock(&place) = Some(reader);
                let watch = || OwnedTask::spawn(release_idle_reader(Arc::downgrade(&place)));
                watcher.get_or_insert_with(watch);
            }
            Some((piece, (place, watcher)))
        })
    }

    /// Adds the next entries whose lookup has ended. Waits for them if `wait`. Returns whether there were any.
    async fn next_entries(&mut self, wait: bool) -> S3Result<bool> {
        while self.lookups.len() < LOOKUPS_AHEAD {
            let (mut items, mut weight) = (Vec::new(), 0);
            while weight < LOOKED_UP_TOGETHER
                && let Some(item) = self.lines.next()
            {
                weight += item.weight();
                items.push(item);
            }
            if items.is_empty() {
                break;
            }
            let planner = Arc::clone(&self.planner);
            let lookup = async move {
                let entries = planner.plan(&items).await;
                planner.gate.meter().count_items(items.len());
                entries
            };
            self.lookups.push_back(OwnedTask::spawn(lookup));
        }
        let is_ready = |lookup: &OwnedTask<_>| wait || lookup.is_finished();
        if !self.lookups.front().is_some_and(is_ready) {
            return Ok(false);
        }
        let lookup = self.lookups.pop_front().expect("it is there");
        self.entries.extend(joined(lookup).await?);
        Ok(true)
    }

    /// Divides the next entries into groups. Waits only if there is nothing else to send.
    async fn form_groups(&mut self) -> S3Result<()> {
        while self.groups.len() < GROUPS_AHEAD
            && !matches!(self.groups.back(), Some(Group::Large(_)))
        {
            let wait = self.groups.is_empty();
            if self.entries.is_empty() && !self.next_entries(wait).await? {
                return Ok(());
            }
            if let Some(group) = next_group(&mut self.entries) {
                self.groups.push_back(group);
            }
        }
        Ok(())
    }

    /// Starts to read groups, in order, while there is memory for them.
    async fn start_reads(&mut self) -> S3Result<()> {
        let ranges = &self.planner.ranges;
        let mut held = 0;
        for group in &mut self.groups {
            let Group::Small(group) = group else {
                // It reads ahead by itself, and only when it is the first.
                return Ok(());
            };
            if let ReadState::Waiting = group.state {
                let memory = match held {
                    0 => ranges.reserve(group.memory).await.map_err(ToS3::to_s3)?,
                    held if held + group.memory > MEMORY_AHEAD => return Ok(()),
                    _ => match ranges.try_reserve(group.memory) {
                        Some(memory) => memory,
                        None => return Ok(()),
                    },
                };
                group.start(&self.planner, memory);
            }
            // Also a group without data counts.
            held += group.memory.max(1);
        }
        Ok(())
    }

    /// Drops what was read and not taken, if others wait for the memory.
    fn release_if_idle(&mut self) {
        let ranges = &self.planner.ranges;
        if self.last_taken.elapsed() < KEPT || ranges.try_reserve(SPARE_BYTES).is_some() {
            return;
        }
        for group in &mut self.groups {
            if let Group::Small(group) = group {
                group.state = ReadState::Waiting;
            }
        }
    }
}

/// The next entries that are read together.
fn next_group(entries: &mut VecDeque<Entry>) -> Option<Group> {
    let is_large = |entry: &Entry| match &entry.content {
        Content::Data(located) => !located.is_small(MAX_WHOLE_BYTES),
        Content::Missing(..) => false,
    };
    let mut group = Vec::new();
    let (mut bytes, mut memory) = (0, 0);
    while group.len() < GROUP_ENTRIES && bytes < GROUP_BYTES {
        let Some(entry) = entries.pop_front_if(|entry| !is_large(entry)) else {
            break;
        };
        if let Content::Data(located) = &entry.content {
            bytes += located.length();
            memory += located.memory();
        }
        group.push(entry);
    }
    if !group.is_empty() {
        return Some(Group::Small(SmallGroup {
            entries: Arc::new(group),
            memory,
            sent: 0,
            state: ReadState::Waiting,
        }));
    }
    let entry = entries.pop_front()?;
    let Content::Data(located) = entry.content else {
        return None;
    };
    Some(Group::Large(LargeEntry {
        begins: entry.begins,
        ends: entry.ends,
        source: LargeSource::Located(Box::new(located)),
    }))
}

impl SmallGroup {
    fn start(&mut self, planner: &Arc<Planner>, memory: ReadMemory) {
        let (entries, planner) = (Arc::clone(&self.entries), Arc::clone(planner));
        let sent = self.sent;
        self.state = ReadState::Reading(OwnedTask::spawn(async move {
            let _turn = planner.resources.batch_reads.take().await;
            let mut pieces = read_entries(&planner.ranges, &entries, &memory).await?;
            pieces.drain(..sent);
            Ok(ReadGroup {
                pieces: pieces.into(),
                _memory: memory,
            })
        }));
    }

    async fn next_piece(&mut self) -> S3Result<Option<Bytes>> {
        if let ReadState::Reading(_) = self.state
            && let ReadState::Reading(task) = std::mem::replace(&mut self.state, ReadState::Waiting)
        {
            self.state = ReadState::Read(joined(task).await?);
        }
        let ReadState::Read(group) = &mut self.state else {
            return Err(S3ErrorCode::InternalError.into());
        };
        let piece = group.pieces.pop_front();
        self.sent += usize::from(piece.is_some());
        Ok(piece)
    }
}

/// Reads entries, and writes them as tar.
async fn read_entries(
    ranges: &RangeReader,
    entries: &[Entry],
    memory: &ReadMemory,
) -> S3Result<Vec<Bytes>> {
    let located = entries.iter().filter_map(|entry| match &entry.content {
        Content::Data(located) => Some(located),
        Content::Missing(..) => None,
    });
    let located: Vec<&LocatedRange> = located.collect();
    let data = ranges.read(&located, memory).await;
    let mut data = located.iter().zip(data.map_err(ToS3::to_s3)?);
    let mut tar = TarWriter::for_entries(located.iter().map(|located| located.length()));
    for entry in entries {
        match &entry.content {
            Content::Missing(status, code) => {
                let records = [
                    ("STRONGROOM.status", status.as_str()),
                    ("STRONGROOM.error", code),
                ];
                if let Some(head) = &entry.begins {
                    tar.begin(&head.name, 0, &records);
                }
            }
            Content::Data(_) => {
                let (located, pieces) = data.next().expect("each range was read");
                let length = located.length();
                if pieces.iter().map(|piece| piece.len() as u64).sum::<u64>() != length {
                    tracing::error!("an object's bytes are fewer or more than its length");
                    return Err(S3ErrorCode::InternalError.into());
                }
                if let Some(head) = &entry.begins {
                    begin_file(&mut tar, head);
                }
                for piece in pieces {
                    tar.write(piece);
                }
                tar.pad(entry.ends.unwrap_or(0));
            }
        }
    }
    Ok(tar.finish())
}

fn begin_file(tar: &mut TarWriter, head: &FileHead) {
    let stamp = head.stamp.as_deref().map(|it| ("STRONGROOM.stamp", it));
    tar.begin(&head.name, head.size, stamp.as_slice());
}

impl LargeEntry {
    async fn next_piece(&mut self, ranges: &RangeReader) -> S3Result<Option<Bytes>> {
        let mut tar = TarWriter::for_entries([0]);
        if let Some(head) = self.begins.take() {
            begin_file(&mut tar, &head);
            return Ok(tar.finish().pop());
        }
        let (mut body, missing) = match std::mem::replace(&mut self.source, LargeSource::Ended) {
            LargeSource::Located(located) => {
                let length = located.length();
                (ranges.stream(*located), length)
            }
            LargeSource::Open(body, missing) => (body, missing),
            LargeSource::Ended => return Ok(None),
        };
        if missing == 0 {
            if body.next().await.is_some() {
                return Err(S3ErrorCode::InternalError.into());
            }
            tar.pad(self.ends.unwrap_or(0));
            return Ok(tar.finish().pop());
        }
        let piece = body.next().await.transpose().map_err(ToS3::to_s3)?;
        let rest = piece
            .as_ref()
            .map(|piece| missing.checked_sub(piece.len() as u64));
        let (Some(piece), Some(Some(rest))) = (piece, rest) else {
            tracing::error!(
                missing,
                "an object's bytes ended early or ran past their length"
            );
            return Err(S3ErrorCode::InternalError.into());
        };
        self.source = LargeSource::Open(body, rest);
        Ok(Some(piece))
    }
}

/// While memory is short, drops what a slow client does not take.
async fn release_idle_reader(place: Weak<Mutex<Option<EntryReader>>>) {
    loop {
        tokio::time::sleep(KEPT).await;
        let Some(place) = place.upgrade() else {
            return;
        };
        if let Some(reader) = lock(&place).as_mut() {
            reader.release_if_idle();
        }
    }
}

async fn joined<T: Send + 'static>(task: OwnedTask<S3Result<T>>) -> S3Result<T> {
    let stopping = || S3Error::from(S3ErrorCode::ServiceUnavailable);
    task.join().await.ok_or_else(stopping)?
}

fn lock(place: &Mutex<Option<EntryReader>>) -> MutexGuard<'_, Option<EntryReader>> {
    place.lock()
}
