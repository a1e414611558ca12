//! Gives up the transfer of a snapshot when its receiver makes no progress.
//!
//! The receiver answers only after it has loaded all rows, which takes hours in a large cluster. So the calls of a
//! transfer have no timeout. Openraft enforces none either: it only suggests one, and repeats a transfer that fails.
//! A repeated transfer loses little, because the receiver keeps the files that it has, and goes on loading.

use super::ServerCondition;
use crate::type_config::TypeConfig;
use openraft::errors::NetworkError;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A server that catches up counts as hung after this long without progress. One step may verify a file of 256 MiB, or
/// wait for a merge of the row engine.
pub(crate) const STALLS_AFTER: Duration = Duration::from_mins(5);
/// The timeout of the calls that [`until_stalled`] watches.
pub(super) const NO_TIMEOUT: Duration = Duration::MAX;
/// Between two questions to the receiver, and how long it may take to answer.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Runs a transfer for as long as the receiver's `condition` shows progress.
pub(super) async fn until_stalled<T, Asked>(
    transfer: impl Future<Output = T>,
    condition: impl Fn(Duration) -> Asked,
) -> Result<T, NetworkError<TypeConfig>>
where
    Asked: Future<Output = Result<ServerCondition, String>>,
{
    let stalled = async move {
        let (mut steps, mut advanced) = (0, Instant::now());
        while advanced.elapsed() < STALLS_AFTER {
            sleep(POLL_INTERVAL).await;
            if let Ok(now) = condition(POLL_INTERVAL).await
                && now.snapshot_steps != steps
            {
                (steps, advanced) = (now.snapshot_steps, Instant::now());
            }
        }
    };
    tokio::select! {
        biased;
        done = transfer => Ok(done),
        () = stalled => {
            let text = "the receiver of a snapshot makes no progress";
            tracing::warn!("{text}");
            Err(NetworkError::from_string(text))
        }
    }
}
