//! The operator adds a disk and drains another one, while other faults happen.

use crate::fleet::SimMetadataServer;
use crate::world::{DISKS, World};
use messages::metadata::MetadataError;
use std::time::Duration;
use types::DiskId;

/// Seconds within which a disk is drained, and seconds within which its leftover shards are deleted after all sessions
/// have ended.
const DRAINED_WITHIN: u32 = 900;

impl World {
    /// Adds a disk and starts to drain another one. If this fails, it is unknown whether the drain has started.
    pub(crate) async fn begin_drain(&self, disk: DiskId) -> Result<(), String> {
        if self.draining.lock().is_some() {
            return Ok(());
        }
        *self.draining.lock() = Some(disk);
        if self.disks().len() == DISKS {
            self.add_disk().await?;
        }
        if self.order(disk).await.is_ok() {
            self.faults.note("drained disk");
        }
        Ok(())
    }

    async fn order(&self, disk: DiskId) -> Result<SimMetadataServer, MetadataError> {
        let leader = self.fleet.leader().await;
        leader.fleet.drain_disk(disk, true).await.map(|()| leader)
    }

    /// Waits until a drained disk is empty, and removes it.
    pub(crate) async fn end_drain(&self) -> Result<(), String> {
        let Some(disk) = *self.draining.lock() else {
            return Ok(());
        };
        let mut last = String::new();
        for _ in 0..DRAINED_WITHIN {
            let Some((at, _)) = self.disks().into_iter().find(|(_, here)| *here == disk) else {
                // The disk was lost in the meantime.
                *self.draining.lock() = None;
                return Ok(());
            };
            let left = self.node().slots(disk).map(|slots| slots.len());
            let removed = match self.order(disk).await {
                Ok(leader) if left == Ok(0) => leader.fleet.remove_disk(disk).await,
                Ok(_) => Err(MetadataError::DisksUnchanged("it holds shards".to_owned())),
                Err(error) => Err(error),
            };
            match removed {
                Ok(()) => {
                    self.take_out(at, disk).await;
                    *self.draining.lock() = None;
                    return Ok(());
                }
                Err(error) => last = format!("{error}: {left:?} slots"),
            }
            self.fleet.revive().await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err(format!("{disk} is not drained: {last}"))
    }
}
