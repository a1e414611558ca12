//! Hands out the group table: whole, or what has changed in it.

use super::Fleet;
use super::placement_index::PlacementIndex;
use messages::metadata::MetadataError;
use messages::upkeep_news::{UpkeepNews, WaitingTasks};
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::shard_deletions::is_any_pending;
use metadata_state::store::Store;
use metadata_state::tables::REPAIRS;
use types::placement::{GroupTable, TableUpdate};

impl Fleet {
    pub(crate) async fn group_table(
        &self,
        known: u64,
    ) -> Result<Option<GroupTable>, MetadataError> {
        let (placement, ()) = self.read_with_placement(|_, _| Ok(())).await?;
        Ok((placement.version != known).then(|| placement.table()))
    }

    pub(crate) async fn table_update(
        &self,
        known: u64,
    ) -> Result<Option<TableUpdate>, MetadataError> {
        let (placement, ()) = self.read_with_placement(|_, _| Ok(())).await?;
        Ok(placement.update_since(known))
    }

    pub(crate) async fn news(&self, known: u64) -> Result<UpkeepNews, MetadataError> {
        let waiting = |store: &Store, _: &PlacementIndex| {
            Ok(WaitingTasks {
                deletes: is_any_pending(store)? && !removals_are_held(store)?,
                repairs: REPAIRS.scan(store, &[]).next().transpose()?.is_some(),
            })
        };
        let (placement, waiting) = self.read_with_placement(waiting).await?;
        let table = placement.update_since(known);
        Ok(UpkeepNews { table, waiting })
    }
}
