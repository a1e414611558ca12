//! A server that was started from an older copy of its folder.
//!
//! Its log is intact, but lacks entries that it has acknowledged, and perhaps votes. Only its leader knows that. So the
//! leader says in each message what the server has acknowledged. A server that lacks it leaves a mark beside its log,
//! and stops. With that mark the log counts as damaged (`rebuild.rs`).

use crate::type_config::StoredVote;
use disk::DiskIo;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::sync::watch;

const MARK: &str = "reverted";
/// Why such a server stops.
pub(crate) const REVERTED: &str =
    "it lacks entries that it has acknowledged, so it was started from an older copy of its folder";

/// The last entry that each peer has acknowledged to this server, and under which vote.
#[derive(Default)]
pub(crate) struct Acknowledgements(Mutex<BTreeMap<u64, (StoredVote, u64)>>);

impl Acknowledgements {
    /// Another leader may have replaced what was acknowledged under an earlier vote.
    pub(crate) fn of(&self, peer: u64, vote: StoredVote) -> Option<u64> {
        let all = self.0.lock();
        all.get(&peer)
            .filter(|(of, _)| *of == vote)
            .map(|(_, index)| *index)
    }

    pub(crate) fn note(&self, peer: u64, vote: StoredVote, index: u64) {
        let mut all = self.0.lock();
        let known = all.entry(peer).or_insert((vote, index));
        if known.0 != vote || known.1 < index {
            *known = (vote, index);
        }
    }
}

/// Whether this server has been found reverted since it started.
pub(crate) struct Reversion {
    disk: Arc<dyn DiskIo>,
    found: watch::Sender<bool>,
}

impl Reversion {
    pub(crate) fn new(disk: Arc<dyn DiskIo>) -> Self {
        let found = watch::Sender::new(false);
        Self { disk, found }
    }

    pub(crate) fn is_found(&self) -> bool {
        *self.found.borrow()
    }

    pub(crate) fn note_found(&self) {
        if !self.found.send_replace(true) {
            tracing::error!("this server takes no more part: {REVERTED}");
        }
    }

    pub(crate) async fn until_found(&self) {
        // The sender lives as long as `self`.
        drop(self.found.subscribe().wait_for(|found| *found).await);
    }

    /// Makes the finding last. If that fails, the leader's next message finds the same.
    pub(crate) async fn leave_mark(&self) {
        let marked = match self.disk.create(MARK).await {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            _ => self.disk.sync_folder().await,
        };
        if let Err(error) = marked {
            tracing::error!(%error, "the log was not marked as reverted");
        }
    }
}

pub(crate) async fn is_marked(disk: &dyn DiskIo) -> io::Result<bool> {
    Ok(disk.list().await?.iter().any(|file| file.name == MARK))
}

/// To be called once a new log has begun.
pub(crate) async fn remove_mark(disk: &dyn DiskIo) -> io::Result<()> {
    disk.remove(MARK).await?;
    disk.sync_folder().await
}
