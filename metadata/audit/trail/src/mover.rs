//! Moves compact files to a store, and keeps them locked there.
//!
//! ```text
//! all segments expand --> stored, locked --> read back and compared --> lock checked
//! ```
//!
//! A file that has left for the data disks (`copier.rs`) is taken from there. Until the cluster keeps trails on its disks,
//! the volume keeps the file's name, index and summary, and a segment that cannot be read here is read from the store.
//! Nothing else remembers a move, so a power cut at any step leaves a trail that is whole.

use super::compact::CompactFile;
use super::files::{TrailFile, file_name, file_numbers, intact};
use super::store::{Listing, StoredFile};
use super::{AuditTrail, StoredTrail, TrailStore};
use messages::metadata::WallTime;
use metadata_raft::frame_file::{FrameError, FrameFileKind};
use std::collections::{BTreeSet, HashMap};
use std::io;
use std::sync::Arc;
use types::NodeId;
use types::lifecycle::DAY_MS;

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
    /// This server's files, as far as they were seen on its volume or listed on the disks.
    own: BTreeSet<u32>,
    /// `own` has all files before this one.
    listed: u32,
}

#[derive(Clone, Copy)]
struct FileLock {
    /// The time of the file's latest record.
    latest: WallTime,
    until: Option<WallTime>,
}

/// The files of one server in the store.
struct InStore<'a> {
    stored: &'a StoredTrail,
    store: Arc<dyn TrailStore>,
}

impl TrailMover {
    /// Moves the compact files of this server, and extends their locks. A file that fails does not hold up the others.
    ///
    /// # Errors
    /// The first failure. That file stays on the volume or on the data disks.
    pub async fn move_files(&mut self, trail: &AuditTrail, retention: Retention) -> io::Result<()> {
        let stored = trail.stored();
        let Some(target) = stored.as_ref().and_then(InStore::of) else {
            return Ok(());
        };
        let (mut result, server) = (self.find_files(trail).await, target.stored.server);
        (self.locks).retain(|(of, number), _| *of != server || self.own.contains(number));
        for number in self.own.clone() {
            let moved = match self.locks.get_mut(&(server, number)) {
                Some(lock) => lock.extend(&target, number, retention, OVERDUE_DAYS).await,
                None => self.move_file(trail, &target, number, retention).await,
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
        let Some(target) = InStore::of(stored) else {
            return Ok(());
        };
        let place = Arc::clone(&target.store) as _;
        for (number, file) in stored.files(place, 0, usize::MAX).await? {
            let mut lock = match self.locks.get(&(stored.server, number)) {
                Some(lock) => *lock,
                None => {
                    // Whoever verifies the trail is told of damage.
                    let Ok(file) = intact(stored.open_compact(number, &file).await)? else {
                        continue;
                    };
                    FileLock::of(&file, &target, number).await?
                }
            };
            lock.extend(&target, number, retention, 0).await?;
            self.locks.insert((stored.server, number), lock);
        }
        Ok(())
    }

    /// The disks are asked only for numbers that were never seen on the volume.
    async fn find_files(&mut self, trail: &AuditTrail) -> io::Result<()> {
        let local = file_numbers(trail.disk.as_ref()).await?;
        self.own.extend(&local);
        let newest = local.last().copied().unwrap_or_default();
        if (self.listed.max(1)..newest).any(|number| !self.own.contains(&number))
            && let Some(stored) = trail.stored()
        {
            let mut listing = Listing::default();
            (stored.list_disks(&mut listing, self.listed, usize::MAX)).await?;
            listing.files.retain(|_, file| file.stored.is_some());
            self.own.extend(listing.files.keys());
        }
        self.listed = newest;
        self.own = self.own.split_off(&trail.state.lock().first_kept);
        Ok(())
    }

    async fn move_file(
        &mut self,
        trail: &AuditTrail,
        target: &InStore<'_>,
        number: u32,
        retention: Retention,
    ) -> io::Result<()> {
        let (stored, name) = (target.stored, target.stored.name(number));
        let damaged = |what: &str| invalid(format!("{} is not moved: {what}", file_name(number)));
        let (opened, is_local) =
            match TrailFile::open(trail.disk.as_ref(), number, &trail.sealing).await {
                Ok(file) if file.kind != FrameFileKind::CompactTrail => return Ok(()),
                Ok(file) => (CompactFile::open(file.file).await, true),
                Err(FrameError::Io(error)) if error.kind() == io::ErrorKind::NotFound => {
                    let found = match stored.places.disks.clone() {
                        Some(disks) => stored.find(disks, number).await?,
                        None => None,
                    };
                    let Some(found) = found else {
                        // It had no records.
                        self.own.remove(&number);
                        return Ok(());
                    };
                    (stored.open_compact(number, &found).await, false)
                }
                Err(error) => (Err(error), true),
            };
        let file = intact(opened)?.map_err(|what| damaged(&what))?;
        let mut copy = target.find(number).await?;
        // Otherwise it was moved in an earlier run.
        let is_whole = match (is_local, &copy) {
            (false, Some(_)) => false,
            (_, Some(_)) => intact(file.check().await)?.is_ok(),
            (_, None) => intact(file.check().await)?.map(|()| true).map_err(|what| {
                let name = file_name(number);
                invalid(format!(
                    "{name} is neither in the store nor whole here: {what}"
                ))
            })?,
        };
        if is_whole {
            let content = file.content().await?;
            if copy.is_none() {
                let (_, until) = retention.locks(file.latest(), OVERDUE_DAYS);
                target.store.put(&name, content.clone(), until).await?;
                copy = target.find(number).await?;
            }
            let copy = copy.ok_or_else(|| damaged("the store has not kept it"))?;
            if copy.length.as_usize() != content.len() || copy.content().await? != content {
                return Err(damaged(&format!("{name} in the store has other bytes")));
            }
        }
        let mut lock = FileLock::of(&file, target, number).await?;
        lock.extend(target, number, retention, OVERDUE_DAYS).await?;
        if is_whole {
            if is_local && !trail.state.lock().moves_to_disks {
                file.free_segments().await?;
            }
            tracing::info!(name, "a file of the audit trail was moved");
        }
        self.locks.insert((stored.server, number), lock);
        trail.state.lock().in_store = number;
        Ok(())
    }
}

impl<'a> InStore<'a> {
    fn of(stored: &'a StoredTrail) -> Option<Self> {
        let store = stored.places.store.clone()?;
        Some(Self { stored, store })
    }

    async fn find(&self, number: u32) -> io::Result<Option<StoredFile>> {
        self.stored.find(Arc::clone(&self.store) as _, number).await
    }
}

impl FileLock {
    async fn of(file: &CompactFile, target: &InStore<'_>, number: u32) -> io::Result<Self> {
        Ok(Self {
            latest: file.latest(),
            until: target
                .store
                .locked_until(&target.stored.name(number))
                .await?,
        })
    }

    async fn extend(
        &mut self,
        target: &InStore<'_>,
        number: u32,
        retention: Retention,
        overdue_days: u64,
    ) -> io::Result<()> {
        let (needed, wanted) = retention.locks(self.latest, overdue_days);
        if needed <= retention.now || self.until >= Some(needed) {
            return Ok(());
        }
        let name = target.stored.name(number);
        // Another server may have been faster, and a lock cannot be shortened.
        self.until = target.store.locked_until(&name).await?;
        if self.until < Some(needed) {
            target.store.lock(&name, wanted).await?;
            self.until = target.store.locked_until(&name).await?;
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
pub(super) fn invalid(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

#[cfg(test)]
mod tests;
