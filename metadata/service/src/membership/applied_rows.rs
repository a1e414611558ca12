//! What a server learns from the rows that it has applied: which servers and certificates count, and how fast cluster
//! time passes.

use super::Registrar;
use crate::local_member::clock_drift::{ClockDrift, ClockDriftMonitor};
use jobs::{Failure, Job, Outcome, Turn};
use metadata_state::tables::CLOCK;
use std::sync::Arc;
use tokio::time::Instant;

pub(super) struct AppliedRows {
    pace: ClockDriftMonitor,
    passed: ClockDrift,
}

impl AppliedRows {
    pub(super) fn new() -> Self {
        Self {
            pace: ClockDriftMonitor::new(Instant::now()),
            passed: ClockDrift::InStep,
        }
    }
}

impl Job<Registrar> for AppliedRows {
    async fn step(&mut self, registrar: &Arc<Registrar>, _: &Turn) -> Result<Outcome, Failure> {
        let node = registrar.node();
        if let Ok(clock) = CLOCK.get(&*node.applied_rows(), &()) {
            // Time that operators have added did not pass on any clock.
            let clock = clock.unwrap_or_default();
            let passes = self
                .pace
                .observe(Instant::now(), clock.now_ms - clock.added_ms);
            report_clock_drift(self.passed, passes);
            self.passed = passes;
        }
        registrar.certificates.learn();
        registrar.gate.learn(&node.applied_rows())?;
        Ok(Outcome::Idle)
    }
}

fn report_clock_drift(before: ClockDrift, passes: ClockDrift) {
    let alarm = if passes == ClockDrift::InStep {
        0.0
    } else {
        1.0
    };
    metrics::gauge!("strongroom_metadata_cluster_time_alarm").set(alarm);
    match passes {
        passes if passes == before => {}
        ClockDrift::InStep => {
            tracing::warn!("cluster time passes as this server's clock does, again")
        }
        ClockDrift::Faster => tracing::error!(
            "cluster time passes faster than this server's monotonic clock: the leader's is fast, or this one's slow; \
             leases and retention may end early: hand leadership to another server, and look at both machines"
        ),
        ClockDrift::Slower => tracing::error!(
            "cluster time passes slower than this server's monotonic clock: the leader's is slow, or this one's fast"
        ),
    }
}
