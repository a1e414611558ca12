//! The group table as storage servers keep it outside the metadata. It brings an older backup up to date.
//!
//! ```text
//! "STRTABLE" | CRC-64/NVME of the rest | `types::codec` of it
//! ```
//!
//! A backup after each drain would not do, because operators forget it. Nor would asking the disks: if two have the same
//! slot, nothing says which had it last.

use crate::apply::{any_group, is_removable_group};
use crate::checksum::{CHECKSUM, checksum};
use crate::placement::disk_weights::is_fallback;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    DISKS, DRAINS, DrainRow, GROUP_EPOCHS, GROUP_TABLE_VERSION, GROUPS, GroupEpochRow, LAYOUTS,
    LayoutRow, NODES, NodeRow, REPLACEMENTS,
};
use bytes::Bytes;
use messages::admin::ServerRole;
use messages::metadata::WallTime;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use types::ClusterId;
use types::id::{DiskId, NodeId};
use types::placement::{Group, GroupTable};

const MAGIC: &[u8; 8] = b"STRTABLE";

/// Why bytes are not an archived table.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ArchivedTableError {
    /// They are damaged, or something else.
    #[error("no group table, or a damaged one")]
    Damaged,
    /// They come from a later build.
    #[error(transparent)]
    Decode(#[from] types::codec::DecodeError),
}

/// Which disk has which slot, and where the disks' servers are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivedGroupTable {
    pub cluster: ClusterId,
    pub table: GroupTable,
    /// The addresses of servers with disks.
    pub addresses: BTreeMap<NodeId, String>,
    /// The sealed [access list](super::access_list).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Bytes>,
}

impl ArchivedGroupTable {
    /// Encodes it for storage.
    pub fn encode(&self) -> Vec<u8> {
        let body = types::codec::encode(self);
        [MAGIC, &checksum(&body)[..], &body].concat()
    }

    /// Decodes a stored table.
    ///
    /// # Errors
    /// When it is damaged, something else, or of a later build.
    pub fn decode(stored: &[u8]) -> Result<Self, ArchivedTableError> {
        let rest = stored.strip_prefix(MAGIC);
        let (sum, body) = rest
            .and_then(<[u8]>::split_first_chunk::<CHECKSUM>)
            .ok_or(ArchivedTableError::Damaged)?;
        if checksum(body) != *sum {
            return Err(ArchivedTableError::Damaged);
        }
        Ok(types::codec::decode(body)?)
    }
}

/// Moves each slot to the disk that has it now, and adds the disks that came since the backup. Disks that were removed
/// since stay out. Tables from before the backup are ignored.
///
/// A slot belongs to the disk that joined it last. This holds even if somebody restored the metadata in between from
/// older notes: when the slot moved after that, all of its data moved along.
pub(crate) fn apply_later_tables(
    txn: &mut Txn<'_>,
    wall: WallTime,
    noted: &[ArchivedGroupTable],
) -> Result<(), StoreError> {
    let version = GROUP_TABLE_VERSION.get(txn, &())?.unwrap_or(0);
    let later = noted.iter().filter(|noted| noted.table.version > version);
    let mut later: Vec<&ArchivedGroupTable> = later.collect();
    later.sort_by_key(|noted| noted.table.version);
    let Some(newest) = later.last() else {
        return Ok(());
    };
    let known = DISKS.scan(txn, &[]).map(|row| row.map(|(_, disk)| disk.id));
    let known: Vec<DiskId> = known.collect::<Result<_, _>>()?;
    for noted in &later {
        admit(txn, wall, noted)?;
        for group in &noted.table.groups {
            apply_later_group(txn, wall, group)?;
        }
    }
    let groups: Vec<_> = GROUPS.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (id, group) in groups {
        if is_fallback(group.profile)
            && newest.table.group(id).is_none()
            && is_removable_group(txn, id)?
        {
            GROUPS.delete(txn, &id);
            GROUP_EPOCHS.delete(txn, &id);
        }
    }
    for disk in known {
        let is_there = newest.table.disks.iter().any(|there| there.id == disk);
        if !is_there && !any_group(txn, |group| group.contains_disk(disk))? {
            DISKS.delete(txn, &disk);
            DRAINS.put(txn, &disk, &DrainRow { removed: true });
        }
    }
    Ok(())
}

/// Adds the disks of a later table and their servers, and gives adopted disks to their new servers.
fn admit(txn: &mut Txn<'_>, wall: WallTime, noted: &ArchivedGroupTable) -> Result<(), StoreError> {
    for disk in &noted.table.disks {
        match DISKS.get(txn, &disk.id)? {
            Some(known) if known.node == disk.node => continue,
            // Only the disks of a revoked server can be adopted.
            Some(known) => revoke(txn, wall, known.node)?,
            None if DRAINS.contains(txn, &disk.id)? || REPLACEMENTS.contains(txn, &disk.id)? => {
                continue;
            }
            None => {}
        }
        DISKS.put(txn, &disk.id, disk);
        if NODES.contains(txn, &disk.node)? {
            continue;
        }
        let address = noted.addresses.get(&disk.node).cloned();
        // The server that had this address at the time of the backup is gone, unless it has moved.
        let servers: Vec<_> = NODES.entries(txn, &[]).collect::<Result<_, _>>()?;
        for (node, row) in servers {
            let is_storage = row.role == Some(ServerRole::Storage);
            let is_there = row.address == address
                && noted
                    .addresses
                    .get(&node)
                    .is_none_or(|now| Some(now) == address.as_ref());
            if is_storage && address.is_some() && is_there && node < disk.node {
                revoke(txn, wall, node)?;
            }
        }
        let joined = NodeRow {
            admitted: wall,
            role: Some(ServerRole::Storage),
            address,
            removed: None,
            held: false,
            label: None,
            rack: None,
            reader: false,
        };
        NODES.put(txn, &disk.node, &joined);
    }
    Ok(())
}

fn revoke(txn: &mut Txn<'_>, wall: WallTime, node: NodeId) -> Result<(), StoreError> {
    if let Some(row) = NODES.get(txn, &node)?.filter(|row| row.removed.is_none()) {
        let removed = Some(wall);
        NODES.put(txn, &node, &NodeRow { removed, ..row });
    }
    Ok(())
}

/// Applies a later group. One that the backup lacks holds no data that the backup knows. It is added all the same, since
/// disks look for orphans only in the groups of the table. Its profile then counts as laid out, as it did.
fn apply_later_group(txn: &mut Txn<'_>, wall: WallTime, later: &Group) -> Result<(), StoreError> {
    let Some(mut group) = GROUPS.get(txn, &later.id)? else {
        let seen = GroupEpochRow {
            epoch: later.epoch,
            profile: later.profile,
            changed: later.members.iter().map(|member| member.joined).collect(),
        };
        GROUP_EPOCHS.put(txn, &later.id, &seen);
        GROUPS.put(txn, &later.id, later);
        if !LAYOUTS.contains(txn, &later.profile)? {
            LAYOUTS.put(txn, &later.profile, &LayoutRow { completed: wall });
        }
        return Ok(());
    };
    for (member, later) in group.members.iter_mut().zip(&later.members) {
        if later.joined > member.joined {
            *member = *later;
        }
    }
    group.epoch = group.epoch.max(later.epoch);
    let disks: BTreeSet<DiskId> = group.members.iter().map(|member| member.disk).collect();
    if disks.len() == group.members.len() {
        GROUPS.put(txn, &group.id, &group);
    } else {
        tracing::warn!(group = %group.id, "a slot is looked for where it was: the disk that took it over has another one of the group");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{InMemory, Store};
    use types::id::GroupId;
    use types::placement::{Disk, Epoch, GroupMember};
    use types::profile::DiskClass;

    /// A group that was added after the backup is there after a restore, commits know it, and its profile is in use.
    #[test]
    fn a_later_group_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let (store, _) = Store::open_with(&InMemory, folder.path()).unwrap();
        let member = |disk| GroupMember {
            disk: DiskId::new(disk),
            joined: Epoch(1),
        };
        let (id, profile) = (GroupId::new(2), "1+1".parse().unwrap());
        let group = crate::placement::group_planner::group(id, profile, vec![member(7), member(8)]);
        let mut txn = store.begin();
        apply_later_group(&mut txn, WallTime(1), &group).unwrap();
        assert!(LAYOUTS.contains(&txn, &profile).unwrap());
        assert_eq!(GROUPS.get(&txn, &id).unwrap(), Some(group));
        let seen = GROUP_EPOCHS.get(&txn, &id).unwrap().unwrap();
        assert_eq!((seen.profile, seen.changed), (profile, vec![Epoch(1); 2]));
    }

    /// A machine was reinstalled after the backup, and its new server has adopted one of its two disks. The restored rows
    /// have that disk in the new server, and only that server at the machine's address.
    #[test]
    fn an_adopted_disk_stays_adopted() {
        let folder = tempfile::tempdir().unwrap();
        let (store, _) = Store::open_with(&InMemory, folder.path()).unwrap();
        let (old, new, address) = (NodeId::new(4), NodeId::new(9), "10.0.0.4:9100".to_owned());
        let noted = |version, nodes: [NodeId; 2]| ArchivedGroupTable {
            cluster: ClusterId::new([3; 16]),
            table: GroupTable {
                version,
                disks: Vec::from_iter((1..).zip(nodes).map(|(id, node)| Disk {
                    id: DiskId::new(id),
                    node,
                    class: DiskClass::Flash,
                })),
                groups: Vec::new(),
            },
            addresses: nodes.map(|node| (node, address.clone())).into(),
            access: None,
        };
        let mut txn = store.begin();
        let tables = [noted(1, [old, old]), noted(2, [new, old])];
        apply_later_tables(&mut txn, WallTime(1), &tables).unwrap();
        let node_of = |disk| DISKS.get(&txn, &DiskId::new(disk)).unwrap().unwrap().node;
        let is_in = |node| NODES.get(&txn, &node).unwrap().unwrap().removed.is_none();
        assert_eq!([node_of(1), node_of(2)], [new, old]);
        assert_eq!([is_in(new), is_in(old)], [true, false]);
    }

    /// The encoding stays the same, and decodes again. A changed byte is noticed.
    #[test]
    fn notes_read_back() {
        let node = NodeId::new(4);
        let disk = Disk {
            id: DiskId::new(7),
            node,
            class: DiskClass::Flash,
        };
        let profile = "1+1".parse().unwrap();
        let member = |disk, joined| GroupMember {
            disk: DiskId::new(disk),
            joined: Epoch(joined),
        };
        let members = vec![member(7, 1), member(8, 5)];
        let group = crate::placement::group_planner::group(GroupId::new(2), profile, members);
        let noted = ArchivedGroupTable {
            cluster: ClusterId::new([3; 16]),
            table: GroupTable {
                version: 9,
                disks: vec![disk],
                groups: vec![group],
            },
            addresses: BTreeMap::from([(node, "10.0.0.4:9100".to_owned())]),
            access: None,
        };
        let golden = |name, noted: &ArchivedGroupTable| {
            let stored = golden::check(env!("CARGO_MANIFEST_DIR"), name, &noted.encode());
            assert_eq!(ArchivedGroupTable::decode(&stored).unwrap(), *noted);
            stored
        };
        let with_access = ArchivedGroupTable {
            access: Some(Bytes::from_static(b"sealed")),
            ..noted.clone()
        };
        golden("noted-table-with-access", &with_access);
        let stored = golden("noted-table", &noted);
        for at in 0..stored.len() {
            let mut damaged = stored.clone();
            damaged[at] ^= 1;
            assert!(ArchivedGroupTable::decode(&damaged).is_err(), "{at}");
        }
    }
}
