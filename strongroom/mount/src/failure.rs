//! Why a file or a folder cannot be read.

use std::sync::Arc;
use std::time::Duration;
use types::Backoff;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2));

/// The texts name no file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    #[error("the cluster refuses a read: {0}")]
    Refused(Arc<str>),
    #[error("a file cannot be read, because it was erased")]
    Erased,
    #[error(
        "a shard cannot be read, because a member was erased from it; mount again to read the other members"
    )]
    Rewritten,
    #[error("a read has failed, because the mount ends")]
    Ended,
    /// The only one that is worth another attempt.
    #[error("waiting for the cluster: {0}")]
    Unavailable(Arc<str>),
}

impl Failure {
    pub(crate) fn is_erasure(&self) -> bool {
        matches!(self, Self::Erased | Self::Rewritten)
    }
}

/// Repeats an attempt while the cluster is unavailable. The caller limits the time. `attempt` gets the number of
/// earlier ones.
pub(crate) async fn persist<T, F: Future<Output = Result<T, Failure>>>(
    mut attempt: impl FnMut(u32) -> F,
) -> Result<T, Failure> {
    let (mut earlier, mut backoff) = (0, BACKOFF);
    loop {
        match attempt(earlier).await {
            // The second attempt follows at once: another gateway may be there.
            Err(Failure::Unavailable(_)) if earlier == 0 => {}
            Err(Failure::Unavailable(_)) => tokio::time::sleep(backoff.next_pause()).await,
            done => return done,
        }
        earlier = earlier.saturating_add(1);
    }
}
