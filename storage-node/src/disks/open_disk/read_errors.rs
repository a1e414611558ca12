//! Reads that a device failed.
//!
//! Each such shard is rebuilt and stored again. A disk that fails too many reads is stopped and reopened: the cause
//! may have been a cable, or a controller that was reset. If it is stopped for this reason again within ten
//! minutes, it is retired (`registry`).
//!
//! What counts is the number of unreadable shards, not of failed reads: one bad spot under a popular shard is one,
//! and a bad track of a spinning disk is two or three. Fifty within ten minutes mean a surface, a head or a cable.
//! A scrub of a large disk finds at once what has accumulated for a week. So the failures must also be more than
//! one in a hundred of the reads.
//!
//! A disk that was pulled out fails its reads, too, and may come back. It is not judged here: `watch` asks only
//! after it has found the disk's stamp.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use types::ShardKey;

/// A disk is stopped if this many shards could not be read …
const MAX_FAILED_SHARDS: usize = 50;
/// … within this time …
pub(crate) const TIME_WINDOW: Duration = Duration::from_secs(600);
/// … and among this many reads.
const READ_WINDOW: u64 = 100 * MAX_FAILED_SHARDS as u64;

/// Recent read errors of one disk.
#[derive(Debug, Default)]
pub(crate) struct ReadErrors {
    reads: AtomicU64,
    recent: Mutex<VecDeque<FailedRead>>,
    stop_reason: Mutex<Option<String>>,
}

#[derive(Clone, Copy, Debug)]
struct FailedRead {
    key: ShardKey,
    at: Instant,
    /// Number of reads before this one.
    reads: u64,
}

impl ReadErrors {
    pub(crate) fn count_read(&self) {
        self.reads.fetch_add(1, Ordering::Relaxed);
    }

    /// Why the disk must be stopped, if it must.
    pub(crate) fn stop_reason(&self) -> Option<String> {
        self.stop_reason.lock().clone()
    }

    /// Counts a failed read of that shard.
    pub(crate) fn count_failure(&self, key: ShardKey) {
        let mut recent = self.recent.lock();
        // Read under the lock. Otherwise they could be lower than what an earlier failure recorded.
        let (now, reads) = (Instant::now(), self.reads.load(Ordering::Relaxed));
        let counts = |failure: &FailedRead| {
            now.duration_since(failure.at) < TIME_WINDOW && reads - failure.reads < READ_WINDOW
        };
        recent.retain(counts);
        if recent.iter().any(|failure| failure.key == key) {
            return;
        }
        recent.push_back(FailedRead {
            key,
            at: now,
            reads,
        });
        let since = now.duration_since(recent[0].at).as_secs();
        if recent.len() >= MAX_FAILED_SHARDS {
            let why = format!("{MAX_FAILED_SHARDS} shards could not be read within {since} s");
            self.stop_reason.lock().get_or_insert(why);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{ChunkId, GroupId};

    fn key(chunk: usize) -> ShardKey {
        ShardKey {
            group: GroupId::new(1),
            chunk: ChunkId::new(chunk as u64),
            index: 0,
        }
    }

    /// After which failure a disk is stopped that fails to read each of these shards, with `pause` and `good`
    /// successful reads in between.
    async fn stopped_at(
        shards: impl Iterator<Item = usize>,
        pause: Duration,
        good: u64,
    ) -> Option<usize> {
        let errors = ReadErrors::default();
        for (at, shard) in shards.enumerate() {
            (0..=good).for_each(|_| errors.count_read());
            errors.count_failure(key(shard));
            if errors.stop_reason().is_some() {
                return Some(at + 1);
            }
            tokio::time::advance(pause).await;
        }
        None
    }

    /// A disk is stopped by fifty unreadable shards within ten minutes, if they are more than one read in a
    /// hundred.
    #[tokio::test(start_paused = true)]
    async fn many_shards_soon_one_after_the_other_stop_a_disk() {
        let second = Duration::from_secs(1);
        assert_eq!(stopped_at(0..200, second, 0).await, Some(50));
        assert_eq!(stopped_at(0..200, 12 * second, 50).await, Some(50));
        assert_eq!(stopped_at(0..200, 13 * second, 0).await, None, "too slowly");
        assert_eq!(stopped_at(0..200, second, 102).await, None, "too rarely");
        let few = (0..1000).map(|at| at % 49);
        assert_eq!(stopped_at(few, second / 10, 0).await, None, "a bad spot");
    }
}
