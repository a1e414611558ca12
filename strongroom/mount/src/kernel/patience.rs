//! When a request that waits for the cluster is given up.

use super::signals::SignalSets;
use crate::version::Ceiling;
use fuser::{Errno, Request, RequestId};
use parking_lot::Mutex;
use rustix::process::Signal;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A waiting request looks for a reason to give up so often.
const TICK: Duration = Duration::from_millis(100);
/// It looks for a signal only so often: that reads a file, and thousands of requests may wait.
const SIGNAL_TICK: Duration = Duration::from_secs(1);
/// Each signal that ends a process shows as SIGKILL. Schedulers announce the end of a job with SIGTERM or a user's signal.
const STOPPING: [Signal; 7] = [
    Signal::KILL,
    Signal::INT,
    Signal::TERM,
    Signal::HUP,
    Signal::QUIT,
    Signal::USR1,
    Signal::USR2,
];

/// The requests whose threads have got a signal lately, the newest last.
static INTERRUPTED: Mutex<VecDeque<(RequestId, Instant)>> = Mutex::new(VecDeque::new());

/// Who waits for an answer.
#[derive(Clone, Copy)]
pub(super) struct Asker {
    request: RequestId,
    /// 0: it is outside the mount's PID namespace.
    thread: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum GiveUp {
    #[error(
        "a read has failed, because the cluster has not answered in time; --wait sets how long reads wait"
    )]
    Timeout,
    #[error("a read that waited for the cluster was interrupted by a signal")]
    Interrupted,
    #[error(
        "a waiting read, or the kernel's read-ahead, was given up, because the lease of its file has ended"
    )]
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
    /// Does the work for a request, unless that should wait no longer.
    pub(super) async fn within<T>(
        &self,
        asker: Asker,
        is_cancelled: impl Fn() -> bool,
        work: impl Future<Output = T>,
    ) -> Result<T, GiveUp> {
        tokio::select! {
            biased;
            done = work => Ok(done),
            reason = self.run_out(asker, is_cancelled) => Err(reason),
        }
    }

    async fn run_out(&self, asker: Asker, is_cancelled: impl Fn() -> bool) -> GiveUp {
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
                return GiveUp::Timeout;
            }
            if looked_for_signal.elapsed() >= SIGNAL_TICK {
                if asker.is_being_stopped() {
                    return GiveUp::Interrupted;
                }
                looked_for_signal = Instant::now();
            }
        }
    }
}

impl Asker {
    pub(super) fn of(request: &Request) -> Self {
        Self {
            request: request.request_id(),
            thread: request.pid(),
        }
    }

    pub(super) fn note_signal(request: RequestId) {
        let mut all = INTERRUPTED.lock();
        while all
            .pop_front_if(|(_, at)| at.elapsed() > 10 * SIGNAL_TICK)
            .is_some()
        {}
        all.push_back((request, Instant::now()));
    }

    /// Whether it was killed, or is told to stop or to save. No handler runs before the mount has answered.
    ///
    /// FUSE's interrupts come for every signal, such as that of a child that has ended. Few programs expect an open to
    /// fail for that, so they count only for a thread that cannot be seen.
    fn is_being_stopped(self) -> bool {
        if self.thread == 0 {
            return INTERRUPTED.lock().iter().any(|(it, _)| *it == self.request);
        }
        let sets = SignalSets::of(self.thread);
        let is_pending = |signal: Signal| {
            (sets.has("SigPnd", signal) || sets.has("ShdPnd", signal))
                && !sets.has("SigBlk", signal)
        };
        STOPPING.into_iter().any(is_pending)
    }
}
