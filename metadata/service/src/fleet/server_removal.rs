//! Removes servers and their disks. Checks the request before the log decides, and explains a refusal.

use super::Fleet;
use super::disks_of_servers::disks_of_removed_servers;
use messages::admin::DiskSlots;
use messages::metadata::MetadataError;
use metadata_state::command::{ClusterCommand, Command};
use metadata_state::reply::{Refusal, Reply};
use metadata_state::tables::DELETION_HOLD;
use types::id::{DiskId, NodeId};

impl Fleet {
    /// Removes a server and its disks from the cluster. The disks must have no slots.
    ///
    /// # Errors
    /// When a disk has slots, there is no such server, or the service does not answer.
    pub async fn remove_server(&self, node: NodeId) -> Result<(), MetadataError> {
        let disks = self.disks_of(node).await?;
        if disks.iter().any(|disk| disk.slots > 0) {
            return Err(in_use(node, &disks));
        }
        if !disks.is_empty() {
            self.refuse_while_held().await?;
        }
        let remove = ClusterCommand::RemoveNode {
            node,
            revoked: false,
        };
        match self.core.propose_raw(Command::Cluster(remove)).await? {
            // A disk has got a slot in the meantime.
            Reply::Refused(Refusal::ServerInUse) => Err(in_use(node, &self.disks_of(node).await?)),
            reply => reply.into_result().map(drop),
        }
    }

    /// Removes a server that is lost or stolen, whatever its disks hold. They are out of reach from now on.
    ///
    /// # Errors
    /// When there is no such server, or the service does not answer.
    pub async fn revoke_server(&self, node: NodeId) -> Result<(), MetadataError> {
        let revoke = ClusterCommand::RemoveNode {
            node,
            revoked: true,
        };
        self.core.propose(Command::Cluster(revoke)).await.map(drop)
    }

    /// Admits servers that are locked out since a restore.
    ///
    /// # Errors
    /// When one of them is unknown or was removed, or the service does not answer.
    pub async fn let_in(&self, nodes: Vec<NodeId>) -> Result<(), MetadataError> {
        let let_in = ClusterCommand::LetIn { nodes };
        self.core.propose(Command::Cluster(let_in)).await.map(drop)
    }

    /// Says in which rack a server stands. Groups that are laid out later, and balancing, go by it.
    ///
    /// # Errors
    /// When there is no such server, the name is too long, or the service does not answer.
    pub async fn set_rack(&self, node: NodeId, rack: Option<String>) -> Result<(), MetadataError> {
        let set = ClusterCommand::SetRack { node, rack };
        self.core.propose(Command::Cluster(set)).await.map(drop)
    }

    /// Assigns a disk of a revoked server to another server.
    ///
    /// # Errors
    /// When its server was not revoked, there is no such disk or server, or the service does not answer.
    pub async fn adopt_disk(&self, disk: DiskId, node: NodeId) -> Result<(), MetadataError> {
        let adopt = Command::Cluster(ClusterCommand::AdoptDisk { disk, node });
        match self.core.propose_raw(adopt).await? {
            Reply::Refused(Refusal::DiskInUse) => {
                let text = format!(
                    "{disk} is not for adoption: its server was not revoked, or another disk takes its place"
                );
                Err(MetadataError::DisksUnchanged(text))
            }
            reply => reply.into_result().map(drop),
        }
    }

    /// Whether a disk is in a server that was removed.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn is_in_removed(&self, disk: DiskId) -> Result<bool, MetadataError> {
        let disks = self.core.read(disks_of_removed_servers).await?;
        Ok(disks.contains(&disk))
    }

    async fn disks_of(&self, node: NodeId) -> Result<Vec<DiskSlots>, MetadataError> {
        let mut disks = self.slots().await?.disks;
        disks.retain(|disk| disk.node == node);
        Ok(disks)
    }

    /// Refuses while deletions are held. By the rows of a backup a disk may have no slots, and still hold data that is
    /// needed.
    pub(super) async fn refuse_while_held(&self) -> Result<(), MetadataError> {
        match self
            .core
            .read(|store| DELETION_HOLD.contains(store, &()))
            .await?
        {
            true => {
                let text = "deletions are held since the metadata was restored from a backup, and so are disks: see that \
                            all is there, then strongroom metadata release";
                Err(MetadataError::DisksUnchanged(text.to_owned()))
            }
            false => Ok(()),
        }
    }
}

/// Why a server cannot be removed, and what the operator can do.
fn in_use(node: NodeId, disks: &[DiskSlots]) -> MetadataError {
    let full = disks.iter().filter(|disk| disk.slots > 0);
    let drains: Vec<String> = full
        .map(|disk| format!("  strongroom disk drain {}\n", disk.disk))
        .collect();
    let (count, drains) = (drains.len(), drains.concat());
    let text = format!(
        "objects are stored on {count} of its disks. Have other disks take them over first:\n{drains}  \
         strongroom rebalance status      # until these have no slots\n  strongroom server rm {node}\n\
         If the server is lost, or in foreign hands: strongroom server revoke {node}"
    );
    MetadataError::MembersUnchanged(text)
}
