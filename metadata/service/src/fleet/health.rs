//! How safe the data is.
//!
//! A *tally* counts what is recorded: repairs by slot, deletions, dead blobs. It also lists which sets of slots living
//! runs lack. From that follows, for any set of unreachable disks, how many more may fail. The tally is made in pages,
//! and kept for ten times as long as that took, but at least for a second. So even constant requests take at most a
//! tenth of a core, and an answer may be that old. Only records about a replaced disk and about reported shards count
//! at once.

use super::Fleet;
use super::disks_of_servers::disks_of_removed_servers;
use super::rack_tolerance::{Voters, rack_tolerance};
use super::repair_tally::{RepairTally, TallyBuilder};
use messages::metadata::MetadataError;
use messages::upkeep::ClusterHealth;
use metadata_core::run_to_completion;
use metadata_state::placement::racks::Racks;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::BLOBS;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use types::cluster_settings::Setting;
use types::id::DiskId;

/// If this many blobs in a row are dead, there may be a living one. That errs on the safe side.
const BLOBS_LOOKED_AT: usize = 1024;

/// `status` waits for 3 s. A million repairs take about this long to count.
const SLOW: Duration = Duration::from_secs(2);

impl Fleet {
    /// How safe the data is while these disks are away.
    pub(crate) async fn health_of_data(
        &self,
        named: BTreeSet<DiskId>,
        voters: Voters,
    ) -> Result<ClusterHealth, MetadataError> {
        let slow = self.slow_tally.lock().clone();
        let (tally, is_recounting) = match slow {
            Some(last) => match timeout(SLOW, self.tally()).await {
                Ok(tally) => (tally?, false),
                Err(_) => (last, true),
            },
            None => (self.tally().await?, false),
        };
        let mut away = named.clone();
        let health = self.read_placed(move |store, placement| {
            // The caller may not know these yet.
            away.extend(disks_of_removed_servers(store)?);
            let health = tally.health(placement, &away);
            Ok(ClusterHealth {
                only_small_objects: health.tolerates.is_none() && has_living_blob(store)?,
                racks: rack_tolerance(&tally, placement, &Racks::read(store)?, &away, &voters),
                is_recounting,
                ..health
            })
        });
        self.with_losses(health.await?, named).await
    }

    /// Makes the latest records count at once.
    pub(crate) async fn invalidate_tally(&self) {
        *self.tally.lock().await = None;
    }

    /// The tally, which may be a little old.
    pub(crate) async fn tally(&self) -> Result<Arc<RepairTally>, MetadataError> {
        let mut held = Arc::clone(&self.tally).lock_owned().await;
        if let Some(tally) = held.as_ref().filter(|tally| tally.is_fresh()) {
            return Ok(tally.clone());
        }
        let fleet = self.shared();
        run_to_completion(async move {
            let tally = Arc::new(fleet.build_tally(held.as_deref()).await?);
            *held = Some(tally.clone());
            *fleet.slow_tally.lock() =
                (tally.took > SLOW && tally.has_any_repairs()).then(|| tally.clone());
            Ok(tally)
        })
        .await
    }

    async fn build_tally(
        &self,
        earlier: Option<&RepairTally>,
    ) -> Result<RepairTally, MetadataError> {
        let reclaim_after_ms = self.core.settings.millis(Setting::RECLAIM_AFTER);
        let mut count = TallyBuilder::new(earlier, reclaim_after_ms);
        while !count.done() {
            count = self
                .read_placed(move |store, placement| count.page(store, placement))
                .await?;
        }
        let mut tally = count.tally;
        tally.took = tally.counted.elapsed();
        Ok(tally)
    }
}

fn has_living_blob(store: &Store) -> Result<bool, StoreError> {
    for (seen, row) in BLOBS.scan(store, &[]).enumerate() {
        if row?.1.references > 0 || seen == BLOBS_LOOKED_AT {
            return Ok(true);
        }
    }
    Ok(false)
}
