//! Removes servers from the cluster, and decides about their disks.
//!
//! ```text
//! removed   its disks had no slots, and are removed with it
//! revoked   the server is lost or stolen: its disks stay in the group table, out of reach, until another server adopts them
//!           or other disks have taken over their slots
//! ```
//!
//! A server's id is never used again, and no server comes back under it.

use super::slot_moves::any_group;
use super::{certificates, ring_key};
use crate::apply::cluster::raise_table_version;
use crate::apply::{ApplyError, ApplyResult};
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{DISKS, DRAINS, DrainRow, NODES, NodeRow, REPLACEMENTS};
use messages::admin::ServerRole;
use messages::metadata::WallTime;
use std::collections::BTreeSet;
use types::id::{DiskId, NodeId};
use types::placement::{Disk, Group};

pub(in crate::apply) fn remove_node(
    txn: &mut Txn<'_>,
    wall: WallTime,
    node: NodeId,
    revoked: bool,
) -> ApplyResult {
    let row = NODES.get(txn, &node)?;
    let row = row.ok_or(ApplyError::from(Refusal::NoSuchServer))?;
    if row.removed.is_some() {
        return Ok(Reply::Done);
    }
    // Below that level nothing checked the disks.
    if !revoked && feature_level::of_cluster(txn)? >= feature_level::SERVER_REMOVAL {
        let disks = disks_of(txn, node)?;
        let is_for = |group: &Group| {
            let going = group
                .moving
                .is_some_and(|moving| disks.contains(&moving.to));
            going
                || group
                    .members
                    .iter()
                    .any(|member| disks.contains(&member.disk))
        };
        if !disks.is_empty() {
            if any_group(txn, is_for)? {
                return Err(Refusal::ServerInUse.into());
            }
            for disk in &disks {
                DISKS.delete(txn, disk);
                DRAINS.put(txn, disk, &DrainRow { removed: true });
            }
            raise_table_version(txn)?;
        }
    }
    if row.role == Some(ServerRole::Metadata) {
        certificates::close_trust(txn, wall)?;
        ring_key::count_removed_server(txn)?;
    }
    let removed = Some(wall);
    NODES.put(txn, &node, &NodeRow { removed, ..row });
    certificates::raise_trust_version(txn)?;
    Ok(Reply::Done)
}

fn disks_of(txn: &Txn<'_>, node: NodeId) -> Result<BTreeSet<DiskId>, StoreError> {
    let mut disks = BTreeSet::new();
    for row in DISKS.scan(txn, &[]) {
        let (_, disk) = row?;
        if disk.node == node {
            disks.insert(disk.id);
        }
    }
    Ok(disks)
}

/// Whether a server was removed, or is locked out since a restore: its disks get nothing.
pub(in crate::apply) fn is_removed_or_barred(
    txn: &Txn<'_>,
    node: NodeId,
) -> Result<bool, StoreError> {
    let row = NODES.get(txn, &node)?;
    let is_out = row.is_some_and(|row| row.removed.is_some() || row.held);
    Ok(is_out && feature_level::of_cluster(txn)? >= feature_level::SERVER_REMOVAL)
}

/// Admits servers that are locked out since a restore: all of these, or none.
pub(in crate::apply) fn let_in(txn: &mut Txn<'_>, nodes: &[NodeId]) -> ApplyResult {
    let mut rows = Vec::new();
    for node in nodes {
        let row = NODES.get(txn, node)?.filter(|row| row.removed.is_none());
        rows.push((node, row.ok_or(Refusal::NoSuchServer)?));
    }
    let held = false;
    for (node, row) in rows {
        NODES.put(txn, node, &NodeRow { held, ..row });
    }
    Ok(Reply::Done)
}

/// Idempotent: repeating it changes nothing.
pub(in crate::apply) fn adopt_disk(txn: &mut Txn<'_>, disk: DiskId, node: NodeId) -> ApplyResult {
    let row = DISKS.get(txn, &disk)?.ok_or(Refusal::NoSuchDisk)?;
    let into = NODES.get(txn, &node)?;
    if into.is_none_or(|row| row.removed.is_some()) {
        return Err(Refusal::NoSuchServer.into());
    }
    if row.node == node {
        return Ok(Reply::Done);
    }
    let of = NODES.get(txn, &row.node)?;
    let is_revoked = of.is_some_and(|row| row.removed.is_some());
    if !is_revoked || REPLACEMENTS.contains(txn, &disk)? {
        return Err(Refusal::DiskInUse.into());
    }
    DISKS.put(txn, &disk, &Disk { node, ..row });
    raise_table_version(txn)?;
    Ok(Reply::Done)
}
