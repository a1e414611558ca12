//! Free space on the metadata disk. It is checked before it runs out, because a log that cannot be written stops the
//! server.
//!
//! ```text
//! free bytes          proposals   entries from a leader   snapshots
//! 3 s + 5 log files   accepted    accepted                one of s bytes is due, even if the log is short
//! 2 log files         accepted    accepted                one of s bytes begins above 2 s + 1 log file
//! 1 log file          refused     accepted                a running one goes on
//! 0                   refused     refused                 a running one is abandoned
//! ```
//!
//! A refused proposal changes nothing, reads go on, and a postponed snapshot is tried again. A follower that refuses
//! entries still hears its leader and votes, but is not part of the quorum that commits them. All of this ends by
//! itself once there is space, for example because a snapshot allows the log to be purged.

use disk::DiskIo;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use types::ByteCount;

/// How long a measurement of free space is used. The log takes longer to fill one file.
const MEASUREMENT_TTL: Duration = Duration::from_millis(200);

/// Log files that may be written before the next check.
const SOON: u64 = 4;

/// Watches the free space on the metadata disk.
pub(crate) struct DiskSpace {
    disk: Arc<dyn DiskIo>,
    pub(crate) log_file_bytes: u64,
    /// The last measurement: its time, and the free bytes. `None` if the disk does not report them.
    last_measurement: Mutex<Option<(Instant, Option<u64>)>>,
    /// Whether proposals and entries were accepted at the last report. Changes are logged.
    last_reported: parking_lot::Mutex<(bool, bool)>,
}

impl DiskSpace {
    /// `log_file` is the size of a log file. The reserve depends on it.
    pub(crate) fn new(disk: Arc<dyn DiskIo>, log_file: ByteCount) -> Self {
        Self {
            disk,
            log_file_bytes: log_file.get(),
            last_measurement: Mutex::new(None),
            last_reported: parking_lot::Mutex::new((true, true)),
        }
    }

    /// Whether there is room for proposals.
    pub(crate) async fn fits_proposals(&self) -> bool {
        self.measure().await.0
    }

    /// The same, but by the last measurement if the volume does not answer. A write to it has been `waiting` so long.
    pub(crate) async fn fits_proposals_unless_hung(&self, waiting: Duration) -> bool {
        if waiting < MEASUREMENT_TTL
            && let Ok(fits) = tokio::time::timeout(MEASUREMENT_TTL, self.fits_proposals()).await
        {
            return fits;
        }
        self.last_reported.lock().0
    }

    /// Whether there is room for a leader's entries.
    pub(crate) async fn fits_entries(&self) -> bool {
        self.measure().await.1
    }

    /// Whether a snapshot of about this size has no room, or soon will have none.
    pub(crate) async fn is_short(&self, likely: ByteCount) -> bool {
        self.measure().await;
        let Some((_, Some(free))) = *self.last_measurement.lock().await else {
            return false;
        };
        let soon = likely.get().saturating_add(SOON * self.log_file_bytes);
        free < wanted(likely, self.log_file_bytes).saturating_add(soon)
    }

    /// Whether there is room for proposals, and for entries. A disk that does not report its free space fails elsewhere
    /// if it is full.
    async fn measure(&self) -> (bool, bool) {
        let mut last = self.last_measurement.lock().await;
        let free = match *last {
            Some((at, free)) if at.elapsed() < MEASUREMENT_TTL => free,
            _ => {
                let free = self.disk.free_space().await.ok().map(ByteCount::get);
                *last = Some((Instant::now(), free));
                free
            }
        };
        let above = |files: u64| free.is_none_or(|free| free >= files * self.log_file_bytes);
        let now = (above(2), above(1));
        self.tell(now);
        now
    }

    fn tell(&self, now: (bool, bool)) {
        let mut last = self.last_reported.lock();
        let before = std::mem::replace(&mut *last, now);
        if before == now {
            return;
        }
        match now {
            (true, _) => tracing::warn!("the metadata disk has room again"),
            (false, true) => {
                tracing::error!("the metadata disk is almost full: proposals are refused");
            }
            (false, false) => {
                tracing::error!(
                    "the metadata disk is full: entries from the leader are refused as well"
                );
            }
        }
    }

    /// Whether a snapshot of about this size may begin.
    pub(crate) async fn fits_snapshot(&self, likely: ByteCount) -> io::Result<bool> {
        Ok(self.disk.free_space().await?.get() >= wanted(likely, self.log_file_bytes))
    }

    /// Fails like a full disk if a running snapshot leaves no room for the log.
    pub(crate) async fn check_room_for_log(&self) -> io::Result<()> {
        if self.disk.free_space().await?.get() >= self.log_file_bytes {
            Ok(())
        } else {
            Err(io::ErrorKind::StorageFull.into())
        }
    }
}

/// Free bytes that are needed before a snapshot begins.
fn wanted(likely: ByteCount, log_file_bytes: u64) -> u64 {
    let snapshots = likely.get().saturating_mul(2);
    snapshots.saturating_add(log_file_bytes)
}
