//! What operators set: maintenance, and the pace of moves and repairs. Also what their commands for a disk do while it
//! is healed.

use super::outages::Outages;
use crate::fleet::Fleet;
use crate::fleet::placement_index::PlacementIndex;
use messages::healing::{
    MAINTENANCE_SECONDS, MAX_MAINTENANCES, MIN_REPAIR_LIMIT, MaintenanceScope,
};
use messages::metadata::MetadataError;
use metadata_state::command::{ClusterCommand, Command, HealingCommand};
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::reply::{Refusal, Reply};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DISKS, NODES};
use std::time::Duration;
use tokio::time::Instant;
use types::ByteCount;
use types::id::DiskId;
use types::size::GIB;

/// One new disk rebuilds less than this within minutes, or some hours under load.
const TOO_MUCH_FOR_ONE_DISK: u64 = 256 * GIB;
/// No lost redundancy is restored during a pause, so a forgotten one must end.
const MAX_PAUSE: Duration = Duration::from_secs(24 * 3600);

impl Fleet {
    /// Declares a maintenance that ends after so many seconds of cluster time, or ends it now.
    ///
    /// # Errors
    /// When the time is out of range, there is no such server or rack, or the service does not answer.
    pub async fn set_maintenance(
        &self,
        scope: MaintenanceScope,
        seconds: Option<u64>,
    ) -> Result<(), MetadataError> {
        if seconds.is_some_and(|seconds| !MAINTENANCE_SECONDS.contains(&seconds)) {
            let text = "a maintenance lasts a minute to 30 days".to_owned();
            return Err(MetadataError::Malformed(text));
        }
        let named = scope.clone();
        let read = move |store: &Store| {
            let now_ms = cluster_time_ms(store)?;
            Ok((now_ms, has_servers(store, &named)?))
        };
        let (now_ms, exists) = self.core.read(read).await?;
        // A maintenance can be ended after its server was removed.
        if !exists && seconds.is_some() {
            let text =
                format!("there is no {scope}; `strongroom server ls` lists servers and racks");
            return Err(MetadataError::MembersUnchanged(text));
        }
        let command = ClusterCommand::Healing(HealingCommand::Maintenance {
            scope,
            now_ms,
            until_ms: now_ms + seconds.unwrap_or(0) * 1000,
        });
        match self.core.propose_raw(Command::Cluster(command)).await? {
            Reply::Refused(Refusal::TooLarge) => Err(MetadataError::MembersUnchanged(format!(
                "there are {MAX_MAINTENANCES} maintenances already: end some, or declare one for a rack or the cluster"
            ))),
            reply => reply.into_result().map(drop),
        }
    }

    /// Pauses healing, moves and repairs for a day, or lets them go on.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn pause_repairs(&self, paused: bool) -> Result<(), MetadataError> {
        self.disk_reports.lock().healing.paused_since = None;
        self.propose_healing(HealingCommand::Pause { paused }).await
    }

    /// A new leader counts the day from its own start.
    pub(super) async fn end_long_pause(&self, is_paused: bool) -> Result<(), MetadataError> {
        let is_over = {
            let since = &mut self.disk_reports.lock().healing.paused_since;
            *since = is_paused.then(|| since.unwrap_or_else(Instant::now));
            since.is_some_and(|since| since.elapsed() >= MAX_PAUSE)
        };
        if is_over {
            self.pause_repairs(false).await?;
            tracing::warn!("repairs were paused for a day, and go on");
        }
        Ok(())
    }

    /// Sets or removes the most bytes that healing, moves and repairs write to one disk in a second.
    ///
    /// # Errors
    /// When the limit is too low, or the service does not answer.
    pub async fn limit_repairs(&self, limit: Option<ByteCount>) -> Result<(), MetadataError> {
        if limit.is_some_and(|limit| limit < MIN_REPAIR_LIMIT) {
            return Err(MetadataError::Malformed(format!(
                "the limit is at least {MIN_REPAIR_LIMIT} a second; `strongroom repair pause` stops all work"
            )));
        }
        self.propose_healing(HealingCommand::Limit { limit }).await
    }

    /// Whether all disks should heal a replaced one. Otherwise its successor gets the slots that it still has.
    pub(in crate::fleet) async fn is_left_to_healing(
        &self,
        lost: DiskId,
    ) -> Result<bool, MetadataError> {
        let (placement, outages) = self.read_with_placement(Outages::read).await?;
        let Some(away_for) = outages.away_for(lost) else {
            return Ok(false);
        };
        let slots = placement.slots_of(lost);
        let reports = self.disk_reports.lock();
        let memory = &reports.healing;
        let is_healing = slots.iter().any(|(it, _)| memory.spare.contains_key(it));
        let is_large = reports.space.bytes_left_on(lost, &placement) >= TOO_MUCH_FOR_ONE_DISK;
        let is_due = self.heal_after().is_some_and(|after| away_for >= after);
        Ok(is_due && is_healing || is_large)
    }

    /// Whether a disk of the cluster is absent, and neither has slots nor gets any.
    pub(in crate::fleet) async fn is_healed(&self, disk: DiskId) -> Result<bool, MetadataError> {
        let read = move |store: &Store, placement: &PlacementIndex| {
            let is_known = DISKS.contains(store, &disk)?;
            Ok((Outages::read(store, placement)?, is_known))
        };
        let (placement, (outages, is_known)) = self.read_with_placement(read).await?;
        // No row notes the absence of a disk that was lost before it got a slot.
        let is_absent =
            outages.absent.contains_key(&disk) || self.disk_reports.lock().is_silent(disk);
        let is_empty =
            placement.slots_of(disk).is_empty() && placement.moving_to(disk).next().is_none();
        Ok(is_known && is_absent && is_empty)
    }
}

fn has_servers(store: &Store, scope: &MaintenanceScope) -> Result<bool, StoreError> {
    for row in NODES.entries(store, &[]) {
        let (node, row) = row?;
        if row.removed.is_none() && scope.covers(node, row.rack.as_deref()) {
            return Ok(true);
        }
    }
    Ok(false)
}
