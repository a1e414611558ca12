//! Names of servers. They need not be unique: the servers of one machine share its name, and a removed server keeps it.

use crate::apply::ApplyResult;
use crate::apply::level_checks::require_cluster_level;
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{NODES, SERVER_NAMES};
use types::id::NodeId;
use types::server_names::is_server_name;

pub(super) fn set(txn: &mut Txn<'_>, node: NodeId, name: Option<&String>) -> ApplyResult {
    require_cluster_level(txn, feature_level::SERVER_NAMES)?;
    if name.is_some_and(|name| !is_server_name(name)) {
        return Err(Refusal::BadServerName.into());
    }
    if !NODES.contains(txn, &node)? {
        return Err(Refusal::NoSuchServer.into());
    }
    match name {
        Some(name) => SERVER_NAMES.put(txn, &node, name),
        None => SERVER_NAMES.delete(txn, &node),
    }
    Ok(Reply::Done)
}
