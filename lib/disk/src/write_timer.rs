//! How long the writes of one writer take, and whether they find room. Reading it never waits for the disk.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Writes count for this long. An idle metadata server has one or two a second.
const WINDOW: Duration = Duration::from_secs(2);
const SLICE: Duration = Duration::from_millis(250);

/// Times the writes to one volume, which come one after the other.
#[derive(Debug, Default)]
pub struct WriteTimer(Mutex<Writes>);

#[derive(Debug, Default)]
struct Writes {
    running_since: Option<Instant>,
    slices: VecDeque<Slice>,
    is_full: bool,
}

/// The writes that have ended within a [`SLICE`].
#[derive(Debug)]
struct Slice {
    began: Instant,
    seconds: f64,
    squared_seconds: f64,
}

/// Ends the write when it is dropped.
pub struct RunningWrite<'t>(&'t WriteTimer);

impl WriteTimer {
    pub fn begin(&self) -> RunningWrite<'_> {
        self.writes().running_since = Some(Instant::now());
        RunningWrite(self)
    }

    /// How long the present write has been running.
    pub fn waiting(&self) -> Duration {
        let since = self.writes().running_since;
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// How long the write takes that a caller arrives at. Each write counts by its length, since a volume that stutters
    /// does many quick ones between two stalls. `None` if there were none lately.
    pub fn usual(&self) -> Option<Duration> {
        let writes = self.writes();
        let recent = writes
            .slices
            .iter()
            .filter(|it| it.began.elapsed() < WINDOW);
        let sums = recent.map(|it| (it.seconds, it.squared_seconds));
        let (seconds, squared) = sums.reduce(|sum, one| (sum.0 + one.0, sum.1 + one.1))?;
        Some(Duration::try_from_secs_f64(squared / seconds).unwrap_or_default())
    }

    /// Whether writes are refused for lack of space.
    pub fn is_full(&self) -> bool {
        self.writes().is_full
    }

    pub fn set_full(&self, is_full: bool) {
        self.writes().is_full = is_full;
    }

    fn writes(&self) -> MutexGuard<'_, Writes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for RunningWrite<'_> {
    fn drop(&mut self) {
        let (mut writes, now) = (self.0.writes(), Instant::now());
        let took = (now - writes.running_since.take().unwrap_or(now)).as_secs_f64();
        if writes
            .slices
            .back()
            .is_none_or(|it| now - it.began >= SLICE)
        {
            writes.slices.retain(|it| now - it.began < WINDOW);
            writes.slices.push_back(Slice {
                began: now,
                seconds: 0.0,
                squared_seconds: 0.0,
            });
        }
        let slice = writes.slices.back_mut().expect("one was added");
        slice.seconds += took;
        slice.squared_seconds += took * took;
    }
}
