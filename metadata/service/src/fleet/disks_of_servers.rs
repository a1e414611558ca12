//! Which disks are in which servers.

use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DISKS, NODES};
use std::collections::BTreeSet;
use types::id::{DiskId, NodeId};

/// Disks in servers that were removed or are locked out. Nobody can read from them.
///
/// # Errors
/// When the store is broken.
pub(crate) fn disks_of_removed_servers(store: &Store) -> Result<BTreeSet<DiskId>, StoreError> {
    let removed = removed_servers(store)?;
    match removed.is_empty() {
        true => Ok(BTreeSet::new()),
        false => disks_in(store, |node| removed.contains(&node)),
    }
}

/// Servers that were removed or are locked out.
pub(super) fn removed_servers(store: &Store) -> Result<BTreeSet<NodeId>, StoreError> {
    let mut removed = BTreeSet::new();
    for row in NODES.entries(store, &[]) {
        let (node, row) = row?;
        if row.removed.is_some() || row.held {
            removed.insert(node);
        }
    }
    Ok(removed)
}

pub(super) fn disks_in(
    store: &Store,
    is: impl Fn(NodeId) -> bool,
) -> Result<BTreeSet<DiskId>, StoreError> {
    let mut disks = BTreeSet::new();
    for row in DISKS.scan(store, &[]) {
        let (_, disk) = row?;
        if is(disk.node) {
            disks.insert(disk.id);
        }
    }
    Ok(disks)
}
