//! What a restore changes in the rows of a backup.
//!
//! ```text
//! incarnation    rises by one in both halves, so that no id from after the backup is issued again
//! ids            start at a number that depends on the second of the restore, so that two restores to the same incarnation
//!                do not issue the same ids; those of servers, disks and groups only if there are no notes
//! slots          are where they have moved since, if storage servers know it (`archived_group_table.rs`)
//! epochs         of groups, the table's version and the revision: higher than anybody has seen
//! sessions       are removed, with leases and tokens; gateways open new ones
//! approvals      are removed, since they may have been used; the rule that two operators approve stays
//! sites          are removed, with what may leave for them or be carried over; the ledger and the mirrors stay
//! access         goes to those who had it last, if storage servers know it (`access_list.rs`); otherwise to nobody
//! buckets        keep the labels, settings and locks that they got since, or are closed (`bucket_closings.rs`)
//! settings       have their later values, unless the backup's are stricter
//! certificates   of storage servers and gateways are registered again when they are used; some were renewed since
//! servers        all earlier metadata servers are out, and one new one is in
//! recovery key   is the one that has opened the backup, if that is newer than the one in the rows
//! healing        counts from now how long disks are away; maintenance and a pause end
//! deletions      are held; the hold of scheduled backups begins again with the next one
//! ```
//!
//! Numbers that only rise carry the incarnation in their highest byte from then on, as ids do.
//!
//! Only the backup and the notes of storage servers tell how many restores there were. If somebody restores a backup,
//! and then an older one without the notes, both get the same incarnation. Their times tell them apart.
//!
//! Counters start at the seconds since 1970 times 65 536, which works until 2106. Two restores overlap only if more than
//! 65 536 ids of a kind were issued each second in between. Asking the disks for the highest ids would need all disks, and
//! would miss ids that no disk holds.

use crate::apply::{forget_outages, forget_server_certificates, reopen_group};
use crate::feature_level;
use crate::restore::access_list::AccessList;
use crate::restore::archived_group_table;
use crate::restore::archived_group_table::ArchivedGroupTable;
use crate::restore::bucket_sealer::BucketSealer;
use crate::restore::restored_access::{RestoredAccess, restore_access};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    APPROVALS, BACKUP_HOLD, CARRY_OVERS, CERTIFICATE_TRUST, CLUSTER_COUNTERS, ClusterIdKind,
    DELETION_HOLD, DeletionHoldRow, EXPORT_APPROVALS, GATEWAY_SESSIONS, GROUP_EPOCHS,
    GROUP_TABLE_VERSION, GROUPS, INCARNATION, INTACT_KEYS, LEASES, NAMESPACE_COUNTERS,
    NAMESPACE_INCARNATION, NODES, NamespaceIdKind, NodeRow, READMISSION, RECOVERY, REPLIES,
    RESEAL_WALKS, REVISION, SESSION_EXPIRY, SESSIONS, SITES, TOKENS, TrustRow,
};
use messages::admin::ServerRole;
use messages::metadata::WallTime;
use messages::recovery::RecoveryPublicKey;
use types::id::{self, NodeId};
use types::placement::Epoch;

/// The highest incarnation. The first is 0.
const MAX_INCARNATION: u8 = u8::MAX;

/// Numbers of each kind that are issued in a second at most, on average: as many as a lease has chunks. With the
/// seconds since 1970 they fill a counter's 48 bits in 2106.
const IDS_PER_SECOND: u64 = 1 << 16;

/// Two restores to the same incarnation make the same server only if a multiple of so many seconds lies between them.
const SERVER_ID_SPREAD: u64 = 887;

/// Why rows cannot be restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RestoreRowsError {
    /// The store is broken, or of a later build.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Incarnations or ids have run out.
    #[error("incarnations or ids have run out")]
    Exhausted,
}

/// A metadata server that was restored from a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredServer {
    pub node: NodeId,
    /// Who has access, and what stays closed.
    pub access: RestoredAccess,
}

/// What is known besides the backup.
pub struct RecoveryNotes<'a> {
    /// Group tables that storage servers have kept.
    pub noted: &'a [ArchivedGroupTable],
    /// The access lists in them.
    pub access: &'a [AccessList],
    /// Whether the backup decides who has access if no list does.
    pub access_as_backed_up: bool,
    /// The recovery key that has opened the backup. It may be newer than the one in the rows.
    pub recovery_key: Option<&'a RecoveryPublicKey>,
    /// Seals what the lists change in buckets.
    pub sealer: &'a dyn BucketSealer,
}

/// Changes the rows to those of a cluster that goes on from them, with one metadata server at this address.
///
/// # Errors
/// When the store is broken, or incarnations or ids have run out.
pub fn restore_rows(
    txn: &mut Txn<'_>,
    wall: WallTime,
    address: String,
    entry: u64,
    since: &RecoveryNotes<'_>,
) -> Result<RestoredServer, RestoreRowsError> {
    let noted = since.noted;
    archived_group_table::apply_later_tables(txn, wall, noted)?;
    // This needs the rows to still have the backup's time and feature level.
    let as_backed_up = since.access_as_backed_up;
    let access = restore_access(txn, wall, since.access, as_backed_up, since.sealer)?;
    let before = INCARNATION.get(txn, &())?;
    let before = before.max(NAMESPACE_INCARNATION.get(txn, &())?);
    let seen = noted.iter().map(|noted| noted.table.incarnation());
    let incarnation = match seen.fold(before.unwrap_or(0), u8::max) {
        MAX_INCARNATION => return Err(RestoreRowsError::Exhausted),
        before => before + 1,
    };
    INCARNATION.put(txn, &(), &incarnation);
    NAMESPACE_INCARNATION.put(txn, &(), &incarnation);
    // An earlier build would issue ids of incarnation 0.
    crate::pairs::set_cluster_level(txn, feature_level::KNOWN)?;
    crate::apply::set_namespace_level(txn, feature_level::KNOWN)?;
    let before = id::compose(incarnation, 0, 0).ok_or(RestoreRowsError::Exhausted)?;
    READMISSION.put(txn, &(), &NodeId::new(before));
    let from = wall.0 / 1000 * IDS_PER_SECOND;
    raise_ids(txn, from, !noted.is_empty())?;
    raise_numbers(txn, incarnation, from)?;

    SESSIONS.clear(txn)?;
    SESSION_EXPIRY.clear(txn)?;
    GATEWAY_SESSIONS.clear(txn)?;
    REPLIES.clear(txn)?;
    LEASES.clear(txn)?;
    TOKENS.clear(txn)?;
    APPROVALS.clear(txn)?;
    // Operators may have removed a site or withdrawn an approval since.
    SITES.clear(txn)?;
    EXPORT_APPROVALS.clear(txn)?;
    CARRY_OVERS.clear(txn)?;
    // A restore writes sealed rows, perhaps behind a walk.
    RESEAL_WALKS.clear(txn)?;
    // Later logs and backups have what the restore loses.
    INTACT_KEYS.clear(txn)?;
    // What the rows hold for an earlier backup may have left the disks since.
    if let Some(mut hold) = BACKUP_HOLD.get(txn, &())? {
        hold.forget_backups();
        BACKUP_HOLD.put(txn, &(), &hold);
    }
    forget_server_certificates(txn)?;
    forget_outages(txn)?;
    if let Some(key) = since.recovery_key {
        let mut row = RECOVERY.get(txn, &())?.unwrap_or_default();
        if row.key.as_ref() != Some(key) && !row.retired.contains(&key.id()) {
            row.replace_key(key);
            RECOVERY.put(txn, &(), &row);
        }
    }
    DELETION_HOLD.put(txn, &(), &DeletionHoldRow { since: wall, entry });
    let node = replace_servers(txn, wall, address, incarnation)?;
    Ok(RestoredServer { node, access })
}

/// People type the ids of servers, disks and groups. These stay short if the notes show that the incarnation is new.
fn raise_ids(txn: &mut Txn<'_>, from: u64, has_notes: bool) -> Result<(), StoreError> {
    for kind in ClusterIdKind::ALL {
        use ClusterIdKind::{Disk, Group, Node};
        if has_notes && matches!(kind, Node | Disk | Group) {
            continue;
        }
        let next = CLUSTER_COUNTERS.get(txn, &kind)?.unwrap_or(1);
        CLUSTER_COUNTERS.put(txn, &kind, &next.max(from));
    }
    for kind in NamespaceIdKind::ALL {
        let next = NAMESPACE_COUNTERS.get(txn, &kind)?.unwrap_or(1);
        NAMESPACE_COUNTERS.put(txn, &kind, &next.max(from));
    }
    Ok(())
}

fn raise_numbers(txn: &mut Txn<'_>, incarnation: u8, from: u64) -> Result<(), StoreError> {
    let raised = |number: u64| {
        let number = number & (u64::MAX >> 8);
        u64::from(incarnation) << 56 | number.max(from)
    };
    let revision = REVISION.get(txn, &())?.unwrap_or(0);
    REVISION.put(txn, &(), &raised(revision));
    let version = GROUP_TABLE_VERSION.get(txn, &())?.unwrap_or(0);
    GROUP_TABLE_VERSION.put(txn, &(), &raised(version));
    let trust = CERTIFICATE_TRUST.get(txn, &())?.unwrap_or_default();
    let version = raised(trust.version);
    CERTIFICATE_TRUST.put(txn, &(), &TrustRow { version, ..trust });
    let groups: Vec<_> = GROUPS.scan(txn, &[]).collect::<Result<_, _>>()?;
    for (_, mut group) in groups {
        group.epoch = Epoch(raised(group.epoch.0));
        // A move that was under way begins again, whatever the disks have of it.
        reopen_group(&mut group);
        GROUPS.put(txn, &group.id, &group);
        if let Some(mut row) = GROUP_EPOCHS.get(txn, &group.id)? {
            row.epoch = Epoch(raised(row.epoch.0));
            GROUP_EPOCHS.put(txn, &group.id, &row);
        }
    }
    Ok(())
}

/// Removes all earlier metadata servers. They have lost their state, or must not bring back a newer one.
fn replace_servers(
    txn: &mut Txn<'_>,
    wall: WallTime,
    address: String,
    incarnation: u8,
) -> Result<NodeId, RestoreRowsError> {
    let servers: Vec<_> = NODES.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (node, row) in servers {
        if row.role == Some(ServerRole::Metadata) && row.removed.is_none() {
            let removed = Some(wall);
            let row = NodeRow { removed, ..row };
            NODES.put(txn, &node, &row);
        }
    }
    let next = CLUSTER_COUNTERS
        .get(txn, &ClusterIdKind::Node)?
        .unwrap_or(1);
    // A restore that has reached no storage server leaves no note. Its server may still exist.
    let next = next + wall.0 / 1000 % SERVER_ID_SPREAD;
    let own = id::compose(incarnation, 0, next).ok_or(RestoreRowsError::Exhausted)?;
    CLUSTER_COUNTERS.put(txn, &ClusterIdKind::Node, &(next + 1));
    let own = NodeId::new(own);
    let row = NodeRow {
        admitted: wall,
        role: Some(ServerRole::Metadata),
        address: Some(address),
        removed: None,
        held: false,
        label: None,
        rack: None,
        reader: false,
    };
    NODES.put(txn, &own, &row);
    Ok(own)
}
