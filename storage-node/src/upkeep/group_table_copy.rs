//! Keeps a copy of the group table outside of the metadata.
//!
//! A backup of the metadata knows where shards were when it was made. After a restore, the copy tells what
//! has moved since. So a disk deletes the shards of a slot that has moved away only after the copy names the
//! new disk.
//!
//! The copy also holds, sealed, who has access. So nobody whose access was withdrawn after the backup regains
//! it with a restore.

use super::UpkeepWorker;
use std::error::Error;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::placement::GroupTable;
use types::wire::upkeep::SealedAccess;

/// Time between copies while slots move.
const COPY_INTERVAL: Duration = Duration::from_secs(5);
/// The list of who has access is copied again after this time even if it is unchanged, because the copy says
/// until when it is valid.
const ACCESS_RENEWAL_INTERVAL: Duration = Duration::from_secs(600);
/// Time before a failed copy is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Where the copies are stored.
pub trait GroupTableCopyStore: Debug + Send + Sync {
    /// Replaces the copy, durably. `access` says who has access. May block for a while. Returns the copy's bytes, which
    /// the disks get as well.
    ///
    /// # Errors
    /// When it fails. The previous copy is then still there.
    fn write_copy(
        &self,
        table: &GroupTable,
        access: Option<&SealedAccess>,
    ) -> Result<Vec<u8>, Box<dyn Error + Send + Sync>>;
}

impl UpkeepWorker {
    /// The last table that was copied. Without a copy store, the newest table.
    pub(super) fn copied_table(&self) -> Arc<GroupTable> {
        match self.config.table_copies {
            Some(_) => Arc::clone(&self.copied_table.lock()),
            None => self.table(),
        }
    }

    /// Copies each new table. If several follow each other quickly, only the last one.
    pub(super) async fn copy_tables(&self) {
        let Some(store) = &self.config.table_copies else {
            return;
        };
        let (mut access, mut renewed): (Option<Arc<SealedAccess>>, _) = (None, Instant::now());
        loop {
            tokio::time::sleep(COPY_INTERVAL).await;
            let known = access
                .as_ref()
                .filter(|_| renewed.elapsed() < ACCESS_RENEWAL_INTERVAL);
            let newer = match self.upkeep.access(known.map(|access| access.version)).await {
                Ok(newer) => newer,
                Err(error) => {
                    tracing::debug!(%error, "the list of who has access is copied later");
                    None
                }
            };
            let table = self.table();
            // No table has been learnt yet.
            if table.version == 0 || newer.is_none() && table.version == self.copied_table().version
            {
                continue;
            }
            if let Some(newer) = newer {
                (access, renewed) = (Some(Arc::new(newer)), Instant::now());
            }
            let (store, new_table, who_has_access) =
                (Arc::clone(store), Arc::clone(&table), access.clone());
            let written = tokio::task::spawn_blocking(move || {
                store.write_copy(&new_table, who_has_access.as_deref())
            });
            let written = written.await;
            match written.unwrap_or_else(|broken| Err(broken.into())) {
                Ok(copy) => {
                    (self.node.keep_group_table(table.incarnation(), copy.into())).await;
                    *self.copied_table.lock() = table;
                }
                Err(error) => {
                    tracing::warn!(
                        error,
                        "the copy of the group table was not written; disks keep the shards of slots that have moved away"
                    );
                    access = None;
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }
}
