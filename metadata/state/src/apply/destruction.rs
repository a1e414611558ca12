//! Deletes what operators have named for a destruction, once its waiting time is over.
//!
//! This changes rows of both halves, since nothing may be deleted that two operators have not named.

use super::{ApplyError, ApplyResult, cluster, level_checks, namespace};
use crate::command::DeleteTarget;
use crate::feature_level;
use crate::queries::erasure::queue::due_erasure;
use crate::queries::erasure::targets::next_target;
use crate::reply::Reply;
use crate::store::txn::Txn;
use crate::tables::{DELETED_OBJECTS, REVISION};
use messages::destruction::DestructionTarget;

/// Most further steps of a list in one command. Most steps change three rows.
const LIST_STEPS: usize = 7;

/// Deletes as much as one command may. Repeating it goes on. When everything is gone, it takes the names
/// of deleted buckets out of stored answers.
pub(super) fn apply(txn: &mut Txn<'_>, command: DeleteTarget) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::DELETION_TARGETS)?;
    level_checks::require_namespace_level(txn, feature_level::DELETION_TARGETS)?;
    let row = cluster::destruction::due(txn, command.number)?;
    if row.is_deleted() {
        namespace::destruction::forget_answers(txn)?;
        namespace::recoding::rewind_walks(txn)?;
        return Ok(Reply::Done);
    }
    step(txn, command.number)?;
    move_list_on(txn)
}

/// Takes the steps of a list that need nobody. Each command of an erasure ends with this, which saves one for each record.
pub(super) fn move_list_on(txn: &mut Txn<'_>) -> ApplyResult {
    if let Some(due) = due_erasure(txn)?.filter(|it| it.is_listed) {
        for _ in 0..LIST_STEPS {
            match step(txn, due.at.0) {
                Err(ApplyError::Refused(_)) => break,
                taken => taken?,
            }
        }
    }
    Ok(Reply::Done)
}

fn step(txn: &mut Txn<'_>, number: u64) -> Result<(), ApplyError> {
    let row = cluster::destruction::due(txn, number)?;
    if let Some(target) = next_target(txn, &row)?
        && namespace::destruction::delete(txn, &target)?
    {
        if matches!(target, DestructionTarget::Object { .. })
            && feature_level::of_namespace(txn)? >= feature_level::DELETION_REVISIONS
        {
            let revision = REVISION.get(txn, &())?.unwrap_or(0);
            DELETED_OBJECTS.put(txn, &(number, row.gone), &revision);
        }
        cluster::destruction::target_is_gone(txn, number)?;
    }
    Ok(())
}
