//! A document of a provider: read when it is needed, and again after a while or when it lacks something.
//!
//! Anybody can make a server need a document. So only one request reads at a time, and a pause follows each attempt.
//! Other requests wait for it only if they have nothing to go on with, and the provider was not failing before.

use super::http::DOCUMENT_TIMEOUT;
use crate::error::IdentityError;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long a document is used before it is read again.
pub(super) const MAX_AGE: Duration = Duration::from_secs(600);
/// The usual pause after an attempt to read it.
pub(super) const PAUSE: Duration = Duration::from_secs(10);
/// How long it is used if a newer one cannot be read.
pub(super) const MAX_STALE_AGE: Duration = Duration::from_secs(24 * 3600);
/// Longer than one request, whose own error names the address.
const TIMEOUT: Duration = DOCUMENT_TIMEOUT.saturating_add(Duration::from_millis(500));

pub(super) struct Cached<T> {
    /// What it is and whose, for the log.
    what: &'static str,
    issuer: String,
    state: Mutex<State<T>>,
    reading: tokio::sync::Mutex<()>,
}

struct State<T> {
    /// With the time at which it was read.
    document: Option<(Arc<T>, Instant)>,
    /// When the last attempt ended.
    tried: Option<Instant>,
    /// Why the last attempt failed.
    failure: Option<IdentityError>,
}

impl<T> Cached<T> {
    pub(super) fn new(what: &'static str, issuer: &str) -> Self {
        let state = State {
            document: None,
            tried: None,
            failure: None,
        };
        Self {
            what,
            issuer: issuer.to_owned(),
            state: Mutex::new(state),
            reading: tokio::sync::Mutex::default(),
        }
    }

    /// The document. If it is old or does not fit, it is read again, unless the last attempt was within `pause`. A
    /// document that does not fit is returned only if it is the provider's latest.
    pub(super) async fn get(
        &self,
        fits: impl Fn(&T) -> bool,
        pause: Duration,
        read: impl Future<Output = Result<T, IdentityError>>,
    ) -> Result<Arc<T>, IdentityError> {
        let asked = Instant::now();
        let younger_than = |age| self.state.lock().younger_than(age).filter(|it| fits(it));
        if let Some(fresh) = younger_than(MAX_AGE) {
            return Ok(fresh);
        }
        let is_failing = self.state.lock().failure.is_some();
        let turn = match is_failing || younger_than(MAX_STALE_AGE).is_some() {
            true => self.reading.try_lock().ok(),
            false => timeout(TIMEOUT, self.reading.lock()).await.ok(),
        };
        let tried = self.state.lock().tried;
        if turn.is_some() && tried.is_none_or(|tried| tried + pause <= asked) {
            // The state keeps the result.
            let _ = self.read(read).await;
        }
        if let Some(usable) = younger_than(MAX_STALE_AGE) {
            return Ok(usable);
        }
        let state = self.state.lock();
        match (&state.failure, state.younger_than(MAX_AGE)) {
            (Some(failure), _) => Err(failure.clone()),
            (None, Some(latest)) if turn.is_some() => Ok(latest),
            (None, _) => Err(self.too_slow()),
        }
    }

    /// Reads the document now, whatever is known.
    pub(super) async fn refresh(
        &self,
        read: impl Future<Output = Result<T, IdentityError>>,
    ) -> Result<Arc<T>, IdentityError> {
        let _turn = self.reading.lock().await;
        self.read(read).await
    }

    /// The caller holds `reading`, so that an older document never replaces a newer one.
    async fn read(
        &self,
        read: impl Future<Output = Result<T, IdentityError>>,
    ) -> Result<Arc<T>, IdentityError> {
        let result = timeout(TIMEOUT, read).await;
        let result = result.unwrap_or_else(|_| Err(self.too_slow()));
        let result = result.map(Arc::new);
        if let Err(reason) = &result {
            let (issuer, what) = (&self.issuer, self.what);
            tracing::warn!(issuer, %reason, "the {what} of an identity provider cannot be read");
        }
        let (mut state, now) = (self.state.lock(), Instant::now());
        state.tried = Some(now);
        state.failure = result.as_ref().err().cloned();
        if let Ok(document) = &result {
            state.document = Some((Arc::clone(document), now));
        }
        result
    }

    fn too_slow(&self) -> IdentityError {
        let (what, issuer, seconds) = (self.what, &self.issuer, TIMEOUT.as_secs());
        IdentityError::Unreachable(format!(
            "reading the {what} of {issuer} takes more than {seconds} seconds"
        ))
    }
}

impl<T> State<T> {
    fn younger_than(&self, age: Duration) -> Option<Arc<T>> {
        let (document, read) = self.document.as_ref()?;
        (read.elapsed() < age).then(|| Arc::clone(document))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
    use tokio::time::advance;

    /// Twenty requests at once, with a provider that hangs. Returns how many read, waited, and got a document.
    async fn crowd(cached: &Cached<u8>) -> (u32, usize, usize) {
        let (reads, began) = (AtomicU32::new(0), Instant::now());
        let ask = |_| async {
            let hang = async {
                reads.fetch_add(1, Relaxed);
                std::future::pending().await
            };
            let answer = cached.get(|_| true, PAUSE, hang).await;
            assert!(began.elapsed() < crate::DEADLINE);
            (began.elapsed() > Duration::ZERO, answer.is_ok())
        };
        // The first one begins to read, and the others are polled before time passes.
        let answers = join_all((0..20).map(ask)).await;
        let waited = answers.iter().filter(|answer| answer.0).count();
        let served = answers.iter().filter(|answer| answer.1).count();
        (reads.into_inner(), waited, served)
    }

    #[tokio::test(start_paused = true)]
    async fn a_hung_provider_is_asked_once_and_holds_up_one_request() {
        let cached = Cached::new("keys", "https://idp.test");
        assert_eq!(crowd(&cached).await, (1, 20, 0), "the first attempt");
        assert_eq!(crowd(&cached).await, (0, 0, 0), "within the pause");
        advance(PAUSE).await;
        assert_eq!(crowd(&cached).await, (1, 1, 0), "after the pause");

        cached.refresh(async { Ok(1) }).await.unwrap();
        assert_eq!(crowd(&cached).await, (0, 0, 20), "with a fresh document");
        advance(MAX_AGE).await;
        assert_eq!(crowd(&cached).await, (1, 1, 20), "with an old one");
        advance(MAX_STALE_AGE).await;
        assert_eq!(crowd(&cached).await, (1, 1, 0), "after a day");
    }

    /// Otherwise anybody could keep a server from reading keys, by hanging up.
    #[tokio::test(start_paused = true)]
    async fn a_cancelled_attempt_begins_no_pause() {
        let cached = Cached::new("keys", "https://idp.test");
        let cancelled = cached.get(|_| true, PAUSE, std::future::pending());
        assert!(timeout(Duration::from_secs(1), cancelled).await.is_err());
        let next = cached.get(|_| true, PAUSE, async { Ok(1) }).await;
        assert_eq!(next, Ok(Arc::new(1)));
    }
}
