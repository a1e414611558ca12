//! Small queries that several parts share.

use messages::admin::ServerInfo;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{KEKS, NODES, NodeRow, TableKey};
use types::NodeId;
use types::id::BucketId;

/// The existing versions of a bucket's key, in rising order.
pub fn versions(store: &Store, bucket: BucketId) -> Result<Vec<u32>, StoreError> {
    let keks = KEKS.entries(store, &bucket.bytes());
    keks.map(|row| row.map(|((_, version), _)| version))
        .collect()
}

pub fn read_servers(store: &Store) -> Result<Vec<ServerInfo>, StoreError> {
    let info = |row: Result<(NodeId, NodeRow), StoreError>| {
        let (node, row) = row?;
        Ok(ServerInfo {
            node,
            role: row.role,
            address: row.address,
            admitted: row.admitted,
            removed: row.removed.is_some(),
            removed_at: row.removed,
            held: row.held,
            label: row.label,
            rack: row.rack,
        })
    };
    NODES.entries(store, &[]).map(info).collect()
}
