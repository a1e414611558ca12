//! Raises the feature level, and refuses what needs a higher one.

use super::cluster::revoked_operators;
use super::{ApplyError, ApplyResult, set_namespace_level};
use crate::command::RaiseLevel;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::{feature_level, pairs};

/// Raises the level in both halves. A half that is already there stays as it is.
pub(super) fn raise(txn: &mut Txn<'_>, raise: RaiseLevel) -> ApplyResult {
    let RaiseLevel { level } = raise;
    if level > feature_level::KNOWN {
        let known = feature_level::KNOWN;
        return Err(StoreError::Later { level, known }.into());
    }
    if level > feature_level::of_cluster(txn)? {
        pairs::set_cluster_level(txn, level)?;
        revoked_operators::forget_requests(txn)?;
    }
    if level > feature_level::of_namespace(txn)? {
        set_namespace_level(txn, level)?;
    }
    Ok(Reply::Done)
}

/// Refuses unless the namespace half has at least this level.
pub(super) fn require_namespace_level(rows: &impl Rows, level: u32) -> Result<(), ApplyError> {
    match feature_level::of_namespace(rows)? < level {
        true => Err(Refusal::LevelTooLow.into()),
        false => Ok(()),
    }
}

/// Refuses unless the cluster half has at least this level.
pub(super) fn require_cluster_level(rows: &impl Rows, level: u32) -> Result<(), ApplyError> {
    match feature_level::of_cluster(rows)? < level {
        true => Err(Refusal::LevelTooLow.into()),
        false => Ok(()),
    }
}

/// An audit reads the rows and changes nothing.
pub(super) fn audit(txn: &Txn<'_>) -> ApplyResult {
    require_cluster_level(txn, feature_level::AUDITS)?;
    Ok(Reply::Done)
}
