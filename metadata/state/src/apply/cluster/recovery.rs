//! Records what operators keep for a restore: a recovery key, or copies of key files.
//!
//! A recovery key opens every ring key that is sealed for it, and through them the keys of deleted data. So a
//! destruction needs a key that has never opened an earlier ring key. Only a key that is confirmed after the last row
//! has left those ring keys can be such a key: until then, backups need them.
//!
//! A recovery key that is replaced knows the ring key in use, as a removed server does. So a new ring key becomes due.
//! During a destruction that waits for its end, since every bucket would have to get a new key once more.

use super::{approvals, ring_key};
use crate::apply::ApplyResult;
use crate::apply::level_checks::require_cluster_level;
use crate::command::RecoveryCommand;
use crate::feature_level;
use crate::queries::ring_seals::{is_ready_to_remove_keys, open_destruction};
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{RECOVERY, RING_KEY, RecoveryRow, TWO_OPERATORS};
use messages::approvals::ApprovalSubject;
use messages::recovery::RecoveryPublicKey;

/// Most recovery keys that were replaced. Receipts of destructions name them all.
pub const MAX_RETIRED: usize = 1000;

pub(in crate::apply) fn apply(txn: &mut Txn<'_>, command: &RecoveryCommand) -> ApplyResult {
    require_cluster_level(txn, feature_level::RECOVERY_KEYS)?;
    let row = RECOVERY.get(txn, &())?.unwrap_or_default();
    match command {
        RecoveryCommand::ConfirmKey { by, key } => confirm_key(txn, row, *by, key),
        RecoveryCommand::ConfirmKeyFiles { ring } => {
            let key_files = row.key_files.max(Some(*ring));
            RECOVERY.put(txn, &(), &RecoveryRow { key_files, ..row });
            Ok(Reply::Done)
        }
    }
}

/// Repeating this changes nothing.
fn confirm_key(
    txn: &mut Txn<'_>,
    mut row: RecoveryRow,
    by: u64,
    key: &RecoveryPublicKey,
) -> ApplyResult {
    if row.retired.contains(&key.id()) {
        return Err(Refusal::RecoveryKeyRetired.into());
    }
    if row.key.as_ref() != Some(key) {
        if row.retired.len() >= MAX_RETIRED {
            return Err(Refusal::TooLarge.into());
        }
        // Whoever has the key and a backup reads data of every label.
        let subject = ApprovalSubject::RecoveryKey { key: key.clone() };
        if TWO_OPERATORS.contains(txn, &())?
            && let Some(waits) = approvals::decide(txn, by, &subject, "")?
        {
            return Ok(waits);
        }
        let ring = RING_KEY.get(txn, &())?.unwrap_or_default();
        match open_destruction(txn)?.filter(|(_, destruction)| destruction.begun.is_some()) {
            Some((number, destruction)) if is_ready_to_remove_keys(txn, &destruction, &ring)? => {
                (row.renewed_for, row.oldest_ring) = (Some(number), ring.used);
            }
            None if row.key.is_some() => ring_key::count_removed_server(txn)?,
            _ => {}
        }
        row.replace_key(key);
    }
    row.key_files = None;
    RECOVERY.put(txn, &(), &row);
    Ok(Reply::Done)
}
