//! How much time the processors of this machine have to spare.

use crate::config::Balancing;
use parking_lot::Mutex;
use procfs::{CurrentSI, KernelStats};
use std::time::Duration;
use tokio::time::Instant;

/// The kernel counts in ticks of 10 ms, so shorter periods would be too coarse.
pub(super) const PERIOD: Duration = Duration::from_millis(200);

pub(crate) struct Processors {
    balancing: Balancing,
    last: Mutex<Option<Sample>>,
}

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    idle: u64,
    busy: u64,
    idle_part: f64,
}

impl Processors {
    pub(crate) fn new(balancing: Balancing) -> Self {
        Self {
            balancing,
            last: Mutex::default(),
        }
    }

    /// The part of the last period in which they were idle. 1 where the kernel does not say.
    pub(crate) fn idle_part(&self) -> f64 {
        if self.balancing == Balancing::Always {
            return 1.0;
        }
        let mut last = self.last.lock();
        if let Some(fresh) = last.filter(|sample| sample.at.elapsed() < PERIOD) {
            return fresh.idle_part;
        }
        let (idle, busy) = KernelStats::current().map_or((0, 0), |stats| {
            let ticks = stats.total;
            let interrupts = ticks.irq.unwrap_or(0) + ticks.softirq.unwrap_or(0);
            let idle = ticks.idle + ticks.iowait.unwrap_or(0);
            (idle, ticks.user + ticks.nice + ticks.system + interrupts)
        });
        let (idle_before, busy_before) = last.map_or((0, 0), |sample| (sample.idle, sample.busy));
        let [more_idle, more_busy] = [(idle, idle_before), (busy, busy_before)]
            .map(|(now, before)| now.saturating_sub(before));
        let idle_part = 1.0 - more_busy as f64 / (more_idle + more_busy).max(1) as f64;
        *last = Some(Sample {
            at: Instant::now(),
            idle,
            busy,
            idle_part,
        });
        idle_part
    }
}
