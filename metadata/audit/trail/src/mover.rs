//! Moves compact files to a store, and keeps them locked there.
//!
//! ```text
//! all segments expand --> stored, locked --> read back and compared --> lock checked --> segments freed on the disk
//! ```
//!
//! The file keeps its name, its index and its summary, so a report asks the store only for the segments that it needs.
//! Nothing else remembers a move: a segment that cannot be read here is read from the store. So a power cut at any step
//! leaves a trail that is whole.

use super::compact::CompactFile;
use super::files::{TrailFile, file_name, file_numbers, intact};
use super::{AuditTrail, StoredTrail};
use messages::metadata::WallTime;
use metadata_raft::frame_file::FrameFileKind;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use types::lifecycle::DAY_MS;
use types::{ByteOffset, NodeId};

/// Records that are kept for ever are locked for so long at a time. Nobody can shorten a lock, and operators may yet
/// set a limit.
const ENDLESS_DAYS: u64 = 365;
/// The same for records that a server keeps beyond their days, because it counts only running time.
const OVERDUE_DAYS: u64 = 14;
/// No lock lasts longer than a hundred years.
const MAX_DAYS: u64 = 36_500;

/// How long records are kept, and what the clock shows.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// `None`: for ever.
    pub days: Option<u64>,
    pub now: WallTime,
}

/// Remembers which files are moved, and until when they are locked.
#[derive(Default)]
pub struct TrailMover {
    locks: HashMap<(NodeId, u32), FileLock>,
}

#[derive(Clone, Copy)]
struct FileLock {
    /// The time of the file's latest record.
    latest: WallTime,
    until: Option<WallTime>,
}

impl TrailMover {
    /// Moves the compact files of this server, and extends their locks. A file that fails does not hold up the others.
    ///
    /// # Errors
    /// The first failure. That file stays on the disk.
    pub async fn move_files(&mut self, trail: &AuditTrail, retention: Retention) -> io::Result<()> {
        let Some(stored) = trail.stored.get() else {
            return Ok(());
        };
        let (mut result, numbers) = (Ok(()), file_numbers(trail.disk.as_ref()).await?);
        let is_kept = |number: &u32| numbers.binary_search(number).is_ok();
        (self.locks).retain(|(server, number), _| *server != stored.server || is_kept(number));
        for number in numbers {
            let moved = match self.locks.get_mut(&(stored.server, number)) {
                Some(lock) => lock.extend(stored, number, retention, OVERDUE_DAYS).await,
                None => self.move_file(trail, stored, number, retention).await,
            };
            match moved {
                Err(error) if error.kind() != io::ErrorKind::InvalidData => return Err(error),
                moved => result = result.and(moved),
            }
        }
        result
    }

    /// Extends the locks of a server that is no member any more.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn keep_locked(
        &mut self,
        stored: &StoredTrail,
        retention: Retention,
    ) -> io::Result<()> {
        for (number, length) in stored.files(0, usize::MAX).await? {
            let mut lock = match self.locks.get(&(stored.server, number)) {
                Some(lock) => *lock,
                None => {
                    let open = async {
                        CompactFile::open(Arc::new(stored.open(number, length).await?)).await
                    };
                    // Whoever verifies the trail is told of damage.
                    let Ok(file) = intact(open.await)? else {
                        continue;
                    };
                    FileLock::of(&file, stored, number).await?
                }
            };
            lock.extend(stored, number, retention, 0).await?;
            self.locks.insert((stored.server, number), lock);
        }
        Ok(())
    }

    async fn move_file(
        &mut self,
        trail: &AuditTrail,
        stored: &StoredTrail,
        number: u32,
        retention: Retention,
    ) -> io::Result<()> {
        let name = stored.name(number);
        let damaged =
            |what: &str| invalid(format!("{} stays on the disk: {what}", file_name(number)));
        let opened = TrailFile::open(trail.disk.as_ref(), number, &trail.sealing).await;
        let local = match intact(opened)?.map_err(|what| damaged(&what))? {
            file if file.kind == FrameFileKind::CompactTrail => file.file,
            _ => return Ok(()),
        };
        let file = intact(CompactFile::open(Arc::clone(&local)).await)?;
        let file = file.map_err(|what| damaged(&what))?;
        let (is_whole, mut length) = (intact(file.check().await)?, stored.length(number).await?);
        let mut content = None;
        match (is_whole, length) {
            (Ok(()), _) => {
                let all = local.file.length().await?;
                content = Some(local.file.read(ByteOffset::ZERO, all).await?);
            }
            // It was moved in an earlier run.
            (Err(_), Some(_)) => {}
            (Err(what), None) => {
                let name = file_name(number);
                return Err(invalid(format!(
                    "{name} is neither in the store nor whole on the disk: {what}"
                )));
            }
        }
        if let Some(content) = &content {
            if length.is_none() {
                let (_, until) = retention.locks(file.latest(), OVERDUE_DAYS);
                stored.store.put(&name, content.clone(), until).await?;
                length = stored.length(number).await?;
            }
            let length = length.ok_or_else(|| damaged("the store has not kept it"))?;
            if length.as_usize() != content.len()
                || stored.store.read(&name, ByteOffset::ZERO, length).await? != *content
            {
                return Err(damaged(&format!("{name} in the store has other bytes")));
            }
        }
        let mut lock = FileLock::of(&file, stored, number).await?;
        lock.extend(stored, number, retention, OVERDUE_DAYS).await?;
        if content.is_some() {
            file.free_segments().await?;
            tracing::info!(name, "a file of the audit trail was moved");
        }
        self.locks.insert((stored.server, number), lock);
        Ok(())
    }
}

impl FileLock {
    async fn of(file: &CompactFile, stored: &StoredTrail, number: u32) -> io::Result<Self> {
        Ok(Self {
            latest: file.latest(),
            until: stored.store.locked_until(&stored.name(number)).await?,
        })
    }

    async fn extend(
        &mut self,
        stored: &StoredTrail,
        number: u32,
        retention: Retention,
        overdue_days: u64,
    ) -> io::Result<()> {
        let (needed, wanted) = retention.locks(self.latest, overdue_days);
        if needed <= retention.now || self.until >= Some(needed) {
            return Ok(());
        }
        let name = stored.name(number);
        // Another server may have been faster, and a lock cannot be shortened.
        self.until = stored.store.locked_until(&name).await?;
        if self.until < Some(needed) {
            stored.store.lock(&name, wanted).await?;
            self.until = stored.store.locked_until(&name).await?;
        }
        match self.until >= Some(needed) {
            true => Ok(()),
            false => Err(invalid(format!(
                "the store does not lock {name}; its bucket needs object lock"
            ))),
        }
    }
}

impl Retention {
    /// Until when a file has to be locked, and until when a new lock lasts. It stays locked for half of `overdue_days`
    /// in any case.
    fn locks(self, latest: WallTime, overdue_days: u64) -> (WallTime, WallTime) {
        let (ends, ahead_ms) = match self.days {
            Some(days) => (
                latest.0.saturating_add(days.min(MAX_DAYS) * DAY_MS),
                overdue_days * DAY_MS,
            ),
            None => (0, ENDLESS_DAYS * DAY_MS),
        };
        let needed = ends.max(self.now.0 + ahead_ms / 2);
        // Some stores keep only whole seconds.
        let wanted = ends.max(self.now.0 + ahead_ms).next_multiple_of(1000);
        (WallTime(needed), WallTime(wanted))
    }
}

/// A failure of one file.
fn invalid(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

#[cfg(test)]
mod tests;
