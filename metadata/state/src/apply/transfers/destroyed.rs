//! Keeps out the mirrors and data set versions that two operators have destroyed, until two operators admit them again.
//!
//! The other site still has the data, and its agent would send it with the next round. The rows have only ids, because
//! names must not outlive a destruction.

use crate::apply::cluster::approvals;
use crate::apply::{ApplyError, ApplyResult, level_checks};
use crate::command::IncomingTransfer;
use crate::feature_level;
use crate::reply::{Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{DESTROYED_SOURCES, DatasetRow, MIRRORS, RECEIVED};
use messages::approvals::ApprovalSubject;
use messages::metadata::DatasetIdentity;
use types::id::BucketId;

/// Refuses every bucket of which this one is a mirror, or was.
pub(in crate::apply) fn note_bucket(txn: &mut Txn<'_>, id: BucketId) -> Result<(), StoreError> {
    // The first transfer may not have arrived completely.
    let source = MIRRORS.get(txn, &id)?.and_then(|mirror| mirror.source);
    let mut senders = Vec::from_iter(source.map(|(from, theirs)| (from.to_string(), theirs)));
    for row in RECEIVED.entries(txn, &[]) {
        let (sender, received) = row?;
        if received.mirror == id {
            senders.push(sender);
        }
    }
    for (from, theirs) in senders {
        note(txn, &bucket_source(&from, theirs), id)?;
    }
    Ok(())
}

/// Refuses a version from every site, since it has the same identity everywhere.
pub(in crate::apply) fn note_version(
    txn: &mut Txn<'_>,
    id: BucketId,
    version: &DatasetRow,
) -> Result<(), StoreError> {
    match version.identity {
        Some(identity) => note(txn, &version_source(identity), id),
        None => Ok(()),
    }
}

/// Refuses the transfer for every bucket here, since the agent may name another one.
pub(super) fn check(rows: &impl Rows, transfer: &IncomingTransfer) -> Result<(), ApplyError> {
    let bucket = bucket_source(&transfer.from.to_string(), transfer.record.bucket);
    if let Some(id) = DESTROYED_SOURCES.get(rows, &bucket)? {
        return Err(TransferRefusal::MirrorDestroyed(id.get()).into());
    }
    match DESTROYED_SOURCES.get(rows, &version_source(transfer.record.identity))? {
        Some(id) => Err(TransferRefusal::VersionDestroyed(id.get()).into()),
        None => Ok(()),
    }
}

pub(super) fn admit(txn: &mut Txn<'_>, by: u64, destroyed: BucketId) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::DESTROYED_SOURCES)?;
    let all = DESTROYED_SOURCES.entries(txn, &[]);
    let mut rows: Vec<_> = all.collect::<Result<_, _>>()?;
    rows.retain(|(_, id)| *id == destroyed);
    if rows.is_empty() {
        return Err(TransferRefusal::NotDestroyed(destroyed.get()).into());
    }
    if let Some(waits) = approvals::decide(txn, by, &ApprovalSubject::Admit { destroyed }, "")? {
        return Ok(waits);
    }
    for (source, _) in rows {
        DESTROYED_SOURCES.delete(txn, &source);
    }
    Ok(Reply::Done)
}

fn note(txn: &mut Txn<'_>, source: &String, id: BucketId) -> Result<(), StoreError> {
    if feature_level::of_namespace(txn)? >= feature_level::DESTROYED_SOURCES {
        DESTROYED_SOURCES.put(txn, source, &id);
    }
    Ok(())
}

fn bucket_source(cluster: &str, bucket: BucketId) -> String {
    format!("bucket/{cluster}/{}", bucket.get())
}

fn version_source(identity: DatasetIdentity) -> String {
    format!("version/{identity}")
}
