//! The upkeep service for one storage server, limited to its own disks.
//!
//! A server's certificate gives access to what the server needs, and to nothing of other servers. A stolen one can
//! neither end their tasks nor take their place. A disk stays with its server until the server is removed. Any other
//! server may replace the disks of a removed one.

use crate::server::MetadataServer;
use messages::healing::DiskProgress;
use messages::metadata::MetadataError;
use messages::upkeep::DiskCapacityReport;
use messages::upkeep_news::SlotSizes;
use std::sync::Arc;
use types::placement::Disk;
use types::{DiskId, NodeId};

/// The upkeep service for one server's disks.
pub(crate) struct NodeScoped {
    pub(crate) server: Arc<MetadataServer>,
    pub(crate) node: NodeId,
}

messages::upkeep_calls!(scoped by NodeScoped);

/// The steps that the declarations of the calls name as their `scope` ([`messages::scoped_call`]).
impl NodeScoped {
    async fn own_id(&self, server: &mut NodeId) -> Result<(), MetadataError> {
        *server = self.node;
        Ok(())
    }

    async fn own_disk(&self, disk: &DiskId) -> Result<(), MetadataError> {
        let node = self.server.fleet.node_of(*disk).await?;
        self.check_owner(*disk, node)
    }

    async fn own_new_disk(&self, disk: &Disk) -> Result<(), MetadataError> {
        self.check_owner(disk.id, Some(disk.node))
    }

    async fn own_reports(&self, notes: &mut Vec<DiskCapacityReport>) -> Result<(), MetadataError> {
        self.keep_own(notes, |note| note.disk).await
    }

    async fn own_progress(&self, disks: &mut Vec<DiskProgress>) -> Result<(), MetadataError> {
        self.keep_own(disks, |report| report.disk).await
    }

    /// Drops reports on other disks without an error, since a removed storage server may go on until it restarts.
    async fn keep_own<T>(
        &self,
        reports: &mut Vec<T>,
        disk: fn(&T) -> DiskId,
    ) -> Result<(), MetadataError> {
        let disks = reports.iter().map(disk).collect();
        let mut nodes = self.server.fleet.nodes_of(disks).await?.into_iter();
        reports.retain(|_| nodes.next() == Some(Some(self.node)));
        Ok(())
    }

    /// Drops reports on other disks, as `own_reports` does.
    async fn own_slot_sizes(&self, sizes: &mut Vec<SlotSizes>) -> Result<(), MetadataError> {
        if !sizes.is_empty() {
            let disks = sizes.iter().map(|sizes| sizes.disk).collect();
            let mut nodes = self.server.fleet.nodes_of(disks).await?.into_iter();
            sizes.retain(|_| nodes.next() == Some(Some(self.node)));
        }
        Ok(())
    }

    async fn replaceable(&self, lost: &DiskId, new: &Disk) -> Result<(), MetadataError> {
        // The replaced disk belongs to nobody any more. A repeated request for the same two disks changes nothing.
        if self.server.fleet.successor(*lost).await? != Some(new.id) {
            self.check_lost(*lost).await?;
        }
        self.own_new_disk(new).await
    }

    async fn own_successor(&self, lost: DiskId) -> Result<Option<DiskId>, MetadataError> {
        let new = self.server.fleet.successor(lost).await?;
        match new {
            Some(new) => self.own_disk(&new).await?,
            None => self.check_lost(lost).await?,
        }
        Ok(new)
    }

    /// As `own_disk`, but any server may replace a disk of a removed server.
    async fn check_lost(&self, disk: DiskId) -> Result<(), MetadataError> {
        match self.server.fleet.is_in_removed(disk).await? {
            true => Ok(()),
            false => self.own_disk(&disk).await,
        }
    }

    fn check_owner(&self, disk: DiskId, node: Option<NodeId>) -> Result<(), MetadataError> {
        if node == Some(self.node) {
            return Ok(());
        }
        tracing::warn!(caller = %self.node, %disk, "a call was refused: the disk is not the caller's");
        let text = format!("{disk} is no disk of {}", self.node);
        Err(MetadataError::Malformed(text))
    }
}
