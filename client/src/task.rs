//! A task with an owner: it ends when its owner is dropped.

use crate::fair::share::Share;
use messages::origin::Origins;
use std::future::Future;
use tokio::task::JoinHandle;
use tracing::Instrument;

/// A running task. Dropping this stops it.
pub struct OwnedTask<T>(JoinHandle<T>);

impl<T: Send + 'static> OwnedTask<T> {
    /// Starts a task. It logs in the span of the request that started it, asks for the same requester, and uses the
    /// same share.
    pub fn spawn(work: impl Future<Output = T> + Send + 'static) -> Self {
        let work = Share::current().scope(Origins::current().scope(work));
        Self(tokio::spawn(work.in_current_span()))
    }

    /// Whether the task has ended.
    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }

    /// Waits for the result. `None` if the runtime stopped the task. A panic of the task continues here.
    pub async fn join(mut self) -> Option<T> {
        match (&mut self.0).await {
            Ok(result) => Some(result),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => None,
        }
    }
}

impl<T> Drop for OwnedTask<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
