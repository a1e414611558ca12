//! When a request that waits for the cluster is given up.

use super::signals::SignalSets;
use crate::notices::notice;
use crate::version::Ceiling;
use fuser::Errno;
use rustix::process::Signal;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A waiting request looks for a reason to give up so often.
const TICK: Duration = Duration::from_millis(100);
/// It looks for a signal only so often: that reads a file, and thousands of requests may wait.
const SIGNAL_TICK: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum GiveUp {
    Timeout,
    Interrupted,
    Cancelled,
}

impl From<GiveUp> for Errno {
    fn from(reason: GiveUp) -> Self {
        match reason {
            GiveUp::Timeout | GiveUp::Cancelled => Self::EIO,
            GiveUp::Interrupted => Self::EINTR,
        }
    }
}

/// How long a request waits for the cluster. Pauses at a ceiling do not count.
#[derive(Clone)]
pub(crate) struct Patience {
    pub(crate) time: Duration,
    pub(crate) ceiling: Arc<Ceiling>,
}

impl Patience {
    /// Does the work for a request of this thread, unless that should wait no longer.
    pub(super) async fn within<T>(
        &self,
        thread: u32,
        is_cancelled: impl Fn() -> bool,
        work: impl Future<Output = T>,
    ) -> Result<T, GiveUp> {
        tokio::select! {
            biased;
            done = work => Ok(done),
            reason = self.run_out(thread, is_cancelled) => Err(reason),
        }
    }

    async fn run_out(&self, thread: u32, is_cancelled: impl Fn() -> bool) -> GiveUp {
        let (mut waited, mut looked_for_signal) = (Duration::ZERO, Instant::now());
        loop {
            let began = Instant::now();
            sleep(TICK).await;
            if !self.ceiling.is_pausing() {
                waited += began.elapsed();
            }
            if is_cancelled() {
                return GiveUp::Cancelled;
            }
            if waited >= self.time {
                notice(
                    "a read has failed, because the cluster has not answered in time; --wait sets how long reads wait",
                );
                return GiveUp::Timeout;
            }
            if looked_for_signal.elapsed() >= SIGNAL_TICK {
                if is_being_stopped(thread) {
                    return GiveUp::Interrupted;
                }
                looked_for_signal = Instant::now();
            }
        }
    }
}

/// Whether a thread was killed, or has got Ctrl-C. The kernel lets neither take effect before the mount has answered.
///
/// FUSE's own interrupts come for every signal, such as that of a child that has ended. Few programs expect an open or
/// a page fault to fail for that.
fn is_being_stopped(thread: u32) -> bool {
    let sets = SignalSets::of(thread);
    let is_pending = |signal: Signal| {
        (sets.has("SigPnd", signal) || sets.has("ShdPnd", signal)) && !sets.has("SigBlk", signal)
    };
    // Each signal that ends a process shows as SIGKILL.
    is_pending(Signal::KILL) || is_pending(Signal::INT)
}
