//! The upkeep service for one storage server, limited to its own disks.
//!
//! A server's certificate gives access to what the server needs, and to nothing of other servers. A stolen one can
//! neither end their tasks nor take their place. A disk stays with its server until the server is removed. Any other
//! server may replace the disks of a removed one.

use crate::server::MetadataServer;
use futures::FutureExt;
use std::sync::Arc;
use types::placement::{Disk, GroupTable};
use types::wire::UpkeepService;
use types::wire::metadata::{MetadataError, MetadataFuture};
use types::wire::upkeep::{
    ChunkCoverage, ClusterHealth, CompletedRepair, DeleteTask, DiskCapacityReport, MoveTask,
    RepairTask, RunSlot, SealedAccess,
};
use types::{ChunkId, DiskId, GroupId, NodeId, ShardKey};

/// The upkeep service for one server's disks.
pub(crate) struct NodeScoped {
    pub(crate) server: Arc<MetadataServer>,
    pub(crate) node: NodeId,
}

impl NodeScoped {
    async fn check(&self, disk: DiskId) -> Result<(), MetadataError> {
        let node = self.server.node_of(disk).await?;
        self.is_own(disk, node)
    }

    /// As `check`, but any server may replace a disk of a removed server.
    async fn check_lost(&self, disk: DiskId) -> Result<(), MetadataError> {
        match self.server.is_in_removed(disk).await? {
            true => Ok(()),
            false => self.check(disk).await,
        }
    }

    fn is_own(&self, disk: DiskId, node: Option<NodeId>) -> Result<(), MetadataError> {
        if node == Some(self.node) {
            return Ok(());
        }
        tracing::warn!(caller = %self.node, %disk, "a call was refused: the disk is not the caller's");
        let text = format!("{disk} is no disk of {}", self.node);
        Err(MetadataError::Malformed(text))
    }
}

impl UpkeepService for NodeScoped {
    fn table(&self, known: u64) -> MetadataFuture<'_, Option<GroupTable>> {
        self.server.table(known)
    }

    fn deletes(&self, disk: DiskId, after: Option<RunSlot>) -> MetadataFuture<'_, Vec<DeleteTask>> {
        async move {
            self.check(disk).await?;
            self.server.deletes(disk, after).await
        }
        .boxed()
    }

    fn deleted(&self, disk: DiskId, done: Vec<RunSlot>) -> MetadataFuture<'_, ()> {
        async move {
            self.check(disk).await?;
            self.server.deleted(disk, done).await
        }
        .boxed()
    }

    fn repairs(&self, disk: DiskId, after: Option<RunSlot>) -> MetadataFuture<'_, Vec<RepairTask>> {
        async move {
            self.check(disk).await?;
            self.server.repairs(disk, after).await
        }
        .boxed()
    }

    fn repaired(&self, disk: DiskId, done: Vec<CompletedRepair>) -> MetadataFuture<'_, ()> {
        async move {
            self.check(disk).await?;
            self.server.repaired(disk, done).await
        }
        .boxed()
    }

    fn moves(&self, disk: DiskId, room: u32) -> MetadataFuture<'_, Vec<MoveTask>> {
        async move {
            self.check(disk).await?;
            self.server.moves(disk, room).await
        }
        .boxed()
    }

    fn moved(&self, disk: DiskId, done: MoveTask) -> MetadataFuture<'_, ()> {
        async move {
            self.check(disk).await?;
            UpkeepService::moved(&*self.server, disk, done).await
        }
        .boxed()
    }

    fn note_disks(&self, notes: Vec<DiskCapacityReport>) -> MetadataFuture<'_, ()> {
        async move {
            // A removed storage server may go on until it restarts.
            let disks = notes.iter().map(|note| note.disk).collect();
            let nodes = self.server.nodes_of(disks).await?;
            let of_caller = notes.into_iter().zip(nodes);
            let of_caller = of_caller.filter(|(_, node)| *node == Some(self.node));
            let notes = of_caller.map(|(note, _)| note).collect();
            UpkeepService::note_disks(&*self.server, notes).await
        }
        .boxed()
    }

    fn report_bad(&self, disk: DiskId, shards: Vec<ShardKey>) -> MetadataFuture<'_, ()> {
        async move {
            self.check(disk).await?;
            self.server.report_bad(disk, shards).await
        }
        .boxed()
    }

    fn covered(&self, group: GroupId, from: ChunkId) -> MetadataFuture<'_, ChunkCoverage> {
        self.server.covered(group, from).boxed()
    }

    fn health(&self, away: Vec<DiskId>) -> MetadataFuture<'_, ClusterHealth> {
        self.server.health(away).boxed()
    }

    fn reserve_disk_id(&self) -> MetadataFuture<'_, DiskId> {
        UpkeepService::reserve_disk_id(&*self.server)
    }

    fn admit_disk(&self, disk: Disk) -> MetadataFuture<'_, ()> {
        async move {
            self.is_own(disk.id, Some(disk.node))?;
            UpkeepService::admit_disk(&*self.server, disk).await
        }
        .boxed()
    }

    fn replace_disk(&self, lost: DiskId, new: Disk) -> MetadataFuture<'_, ()> {
        async move {
            // The replaced disk belongs to nobody any more. A repeated request for the same two disks changes nothing.
            if self.server.successor(lost).await? != Some(new.id) {
                self.check_lost(lost).await?;
            }
            self.is_own(new.id, Some(new.node))?;
            self.server.replace_disk(lost, new).await
        }
        .boxed()
    }

    fn successor(&self, lost: DiskId) -> MetadataFuture<'_, Option<DiskId>> {
        async move {
            let new = self.server.successor(lost).await?;
            match new {
                Some(new) => self.check(new).await?,
                None => self.check_lost(lost).await?,
            }
            Ok(new)
        }
        .boxed()
    }

    fn access(&self, known: Option<u64>) -> MetadataFuture<'_, Option<SealedAccess>> {
        self.server.access(known).boxed()
    }
}
