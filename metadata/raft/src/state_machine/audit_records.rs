//! This server's digests at audits, which the state machine records and peers ask for.

use crate::time::millis;
use metadata_state::store::Store;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The digest of a server's rows at an audit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AuditDigest {
    pub(crate) digest: [u8; 32],
    /// How long ago its stored rows were verified.
    pub(crate) examined_ms: Option<u64>,
}

/// How many audits' digests are kept, so that a server that is asked late still has them.
const KEPT: usize = 16;

pub(crate) type RowDigest = [u8; 32];

/// A server's digests at audits, and when it last verified its rows.
pub(crate) struct AuditRecords {
    pub(crate) store: Arc<Store>,
    noted: watch::Sender<VecDeque<(u64, RowDigest)>>,
    examined: Mutex<Option<Instant>>,
}

impl AuditRecords {
    pub(crate) fn new(store: Arc<Store>) -> Self {
        Self {
            store,
            noted: watch::Sender::default(),
            examined: Mutex::default(),
        }
    }

    /// Records the digest at an audit.
    pub(crate) fn note(&self, entry: u64, digest: RowDigest) {
        self.noted.send_modify(|noted| {
            noted.truncate(KEPT - 1);
            noted.push_front((entry, digest));
        });
    }

    /// The digest at an audit, once this server has reached it. `None`: it is forgotten, or the time is over.
    pub(crate) async fn at(&self, entry: u64, limit: Duration) -> Option<RowDigest> {
        let mut noted = self.noted.subscribe();
        let reached = noted.wait_for(|noted| noted.front().is_some_and(|(at, _)| *at >= entry));
        let noted = tokio::time::timeout(limit, reached).await.ok()?.ok()?;
        let of = noted.iter().find(|(at, _)| *at == entry);
        of.map(|(_, digest)| *digest)
    }

    /// How long ago the stored rows were verified.
    fn examined(&self) -> Option<Duration> {
        self.examined_at().map(|at| at.elapsed())
    }

    /// The answer to a leader that asks for a digest.
    pub(crate) async fn noted(&self, entry: u64, limit: Duration) -> Option<AuditDigest> {
        let digest = self.at(entry, limit).await?;
        let examined_ms = self.examined().map(millis);
        Some(AuditDigest {
            digest,
            examined_ms,
        })
    }

    pub(crate) fn examined_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.examined.lock()
    }

    /// Compares the majority's digest at an entry with this server's. A server with another digest stops.
    pub(crate) async fn judge(&self, entry: u64, right: RowDigest) {
        match self.at(entry, Duration::ZERO).await {
            Some(own) if own == right => self.store.clear_condemnation(),
            Some(_) => {
                self.condemn("its rows differ from those of the other servers");
            }
            None => {}
        }
    }

    pub(crate) fn condemn(&self, why: &str) {
        tracing::error!(
            why,
            "ALARM: this metadata server's rows are not right: it stops, and makes them anew"
        );
        self.store.condemn(why);
    }
}
