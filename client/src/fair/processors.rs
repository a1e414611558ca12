//! How much time the processors of this machine have to spare.

use crate::config::Balancing;
use crate::fair::last_time::LastTime;
use machine::Usage;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The kernel counts in ticks of 10 ms, so shorter periods would be too coarse.
pub(super) const PERIOD: Duration = Duration::from_millis(200);

pub(crate) struct Processors {
    balancing: Balancing,
    sampled: LastTime,
    /// The idle and the busy ticks of the last sample.
    ticks: Mutex<(u64, u64)>,
    /// The bits of an `f64`.
    idle_part: AtomicU64,
}

impl Processors {
    pub(crate) fn new(balancing: Balancing) -> Self {
        Self {
            balancing,
            sampled: LastTime::default(),
            ticks: Mutex::default(),
            idle_part: AtomicU64::new(1f64.to_bits()),
        }
    }

    /// The part of the last period in which they were idle. 1 where the kernel does not say.
    pub(crate) fn idle_part(&self) -> f64 {
        let is_due = || self.balancing != Balancing::Always && !self.sampled.is_within(PERIOD);
        // One thread takes the sample, and the others use the last one meanwhile.
        if is_due()
            && let Some(mut before) = self.ticks.try_lock()
            && is_due()
        {
            let (idle, busy) = Usage::idle_and_busy_ticks();
            let more_idle = idle.saturating_sub(before.0);
            let more_busy = busy.saturating_sub(before.1);
            let idle_part = 1.0 - more_busy as f64 / (more_idle + more_busy).max(1) as f64;
            self.idle_part.store(idle_part.to_bits(), Relaxed);
            *before = (idle, busy);
            self.sampled.set_now();
        }
        f64::from_bits(self.idle_part.load(Relaxed))
    }
}
