//! SIGINT and SIGTERM.

use anyhow::Result;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Waits for SIGINT or SIGTERM.
pub struct ShutdownSignal {
    interrupt: Signal,
    terminate: Signal,
}

impl ShutdownSignal {
    /// From now on, no signal is lost.
    pub fn new() -> Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Returns at the next signal.
    pub async fn received(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }

    /// Waits for `stopping`, or for a second signal.
    pub async fn wait_for(&mut self, stopping: impl Future<Output = ()>) {
        tracing::info!("draining");
        tokio::select! {
            () = stopping => {}
            () = self.received() => tracing::warn!("stopped without draining; acknowledged writes are safe"),
        }
    }
}
