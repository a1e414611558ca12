//! Every server reports how far replication lags. The metrics name no site, so that none stays behind when its
//! replication ends.

use super::LocalMember;
use jobs::{Failure, Job, Outcome, Turn};
use metadata_state::queries::lag::lags;
use metadata_state::store::{Store, StoreError};
use std::sync::Arc;

pub(crate) struct LagMetrics;

impl Job<LocalMember> for LagMetrics {
    async fn step(&mut self, member: &Arc<LocalMember>, _: &Turn) -> Result<Outcome, Failure> {
        let rows = member.node.applied_rows();
        // A bucket that lags costs thousands of rows.
        match member.server.core.log.allows_threads() {
            true => match tokio::task::spawn_blocking(move || record(&rows)).await {
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                recorded => recorded??,
            },
            false => record(&rows)?,
        }
        Ok(Outcome::Idle)
    }
}

fn record(rows: &Store) -> Result<(), StoreError> {
    let lags = lags(rows, &[])?;
    let seconds = lags.iter().map(|lag| lag.seconds).max().unwrap_or(0);
    let bytes = lags.iter().fold(0.0, |sum, lag| sum + lag.bytes as f64);
    metrics::gauge!("strongroom_metadata_replication_lag_seconds").set(seconds as f64);
    metrics::gauge!("strongroom_metadata_replication_lag_bytes").set(bytes);
    Ok(())
}
