//! The signals that end a mount. One that ended the process by itself would leave the pages of open files.

use anyhow::Result;
use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind, signal};

pub(crate) struct StopSignals {
    /// Schedulers send it to all processes of a job, which may still need its files.
    terminate: unix::Signal,
    interrupt: unix::Signal,
    quit: unix::Signal,
    /// `None`: under `nohup`.
    hangup: Option<unix::Signal>,
}

/// The sets of signals in a thread's status.
pub(super) struct SignalSets(String);

impl StopSignals {
    pub(crate) fn new() -> Result<Self> {
        // Schedulers send these to all processes of a job, to have it save a checkpoint. A handler stays for good.
        drop((
            signal(SignalKind::user_defined1())?,
            signal(SignalKind::user_defined2())?,
        ));
        let is_nohup = SignalSets::of("self").has("SigIgn", Signal::HUP);
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            quit: signal(SignalKind::quit())?,
            hangup: (!is_nohup)
                .then(|| signal(SignalKind::hangup()))
                .transpose()?,
        })
    }

    /// After SIGTERM, it also waits for `lingering`.
    pub(crate) async fn received(&mut self, lingering: impl Future<Output = ()>) {
        let terminated = async {
            self.terminate.recv().await;
            lingering.await;
        };
        tokio::select! {
            () = terminated => {}
            _ = self.interrupt.recv() => {}
            _ = self.quit.recv() => {}
            Some(()) = async { self.hangup.as_mut()?.recv().await } => {}
        }
    }
}

impl SignalSets {
    /// Empty if the thread cannot be seen.
    pub(super) fn of(thread: impl std::fmt::Display) -> Self {
        Self(std::fs::read_to_string(format!("/proc/{thread}/status")).unwrap_or_default())
    }

    pub(super) fn has(&self, set: &str, signal: Signal) -> bool {
        let digits = self
            .0
            .lines()
            .find_map(|line| line.strip_prefix(set)?.strip_prefix(':'));
        let mask = digits.and_then(|it| u64::from_str_radix(it.trim(), 16).ok());
        mask.is_some_and(|mask| mask >> (signal.as_raw() - 1) & 1 == 1)
    }
}
