//! Whether the processors of this machine have time to spare.

use crate::config::Balancing;
use crate::lock::lock;
use procfs::{CurrentSI, KernelStats};
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The kernel counts in ticks of 10 ms, so shorter periods would be too coarse.
const PERIOD: Duration = Duration::from_millis(200);
/// There is time to spare while the processors are idle for one part in this many.
const IDLE_PART: u64 = 3;

pub(crate) struct Processors {
    balancing: Balancing,
    last: Mutex<Option<Sample>>,
}

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    idle: u64,
    busy: u64,
    had_time: bool,
}

impl Processors {
    pub(crate) fn new(balancing: Balancing) -> Self {
        Self {
            balancing,
            last: Mutex::default(),
        }
    }

    /// By the last period. True where the kernel does not say.
    pub(super) fn have_time(&self) -> bool {
        if self.balancing == Balancing::Always {
            return true;
        }
        let mut last = lock(&self.last);
        if let Some(fresh) = last.filter(|sample| sample.at.elapsed() < PERIOD) {
            return fresh.had_time;
        }
        let (idle, busy) = KernelStats::current().map_or((0, 0), |stats| {
            let ticks = stats.total;
            let interrupts = ticks.irq.unwrap_or(0) + ticks.softirq.unwrap_or(0);
            let idle = ticks.idle + ticks.iowait.unwrap_or(0);
            (idle, ticks.user + ticks.nice + ticks.system + interrupts)
        });
        let (idle_before, busy_before) = last.map_or((0, 0), |sample| (sample.idle, sample.busy));
        let had_time =
            idle.saturating_sub(idle_before) * (IDLE_PART - 1) >= busy.saturating_sub(busy_before);
        *last = Some(Sample {
            at: Instant::now(),
            idle,
            busy,
            had_time,
        });
        had_time
    }
}
