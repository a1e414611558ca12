//! Wall time, for periods of days that continue while the process does not run.

use messages::metadata::WallTime;
use std::time::SystemTime;
use tokio::time::Instant;

/// A clock that tells wall time. It reads the machine's clock once, and then follows the runtime's own. So
/// nobody changes the length of a period by setting the machine's clock.
#[derive(Clone, Copy, Debug)]
pub struct WallClock {
    at: WallTime,
    since: Instant,
}

impl WallClock {
    /// A clock that starts with the machine's time.
    pub fn system() -> Self {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let milliseconds = since.unwrap_or_default().as_millis();
        Self::starting(WallTime(u64::try_from(milliseconds).unwrap_or(u64::MAX)))
    }

    /// A clock that starts with this time.
    pub fn starting(at: WallTime) -> Self {
        Self {
            at,
            since: Instant::now(),
        }
    }

    /// The current time.
    pub fn now(self) -> WallTime {
        let elapsed = u64::try_from(self.since.elapsed().as_millis()).unwrap_or(u64::MAX);
        WallTime(self.at.0.saturating_add(elapsed))
    }
}
