//! Deletes what operators have named for a destruction, once its waiting time is over.
//!
//! This changes rows of both halves, since nothing may be deleted that two operators have not named.

use super::{ApplyResult, cluster, level_checks, namespace};
use crate::command::DeleteTarget;
use crate::feature_level;
use crate::reply::Reply;
use crate::store::txn::Txn;

/// Deletes as much as one command may. Repeating it goes on. When everything is gone, it takes the names
/// of deleted buckets out of stored answers.
pub(super) fn apply(txn: &mut Txn<'_>, command: DeleteTarget) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::DELETION_TARGETS)?;
    level_checks::require_namespace_level(txn, feature_level::DELETION_TARGETS)?;
    let due = cluster::destruction::due_target(txn, command.number)?;
    let Some(target) = due else {
        namespace::target_deletion::forget_answers(txn)?;
        namespace::recoding::rewind_walks(txn)?;
        return Ok(Reply::Done);
    };
    if namespace::target_deletion::delete(txn, &target)? {
        cluster::destruction::target_is_gone(txn, command.number)?;
    }
    Ok(Reply::Done)
}
