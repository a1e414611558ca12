//! Commands of the cluster half: dispatch, and the commands about servers, disks, groups and bucket keys.

mod accounts;
pub(crate) mod approvals;
pub(crate) mod audit_trails;
pub(crate) mod certificates;
pub(in crate::apply) mod destruction;
pub(crate) mod directories;
pub(crate) mod disk_replacement;
pub(crate) mod events;
pub(crate) mod group_removal;
pub(crate) mod healing;
pub(crate) mod join_tokens;
pub(crate) mod label_names;
mod named_keys;
pub(crate) mod policies;
pub(crate) mod policy_rows;
pub(super) mod recovery;
pub(in crate::apply) mod revoked_operators;
mod ring_key;
pub(crate) mod roles;
mod server_names;
mod server_removal;
mod settings;
mod shares;
pub(crate) mod slot_moves;

use super::ApplyResult;
use crate::apply::level_checks;
use crate::command::ClusterCommand;
use crate::feature_level;
use crate::id_counters::{take_ids, was_issued};
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    CLUSTER_COUNTERS, ClusterIdKind, DISKS, DRAINS, GROUP_TABLE_VERSION, GROUPS, INCARNATION, KEKS,
    KekRow, LAYOUTS, LayoutRow, NODES, NodeRow, REPLACEMENTS, TableKey,
};
use bytes::Bytes;
use messages::accounts::{AccessKeyInfo, AccessKeyState};
use messages::admin::{ServerRole, is_rack_name};
use messages::metadata::WallTime;
use std::collections::BTreeSet;
use types::id::{BucketId, DiskId, NodeId};
use types::placement::{Disk, Epoch, Group, GroupState};
use types::profile::Profile;

/// Most groups that one command creates.
pub const MAX_GROUPS: usize = 500;

pub(super) fn apply(txn: &mut Txn<'_>, wall: WallTime, command: &ClusterCommand) -> ApplyResult {
    match command {
        ClusterCommand::AdmitNode => {
            let node = NodeId::new(allocate_ids(txn, ClusterIdKind::Node, 1)?);
            let row = NodeRow {
                admitted: wall,
                role: None,
                address: None,
                removed: None,
                held: false,
                label: None,
                rack: None,
                reader: false,
            };
            NODES.put(txn, &node, &row);
            Ok(Reply::Node(node))
        }
        ClusterCommand::ReserveDiskId => Ok(Reply::Disk(DiskId::new(allocate_ids(
            txn,
            ClusterIdKind::Disk,
            1,
        )?))),
        ClusterCommand::AdmitDisk { disk } => admit_disk(txn, disk),
        ClusterCommand::ReserveGroupIds { count } => {
            let first = allocate_ids(txn, ClusterIdKind::Group, u64::from(*count))?;
            Ok(Reply::Ids {
                first,
                count: *count,
            })
        }
        ClusterCommand::CreateGroups { groups, completes } => {
            create_groups(txn, wall, groups, *completes)
        }
        ClusterCommand::InstallKek {
            bucket,
            version,
            wrapped,
        } => install_kek(txn, *bucket, *version, wrapped),
        ClusterCommand::DestroyKeks { bucket } => destroy_keks(txn, *bucket),
        ClusterCommand::DestroyKek { bucket, version } => {
            KEKS.delete(txn, &(*bucket, *version));
            Ok(Reply::Done)
        }
        ClusterCommand::RewrapKek {
            bucket,
            version,
            wrapped,
        } => destruction::rewrap_kek(txn, (*bucket, *version), wrapped),
        ClusterCommand::AddUser { name, id, tenant } => {
            accounts::add_user(txn, wall, name, id, *tenant)
        }
        ClusterCommand::RemoveUser {
            name,
            id,
            unchecked_from,
        } => accounts::remove_user(txn, name, id, *unchecked_from),
        ClusterCommand::AddKey {
            id,
            user,
            user_id,
            label,
            secret,
        } => {
            let key = AccessKeyInfo {
                id: id.clone(),
                user: user.clone(),
                label: label.clone(),
                state: AccessKeyState::Active,
                created: wall,
            };
            accounts::add_key(txn, key, user_id, secret)
        }
        ClusterCommand::AddOwnKey { id, of, secret } => {
            accounts::add_own_key(txn, wall, id, of, secret)
        }
        ClusterCommand::SetKeyState { id, state } => accounts::set_key_state(txn, id, *state),
        ClusterCommand::RemoveKey { id } => accounts::remove_key(txn, wall, id),
        ClusterCommand::LearnKey { id, gateway } => accounts::learn_key(txn, id, *gateway),
        ClusterCommand::BeginReplacement { lost, new } => disk_replacement::begin(txn, *lost, new),
        ClusterCommand::SwapMembers { lost, swaps } => disk_replacement::swap(txn, *lost, swaps),
        ClusterCommand::EndReplacement { lost } => disk_replacement::end(txn, *lost),
        ClusterCommand::DrainDisk { disk, drain } => slot_moves::drain(txn, *disk, *drain),
        ClusterCommand::RemoveDisk { disk } => slot_moves::remove(txn, *disk),
        ClusterCommand::Balance { on } => slot_moves::balance(txn, *on),
        ClusterCommand::StopBalancing => slot_moves::stop_balancing(txn),
        ClusterCommand::BeginMoves { moves } => {
            slot_moves::apply_moves(txn, moves, slot_moves::begin)
        }
        ClusterCommand::EndMoves { moves } => slot_moves::apply_moves(txn, moves, slot_moves::end),
        ClusterCommand::AddToken {
            role,
            lifetime_ms,
            label,
        } => join_tokens::add_token(txn, *role, *lifetime_ms, label.as_ref()),
        ClusterCommand::RemoveToken { token } => join_tokens::remove_token(txn, *token),
        ClusterCommand::UseToken {
            token,
            key,
            address,
        } => join_tokens::use_token(txn, wall, *token, key, address.as_ref()),
        ClusterCommand::RemoveNode { node, revoked } => {
            server_removal::remove_node(txn, wall, *node, *revoked)
        }
        ClusterCommand::LetIn { nodes } => server_removal::let_in(txn, nodes),
        ClusterCommand::SetAddress { node, address } => set_address(txn, *node, address),
        ClusterCommand::KeepJobLabel {
            key,
            label,
            lasts_ms,
        } => directories::keep_job_label(txn, key, label, *lasts_ms),
        ClusterCommand::SetRack { node, rack } => set_rack(txn, *node, rack.as_ref()),
        ClusterCommand::MakeReader { node } => make_reader(txn, *node),
        ClusterCommand::AdoptDisk { disk, node } => server_removal::adopt_disk(txn, *disk, *node),
        ClusterCommand::Certificate(command) => certificates::apply(txn, wall, command),
        ClusterCommand::Ring(command) => ring_key::apply(txn, *command),
        ClusterCommand::Approval(command) => approvals::apply(txn, command),
        ClusterCommand::NamedKey(command) => named_keys::apply(txn, wall, command),
        ClusterCommand::Policy(command) => policies::apply(txn, wall, command),
        ClusterCommand::NameLabels { by, entries, words } => {
            label_names::load(txn, *by, entries, words)
        }
        ClusterCommand::AnchorTrail { node, head } => audit_trails::anchor(txn, wall, *node, *head),
        ClusterCommand::Destruction(command) => destruction::apply(txn, wall, command),
        ClusterCommand::ResealAccount { was, now } => destruction::reseal(txn, was, now),
        ClusterCommand::TrimTrail { node, begins } => audit_trails::trim(txn, *node, *begins),
        ClusterCommand::KeepTrailKey { node, key } => audit_trails::keep_key(txn, *node, key),
        ClusterCommand::Recovery(command) => recovery::apply(txn, command),
        ClusterCommand::AddTokenKey { version, secret } => {
            ring_key::add_token_key(txn, *version, secret)
        }
        ClusterCommand::SetSetting {
            by,
            name,
            value,
            in_files,
        } => settings::set(txn, *by, name, *value, *in_files),
        ClusterCommand::SetShare { holder, change } => shares::set(txn, holder, *change),
        ClusterCommand::Healing(command) => healing::apply(txn, command),
        ClusterCommand::NameServer { node, name } => server_names::set(txn, *node, name.as_ref()),
        ClusterCommand::RecordEvents { events, states } => {
            events::record(txn, wall, events, states)
        }
        ClusterCommand::NoteDiskContents { contents } => events::note_contents(txn, contents),
        ClusterCommand::Directory(command) => directories::apply(txn, wall, command),
    }
}

fn set_rack(txn: &mut Txn<'_>, node: NodeId, rack: Option<&String>) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::RACKS)?;
    if rack.is_some_and(|rack| !is_rack_name(rack)) {
        return Err(Refusal::BadRack.into());
    }
    let row = NODES.get(txn, &node)?.filter(|row| row.removed.is_none());
    let row = row.ok_or(Refusal::NoSuchServer)?;
    let rack = rack.cloned();
    NODES.put(txn, &node, &NodeRow { rack, ..row });
    Ok(Reply::Done)
}

fn set_address(txn: &mut Txn<'_>, node: NodeId, address: &str) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::MOVED_SERVERS)?;
    let mut servers: Vec<_> = NODES.entries(txn, &[]).collect::<Result<_, _>>()?;
    servers.retain(|(_, row)| row.removed.is_none());
    if servers.iter().all(|(id, _)| *id != node) {
        return Err(Refusal::NoSuchServer.into());
    }
    for (id, row) in servers {
        if id == node || row.address.as_deref() == Some(address) {
            let address = (id == node).then(|| address.to_owned());
            NODES.put(txn, &id, &NodeRow { address, ..row });
        }
    }
    Ok(Reply::Done)
}

fn make_reader(txn: &mut Txn<'_>, node: NodeId) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::READERS)?;
    let row = NODES.get(txn, &node)?.filter(|row| row.removed.is_none());
    let row = row.filter(|row| row.role == Some(ServerRole::Metadata));
    let mut row = row.ok_or(Refusal::NoSuchServer)?;
    row.reader = true;
    NODES.put(txn, &node, &row);
    Ok(Reply::Done)
}

fn admit_disk(txn: &mut Txn<'_>, disk: &Disk) -> ApplyResult {
    if DISKS.get(txn, &disk.id)?.is_some_and(|row| row == *disk) {
        return Ok(Reply::Done);
    }
    if DISKS.contains(txn, &disk.id)? || !is_admissible(txn, disk)? {
        return Err(Refusal::IdNotReserved.into());
    }
    DISKS.put(txn, &disk.id, disk);
    raise_table_version(txn)?;
    Ok(Reply::Done)
}

/// Whether the disk's id was issued, the disk was never lost or removed, and its server is known.
pub(super) fn is_admissible(txn: &Txn<'_>, disk: &Disk) -> Result<bool, StoreError> {
    let next = CLUSTER_COUNTERS.get(txn, &ClusterIdKind::Disk)?;
    Ok(was_issued(incarnation(txn)?, next, disk.id.get())
        && !REPLACEMENTS.contains(txn, &disk.id)?
        && !DRAINS.contains(txn, &disk.id)?
        && NODES.contains(txn, &disk.node)?
        && !server_removal::is_removed_or_barred(txn, disk.node)?)
}

fn create_groups(
    txn: &mut Txn<'_>,
    wall: WallTime,
    groups: &[Group],
    completes: Option<Profile>,
) -> ApplyResult {
    if groups.len() > MAX_GROUPS {
        return Err(Refusal::TooLarge.into());
    }
    let next = CLUSTER_COUNTERS.get(txn, &ClusterIdKind::Group)?;
    let incarnation = incarnation(txn)?;
    let mut ids = BTreeSet::new();
    for group in groups {
        let fresh = was_issued(incarnation, next, group.id.get())
            && !GROUPS.contains(txn, &group.id)?
            && ids.insert(group.id);
        if !fresh {
            return Err(Refusal::IdNotReserved.into());
        }
        if !well_formed(txn, group)? {
            return Err(Refusal::BadGroup.into());
        }
    }
    for group in groups {
        GROUPS.put(txn, &group.id, group);
    }
    if let Some(profile) = completes {
        let completed = wall;
        LAYOUTS.put(txn, &profile, &LayoutRow { completed });
    }
    raise_table_version(txn)?;
    Ok(Reply::Done)
}

/// Whether a new group may be written: open, at epoch 1, and with one slot for each shard. Each slot is on a disk of
/// its own that is admitted, not lost, and of the profile's class.
fn well_formed(txn: &Txn<'_>, group: &Group) -> Result<bool, StoreError> {
    let first = Epoch(1);
    let disks: BTreeSet<DiskId> = group.members.iter().map(|member| member.disk).collect();
    let shape = group.epoch == first
        && group.admission == GroupState::Open
        && group.moving.is_none()
        && group.members.len() == group.profile.total_shards()
        && disks.len() == group.members.len()
        && group.members.iter().all(|member| member.joined == first);
    if !shape {
        return Ok(false);
    }
    for disk in disks {
        if !may_hold_slots(txn, disk, group.profile)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether the disk is admitted, not lost, of the profile's class, and in a server of the cluster.
pub(super) fn may_hold_slots(
    txn: &Txn<'_>,
    disk: DiskId,
    profile: Profile,
) -> Result<bool, StoreError> {
    let Some(row) = DISKS.get(txn, &disk)? else {
        return Ok(false);
    };
    Ok(row.class == profile.class()
        && !REPLACEMENTS.contains(txn, &disk)?
        && !server_removal::is_removed_or_barred(txn, row.node)?)
}

fn install_kek(txn: &mut Txn<'_>, bucket: BucketId, version: u32, wrapped: &Bytes) -> ApplyResult {
    let key = (bucket, version);
    if KEKS.contains(txn, &key)? {
        return Err(Refusal::KekExists.into());
    }
    let wrapped = wrapped.clone();
    KEKS.put(txn, &key, &KekRow { wrapped });
    Ok(Reply::Done)
}

fn destroy_keks(txn: &mut Txn<'_>, bucket: BucketId) -> ApplyResult {
    let prefix = bucket.bytes();
    let versions: Vec<_> = KEKS.entries(txn, &prefix).collect::<Result<_, _>>()?;
    for (key, _) in versions {
        KEKS.delete(txn, &key);
    }
    Ok(Reply::Done)
}

pub(super) fn allocate_ids(
    txn: &mut Txn<'_>,
    kind: ClusterIdKind,
    count: u64,
) -> Result<u64, super::ApplyError> {
    let next = CLUSTER_COUNTERS.get(txn, &kind)?;
    let (first, after) = take_ids(incarnation(txn)?, next, count)?;
    CLUSTER_COUNTERS.put(txn, &kind, &after);
    Ok(first)
}

/// How many restores from a backup the cluster has seen.
fn incarnation(rows: &impl Rows) -> Result<u8, StoreError> {
    Ok(INCARNATION.get(rows, &())?.unwrap_or(0))
}

pub(super) fn raise_table_version(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    let version = GROUP_TABLE_VERSION.get(txn, &())?.unwrap_or(0);
    GROUP_TABLE_VERSION.put(txn, &(), &(version + 1));
    Ok(())
}
