//! This gateway's session with the metadata service.
//!
//! ```text
//! none --open--> live --renewed after each third of its time--> live
//!                 └--refused, or not renewed in time--> ended (the next one is opened on demand)
//! ```
//!
//! Leases, issued blobs and request numbers belong to a session and end with it. An upload keeps the session in which
//! it began, and commits in no other. What always holds:
//!
//! - a request number is used for one request only, and is reported as answered only when its sender will never send it
//!   again;
//! - there is at most one live session, and at most one attempt to open one.

use crate::retry::{MetadataCaller, with_timeout};
use crate::session::issued_blobs::IssuedBlobPool;
use crate::session::lease::LeasePool;
use messages::metadata::MetadataError;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use types::id::{NodeId, RequestId, SessionId};

/// The service refuses a number that is 4096 or more ahead of the oldest one in use. Long before that, a request waits
/// until the oldest one is answered or has timed out.
const MAX_OUTSTANDING_REQUESTS: u64 = 2048;

/// A live session.
pub(crate) struct Session {
    pub(crate) id: SessionId,
    pub(crate) leases: LeasePool,
    pub(crate) issued: IssuedBlobPool,
    ttl: Duration,
    renewed: Mutex<Instant>,
    ended: AtomicBool,
    numbers: Mutex<RequestNumbers>,
    answered: Notify,
}

/// A request number in use. Dropping it reports the request as answered.
pub(crate) struct RequestNumberGuard<'a> {
    session: &'a Session,
    pub(crate) request: RequestId,
}

#[derive(Debug, Default)]
struct RequestNumbers {
    last: u64,
    unanswered: BTreeSet<u64>,
}

/// Opens sessions, and keeps the live one.
pub(crate) struct SessionManager {
    pub(crate) metadata: MetadataCaller,
    pub(crate) issued_keys_last: Duration,
    gateway: NodeId,
    current: Mutex<Option<Arc<Session>>>,
    opening: tokio::sync::Mutex<()>,
    /// Wakes the background task that restocks leases and blobs.
    pub(crate) restock: Notify,
}

impl Session {
    /// Takes the next request number.
    pub(crate) async fn next_request(&self) -> RequestNumberGuard<'_> {
        loop {
            let answered = self.answered.notified();
            if let Some(request) = self.numbers.lock().next(self.id) {
                let session = self;
                return RequestNumberGuard { session, request };
            }
            answered.await;
        }
    }

    /// Whether an upload may still be committed in it.
    pub(crate) fn is_live(&self) -> bool {
        !self.ended.load(Ordering::Acquire) && self.renewed.lock().elapsed() < self.ttl
    }

    /// When it should be renewed.
    pub(crate) fn renewal_due(&self) -> Instant {
        *self.renewed.lock() + self.ttl / 3
    }
}

impl RequestNumbers {
    fn next(&mut self, session: SessionId) -> Option<RequestId> {
        let sequence = self.last + 1;
        let answered_below = *self.unanswered.first().unwrap_or(&sequence);
        if sequence - answered_below >= MAX_OUTSTANDING_REQUESTS {
            return None;
        }
        self.last = sequence;
        self.unanswered.insert(sequence);
        Some(RequestId {
            session,
            sequence,
            answered_below,
        })
    }
}

impl Drop for RequestNumberGuard<'_> {
    fn drop(&mut self) {
        self.session
            .numbers
            .lock()
            .unanswered
            .remove(&self.request.sequence);
        self.session.answered.notify_waiters();
    }
}

impl SessionManager {
    pub(crate) fn new(
        metadata: MetadataCaller,
        gateway: NodeId,
        issued_keys_last: Duration,
    ) -> Self {
        Self {
            metadata,
            issued_keys_last,
            gateway,
            current: Mutex::default(),
            opening: tokio::sync::Mutex::default(),
            restock: Notify::new(),
        }
    }

    /// The live session. Opens one if there is none.
    pub(crate) async fn current(&self) -> Result<Arc<Session>, MetadataError> {
        if let Some(session) = self.live_session() {
            return Ok(session);
        }
        let _one_at_a_time = self.metadata.wait_for_turn(&self.opening).await?;
        if let Some(session) = self.live_session() {
            return Ok(session);
        }
        let requested = Instant::now();
        let open = || self.metadata.open_session(self.gateway);
        let opened = self.metadata.call(open).await?;
        tracing::debug!(session = %opened.id, "opened a session");
        let session = Arc::new(Session {
            id: opened.id,
            leases: LeasePool::default(),
            issued: IssuedBlobPool::default(),
            ttl: Duration::from_millis(opened.ttl_ms),
            renewed: Mutex::new(requested),
            ended: AtomicBool::new(false),
            numbers: Mutex::default(),
            answered: Notify::new(),
        });
        *self.current.lock() = Some(Arc::clone(&session));
        Ok(session)
    }

    /// The live session, if there is one.
    pub(crate) fn live_session(&self) -> Option<Arc<Session>> {
        self.current
            .lock()
            .as_ref()
            .filter(|session| session.is_live())
            .cloned()
    }

    /// Ends the session if this answer says that it has expired.
    pub(crate) fn note_expiry<T>(&self, session: &Session, answer: &Result<T, MetadataError>) {
        if matches!(answer, Err(MetadataError::SessionExpired)) {
            session.ended.store(true, Ordering::Release);
            self.restock.notify_one();
        }
    }

    /// Renews a session, in a single attempt.
    pub(crate) async fn renew(&self, session: &Session) -> Result<(), MetadataError> {
        let requested = Instant::now();
        let wait = session.ttl / 3;
        let answer = with_timeout(wait, self.metadata.renew_session(session.id)).await;
        self.note_expiry(session, &answer);
        answer?;
        *session.renewed.lock() = requested;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each request number comes with the one below which all are answered, and never runs too far ahead of it.
    #[test]
    fn numbers_report_what_was_answered() {
        let mut numbers = RequestNumbers::default();
        let mut next = || {
            let request = numbers.next(SessionId::new(1))?;
            Some((request.sequence, request.answered_below))
        };
        assert_eq!(next(), Some((1, 1)));
        assert_eq!(next(), Some((2, 1)));
        numbers.unanswered.remove(&1);
        let mut next = || {
            let request = numbers.next(SessionId::new(1))?;
            Some((request.sequence, request.answered_below))
        };
        assert_eq!(next(), Some((3, 2)));
        let ahead = std::iter::from_fn(next).last();
        assert_eq!(ahead, Some((1 + MAX_OUTSTANDING_REQUESTS, 2)));
        assert!(numbers.next(SessionId::new(1)).is_none());
        numbers.unanswered.clear();
        let fresh = numbers.next(SessionId::new(1)).unwrap();
        assert_eq!(fresh.answered_below, fresh.sequence);
    }
}
