//! Tells a failure of one object from a failure of its store.
//!
//! An object that keeps failing while its store answers a listing becomes a finding, and the others are read. A store that
//! is away is waited for, and ends the command if it stays away. So do credentials that are no longer valid.

use super::SourceFile;
use crate::findings::{FileProblem, Kind};
use anyhow::Result;
use cli::client::s3_client::{MAX_OUTAGE, refusal};
use parking_lot::Mutex;
use s3_endpoint::{CredentialError, S3Refusal};
use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// How long a request about an object is repeated, in five tries.
const PATIENCE: Duration = Duration::from_secs(3);
/// After so many failing objects in a row, the next ones get no pauses. A lost disk can have millions.
const MAX_IN_A_ROW: u64 = 16;

/// The failures at one store.
#[derive(Default)]
pub(super) struct Failures {
    in_a_row: AtomicU64,
    /// The keys of which a named version keeps failing.
    broken_histories: Mutex<HashSet<String>>,
}

impl Failures {
    /// Asks for `what` of an object. `request` is repeated for the time that it is given. `await_store` returns once the
    /// store answers. A refusal that would come again is passed on as it is.
    pub(super) fn ask<T>(
        &self,
        what: &str,
        request: impl Fn(Duration) -> Result<T>,
        await_store: impl FnOnce() -> Result<()>,
    ) -> Result<T> {
        let is_patient = self.in_a_row.load(Relaxed) < MAX_IN_A_ROW;
        let mut answer = request(Duration::ZERO);
        if let Some(patience) = failure(&answer).and_then(patience).filter(|_| is_patient) {
            answer = request(patience);
        }
        if failure(&answer).is_some() {
            await_store()?;
            // The store may have been away until now.
            answer = request(Duration::ZERO);
        }
        let Some(error) = failure(&answer).filter(|error| !error.is::<CredentialError>()) else {
            self.in_a_row.store(0, Relaxed);
            return answer;
        };
        self.in_a_row.fetch_add(1, Relaxed);
        let cause = error.root_cause();
        Err(Kind::Unreadable.because(format!("the source keeps failing to send {what}: {cause}")))
    }

    /// Runs `ask` for a file, unless another version of its key has failed. A bucket cannot take an old version once it
    /// has a later one, so the next run must find the key where this one has stopped.
    pub(super) fn in_order<T>(
        &self,
        file: &SourceFile,
        ask: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        if self.has_broken_history(&file.name) {
            return Err(Kind::Unreadable.because(
                "one of its versions keeps failing, and no later one is copied before it",
            ));
        }
        ask().inspect_err(|error| {
            if file.version.is_some() && error.is::<FileProblem>() {
                self.broken_histories.lock().insert(file.name.clone());
            }
        })
    }

    pub(super) fn has_broken_history(&self, key: &str) -> bool {
        self.broken_histories.lock().contains(key)
    }
}

/// A refusal that concerns one object, such as that of an object under a client's key (SSE-C), does not end the import.
pub(crate) fn of_object(error: anyhow::Error, what: &str) -> anyhow::Error {
    match refusal(&error) {
        Some(it) if matches!(it.status.as_u16(), 404 | 412 | 416) => {
            Kind::Changed.because("it has changed since the bucket was listed")
        }
        Some(it) if !concerns_all_objects(it) => {
            let detail = format!("the source refuses to send {what}: {it}");
            Kind::Unreadable.with_code(Some(it.code.clone()), detail)
        }
        _ => error,
    }
}

/// Whether a read has failed because operators have erased the object.
pub(crate) fn is_erased(error: &anyhow::Error) -> bool {
    let problem = error.downcast_ref::<FileProblem>();
    problem.is_some_and(|it| it.code.as_deref() == Some("ObjectErased"))
}

pub(super) fn concerns_all_objects(refusal: &S3Refusal) -> bool {
    refusal.has_invalid_credentials() || refusal.code == "RequestTimeTooSkewed"
}

/// The error of a request that the store has neither served nor refused for good.
fn failure<T>(answer: &Result<T>) -> Option<&anyhow::Error> {
    answer.as_ref().err().filter(|error| {
        match (refusal(error), error.downcast_ref::<CredentialError>()) {
            (Some(refusal), _) => refusal.is_transient(),
            (_, Some(credentials)) => credentials.is_transient,
            (None, None) => true,
        }
    })
}

/// `None`: the request has waited long enough already.
fn patience(error: &anyhow::Error) -> Option<Duration> {
    let is_timeout = error.downcast_ref().is_some_and(reqwest::Error::is_timeout);
    match refusal(error) {
        // A store that throttles a prefix still answers listings.
        Some(it) if matches!(it.status.as_u16(), 429 | 503) => Some(MAX_OUTAGE),
        _ => (!is_timeout).then_some(PATIENCE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::anyhow;
    use std::cell::{Cell, RefCell};

    /// An object is blamed only if it still fails after its store has answered.
    /// Method: an object that fails always or until the store is back, and a store that comes back or not.
    #[test]
    fn an_outage_is_no_finding() {
        for (is_broken, comes_back, is_finding) in [
            (true, true, Some(true)),
            (false, true, None),
            (false, false, Some(false)),
        ] {
            let is_back = Cell::new(false);
            let request = |_| {
                (is_back.get() && !is_broken)
                    .then_some(())
                    .ok_or(anyhow!("reset"))
            };
            let await_store = || {
                is_back.set(comes_back);
                comes_back.then_some(()).ok_or(anyhow!("away"))
            };
            let error = Failures::default().ask("it", request, await_store).err();
            assert_eq!(error.map(|error| error.is::<FileProblem>()), is_finding);
        }
    }

    /// Many failing objects cost no pauses, and one good object brings the pauses back.
    #[test]
    fn a_long_row_of_failures_is_not_waited_for() {
        let failures = Failures::default();
        let waited = |works: bool| {
            let times = RefCell::new(Vec::new());
            let request = |time| {
                times.borrow_mut().push(time);
                works.then_some(()).ok_or(anyhow!("reset"))
            };
            assert_eq!(failures.ask("it", request, || Ok(())).is_ok(), works);
            times.into_inner().into_iter().sum::<Duration>()
        };
        for _ in 0..MAX_IN_A_ROW {
            assert_eq!(waited(false), PATIENCE);
        }
        assert_eq!(
            [false, true, false].map(waited),
            [Duration::ZERO, Duration::ZERO, PATIENCE]
        );
    }

    #[test]
    fn an_erased_object_is_known_by_its_code() {
        for (document, expected) in [
            ("<Code>ObjectErased</Code>", true),
            ("<Code>Gone</Code><Message>erased for good</Message>", false),
        ] {
            let answer = s3_endpoint::S3Answer {
                headers: Default::default(),
                body: document.into(),
            };
            let refusal = S3Refusal::new(reqwest::StatusCode::GONE, answer);
            assert_eq!(is_erased(&of_object(refusal.into(), "it")), expected);
        }
    }
}
