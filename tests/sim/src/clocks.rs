//! Wall clocks. All servers show the right time, except those whose clock is wrong at the moment.

use messages::metadata::WallTime;
use metadata::raft::time::WallClock;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use types::lifecycle::DAY_MS;

/// When a run begins: a midnight.
const BEGINS: WallTime = WallTime(20_000 * DAY_MS);

/// The wall clocks of a run.
pub(crate) struct Clocks {
    began: Instant,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    /// Milliseconds in which nothing ran.
    down: u64,
    /// How many milliseconds the clocks of some metadata servers are ahead or behind.
    wrong: BTreeMap<u64, i64>,
    /// Whether there are servers whose clocks can contradict a wrong one.
    confirmed: bool,
}

impl Clocks {
    pub(crate) fn begin() -> Arc<Self> {
        Arc::new(Self {
            began: Instant::now(),
            inner: Mutex::default(),
        })
    }

    /// The right time.
    pub(crate) fn now(&self) -> WallTime {
        let ran = u64::try_from(self.began.elapsed().as_millis()).expect("a run is short");
        WallTime(BEGINS.0 + ran + self.inner.lock().down)
    }

    /// What a metadata server's clock shows.
    pub(crate) fn of(self: &Arc<Self>, server: u64) -> WallClock {
        let clocks = Arc::clone(self);
        WallClock::new(move || {
            let wrong = clocks.inner.lock().wrong.get(&server).copied();
            WallTime(clocks.now().0.saturating_add_signed(wrong.unwrap_or(0)))
        })
    }

    /// Sets a metadata server's clock wrong by some milliseconds, or right again.
    pub(crate) fn set_wrong(&self, server: u64, by: Option<i64>) {
        let mut inner = self.inner.lock();
        match by {
            Some(by) => drop(inner.wrong.insert(server, by)),
            None => drop(inner.wrong.remove(&server)),
        }
    }

    /// Whether a wrong clock is contradicted by others.
    pub(crate) fn are_confirmed(&self) -> bool {
        self.inner.lock().confirmed
    }

    /// Sets how many metadata servers there are.
    pub(crate) fn set_servers(&self, count: usize) {
        self.inner.lock().confirmed = count > 1;
    }

    /// Time passes while nothing runs.
    pub(crate) fn pass(&self, millis: u64) {
        self.inner.lock().down += millis;
    }
}
