//! What a client knows about one gateway, and when it probes it. This module does no I/O.
//!
//! ```text
//! Unknown ── a probe is answered ──> Up ── a response ends its connection ──> Draining
//!                                       ── a server error, a broken connection ──> Failing
//!                                       ── no new connection ──> Unreachable
//!                                       ── neither requests nor a probe are answered ──> Hung
//! ```
//!
//! A gateway that was left is probed after a pause, and is `Up` again if it answers. How long a request takes never
//! counts against a gateway: crowded uploads wait for minutes.
//!
//! Limit: a gateway that has no connection left for anybody, and sends this client nothing for 4 s, is taken for hung.

use std::time::{Duration, Instant};
use types::Backoff;

/// A gateway is probed when its requests have stood still for so long. Also the least time between two probes.
pub(super) const QUIET: Duration = Duration::from_secs(1);
/// With [`QUIET`], this leaves a hung gateway within 5 s.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// A gateway that has sent something this recently is not hung, even if it takes no new connection.
const RECENT: Duration = Duration::from_secs(2);
/// A gateway that was not used for so long is probed before it gets a request.
const STALE: Duration = Duration::from_secs(10);
/// The pause of a gateway that was left.
const BACKOFF: Backoff = Backoff::new(QUIET, Duration::from_secs(8));

/// Requests prefer the earlier states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum State {
    Up,
    Draining,
    Unknown,
    Failing,
    Unreachable,
    Hung,
}

/// What has happened to a request or a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// A response has begun.
    Served,
    /// The same with `Connection: close`.
    Closing,
    /// A piece of a response has arrived.
    Moved,
    /// A server error, or a broken connection. A gateway that fails quickly would otherwise attract all requests.
    Failed,
    /// The request got no connection.
    Refused,
    Probed(Probe),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    Answered,
    /// It was answered with `Connection: close`.
    Closing,
    /// A gateway that stops, or has too many connections, refuses new ones and still serves the others.
    Refused,
    Silent,
}

/// What the other gateways need from a probe of this one.
#[derive(Clone, Copy)]
pub(super) struct Need {
    /// No gateway is up.
    pub(super) any: bool,
    /// Requests wait on a hung gateway. They are given up only if another one answers.
    pub(super) witness: bool,
}

pub(super) struct Health {
    state: State,
    /// Requests in flight.
    load: usize,
    /// The last sign of life.
    heard: Option<Instant>,
    /// The same, or when it stopped being idle, if that is later.
    quiet_since: Instant,
    /// When it is probed, if it was left.
    retry_at: Instant,
    backoff: Backoff,
    probe_began: Option<Instant>,
    is_probed: bool,
    probe_answered: Option<Instant>,
}

impl Health {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            state: State::Unknown,
            load: 0,
            heard: None,
            quiet_since: now,
            retry_at: now,
            backoff: BACKOFF,
            probe_began: None,
            is_probed: false,
            probe_answered: None,
        }
    }

    pub(super) fn state(&self) -> State {
        self.state
    }

    pub(super) fn load(&self) -> usize {
        self.load
    }

    pub(super) fn begin_request(&mut self, now: Instant) {
        if self.load == 0 {
            self.quiet_since = now;
        }
        self.load += 1;
    }

    pub(super) fn end_request(&mut self) {
        self.load -= 1;
    }

    pub(super) fn forget_if_stale(&mut self, now: Instant) {
        if self.state == State::Up && self.load == 0 && now >= self.quiet_since + STALE {
            self.state = State::Unknown;
        }
    }

    /// Whether a probe is due. If so, the caller sends it and reports the result.
    pub(super) fn begin_probe(&mut self, need: Need, now: Instant) -> bool {
        // A probe that never reports has ended with its runtime.
        let gap = match self.is_probed {
            true => 2 * PROBE_TIMEOUT,
            false => QUIET,
        };
        let is_wanted = match self.state {
            _ if self.load > 0 && now >= self.quiet_since + QUIET => true,
            State::Unknown => true,
            State::Up => need.witness,
            _ => need.any || now >= self.retry_at,
        };
        let is_due = is_wanted && self.probe_began.is_none_or(|began| now >= began + gap);
        if is_due {
            (self.probe_began, self.is_probed) = (Some(now), true);
        }
        is_due
    }

    /// Whether it has just answered a probe. That shows that the client and its network are not at fault.
    pub(super) fn is_witness(&self, now: Instant) -> bool {
        self.state <= State::Draining && self.probe_answered.is_some_and(|at| now <= at + 2 * QUIET)
    }

    pub(super) fn note(&mut self, event: Event, now: Instant) {
        let before = self.state;
        self.state = self.after(event, now);
        let is_probe = matches!(event, Event::Probed(_));
        let is_answer = matches!(event, Event::Probed(Probe::Answered | Probe::Closing));
        self.is_probed &= !is_probe;
        if is_answer {
            self.probe_answered = Some(now);
        }
        if is_answer || matches!(event, Event::Served | Event::Closing | Event::Moved) {
            (self.heard, self.quiet_since) = (Some(now), now);
        }
        let is_left = |state: State| !matches!(state, State::Up | State::Unknown);
        if is_left(self.state) && (is_probe || !is_left(before)) {
            self.retry_at = now + self.backoff.next_pause();
        } else if (event, before) == (Event::Served, State::Up) {
            // Not after a probe: a gateway may answer probes and fail every request.
            self.backoff = BACKOFF;
        }
    }

    fn after(&self, event: Event, now: Instant) -> State {
        use State::{Draining, Failing, Hung, Unknown, Unreachable, Up};
        let was_heard = self.heard.is_some_and(|at| now < at + RECENT);
        match (event, self.state) {
            (Event::Served, state @ (Draining | Failing)) => state,
            (Event::Served | Event::Probed(Probe::Answered), _) => Up,
            (Event::Closing | Event::Probed(Probe::Closing), _) => Draining,
            (Event::Moved, Hung) => Unreachable,
            (Event::Moved, state) => state,
            (Event::Failed, state) => state.max(Failing),
            (Event::Refused, state) => state.max(Unreachable),
            (Event::Probed(Probe::Refused), _) => Unreachable,
            (Event::Probed(Probe::Silent), state) if was_heard && state != Unknown => state,
            (Event::Probed(Probe::Silent), _) => Hung,
        }
    }
}
