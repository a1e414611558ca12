//! This gateway's part of the ceilings of one user or tenant: a token bucket for each, which may go into debt.
//!
//! ```text
//! in debt with requests   new requests are refused
//! in debt with bytes      bodies pause; a new transfer is refused if enough others are running
//! ```
//!
//! Without a ceiling, nothing here takes a lock or reads the clock.

use messages::shares::{Measure, Measures};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;

/// How many seconds of its rate a token bucket holds.
const BURST_SECONDS: f64 = 1.0;
/// Clients give up on a body that stands still for a minute. What a pause does not pay stays as a debt.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(15);
/// At a ceiling, transfers are admitted while each still gets this many bytes a second. The parts of one large download
/// then slow down, where refusals would use up the client's retries.
const TRANSFER_RATE: f64 = (4 << 20) as f64;
/// So many are always admitted, so that one long body does not lock its user out.
const MIN_TRANSFERS: f64 = 2.0;
/// The same for parts. AWS's clients move a file in ten parts at once, and give up if one is refused a few times.
const MIN_PARTS: f64 = 12.0;

/// What a request moves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Moves {
    NoBytes,
    Object,
    /// A range of an object, or a part of an upload.
    Part,
}

#[derive(Default)]
pub(super) struct Ceilings {
    has_any: AtomicBool,
    parts: Mutex<Measures<Option<TokenBucket>>>,
    /// Running requests that move bytes of objects.
    pub(super) transfers: AtomicU32,
}

#[derive(Clone, Copy)]
struct TokenBucket {
    /// Tokens a second.
    rate: f64,
    tokens: f64,
    filled: Instant,
    /// Whether it has run out since the last report.
    has_run_out: bool,
}

impl Ceilings {
    /// Sets the parts, in thousandths a second. Debts stay.
    pub(super) fn set(&self, new: Measures<Option<u64>>) {
        let (mut parts, now) = (self.parts.lock(), Instant::now());
        for measure in Measure::ALL {
            let before = parts[measure];
            let rate = new[measure].map(|part| part.max(1) as f64 / 1e3);
            parts[measure] = rate.map(|rate| TokenBucket::at_rate(before, rate, now));
        }
        self.has_any.store(new != Measures::default(), Relaxed);
    }

    /// Whether a new request is refused: by which ceiling, and how long it takes to pay the debt.
    pub(super) fn refusal(&self, moves: Moves) -> Option<(Measure, Duration)> {
        let of_requests = self.with(Measure::Requests, |it| it.debt());
        let of_bytes = || {
            self.with(Measure::Bytes, |it| {
                let least = if moves == Moves::Part {
                    MIN_PARTS
                } else {
                    MIN_TRANSFERS
                };
                let admitted = (it.rate / TRANSFER_RATE).max(least);
                let is_crowded = f64::from(self.transfers.load(Relaxed)) >= admitted;
                it.debt().filter(|debt| is_crowded || *debt > MAX_PAUSE)
            })
        };
        of_requests.or_else(|| (moves != Moves::NoBytes).then(of_bytes).flatten())
    }

    /// Takes tokens. Returns how long it takes to pay the debt, if there is one.
    pub(super) fn charge(&self, measure: Measure, amount: u64) -> Option<Duration> {
        let charged = self.with(measure, |it| {
            it.tokens -= amount as f64;
            it.debt()
        });
        charged.map(|(_, debt)| debt)
    }

    /// Sets the parts to a fraction of those of `whole`.
    pub(super) fn set_to_fraction(&self, whole: &Self, fraction: f64) {
        self.set_to_fractions(whole, Measures::from_fn(|_| fraction));
    }

    /// The same with a fraction for each ceiling.
    #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
    pub(super) fn set_to_fractions(&self, whole: &Self, fractions: Measures<f64>) {
        self.set(Measures::from_fn(|measure| {
            let (_, rate) = whole.with(measure, |it| Some(it.rate))?;
            Some((rate * fractions[measure] * 1e3) as u64)
        }));
    }

    pub(super) fn has_any(&self) -> bool {
        self.has_any.load(Relaxed)
    }

    pub(super) fn forgive(&self, measure: Measure) {
        self.with(measure, |it| {
            it.tokens = it.tokens.max(0.0);
            Some(())
        });
    }

    /// Which parts have run out since the last call, or are still in debt.
    pub(super) fn take_held_back(&self) -> Measures<bool> {
        let take = |it: &mut TokenBucket| {
            let has_run_out = std::mem::take(&mut it.has_run_out);
            (has_run_out || it.tokens < 0.0).then_some(())
        };
        Measures::from_fn(|measure| self.with(measure, take).is_some())
    }

    pub(super) fn is_in_debt(&self) -> bool {
        (Measure::ALL.into_iter()).any(|measure| self.owes(measure))
    }

    pub(super) fn owes(&self, measure: Measure) -> bool {
        let is_in_debt = |it: &mut TokenBucket| (it.tokens < 0.0).then_some(());
        self.with(measure, is_in_debt).is_some()
    }

    /// Uses the token bucket of a ceiling, if there is one.
    fn with<T>(
        &self,
        measure: Measure,
        act: impl FnOnce(&mut TokenBucket) -> Option<T>,
    ) -> Option<(Measure, T)> {
        if !self.has_any.load(Relaxed) {
            return None;
        }
        let mut parts = self.parts.lock();
        let part = parts[measure].as_mut()?;
        part.fill(Instant::now());
        Some((measure, act(part)?))
    }
}

impl TokenBucket {
    fn at_rate(before: Option<Self>, rate: f64, now: Instant) -> Self {
        let mut bucket = before.unwrap_or(Self {
            rate,
            tokens: rate * BURST_SECONDS,
            filled: now,
            has_run_out: false,
        });
        bucket.fill(now);
        Self { rate, ..bucket }
    }

    fn fill(&mut self, now: Instant) {
        let elapsed = now - std::mem::replace(&mut self.filled, now);
        let tokens = self.tokens + self.rate * elapsed.as_secs_f64();
        self.tokens = tokens.min(self.rate * BURST_SECONDS);
    }

    fn debt(&mut self) -> Option<Duration> {
        let is_in_debt = self.tokens < 0.0;
        self.has_run_out |= is_in_debt;
        let seconds = -self.tokens / self.rate;
        is_in_debt.then(|| Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    const SECOND: Duration = Duration::from_secs(1);

    fn ceilings(measure: Measure, a_second: u64) -> Ceilings {
        let ceilings = Ceilings::default();
        ceilings.set(Measures::from_fn(|it| {
            (it == measure).then_some(a_second * 1000)
        }));
        ceilings
    }

    /// Method: a request each millisecond for ten seconds, after an idle hour, in paused time.
    #[tokio::test(start_paused = true)]
    async fn requests_get_their_rate_and_one_burst() {
        let ceilings = ceilings(Measure::Requests, 20);
        advance(SECOND * 3600).await;
        let mut admitted = 0;
        for _ in 0..10_000 {
            if ceilings.refusal(Moves::NoBytes).is_none() {
                ceilings.charge(Measure::Requests, 1);
                admitted += 1;
            }
            advance(SECOND / 1000).await;
        }
        assert!((219..=221).contains(&admitted), "{admitted}");
        assert!(ceilings.take_held_back().requests);
        advance(SECOND).await;
        assert_eq!(ceilings.take_held_back(), Measures::default());
    }

    #[tokio::test(start_paused = true)]
    async fn a_debt_outlasts_a_new_part_and_ends_with_its_ceiling() {
        let ceilings = ceilings(Measure::Requests, 10);
        ceilings.charge(Measure::Requests, 110);
        assert_eq!(
            ceilings.refusal(Moves::NoBytes),
            Some((Measure::Requests, SECOND * 10))
        );
        ceilings.set(Measures {
            bytes: None,
            requests: Some(5000),
        });
        assert_eq!(
            ceilings.refusal(Moves::NoBytes),
            Some((Measure::Requests, SECOND * 20))
        );
        ceilings.set(Measures::default());
        assert!(ceilings.refusal(Moves::NoBytes).is_none() && !ceilings.is_in_debt());
    }

    #[tokio::test(start_paused = true)]
    async fn a_ceiling_of_bytes_refuses_only_crowds_of_transfers() {
        for (mebibytes, running, debt, is_refused) in [
            (1, 1, 1, false),
            (1, 2, 1, true),
            (1, 99, 0, false),
            (1, 0, 16, true),
            (40, 9, 1, false),
            (40, 10, 1, true),
        ] {
            let ceilings = ceilings(Measure::Bytes, mebibytes << 20);
            ceilings.transfers.store(running, Relaxed);
            let pause = ceilings.charge(Measure::Bytes, (1 + debt) * (mebibytes << 20));
            assert_eq!(pause.unwrap_or_default(), Duration::from_secs(debt));
            assert_eq!(ceilings.refusal(Moves::Object).is_some(), is_refused);
            assert_eq!(ceilings.refusal(Moves::Part).is_some(), debt > 15, "parts");
            assert_eq!(ceilings.refusal(Moves::NoBytes), None);
        }
    }
}
