//! Throttle of background work. It takes all that is left over, and a share of the time while there are client
//! requests.
//!
//! There is no rate to configure. Work is done in pieces. Without client requests, many pieces run at once, and
//! each may be large: the disks are as busy as they can be. With client requests, the storage server runs one small
//! piece at a time in each of its lanes, followed by a pause as long as the piece took. So the slower the machine, the
//! longer the pauses, and a client waits for one small piece at most. There is a lane for every four cores.
//!
//! The server may share its machine with a gateway, or with other storage servers. So the pauses also grow with the load
//! of the machine's processors, whoever causes it.
//!
//! Pauses have a maximum, so that background work makes progress under any load.
//!
//! Shards are rebuilt and moved in lanes of their own, without pauses. A chunk with no shard to spare waits for nothing.
//!
//! Rebuilding whole shards makes the p99 of small GETs five times as high, even with longer pauses. Priorities do not
//! help: a thread of low priority would starve, and flash usually has no I/O scheduler. Reads by other storage servers
//! are not client requests, or servers that heal a disk together would throttle each other.

use parking_lot::Mutex;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};
use types::profile::DiskClass;

/// Clients count as active for this long after the last request.
const IDLE_AFTER: Duration = Duration::from_millis(500);
/// Up to this load of the processors, in percent, a pause is as long as the piece before it.
const EASY_LOAD: u8 = 40;
/// Above it, the pause doubles with each such step.
const LOAD_STEP: u8 = 10;
/// Maximum length of a pause. So a shard of 1 MiB is delayed by a third of a second at most, whatever the
/// load.
const MAX_PAUSE: Duration = Duration::from_millis(20);
/// Timers are not more precise. Shorter pauses are added up.
const MIN_PAUSE: Duration = Duration::from_millis(1);
/// Work that is behind its schedule may catch up by this much.
const MAX_CATCH_UP: Duration = Duration::from_millis(5);
/// A piece that takes longer waits for a disk that hangs. From then on it does not hold up others.
const PIECE_TIMEOUT: Duration = Duration::from_secs(5);
/// Pieces that may run at once without client requests: more than there ever are.
const MAX_CONCURRENT: u32 = 1 << 10;

/// A server has a lane for this many of its cores, and at least one.
const CORES_PER_LANE: usize = 4;
const MAX_LANES: u32 = 16;
/// Longer pieces rebuild faster, and delay small reads more.
const REBUILT_BLOCKS: u32 = 2;

/// Throttles the background work of one storage server.
#[derive(Debug)]
pub(crate) struct BackgroundThrottle {
    /// Pieces that may run at once while there are client requests.
    lanes: u32,
    /// Length of a pause, in multiples of the piece before it.
    pause_factor: AtomicU32,
    /// Number of client requests so far.
    foreground_requests: AtomicU64,
    /// The number of requests when it was last read, and since when it has been the same.
    last_foreground: Mutex<(u64, Instant)>,
    permits: Semaphore,
    rebuilding: Semaphore,
    /// When the next piece should start.
    next_start: Mutex<Instant>,
}

/// Whether the chunk of a shard that is rebuilt survives a further loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Redundancy {
    Spare,
    Exhausted,
}

impl Default for BackgroundThrottle {
    fn default() -> Self {
        Self::for_cores(machine::Machine::this().cores)
    }
}

impl BackgroundThrottle {
    fn for_cores(cores: usize) -> Self {
        let lanes = u32::try_from(cores / CORES_PER_LANE)
            .unwrap_or(MAX_LANES)
            .clamp(1, MAX_LANES);
        Self {
            lanes,
            rebuilding: Semaphore::new(lanes as usize),
            pause_factor: AtomicU32::new(1),
            foreground_requests: AtomicU64::new(0),
            last_foreground: Mutex::new((0, Instant::now())),
            permits: Semaphore::new(MAX_CONCURRENT as usize),
            next_start: Mutex::new(Instant::now()),
        }
    }

    pub(crate) fn count_foreground_request(&self) {
        self.foreground_requests.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn note_processor_load(&self, percent: u8) {
        let steps = percent.min(100).saturating_sub(EASY_LOAD) / LOAD_STEP;
        self.pause_factor.store(1 << steps, Ordering::Relaxed);
    }

    /// How many blocks of a shard one piece covers.
    pub(crate) fn blocks_per_piece(&self, class: DiskClass) -> u32 {
        match class {
            _ if !self.is_foreground_active() => u32::MAX,
            // A seek takes as long as reading a megabyte.
            DiskClass::Spinning => 16,
            _ => 1,
        }
    }

    /// The same for a rebuild. It reads as many of each other shard that it needs.
    pub(crate) fn blocks_per_rebuild_piece(&self, class: DiskClass, redundancy: Redundancy) -> u32 {
        match redundancy {
            Redundancy::Spare => self.blocks_per_piece(class).max(REBUILT_BLOCKS),
            Redundancy::Exhausted => u32::MAX,
        }
    }

    /// Runs a piece that reads other disks, to rebuild or to move a shard.
    pub(crate) async fn run_rebuild_piece<T>(
        &self,
        redundancy: Redundancy,
        work: impl Future<Output = T>,
    ) -> T {
        let mut work = pin!(work);
        if redundancy == Redundancy::Spare && self.is_foreground_active() {
            let _lane = self.rebuilding.acquire().await;
            if let Ok(done) = timeout(PIECE_TIMEOUT, &mut work).await {
                return done;
            }
        }
        work.await
    }

    /// Runs a piece of background work when it may run. While there are client requests, no other piece runs in its
    /// lane, and a pause follows. Pieces must not be nested.
    pub(crate) async fn run_piece<T>(&self, work: impl Future<Output = T>) -> T {
        let count = match self.is_foreground_active() {
            true => MAX_CONCURRENT / self.lanes,
            false => 1,
        };
        let permit = self
            .permits
            .acquire_many(count)
            .await
            .expect("the semaphore is never closed");
        let began = Instant::now();
        let mut work = pin!(work);
        let Ok(done) = timeout(PIECE_TIMEOUT, &mut work).await else {
            drop(permit);
            return work.await;
        };
        if self.is_foreground_active() {
            self.pause_after(began.elapsed() / self.lanes).await;
        }
        done
    }

    /// Pauses after a piece of work that took as much time as this in all lanes.
    async fn pause_after(&self, took: Duration) {
        let due = {
            let mut due = self.next_start.lock();
            let now = Instant::now();
            // Corrects for pauses that were too short for a timer, or that took longer than planned.
            let ideal = *due + took * (1 + self.pause_factor.load(Ordering::Relaxed));
            *due = ideal.max(now - MAX_CATCH_UP).min(now + MAX_PAUSE);
            if *due < now + MIN_PAUSE {
                return;
            }
            *due
        };
        tokio::time::sleep_until(due).await;
    }

    fn is_foreground_active(&self) -> bool {
        let mut seen = self.last_foreground.lock();
        let (count, now) = (
            self.foreground_requests.load(Ordering::Relaxed),
            Instant::now(),
        );
        if seen.0 != count {
            *seen = (count, now);
        }
        seen.0 > 0 && now.duration_since(seen.1) < IDLE_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;

    const PIECE: Duration = Duration::from_millis(2);

    /// How long it takes to run some pieces of equal length, all started at once. With `served`, client
    /// requests keep coming.
    async fn take(
        throttle: &BackgroundThrottle,
        pieces: u32,
        each: Duration,
        served: bool,
    ) -> Duration {
        let began = Instant::now();
        let pieces = (0..pieces).map(|_| {
            throttle.run_piece(async {
                if served {
                    throttle.count_foreground_request();
                }
                tokio::time::sleep(each).await;
                if served {
                    throttle.count_foreground_request();
                }
            })
        });
        join_all(pieces).await;
        began.elapsed()
    }

    /// Without client requests, pieces run at once and without pauses. With them, one piece runs at a time,
    /// and a pause follows each.
    #[tokio::test(start_paused = true)]
    async fn pauses_follow_the_requests_of_others() {
        let throttle = BackgroundThrottle::for_cores(2);
        assert_eq!(take(&throttle, 20, PIECE, false).await, PIECE);
        assert_eq!(throttle.blocks_per_piece(DiskClass::Flash), u32::MAX);
        throttle.count_foreground_request();
        assert_eq!(throttle.blocks_per_piece(DiskClass::Flash), 1);
        let took = take(&throttle, 20, PIECE, true).await;
        assert!(took.abs_diff(20 * 2 * PIECE) <= MAX_CATCH_UP, "{took:?}");
        tokio::time::advance(IDLE_AFTER).await;
        assert_eq!(take(&throttle, 20, PIECE, false).await, PIECE);
        assert_eq!(throttle.blocks_per_piece(DiskClass::Spinning), u32::MAX);
    }

    /// Each lane works half of the time.
    #[tokio::test(start_paused = true)]
    async fn a_large_server_works_in_several_lanes() {
        let throttle = BackgroundThrottle::for_cores(32);
        throttle.count_foreground_request();
        let took = take(&throttle, 400, PIECE, true).await;
        assert!(
            took.abs_diff(400 * 2 * PIECE / 8) <= MAX_CATCH_UP,
            "{took:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_pace_of_a_rebuild_follows_the_risk() {
        for (redundancy, at_once) in [(Redundancy::Spare, 8), (Redundancy::Exhausted, 400)] {
            let (throttle, began) = (BackgroundThrottle::for_cores(32), Instant::now());
            throttle.note_processor_load(100);
            throttle.count_foreground_request();
            let piece = async || tokio::time::sleep(PIECE).await;
            join_all((0..400).map(|_| throttle.run_rebuild_piece(redundancy, piece()))).await;
            assert_eq!(began.elapsed(), 400 * PIECE / at_once);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_with_the_load_of_the_processors() {
        for (percent, pause) in [(45, PIECE), (65, 4 * PIECE), (100, MAX_PAUSE)] {
            let throttle = BackgroundThrottle::for_cores(2);
            throttle.note_processor_load(percent);
            assert_eq!(take(&throttle, 20, PIECE, false).await, PIECE);
            throttle.count_foreground_request();
            let took = take(&throttle, 20, PIECE, true).await;
            assert!(
                took.abs_diff(20 * (PIECE + pause)) <= MAX_CATCH_UP,
                "{percent}: {took:?}"
            );
        }
    }

    /// Work makes progress under any load: the pause after a very long piece is no longer than others.
    #[tokio::test(start_paused = true)]
    async fn no_load_holds_work_up_for_good() {
        let throttle = BackgroundThrottle::for_cores(2);
        throttle.count_foreground_request();
        let slow = Duration::from_secs(1);
        assert_eq!(take(&throttle, 5, slow, true).await, 5 * (slow + MAX_PAUSE));
    }

    /// A piece that waits for a disk that hangs delays others for a limited time.
    #[tokio::test(start_paused = true)]
    async fn a_piece_that_hangs_gives_its_turn_back() {
        let throttle = BackgroundThrottle::for_cores(2);
        let hangs = throttle.run_piece(std::future::pending::<()>());
        let others = async {
            throttle.count_foreground_request();
            take(&throttle, 2, PIECE, true).await
        };
        tokio::select! {
            biased;
            () = hangs => unreachable!("it never ends"),
            took = others => assert!(took >= PIECE_TIMEOUT && took < PIECE_TIMEOUT + MAX_PAUSE, "{took:?}"),
        }
    }

    /// Pauses that are too short for a timer are added up, and amount to the right share of the time.
    #[tokio::test(start_paused = true)]
    async fn short_pauses_are_saved_up() {
        let throttle = BackgroundThrottle::for_cores(2);
        throttle.count_foreground_request();
        let mut worked = Duration::ZERO;
        let began = Instant::now();
        let short = Duration::from_micros(100);
        for _ in 0..1000 {
            // A timer of tokio would take a millisecond.
            throttle.count_foreground_request();
            throttle
                .run_piece(async { tokio::time::advance(short).await })
                .await;
            worked += short;
        }
        let paused = began.elapsed() - worked;
        assert!(
            paused.abs_diff(worked) <= MAX_CATCH_UP + MAX_PAUSE,
            "{paused:?}"
        );
    }
}
