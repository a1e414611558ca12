//! Which buckets have lost nothing under their key. A destruction leaves the rows of those alone.
//!
//! A value is *lost* if it was in the log under a bucket's key, and no row has it any more. That is anything deleted or
//! replaced, and whatever a refused command has brought. A key counts as intact only while a row says so, so keys from
//! below feature level 8 and from before a restore never do.
//!
//! Invariant: every command that drops a sealed value calls [`note_loss`].

use crate::command::NamespaceCommand;
use crate::feature_level;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::INTACT_KEYS;
use types::id::BucketId;

/// The bucket begins to use this version, under which nothing is sealed yet.
pub(in crate::apply::namespace) fn note_new_key(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    version: u32,
) -> Result<(), StoreError> {
    if feature_level::of_namespace(txn)? >= feature_level::INTACT_KEYS {
        INTACT_KEYS.put(txn, &bucket, &version);
    }
    Ok(())
}

/// Changes at most one row.
pub(in crate::apply::namespace) fn note_loss(
    txn: &mut Txn<'_>,
    bucket: BucketId,
) -> Result<(), StoreError> {
    if INTACT_KEYS.contains(txn, &bucket)? {
        INTACT_KEYS.delete(txn, &bucket);
    }
    Ok(())
}

/// The sealed values of a refused command are in the log, and in no row.
pub(in crate::apply::namespace) fn note_refusal(
    txn: &mut Txn<'_>,
    command: &NamespaceCommand,
) -> Result<(), StoreError> {
    let bucket = match command {
        NamespaceCommand::Commit(it) => it.bucket,
        NamespaceCommand::CreateUpload(it) => it.bucket,
        NamespaceCommand::CommitPart(it) => it.bucket,
        NamespaceCommand::CompleteUpload(it) => it.bucket,
        NamespaceCommand::CopyObject(it) => it.bucket,
        NamespaceCommand::CopyPart(it) => it.bucket,
        NamespaceCommand::SetTags(it) => it.bucket,
        NamespaceCommand::SetAttributes(it) => it.bucket,
        NamespaceCommand::SetBucketTags(it) => it.bucket,
        NamespaceCommand::SetBucketSetting(it) => it.bucket,
        NamespaceCommand::NameDescribedDataset(it) if it.sealed.is_some() => it.name.bucket,
        NamespaceCommand::Received { command, .. }
        | NamespaceCommand::CarriedOver { command, .. } => return note_refusal(txn, command),
        NamespaceCommand::ChangeMirror { bucket, .. } => *bucket,
        _ => return Ok(()),
    };
    note_loss(txn, bucket)
}
