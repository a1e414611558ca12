//! What a server learns from the rows that it has applied: which servers and certificates count, and how fast cluster
//! time passes.

use super::POLL_INTERVAL;
use super::clock_drift::{ClockDrift, ClockDriftMonitor};
use super::readmission::ReadmissionGate;
use crate::registrar::certificates::refresh_trust;
use ca::TrustList;
use metadata_raft::RaftNode;
use metadata_state::tables::CLOCK;
use std::sync::{Arc, Weak};
use tokio::time::Instant;

/// Regularly updates the list of certificates, and watches how fast cluster time passes, for as long as the server
/// exists.
pub(super) async fn watch_applied_rows(
    node: Weak<RaftNode>,
    trust: TrustList,
    with_certificates: bool,
    gate: Arc<ReadmissionGate>,
) {
    let mut pace = ClockDriftMonitor::new(Instant::now());
    let mut passed = ClockDrift::InStep;
    while let Some(node) = node.upgrade() {
        if let Ok(clock) = CLOCK.get(&*node.applied_rows(), &()) {
            // Time that operators have added did not pass on any clock.
            let clock = clock.unwrap_or_default();
            let passes = pace.observe(Instant::now(), clock.now_ms - clock.added_ms);
            report_clock_drift(passed, passes);
            passed = passes;
        }
        refresh_trust(&node, &trust, with_certificates);
        if let Err(error) = gate.learn(&node.applied_rows()) {
            tracing::debug!(%error, "the servers cannot be read now");
        }
        drop(node);
        tokio::time::sleep(POLL_INTERVAL).await;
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
