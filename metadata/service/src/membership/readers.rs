//! Members that only answer reads, and what a server tells gateways about its reads.

use super::{Registrar, membership_error};
use messages::admin::{AddMemberProgress, ServerRole};
use messages::calls::ReadOffer;
use messages::metadata::MetadataError;
use metadata_state::command::ClusterCommand;
use metadata_state::feature_level;
use metadata_state::tables::NodeRow;
use types::NodeId;
use types::cluster_settings::Setting;

impl Registrar {
    pub(crate) async fn add_member(
        &self,
        node: NodeId,
    ) -> Result<AddMemberProgress, MetadataError> {
        let row = self.row(node).await?;
        if row.reader {
            return Err(MetadataError::MembersUnchanged(format!(
                "{node} was added as a reader, and never gets a vote. Give --reader, or have its machine join as a new server"
            )));
        }
        let address = member_address(node, row)?;
        let added = self.node().add_member(node, &address).await;
        added.map_err(membership_error)
    }

    pub(crate) async fn add_reader(
        &self,
        node: NodeId,
    ) -> Result<AddMemberProgress, MetadataError> {
        let row = self.row(node).await?;
        let (is_noted, address) = (row.reader, member_address(node, row)?);
        let members = self.node().members();
        if members.iter().any(|it| it.node == node && it.voter) {
            return Err(MetadataError::MembersUnchanged(format!(
                "{node} is a voter. To get a reader, remove it, and have its machine join as a new server"
            )));
        }
        if !is_noted {
            // This comes first, so that no leader ever takes it for a learner that waits for its vote.
            self.member
                .propose(ClusterCommand::MakeReader { node })
                .await?;
        }
        let added = self.node().add_member(node, &address).await;
        added.map_err(membership_error)
    }

    /// `None` while this server's rows are below the level at which it serves.
    pub(crate) fn read_offer(&self) -> Option<ReadOffer> {
        let level = self.member.applied(feature_level::of_cluster).ok()?;
        let server = &self.member.server;
        (level >= feature_level::SERVED).then(|| ReadOffer {
            busy: server.core.load.is_busy(),
            audited: server.core.is_audited() && server.audit.has_trail(),
            reclaim_after_ms: server.core.settings.millis(Setting::RECLAIM_AFTER),
        })
    }
}

fn member_address(node: NodeId, row: NodeRow) -> Result<String, MetadataError> {
    let address = row
        .address
        .filter(|_| row.role == Some(ServerRole::Metadata));
    address.ok_or_else(|| {
        MetadataError::MembersUnchanged(format!("{node} did not join as a metadata server"))
    })
}
