//! Reads the log from its files.
//!
//! ```text
//! the newest file has no checkpoint and no frame               it was being created: it is removed
//! no intact frame follows, in the newest file                  the end: the next frame goes there
//! a bad frame is followed by an intact one                     damage: refused
//! an older file has fewer frames than the next file says       damage: refused
//! a file says that there was no frame before it                a new log begins there: older files are removed
//! ```
//!
//! A crash can only lose frames at the very end that were never answered. A closed log ends with a frame that contains
//! nothing important. So damage of anything important never looks like a torn end.

use crate::storage::frame_file;
use crate::storage::frame_file::{Frame, FrameError, FrameFile, FrameFileKind, FrameSealer};
use crate::storage::log::memory::{EntryLocation, InMemoryLog};
use crate::storage::log::record;
use crate::storage::log::record::{Checkpoint, Record};
use crate::storage::log::writer::LogEnd;
use crate::storage::log::{LogConfig, LogOpenError, file_name, file_number, in_file};
use crate::type_config::LogPosition;
use disk::{BLOCK, Buffer, DiskIo};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::{ByteCount, ByteOffset};

/// The log as it was found.
pub(super) struct RecoveredLog {
    pub(super) memory: InMemoryLog,
    pub(super) files: BTreeMap<u32, Arc<FrameFile>>,
    /// Where writing goes on.
    pub(super) end: LogEnd,
    /// The state at the end, for the next file's checkpoint.
    pub(super) state: Checkpoint,
}

pub(super) async fn recover(
    disk: &dyn DiskIo,
    config: &LogConfig,
    sealing: &FrameSealer,
) -> Result<RecoveredLog, LogOpenError> {
    let mut numbers = numbers(disk).await?;
    if let Some(newest) = numbers.last().copied()
        && is_unfinished_file(disk, newest, sealing).await?
    {
        disk.remove(&file_name(newest)).await?;
        disk.sync_folder().await?;
        numbers.pop();
    }
    remove_superseded_files(disk, &mut numbers, sealing).await?;
    if let Some(pair) = numbers.windows(2).find(|pair| pair[0] + 1 != pair[1]) {
        return Err(LogOpenError::Missing {
            file: file_name(pair[0] + 1),
        });
    }
    let mut memory = InMemoryLog::new(config.cache.as_usize());
    let mut files = BTreeMap::new();
    let (mut end, mut last) = (None, 0);
    for number in numbers {
        let name = file_name(number);
        let file = FrameFile::open(disk, &name, FrameFileKind::Log, sealing)
            .await
            .map_err(|error| in_file(&name, 0, error))?;
        if file.number != number {
            return Err(LogOpenError::Header { file: name });
        }
        let file = Arc::new(file);
        let (ended, frame) = replay(&name, Arc::clone(&file), &mut memory, end).await?;
        (end, last) = (Some(ended), frame);
        files.insert(number, file);
    }
    let end = match end {
        Some(end) => rewrite_tail(disk, end, last).await?,
        None => {
            let end = LogEnd::first(disk, config, sealing).await?;
            files.insert(end.file.number, Arc::clone(&end.file));
            end
        }
    };
    check_whole(&memory)?;
    // Entries that are committed elsewhere may not have reached this log before the stop.
    memory.committed = memory
        .committed
        .filter(|at| memory.last().is_some_and(|last| at.index <= last.index));
    let state = Checkpoint {
        frames_before: 0,
        vote: memory.vote,
        committed: memory.committed,
        purged: memory.purged(),
        last: memory.last(),
    };
    Ok(RecoveredLog {
        memory,
        files,
        end,
        state,
    })
}

/// The numbers of the log's files, in order.
pub(super) async fn numbers(disk: &dyn DiskIo) -> Result<Vec<u32>, LogOpenError> {
    let mut numbers: Vec<u32> = disk
        .list()
        .await?
        .iter()
        .filter_map(|entry| file_number(&entry.name))
        .collect();
    numbers.sort_unstable();
    Ok(numbers)
}

/// Removes the files from before a new log began.
async fn remove_superseded_files(
    disk: &dyn DiskIo,
    numbers: &mut Vec<u32>,
    sealing: &FrameSealer,
) -> Result<(), LogOpenError> {
    for at in (1..numbers.len()).rev() {
        if restarts_log(disk, numbers[at], sealing).await? {
            for number in numbers.drain(..at) {
                disk.remove(&file_name(number)).await?;
            }
            disk.sync_folder().await?;
            break;
        }
    }
    Ok(())
}

/// Whether a new log begins with this file. A damaged file does not say so.
async fn restarts_log(
    disk: &dyn DiskIo,
    number: u32,
    sealing: &FrameSealer,
) -> Result<bool, LogOpenError> {
    let name = file_name(number);
    let first = async {
        let file = FrameFile::open(disk, &name, FrameFileKind::Log, sealing).await?;
        file.frames().await?.next().await
    };
    match first.await {
        Ok(Some(frame)) => Ok(matches!(
            record::decode_at(&frame.plain, 0),
            Ok((
                Record::Checkpoint(Checkpoint {
                    frames_before: 0,
                    ..
                }),
                _
            ))
        )),
        Err(FrameError::Io(error)) if !disk::is_unreadable(&error) => Err(error.into()),
        Ok(None) | Err(_) => Ok(false),
    }
}

/// Whether the creation of this file was interrupted before anything in it was answered.
async fn is_unfinished_file(
    disk: &dyn DiskIo,
    number: u32,
    sealing: &FrameSealer,
) -> Result<bool, LogOpenError> {
    let name = file_name(number);
    match FrameFile::open(disk, &name, FrameFileKind::Log, sealing).await {
        Ok(file) => {
            let mut frames = file.frames().await?;
            let first = frames
                .next()
                .await
                .map_err(|error| in_file(&name, 0, error))?;
            let more = frames.has_later_frame().await;
            Ok(first.is_none() && !more.map_err(|error| in_file(&name, 0, error.into()))?)
        }
        Err(FrameError::Header) => {
            let holds = frame_file::holds_frames(disk, &name).await;
            Ok(!holds.map_err(|error| in_file(&name, 0, error.into()))?)
        }
        Err(error) => Err(in_file(&name, 0, error)),
    }
}

/// Reads a file's records into memory. `before` is the end of the previous file. Returns the end of this one, and the
/// position of its last frame.
async fn replay(
    name: &str,
    file: Arc<FrameFile>,
    memory: &mut InMemoryLog,
    before: Option<LogEnd>,
) -> Result<(LogEnd, u64), LogOpenError> {
    let damaged = |at| LogOpenError::Damaged {
        file: name.to_owned(),
        at,
    };
    let mut frames = file.frames().await?;
    let (mut before, mut last) = (Some(before), 0);
    loop {
        let at = frames.position();
        let next = frames.next().await;
        let Some(frame) = next.map_err(|error| in_file(name, at, error))? else {
            break;
        };
        last = at;
        let mut offset = 0;
        while offset < frame.plain.len() {
            let (record, next) =
                record::decode_at(&frame.plain, offset).map_err(|_| damaged(at))?;
            match (before.take(), record) {
                (Some(before), Record::Checkpoint(checkpoint)) => {
                    resume(memory, &checkpoint, before.as_ref())?;
                }
                (Some(_), _) | (None, Record::Checkpoint(_)) => return Err(damaged(at)),
                (None, record) => take(memory, record, &frame, file.number, offset)?,
            }
            offset = next;
        }
    }
    let at = frames.position();
    let more = frames.has_later_frame().await;
    if before.is_some() || more.map_err(|error| in_file(name, at, error.into()))? {
        return Err(damaged(at));
    }
    let (at, frame) = (frames.position(), frames.count());
    Ok((LogEnd { file, at, frame }, last))
}

/// Goes on from a checkpoint, which must match the files before it.
fn resume(
    memory: &mut InMemoryLog,
    checkpoint: &Checkpoint,
    before: Option<&LogEnd>,
) -> Result<(), LogOpenError> {
    let Some(before) = before else {
        memory.resume(checkpoint);
        return Ok(());
    };
    // Memory only knows the indexes of entries from removed files.
    let index = |at: Option<LogPosition>| at.map(|at| at.index);
    let same = before.frame == checkpoint.frames_before
        && memory.vote == checkpoint.vote
        && memory.purged() == checkpoint.purged
        && index(memory.last()) == index(checkpoint.last);
    if same {
        Ok(())
    } else {
        Err(LogOpenError::Damaged {
            file: file_name(before.file.number),
            at: before.at,
        })
    }
}

fn take(
    memory: &mut InMemoryLog,
    record: Record,
    frame: &Frame,
    segment: u32,
    offset: usize,
) -> Result<(), LogOpenError> {
    match record {
        Record::Checkpoint(_) => unreachable!("the caller takes checkpoints"),
        Record::Vote(vote) => memory.vote = Some(vote),
        Record::Committed(committed) => memory.committed = committed,
        Record::Truncated { after } => memory.truncate(after),
        Record::Purged(upto) => memory.purge(upto),
        Record::Entry(entry) => {
            let location = EntryLocation {
                segment,
                block: frame.block,
                offset: u32::try_from(offset).expect("frames are far below 4 GiB"),
            };
            let index = entry.at.index;
            memory
                .recover(entry.into(), location)
                .map_err(|_| LogOpenError::Hole { index })?;
        }
    }
    Ok(())
}

/// Makes everything durable that was read. A killed process may have left it only in the kernel.
///
/// After a failed sync the kernel may consider pages clean that never reached the disk, so another sync proves nothing.
/// Each frame is synced before the next one is written. So this can only concern the last frame, or the header of a
/// file without frames, and those are written again unchanged.
async fn rewrite_tail(disk: &dyn DiskIo, end: LogEnd, last: u64) -> Result<LogEnd, LogOpenError> {
    let file = &end.file.file;
    let from = if last == BLOCK as u64 { 0 } else { last };
    let unsure = file.read(ByteOffset::new(from), ByteCount::new(end.at - from));
    let unsure = Buffer::copy_of(&unsure.await?);
    file.write(ByteOffset::new(from), unsure).await?;
    file.sync().await?;
    disk.sync_folder().await?;
    Ok(end)
}

fn check_whole(memory: &InMemoryLog) -> Result<(), LogOpenError> {
    let begins_late = match (memory.purged(), memory.first_index()) {
        (None, Some(first)) if first > 0 => Some(0),
        _ => None,
    };
    match memory.first_absent().or(begins_late) {
        None => Ok(()),
        Some(index) => Err(LogOpenError::Hole { index }),
    }
}
