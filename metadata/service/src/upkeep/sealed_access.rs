//! Seals the list of who has access. Storage servers keep it for a restore.

use crate::server::{MetadataServer, unexpected_reply};
use metadata_state::restore::access_list::{AccessHolders, AccessList};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::wire::metadata::MetadataError;
use types::wire::upkeep::SealedAccess;

/// How long a list is used before the rows are read again. Longer, if reading them takes long.
const READ_AGAIN: Duration = Duration::from_secs(1);
const READ_AGAIN_FACTOR: u32 = 20;

/// The list at the last read.
#[derive(Debug)]
pub(crate) struct CachedAccessList {
    who: AccessHolders,
    version: u64,
    /// The ring key under which it was sealed. A list under an erased one opens nowhere.
    ring: u32,
    read: Instant,
    took: Duration,
}

impl MetadataServer {
    /// The sealed list, if it differs from the one that the caller knows.
    pub(crate) async fn access(
        self: &Arc<Self>,
        known: Option<u64>,
    ) -> Result<Option<SealedAccess>, MetadataError> {
        let mut held = self.access.lock().await;
        let rests = |held: &CachedAccessList| {
            held.read.elapsed() < READ_AGAIN.max(held.took * READ_AGAIN_FACTOR)
        };
        if known.is_some()
            && held
                .as_ref()
                .is_some_and(|held| rests(held) && known == Some(held.version))
        {
            return Ok(None);
        }
        let read = Instant::now();
        let wall = self.log.wall_now();
        let list = self.read(move |rows| AccessList::read(rows, wall)).await?;
        let ring = self.keys.used_version();
        let is_same = |held: &&CachedAccessList| held.ring == ring && held.who == *list.who();
        let same = held.as_ref().filter(is_same);
        let version = match same {
            Some(held) => held.version,
            None => random()?,
        };
        *held = Some(CachedAccessList {
            who: list.who().clone(),
            version,
            ring,
            read,
            took: read.elapsed(),
        });
        if known == Some(version) {
            return Ok(None);
        }
        let sealed = self.keys.seal_list(&list.encode());
        Ok(Some(SealedAccess { version, sealed }))
    }
}

/// A random version, since another leader's versions mean something else.
fn random() -> Result<u64, MetadataError> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(|_| unexpected_reply())?;
    Ok(u64::from_be_bytes(bytes))
}
