//! What a running server's snapshot holds: how large the rows are, and whether deleted rows are gone.

use crate::node::RaftNode;
use futures::future::BoxFuture;
use std::io;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use types::ByteCount;

/// Between two looks whether deleted rows are forgotten.
const FORGET_POLL: Duration = Duration::from_millis(50);

impl RaftNode {
    /// About how many bytes the rows have. `None` before the first snapshot.
    pub fn likely_row_bytes(&self) -> BoxFuture<'_, Option<ByteCount>> {
        Box::pin(self.snapshots.likely_row_bytes())
    }

    /// Works towards files of snapshot and log that have no row which is deleted or replaced by now. Returns whether they
    /// are reached within `limit`. The work goes on in the background, and calls for the same destruction share it.
    /// Below feature level 8 this does nothing.
    ///
    /// The destruction must have raised the oldest ring key in this server's rows.
    ///
    /// # Errors
    /// When the disk or the store fails, or this server has stopped.
    pub fn forget_deleted_rows(
        &self,
        destruction: u64,
        limit: Duration,
    ) -> BoxFuture<'_, io::Result<bool>> {
        Box::pin(async move {
            let forgotten = async {
                while !self.upkeep.forget(&self.raft, destruction).await? {
                    sleep(FORGET_POLL).await;
                }
                Ok(true)
            };
            timeout(limit, forgotten).await.unwrap_or(Ok(false))
        })
    }
}
