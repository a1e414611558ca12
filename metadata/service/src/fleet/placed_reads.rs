//! Reads rows together with the placement of the same moment.

use super::Fleet;
use super::placement_index::PlacementIndex;
use messages::metadata::MetadataError;
use metadata_state::store::{Store, StoreError};
use std::sync::Arc;

/// How often a read waits for the index to catch up, before commands have to wait for that.
const MAX_CATCH_UPS: usize = 3;

impl Fleet {
    /// Reads rows and the placement of the same moment, linearizably.
    pub(crate) async fn read_placed<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store, &PlacementIndex) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, MetadataError> {
        Ok(self.read_with_placement(read).await?.1)
    }

    /// The same, and returns the placement as well.
    pub(crate) async fn read_with_placement<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store, &PlacementIndex) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<(Arc<PlacementIndex>, T), MetadataError> {
        let (mut read, mut catch_ups) = (read, 0);
        loop {
            let held = self.placement.lock().clone();
            let mut placement = Arc::clone(&held);
            let is_last = catch_ups == MAX_CATCH_UPS;
            let attempt = self.core.read(move |store| {
                while !placement.is_current(store)? {
                    if !is_last {
                        return Ok(Err(read));
                    }
                    let changes = placement.progress.read_changes(store)?;
                    Arc::make_mut(&mut placement).apply(changes);
                }
                let value = read(store, &placement)?;
                Ok(Ok((placement, value)))
            });
            read = match attempt.await? {
                Ok(found) => return Ok(found),
                Err(read) => read,
            };
            self.update_placement(&held).await?;
            catch_ups += 1;
        }
    }

    /// Replaces an outdated index. One request does it, and the others wait.
    async fn update_placement(&self, outdated: &Arc<PlacementIndex>) -> Result<(), MetadataError> {
        let _turn = self.placement_reload.lock().await;
        if !Arc::ptr_eq(outdated, &self.placement.lock()) {
            return Ok(());
        }
        let mut placement = PlacementIndex::clone(outdated);
        loop {
            let progress = placement.progress;
            placement.apply(
                self.core
                    .read(move |store| progress.read_changes(store))
                    .await?,
            );
            if placement.is_complete() {
                *self.placement.lock() = Arc::new(placement);
                return Ok(());
            }
        }
    }

    /// As it was last read.
    pub(crate) fn known_placement(&self) -> Arc<PlacementIndex> {
        self.placement.lock().clone()
    }
}
