//! Removes empty groups. One command changes both halves, so that no commit can name a group that the table lacks.

use super::{MAX_GROUPS, raise_table_version};
use crate::apply::{ApplyResult, level_checks};
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{DELETION_QUEUES, GROUP_EPOCHS, GROUP_RUNS, GROUPS, SHARD_DELETIONS, TableKey};
use types::GroupId;

pub(in crate::apply) fn apply(txn: &mut Txn<'_>, groups: &[GroupId]) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::TEMPORARY_FALLBACK)?;
    if groups.len() > MAX_GROUPS {
        return Err(Refusal::TooLarge.into());
    }
    for group in groups {
        if is_removable_group(txn, *group)? {
            GROUPS.delete(txn, group);
            GROUP_EPOCHS.delete(txn, group);
        }
    }
    raise_table_version(txn)?;
    Ok(Reply::Done)
}

/// Whether a group has no run, living or dead, and no work under way.
///
/// # Errors
/// When the store is broken.
pub fn is_removable_group(rows: &impl Rows, id: GroupId) -> Result<bool, StoreError> {
    Ok(GROUPS
        .get(rows, &id)?
        .is_some_and(|group| group.moving.is_none())
        && GROUP_EPOCHS.contains(rows, &id)?
        && GROUP_RUNS
            .scan(rows, &id.bytes())
            .next()
            .transpose()?
            .is_none()
        && SHARD_DELETIONS
            .scan(rows, &id.bytes())
            .next()
            .transpose()?
            .is_none()
        && !DELETION_QUEUES.contains(rows, &id)?)
}
