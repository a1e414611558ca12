//! Runs work that may block a thread.

use std::io;

/// Where blocking work runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BlockingMode {
    /// On other threads than the runtime's, which go on serving.
    #[default]
    Offload,
    /// On the calling thread. The decisions of a server with a seed must not depend on which thread is faster.
    Inline,
}

impl BlockingMode {
    /// The mode for a server with this seed, or without one.
    pub fn for_seed(seed: Option<u64>) -> Self {
        match seed {
            Some(_) => Self::Inline,
            None => Self::Offload,
        }
    }

    /// Runs the work, and waits for it.
    ///
    /// # Errors
    /// When it panicked.
    pub async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        match self {
            Self::Inline => Ok(work()),
            Self::Offload => {
                let done = tokio::task::spawn_blocking(work).await;
                done.map_err(io::Error::other)
            }
        }
    }
}
