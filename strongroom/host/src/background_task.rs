//! A task that ends with its owner.

use tokio::task::JoinHandle;
use types::background::essential;

/// Runs until it is finished or this is dropped. If it panics, the process ends.
pub struct BackgroundTask(JoinHandle<()>);

impl BackgroundTask {
    pub fn spawn(name: &'static str, work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(tokio::spawn(essential(name, work)))
    }

    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }

    pub fn abort(&self) {
        self.0.abort();
    }
}

impl Drop for BackgroundTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}
