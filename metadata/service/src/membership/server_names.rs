//! Names and addresses of servers.

use super::{Registrar, membership_error};
use messages::metadata::MetadataError;
use metadata_state::command::ClusterCommand;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{NODES, SERVER_NAMES};
use types::server_names::{NamedServer, SERVER_NAME_RULE, ServerNames, is_server_name};
use types::{HostAddress, NodeId};

impl Registrar {
    pub(crate) async fn server_names(&self) -> Result<ServerNames, MetadataError> {
        self.server().read(read_names).await
    }

    pub(crate) async fn set_address(
        &self,
        node: NodeId,
        address: HostAddress,
    ) -> Result<(), MetadataError> {
        let moved = ClusterCommand::SetAddress {
            node,
            address: address.to_string(),
        };
        self.member.propose(moved).await?;
        let set = self.node().set_addresses([(node, address)].into()).await;
        set.map_err(membership_error)
    }

    pub(crate) async fn name_server(
        &self,
        node: NodeId,
        name: Option<String>,
    ) -> Result<(), MetadataError> {
        // A name may be too long for a command.
        if name.as_deref().is_some_and(|name| !is_server_name(name)) {
            return Err(MetadataError::Malformed(SERVER_NAME_RULE.to_owned()));
        }
        self.member
            .propose(ClusterCommand::NameServer { node, name })
            .await
            .map(drop)
    }
}

fn read_names(store: &Store) -> Result<ServerNames, StoreError> {
    let mut named = Vec::new();
    for row in SERVER_NAMES.entries(store, &[]) {
        let (node, name) = row?;
        named.extend(NODES.get(store, &node)?.map(|row| NamedServer {
            node,
            name,
            role: row.role,
            removed: row.removed.is_some(),
        }));
    }
    Ok(ServerNames(named))
}
