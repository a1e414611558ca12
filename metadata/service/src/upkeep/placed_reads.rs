//! Reads rows together with the placement of the same moment.

use crate::server::{MetadataServer, lock};
use crate::upkeep::placement_index::PlacementIndex;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::GROUP_TABLE_VERSION;
use std::sync::Arc;
use types::wire::metadata::MetadataError;

impl MetadataServer {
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
        let held = lock(&self.placement).clone();
        let known = self
            .read(move |store| match held {
                Some(held) if held.version == version(store)? => {
                    let value = read(store, &held)?;
                    Ok(Ok((held, value)))
                }
                _ => Ok(Err(read)),
            })
            .await?;
        let read = match known {
            Ok(found) => return Ok(found),
            Err(read) => read,
        };
        // One request reads all groups again, and the others wait for it, because no command can be applied meanwhile.
        let _turn = self.placement_reload.lock().await;
        let held = lock(&self.placement).clone();
        let (placement, value) = self
            .read(move |store| {
                let version = version(store)?;
                let held = held.filter(|held| held.version == version);
                let placement = match held {
                    Some(held) => held,
                    None => Arc::new(PlacementIndex::read(store, version)?),
                };
                let value = read(store, &placement)?;
                Ok((placement, value))
            })
            .await?;
        *lock(&self.placement) = Some(Arc::clone(&placement));
        Ok((placement, value))
    }
}

fn version(store: &Store) -> Result<u64, StoreError> {
    Ok(GROUP_TABLE_VERSION.get(store, &())?.unwrap_or(0))
}
