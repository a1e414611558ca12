//! The leader's clock. Every second it proposes how much time has passed.
//!
//! It measures with the monotonic clock, from the cluster time that this server saw last. A new leader begins to
//! measure when it first reads cluster time. So no tick adds the time without a leader; only two operators can
//! (`apply/downtime.rs` in the state machine).

use super::Core;
use crate::errors::unexpected_reply;
use jobs::{Failure, Job, Outcome, Turn};
use metadata_raft::time::millis;
use metadata_state::command::{Command, Tick};
use metadata_state::reply::{Refusal, Reply};
use metadata_state::tables::CLOCK;
use std::sync::Arc;
use tokio::time::Instant;

impl Core {
    /// The last reading. `None` unless this server leads and has read the rows since.
    pub fn clock_reading(&self) -> Option<ClockReading> {
        *self.clock.lock()
    }
}

#[derive(Default)]
pub(crate) struct Clock;

impl Job<Core> for Clock {
    async fn step(&mut self, core: &Arc<Core>, _: &Turn) -> Result<Outcome, Failure> {
        let last = *core.clock.lock();
        let reading = match last {
            Some(last) => tick(core, last).await,
            None => first_reading(core).await,
        };
        *core.clock.lock() = reading.as_ref().ok().copied();
        reading?;
        // A reading follows each failed tick, and does not show that ticks work again.
        Ok(last.map_or(Outcome::NotDue, |_| Outcome::Idle))
    }

    fn forget(core: &Core) {
        *core.clock.lock() = None;
    }
}

async fn first_reading(core: &Core) -> Result<ClockReading, Failure> {
    let clock = core.read(|store| CLOCK.get(store, &())).await?;
    Ok(ClockReading {
        cluster_ms: clock.unwrap_or_default().now_ms,
        at: Instant::now(),
    })
}

/// Proposes the time since the last reading, and returns the next one.
async fn tick(core: &Core, last: ClockReading) -> Result<ClockReading, Failure> {
    let at = Instant::now();
    let tick = Tick {
        from_ms: last.cluster_ms,
        elapsed_ms: millis(at.duration_since(last.at)),
    };
    let (cluster_ms, at) = match core.propose_raw(Command::Tick(tick)).await? {
        Reply::Time { now_ms } => (now_ms, at),
        Reply::Refused(Refusal::TimeMoved { now_ms }) => (now_ms, Instant::now()),
        other => {
            return Err(other
                .into_result()
                .err()
                .unwrap_or_else(unexpected_reply)
                .into());
        }
    };
    Ok(ClockReading { cluster_ms, at })
}

/// Cluster time at a moment of the local clock.
#[derive(Clone, Copy)]
pub struct ClockReading {
    pub cluster_ms: u64,
    pub at: Instant,
}
