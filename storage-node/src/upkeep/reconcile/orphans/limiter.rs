//! Limits how many orphans of a disk are deleted per day. Its state is in a file `orphans` on that disk.
//!
//! ```text
//! deleting --more orphans than the daily limit--> stopped --an operator releases the waiting ones--> deleting
//! ```
//!
//! A day means 24 hours in which the process runs, so nobody can shorten it by changing a clock. If the file is
//! missing or damaged, counting starts again, and waiting orphans are found again. `docs/reference/formats/storage.md` draws
//! every byte.
//!
//! It is all or none, because deleting up to the limit would take the same chunks from every disk. The minimum covers one
//! interrupted upload: operators who were asked after each would soon agree without looking. A process that restarts more
//! than once an hour counts too little time, and asks early.

use crate::disks::open_disk::state_file;
use crate::format::fields::{FieldReader, FieldWriter};
use disk::{BLOCK, Buffer};
use std::time::Duration;
use types::DiskId;

pub const FILE_NAME: &str = "orphans";
/// The version that this build writes, and the only one so far.
pub const VERSION: u16 = 1;
/// Daily limit on a small disk. The largest upload that breaks off leaves this many: 5 GiB in chunks of 1 MiB
/// and more.
pub const MIN_DAILY_LIMIT: u64 = 5 << 10;
/// On a larger disk, one in this many shards may be deleted per day.
pub const DAILY_SHARE: u64 = 100;

const MAGIC: &[u8; 8] = b"STRORPHN";
const HOUR: Duration = Duration::from_secs(3600);
/// The current hour, and a whole day before it.
const HOURS: usize = 25;

/// State of the limiter of one disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OrphanLimiter {
    /// Rises with each write. The half of the file with the higher number counts.
    pub sequence: u64,
    /// Deleting has stopped, and this many orphans wait for an operator.
    pub waiting: Option<u64>,
    /// An operator has released this many. They do not count against the daily limit.
    pub released: u64,
    /// Part of the current hour that has passed.
    pub elapsed_in_hour: Duration,
    /// Deleted orphans per hour, beginning with the current one.
    pub removed_by_hour: [u64; HOURS],
}

impl OrphanLimiter {
    /// Adds time. Returns whether the state must be saved.
    pub(super) fn add_time(&mut self, time: Duration) -> bool {
        let into = self.elapsed_in_hour + time;
        let ended = into.as_secs() / HOUR.as_secs();
        self.elapsed_in_hour = into - HOUR * u32::try_from(ended).unwrap_or(u32::MAX);
        let counted = self.removed_recently() > 0;
        for _ in 0..ended.min(HOURS as u64) {
            self.removed_by_hour.rotate_right(1);
            self.removed_by_hour[0] = 0;
        }
        counted && ended > 0
    }

    /// Decides whether these orphans may be deleted on a disk with `held` shards: all of them, or none.
    pub(super) fn allow(&mut self, orphans: u64, held: u64) -> bool {
        let limit = MIN_DAILY_LIMIT.max(held / DAILY_SHARE) + self.released;
        if self.waiting.is_none() && self.removed_recently() + orphans <= limit {
            // If released orphans are gone for another reason, others must not take their place.
            self.released = self.released.min(orphans);
            return true;
        }
        self.waiting = Some(orphans);
        self.released = 0;
        false
    }

    /// Counts deleted orphans.
    pub(super) fn count_removed(&mut self, shards: u64) {
        let released = self.released.min(shards);
        self.released -= released;
        self.removed_by_hour[0] += shards - released;
    }

    /// Releases the waiting orphans, for an operator who has looked at them. A new day begins.
    pub(super) fn release(&mut self) {
        self.released = self.waiting.take().unwrap_or(0);
        self.removed_by_hour = [0; HOURS];
    }

    fn removed_recently(&self) -> u64 {
        self.removed_by_hour.iter().sum()
    }

    /// Encodes one half for that disk: one block.
    pub fn encode(&self, disk: DiskId) -> Buffer {
        let elapsed = u64::try_from(self.elapsed_in_hour.as_millis()).unwrap_or(0);
        let mut bytes = Buffer::zeroed(BLOCK);
        let mut writer = FieldWriter::new(&mut bytes);
        writer
            .put(MAGIC)
            .put(&VERSION.to_be_bytes())
            .put(&[u8::from(self.waiting.is_some())])
            .reserve(5)
            .put(&self.sequence.to_be_bytes())
            .put(&self.waiting.unwrap_or(0).to_be_bytes())
            .put(&self.released.to_be_bytes())
            .put(&elapsed.to_be_bytes());
        for hour in self.removed_by_hour {
            writer.put(&hour.to_be_bytes());
        }
        state_file::write_checksum(&mut bytes, disk);
        bytes
    }

    /// Reads one half of that disk's file. `None` if it is damaged, belongs to another disk or has another
    /// version.
    pub fn decode(half: &[u8], disk: DiskId) -> Option<Self> {
        let whole = half.starts_with(MAGIC) && state_file::is_valid(half, disk);
        let mut reader = FieldReader::new(half);
        if !whole || reader.skip(MAGIC.len()).u16() != VERSION {
            return None;
        }
        let stopped = reader.u8() != 0;
        let sequence = reader.skip(5).u64();
        let waiting = reader.u64();
        Some(Self {
            sequence,
            waiting: stopped.then_some(waiting),
            released: reader.u64(),
            elapsed_in_hour: Duration::from_millis(reader.u64()),
            removed_by_hour: std::array::from_fn(|_| reader.u64()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGE: u64 = 10_000_000;

    fn collect(limiter: &mut OrphanLimiter, orphans: u64, held: u64) -> bool {
        let may = limiter.allow(orphans, held);
        if may {
            limiter.count_removed(orphans);
        }
        may
    }

    /// On no day are more orphans deleted than the limit, however they are distributed. A day later, as many
    /// may go again.
    #[test]
    fn a_day_has_a_limit() {
        for (held, limit) in [(0, MIN_DAILY_LIMIT), (LARGE, LARGE / DAILY_SHARE)] {
            let mut limiter = OrphanLimiter::default();
            for _ in 0..16 {
                assert!(collect(&mut limiter, limit / 16, held));
                limiter.add_time(HOUR);
            }
            limiter.add_time(8 * HOUR);
            let mut later = limiter;
            assert!(!collect(&mut limiter, 1, held), "the first went a day ago");
            later.add_time(HOUR);
            assert!(collect(&mut later, limit / 16, held));
            assert!(!collect(&mut later, 1, held));
        }
    }

    /// The limiter stays stopped, however much time passes and however few orphans remain, until an operator
    /// releases them. Then these may go, and the orphans of one day.
    #[test]
    fn it_stays_stopped_until_released() {
        let mut limiter = OrphanLimiter::default();
        assert!(!collect(&mut limiter, LARGE, 0));
        limiter.add_time(1000 * HOUR);
        assert!(!collect(&mut limiter, 7000, 0));
        assert_eq!(limiter.waiting, Some(7000));
        limiter.release();
        let mut more = limiter;
        assert!(!collect(&mut more, 7001 + MIN_DAILY_LIMIT, 0));
        assert_eq!(
            (more.waiting, more.released),
            (Some(7001 + MIN_DAILY_LIMIT), 0)
        );
        assert!(collect(&mut limiter, 7000, 0));
        assert!(collect(&mut limiter, MIN_DAILY_LIMIT, 0));
        assert!(!collect(&mut limiter, 1, 0));
    }

    /// If released orphans no longer exist, others may not go in their place.
    #[test]
    fn a_release_is_for_those_that_waited() {
        let mut limiter = OrphanLimiter::default();
        assert!(!collect(&mut limiter, LARGE, 0));
        limiter.release();
        assert!(collect(&mut limiter, 0, 0));
        assert!(!collect(&mut limiter, MIN_DAILY_LIMIT + 1, 0));
    }
}
