//! A disk stays away until the others heal it. Then it comes back while another disk is away, so that it may have shards
//! that are needed.

use crate::run::{Run, WINDOW};
use crate::world::DISKS;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::ShardStore;
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use std::sync::Arc;
use std::time::Duration;
use storage_node::upkeep::BackgroundShardStore;
use types::placement::GroupTable;
use types::shard::ChunkDescription;
use types::{DiskId, ShardKey};

/// The cluster's `heal_after_seconds`.
pub(crate) const HEAL_AFTER: u64 = 5;
/// Seconds within which a disk that has gone gives up its first slots.
const HEALS_WITHIN: u32 = 300;
/// Operations of a gateway while the disk is healed.
const OPERATIONS: u64 = 4;
/// Long enough for the disk that is back to clean up twice.
const BOTH_BACK_AFTER: Duration = Duration::from_secs(35);

impl Run {
    pub(crate) async fn outage(&mut self) -> Result<(), String> {
        let world = Arc::clone(&self.world);
        let slots = self.slots().await;
        let mut disks = world.disks();
        disks.retain(|(_, disk)| slots.contains(disk));
        let (bay, disk) = *self.dice.pick(&disks);
        if world.disks().len() == DISKS {
            world.add_disk().await?;
        }
        world.bays[bay].disk().cut();
        self.until_healing(disk, &slots).await?;
        world.faults.note("healed disk");

        world.wires.bad_weather(true);
        let worker = self.worker(1, WINDOW);
        worker.clone().work(self.dice.split(), OPERATIONS).await;
        worker.client.shutdown().await;
        if let Some(leader) = world.fleet.leads().filter(|_| self.dice.below(2) == 0) {
            world.fleet.cut(leader, self.dice.next_word()).await;
            world.fleet.start().await;
        }
        let mut others = world.disks();
        others.retain(|(at, _)| *at != bay);
        let (other, _) = *self.dice.pick(&others);
        world.bays[other].disk().cut();
        tokio::time::sleep(Duration::from_secs(self.dice.below(20))).await;
        world.bays[bay].power_cycle();
        tokio::time::sleep(BOTH_BACK_AFTER).await;
        self.heal().await
    }

    /// The disk of every slot.
    async fn slots(&self) -> Vec<DiskId> {
        let groups = self.table().await.groups;
        let members = groups.into_iter().flat_map(|group| group.members);
        members.map(|member| member.disk).collect()
    }

    pub(crate) async fn table(&self) -> GroupTable {
        loop {
            if let Ok(Some(table)) = self.world.operator.table(0).await {
                return table;
            }
            self.world.fleet.revive().await;
            self.world.fleet.leader().await;
        }
    }

    /// Waits until a disk has fewer slots than before.
    async fn until_healing(&self, disk: DiskId, before: &[DiskId]) -> Result<(), String> {
        let count = |slots: &[DiskId]| slots.iter().filter(|of| **of == disk).count();
        for _ in 0..HEALS_WITHIN {
            if count(&self.slots().await) < count(before) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err(format!(
            "{disk} is not healed: {:?}",
            self.world.health().await
        ))
    }
}

/// A storage server's own shards, with a planted bug: a disk that is away seems to have every record that another disk
/// has.
pub(crate) struct Vouching(pub(crate) BackgroundShardStore);

impl ShardStore for Vouching {
    fn put(&self, request: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        self.0.put(request)
    }

    fn read(&self, request: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        self.0.read(request)
    }

    fn describe(
        &self,
        disk: DiskId,
        key: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        async move {
            let answer = self.0.describe(disk, key).await;
            if !matches!(answer, Err(ReadError::DiskUnavailable { .. })) {
                return answer;
            }
            // Parity shards are never empty.
            for other in self.0.report().await {
                for index in [4, 5] {
                    if let Ok(record) = self.0.describe(other.disk, ShardKey { index, ..key }).await
                    {
                        return Ok(record);
                    }
                }
            }
            answer
        }
        .boxed()
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        self.0.report()
    }
}
