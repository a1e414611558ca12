//! Writes of objects that keep the date which they have elsewhere: in a mirror, or with an operator's consent.
//!
//! Only the gateway that works in a mirror's present turn may change its objects.
//! So a pack that arrives late, after another transfer has begun or the mirror became writable, changes nothing.

use crate::apply::namespace::blobs::writable_bucket;
use crate::apply::namespace::reclaim::lifecycle::NO_REQUEST;
use crate::apply::namespace::versions::{self, VersionRules};
use crate::apply::namespace::{dispatch, next_revision, object_lock, tags, usage};
use crate::apply::{ApplyError, ApplyResult};
use crate::command::{DeleteVersion, NamespaceCommand, SealedMirrorChange, SetObjectLock, SetTags};
use crate::queries::time::cluster_time_ms;
use crate::queries::transfers::is_needed_by_mirror;
use crate::reply::{Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    CARRY_OVERS, HEADS, HeadRow, LockRow, MIRRORS, REVISION, VERSION_IDS, VersionRow,
};
use messages::metadata::{LegalHold, LockChange, Versioning, WallTime};
use types::StorageClass;
use types::id::BucketId;
use types::name::ObjectKey;

/// Refuses what a client must not do with a mirror. Locks of its versions, and its settings, stay the owner's.
pub(in crate::apply::namespace) fn check_client_write(
    rows: &impl Rows,
    command: &NamespaceCommand,
) -> Result<(), ApplyError> {
    let bucket = match command {
        NamespaceCommand::DeleteObject(it) => it.bucket,
        NamespaceCommand::DeleteVersion(it) => it.bucket,
        NamespaceCommand::SetTags(it) => it.bucket,
        NamespaceCommand::SetAttributes(it) => it.bucket,
        NamespaceCommand::NameDataset(it) => it.bucket,
        NamespaceCommand::NameDescribedDataset(it) => it.name.bucket,
        NamespaceCommand::DropDataset(it) => return check_unused(rows, it.bucket),
        other => match written_object(other) {
            Some((bucket, _)) => bucket,
            None => return Ok(()),
        },
    };
    match MIRRORS.contains(rows, &bucket)? {
        true => Err(TransferRefusal::IsMirror.into()),
        false => Ok(()),
    }
}

fn check_unused(rows: &impl Rows, dataset: BucketId) -> Result<(), ApplyError> {
    match is_needed_by_mirror(rows, dataset)? {
        true => Err(TransferRefusal::VersionInUse.into()),
        false => Ok(()),
    }
}

/// A destruction of the whole mirror removes the versions that it needs, too.
pub(in crate::apply::namespace) fn forget_version(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    dataset: BucketId,
) -> Result<(), StoreError> {
    if let Some(mut mirror) = MIRRORS.get(txn, &bucket)? {
        mirror.shown.take_if(|shown| *shown == dataset);
        mirror.work.take_if(|work| work.base == Some(dataset));
        MIRRORS.put(txn, &bucket, &mirror);
    }
    Ok(())
}

fn written_object(command: &NamespaceCommand) -> Option<(BucketId, &ObjectKey)> {
    match command {
        NamespaceCommand::Commit(it) => Some((it.bucket, &it.key)),
        NamespaceCommand::CreateUpload(it) => Some((it.bucket, &it.key)),
        NamespaceCommand::CompleteUpload(it) => Some((it.bucket, &it.key)),
        NamespaceCommand::CopyObject(it) => Some((it.bucket, &it.key)),
        _ => None,
    }
}

fn check_turn(rows: &impl Rows, bucket: BucketId, turn: u64) -> Result<(), ApplyError> {
    let work = MIRRORS.get(rows, &bucket)?.and_then(|mirror| mirror.work);
    match work.is_some_and(|work| work.turn == turn) {
        true => Ok(()),
        false => Err(TransferRefusal::TurnOver.into()),
    }
}

pub(in crate::apply::namespace) fn receive(
    txn: &mut Txn<'_>,
    wall: WallTime,
    turn: u64,
    modified: WallTime,
    command: &NamespaceCommand,
) -> ApplyResult {
    let (bucket, key) = written_object(command).ok_or(TransferRefusal::TurnOver)?;
    check_turn(txn, bucket, turn)?;
    write_dated(txn, wall, &(bucket, key.clone()), modified, command)
}

pub(in crate::apply::namespace) fn carry_over(
    txn: &mut Txn<'_>,
    wall: WallTime,
    modified: WallTime,
    command: &NamespaceCommand,
) -> ApplyResult {
    let (bucket, key) = written_object(command).ok_or(TransferRefusal::NoConsent)?;
    check_client_write(txn, command)?;
    if CARRY_OVERS.get(txn, &bucket)?.unwrap_or(0) <= cluster_time_ms(txn)? {
        return Err(TransferRefusal::NoConsent.into());
    }
    write_dated(txn, wall, &(bucket, key.clone()), modified, command)
}

fn write_dated(
    txn: &mut Txn<'_>,
    wall: WallTime,
    key: &(BucketId, ObjectKey),
    modified: WallTime,
    command: &NamespaceCommand,
) -> ApplyResult {
    let before = REVISION.get(txn, &())?.unwrap_or(0);
    // A default retention counts from now, so the date is set afterwards.
    let reply = dispatch(txn, wall, command)?;
    if let Some(head) = HEADS.get(txn, key)?.filter(|head| head.born > before) {
        versions::set_head(txn, key, Some(&HeadRow { modified, ..head }));
    }
    Ok(reply)
}

/// Repeating a change leaves the key as it is.
pub(in crate::apply::namespace) fn change(
    txn: &mut Txn<'_>,
    wall: WallTime,
    key: &(BucketId, ObjectKey),
    turn: u64,
    change: &SealedMirrorChange,
) -> ApplyResult {
    check_turn(txn, key.0, turn)?;
    let (request, bucket) = (NO_REQUEST, key.0);
    match change {
        SealedMirrorChange::Remove { .. } if !HEADS.contains(txn, key)? => {}
        SealedMirrorChange::Remove { marker } => {
            let delete = DeleteVersion {
                request,
                bucket,
                key: key.1.clone(),
                version: None,
                marker: *marker,
                expected: None,
                bypass: false,
            };
            versions::commands::delete(txn, wall, &delete)?;
        }
        SealedMirrorChange::Amend {
            version,
            kek_version,
            tags,
            lock,
        } => {
            let set = SetTags {
                request,
                bucket,
                key: key.1.clone(),
                version: *version,
                kek_version: *kek_version,
                tags: tags.clone(),
            };
            tags::commands::set(txn, &set)?;
            strengthen_lock(txn, key, *lock)?;
        }
        SealedMirrorChange::Erased { version, .. } if VERSION_IDS.contains(txn, version)? => {}
        SealedMirrorChange::Erased {
            version,
            kek_version,
            length,
            modified,
            attributes,
        } => {
            let rules = VersionRules::from(&writable_bucket(txn, bucket, *kek_version)?);
            usage::put_object(txn, rules, key, *length)?.write(txn);
            let born = next_revision(txn)?;
            versions::end_current(txn, rules, key, born)?;
            VERSION_IDS.put(
                txn,
                version,
                &VersionRow {
                    born,
                    ..VersionRow::default()
                },
            );
            let head = HeadRow {
                version: *version,
                born,
                modified: *modified,
                length: *length,
                attributes: attributes.clone(),
                extents: Vec::new(),
                manifest: None,
                tag_count: 0,
                shows_id: rules.versioning == Versioning::Enabled,
                lock: LockRow::default(),
                since: None,
                storage_class: StorageClass::default(),
            };
            versions::show(txn, rules.named, key, &head)?;
        }
    }
    Ok(Reply::Done)
}

/// What arrives never shortens a retention, and never releases a hold.
fn strengthen_lock(
    txn: &mut Txn<'_>,
    key: &(BucketId, ObjectKey),
    lock: LockRow,
) -> Result<(), ApplyError> {
    let Some(head) = HEADS.get(txn, key)? else {
        return Ok(());
    };
    let held = head.lock.retention;
    let longer = lock
        .retention
        .filter(|new| held.is_none_or(|held| new.until >= held.until));
    let retention = longer.map(|new| (LockChange::Retention(lock.shown().retention), new.until_ms));
    let hold = lock.legal_hold.filter(|hold| *hold == LegalHold::On);
    for (change, until_ms) in retention
        .into_iter()
        .chain(hold.map(|hold| (LockChange::LegalHold(hold), 0)))
    {
        let set = SetObjectLock {
            request: NO_REQUEST,
            bucket: key.0,
            key: key.1.clone(),
            version: head.version,
            change,
            until_ms,
            bypass: true,
        };
        match object_lock::commands::set(txn, &set) {
            // Compliance does not become governance.
            Ok(_) | Err(ApplyError::Refused(_)) => {}
            Err(broken) => return Err(broken),
        }
    }
    Ok(())
}
