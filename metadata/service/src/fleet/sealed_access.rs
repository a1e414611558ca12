//! Seals the list of who has access. Storage servers keep it for a restore.

use super::Fleet;
use messages::accounts::PolicyDocument;
use messages::metadata::MetadataError;
use messages::upkeep::SealedAccess;
use metadata_core::errors::unexpected_reply;
use metadata_state::restore::access_list::{AccessHolders, AccessList};
use metadata_state::restore::noted_buckets::{SettingDocuments, WantedSetting};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a list is used before the rows are read again. Longer, if reading them takes long.
const READ_AGAIN: Duration = Duration::from_secs(1);
const READ_AGAIN_FACTOR: u32 = 20;

impl Fleet {
    /// The sealed list, if it differs from the one that the caller knows.
    pub(crate) async fn access(
        &self,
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
        let opened = held.as_ref().map(|held| Arc::clone(&held.documents));
        let list = self.read_access_list(opened.unwrap_or_default()).await?;
        let ring = self.core.keyring.used_version();
        let is_same = |held: &&CachedAccessList| held.ring == ring && held.who == *list.who();
        let same = held.as_ref().filter(is_same);
        let version = match same {
            Some(held) => held.version,
            None => random()?,
        };
        *held = Some(CachedAccessList {
            who: list.who().clone(),
            documents: Arc::new(list.documents.clone()),
            version,
            ring,
            read,
            took: read.elapsed(),
        });
        if known == Some(version) {
            return Ok(None);
        }
        let sealed = self.core.keyring.seal_list(&list.encode());
        Ok(Some(SealedAccess { version, sealed }))
    }

    /// The list with its documents. They are in plain text inside its seal, because a backup may lack the version of
    /// the bucket's key that they are stored under.
    async fn read_access_list(
        &self,
        opened: Arc<SettingDocuments>,
    ) -> Result<AccessList, MetadataError> {
        let (wall, audit) = (self.core.log.wall_now(), self.core.is_audited());
        let read = self
            .core
            .read(move |rows| AccessList::read(rows, wall, audit, &opened));
        let (mut list, wanted) = read.await?;
        for WantedSetting {
            bucket,
            setting,
            sealed,
        } in wanted
        {
            match self.core.open_setting(bucket, setting.kind, &sealed).await {
                Ok(text) => {
                    list.documents
                        .insert(setting.revision, PolicyDocument(text));
                }
                // The rest of the list must not wait for it. Without the document, a restore closes the bucket.
                Err(MetadataError::RowDamaged | MetadataError::NoSuchBucket) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(list)
    }
}

/// A random version, since another leader's versions mean something else.
fn random() -> Result<u64, MetadataError> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(|_| unexpected_reply())?;
    Ok(u64::from_be_bytes(bytes))
}

/// The list of who has access, at the last read.
#[derive(Debug)]
pub(super) struct CachedAccessList {
    who: AccessHolders,
    /// Kept so that each document is opened once.
    documents: Arc<SettingDocuments>,
    version: u64,
    /// The ring key under which it was sealed. A list under an erased one opens nowhere.
    ring: u32,
    read: Instant,
    took: Duration,
}
