//! How busy the machine's processors are, from the first line of `/proc/stat`.

use jobs::{Failure, Job, Jobs, Outcome, Schedule, Turn};
use std::sync::Arc;
use std::time::Duration;
use storage_node::Node;

/// The kernel counts in hundredths of a second, so a shorter interval would be coarse.
const INTERVAL: Duration = Duration::from_millis(500);

/// Time of all processors since the machine started.
#[derive(Clone, Copy, Debug)]
struct Ticks {
    all: u64,
    idle: u64,
}

impl Ticks {
    fn read() -> Option<Self> {
        Self::parse(&std::fs::read_to_string("/proc/stat").ok()?)
    }

    fn parse(stat: &str) -> Option<Self> {
        let fields = stat.lines().next()?.strip_prefix("cpu ")?;
        // User, nice, system, idle, iowait, irq, softirq, steal. The times of guests, which follow, are part of the first
        // two.
        let ticks = fields.split_whitespace().take(8).map(|n| n.parse().ok());
        let ticks: Vec<u64> = ticks.collect::<Option<_>>()?;
        Some(Self {
            all: ticks.iter().sum(),
            idle: ticks.get(3)? + ticks.get(4)?,
        })
    }

    /// The kernel may lower `iowait`, so differences can be negative.
    fn percent_busy_since(self, before: Self) -> Option<u8> {
        let all = self.all.checked_sub(before.all)?;
        let busy = all.saturating_sub(self.idle.saturating_sub(before.idle));
        u8::try_from((100 * busy).checked_div(all)?).ok()
    }
}

/// Keeps telling the load to `node`. Where the kernel does not show it, the machine counts as idle.
pub(super) fn start(node: &Arc<Node>, jobs: &Jobs) {
    let job = ProcessorLoad {
        before: Ticks::read(),
    };
    jobs.start(
        "processor load",
        Schedule::every(INTERVAL).pause_first(),
        node,
        job,
    );
}

struct ProcessorLoad {
    before: Option<Ticks>,
}

impl Job<Node> for ProcessorLoad {
    async fn step(&mut self, node: &Arc<Node>, _: &Turn) -> Result<Outcome, Failure> {
        let now = Ticks::read();
        let load = now
            .zip(self.before)
            .and_then(|(now, before)| now.percent_busy_since(before));
        node.note_processor_load(load.unwrap_or(0));
        self.before = now;
        Ok(Outcome::Idle)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_for_disks_is_idle_and_guests_count_once() {
        let before = Ticks::parse("cpu  100 0 100 100 100 0 0 0 0 0\ncpu0 1 2 3").unwrap();
        let now = Ticks::parse("cpu  150 0 110 120 110 0 5 5 50 0\n").unwrap();
        assert_eq!(now.percent_busy_since(before), Some(70));
        assert_eq!(now.percent_busy_since(now), None);
        assert_eq!(before.percent_busy_since(now), None);
        assert!(Ticks::parse("cpu  1 2 3").is_none());
        assert!(Ticks::read().is_some());
    }
}
