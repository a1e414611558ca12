//! Commands of the namespace half: dispatch, and the commands about buckets and groups.
//!
//! Nothing here reads a table of the cluster half. A command brings what it needs from there.

pub(crate) mod blobs;
pub(crate) mod buckets;
pub(crate) mod datasets;
pub(crate) mod destruction;
pub(super) mod erasure;
pub(crate) mod object_lock;
pub(crate) mod objects;
pub(crate) mod reclaim;
pub mod recoding;
pub(crate) mod sessions;
mod tags;
pub(crate) mod usage;
mod versions;

use super::{ApplyError, ApplyResult, level_checks, owners};
use crate::command::request_digest::RequestDigest;
use crate::command::{GroupSummary, MakeBucket, NamespaceCommand};
use crate::feature_level;
use crate::id_counters::take_ids;
use crate::queries::time::cluster_time_ms;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BUCKET_IDS, BUCKET_NAMES, BUCKET_TAGS, BUCKETS, BucketIdRow, BucketRow, GROUP_EPOCHS,
    GroupEpochRow, HEADS, MIRRORS, NAMESPACE_COUNTERS, NAMESPACE_INCARNATION, NamespaceIdKind,
    OLD_VERSIONS, RESEAL_WALKS, REVISION, TableKey,
};
use messages::metadata::{Bucket, BucketLock, Versioning, WallTime};
use sessions::request_deduplication;
use types::id::{BucketId, GroupId};
use types::placement::{Epoch, Slot};

pub(super) fn apply(txn: &mut Txn<'_>, wall: WallTime, command: &NamespaceCommand) -> ApplyResult {
    let allowed = objects::mirror_writes::check_client_write(txn, command);
    let reply = super::into_reply(allowed.and_then(|()| dispatch(txn, wall, command)))?;
    if matches!(reply, Reply::Refused(_)) {
        destruction::losses::note_refusal(txn, command)?;
    }
    Ok(reply)
}

fn dispatch(txn: &mut Txn<'_>, wall: WallTime, command: &NamespaceCommand) -> ApplyResult {
    match command {
        NamespaceCommand::OpenSession { gateway } => sessions::open(txn, *gateway),
        NamespaceCommand::RenewSession { session } => sessions::renew(txn, *session),
        NamespaceCommand::OpenLease { session } => sessions::open_lease(txn, *session),
        NamespaceCommand::CloseLease { session, lease } => {
            sessions::close_lease(txn, *session, *lease)
        }
        NamespaceCommand::ReserveBlobIds { count } => reserve(txn, NamespaceIdKind::Blob, *count),
        NamespaceCommand::ReserveBucketId => reserve_bucket_id(txn),
        NamespaceCommand::RetireBucketId { bucket } => retire_bucket_id(txn, *bucket),
        NamespaceCommand::ForgetBucketId { bucket } => forget_bucket_id(txn, *bucket),
        NamespaceCommand::ReleaseDeletions => reclaim::deletion_hold::release_deletions(txn),
        NamespaceCommand::ReleaseBucket { bucket } => buckets::closings::release(txn, *bucket),
        NamespaceCommand::LearnGroups { groups } => learn_groups(txn, groups),
        NamespaceCommand::RaiseEpoch {
            group,
            epoch,
            slots,
        } => raise_epoch(txn, *group, *epoch, slots),
        NamespaceCommand::MakeBucket(make) => {
            let asked = RequestDigest::create_bucket(&make.request);
            request_deduplication::apply_once(txn, &make.request.request, asked, |txn| {
                make_bucket(txn, wall, make)
            })
        }
        NamespaceCommand::DeleteBucket(delete) => {
            let asked = RequestDigest::delete_bucket(delete);
            request_deduplication::apply_once(txn, &delete.request, asked, |txn| {
                delete_bucket(txn, delete.bucket)
            })
        }
        NamespaceCommand::ChangeOwner { bucket, from, to } => change_owner(txn, *bucket, from, to),
        NamespaceCommand::RotateKek { bucket, from, to } => {
            buckets::key_rotation::rotate(txn, *bucket, *from, *to)
        }
        NamespaceCommand::RetireKeks {
            bucket,
            rotated_by_ms,
        } => buckets::key_rotation::retire(txn, *bucket, *rotated_by_ms),
        NamespaceCommand::Reseal(reseal) => buckets::key_rotation::reseal(txn, reseal),
        NamespaceCommand::NoteResealWalk { bucket, walk } => {
            buckets::key_rotation::note_walk(txn, *bucket, walk)
        }
        NamespaceCommand::Commit(commit) => {
            let asked = RequestDigest::commit(commit);
            request_deduplication::apply_once(txn, &commit.request, asked, |txn| {
                objects::commit(txn, wall, commit)
            })
        }
        NamespaceCommand::DeleteObject(delete) => {
            let asked = RequestDigest::delete_object(delete);
            request_deduplication::apply_once(txn, &delete.request, asked, |txn| {
                objects::delete(txn, delete)
            })
        }
        NamespaceCommand::SetVersioning(set) => {
            let asked = RequestDigest::set_versioning(set);
            request_deduplication::apply_once(txn, &set.request, asked, |txn| {
                versions::commands::set(txn, set)
            })
        }
        NamespaceCommand::DeleteVersion(delete) => {
            let asked = RequestDigest::delete_version(delete);
            request_deduplication::apply_once(txn, &delete.request, asked, |txn| {
                versions::commands::delete(txn, wall, delete)
            })
        }
        NamespaceCommand::CreateUpload(create) => {
            let asked = RequestDigest::create_upload(create);
            request_deduplication::apply_once(txn, &create.request, asked, |txn| {
                objects::uploads::create(txn, wall, create)
            })
        }
        NamespaceCommand::CommitPart(part) => {
            let asked = RequestDigest::commit_part(part);
            request_deduplication::apply_once(txn, &part.request, asked, |txn| {
                objects::uploads::commit_part(txn, wall, part)
            })
        }
        NamespaceCommand::CompleteUpload(complete) => {
            let asked = RequestDigest::complete_upload(complete);
            request_deduplication::apply_once(txn, &complete.request, asked, |txn| {
                objects::uploads::complete(txn, wall, complete)
            })
        }
        NamespaceCommand::AbortUpload(abort) => {
            let asked = RequestDigest::abort_upload(abort);
            request_deduplication::apply_once(txn, &abort.request, asked, |txn| {
                objects::uploads::abort(txn, abort)
            })
        }
        NamespaceCommand::ExpireUploads { began_before_ms } => {
            objects::uploads::expire(txn, *began_before_ms)
        }
        NamespaceCommand::ClearBucket { bucket } => objects::uploads::clear_bucket(txn, *bucket),
        NamespaceCommand::Sweep {
            kind,
            since_ms,
            version,
        } => reclaim::sweep::sweep(txn, *kind, *since_ms, *version),
        NamespaceCommand::SetTags(set) => {
            let asked = RequestDigest::set_tags(set.bucket, &set.key);
            request_deduplication::apply_once(txn, &set.request, asked, |txn| {
                tags::commands::set(txn, set)
            })
        }
        NamespaceCommand::SetBucketTags(set) => {
            let asked = RequestDigest::set_bucket_tags(set.bucket);
            request_deduplication::apply_once(txn, &set.request, asked, |txn| {
                tags::commands::set_of_bucket(txn, set)
            })
        }
        NamespaceCommand::SetBucketSetting(set) => {
            let asked = RequestDigest::set_bucket_setting(set.bucket, set.kind);
            request_deduplication::apply_once(txn, &set.request, asked, |txn| {
                buckets::settings::set(txn, set)
            })
        }
        NamespaceCommand::SetAttributes(set) => {
            let asked = RequestDigest::set_attributes(set.bucket, &set.key);
            request_deduplication::apply_once(txn, &set.request, asked, |txn| {
                objects::attributes::set(txn, set)
            })
        }
        NamespaceCommand::CopyObject(copy) => {
            let asked =
                RequestDigest::copy_object(&copy.source, copy.bucket, &copy.key, copy.version);
            request_deduplication::apply_once(txn, &copy.request, asked, |txn| {
                objects::copy::copy_object(txn, wall, copy)
            })
        }
        NamespaceCommand::CopyPart(copy) => {
            let asked = RequestDigest::copy_part(copy);
            request_deduplication::apply_once(txn, &copy.request, asked, |txn| {
                objects::copy::copy_part(txn, wall, copy)
            })
        }
        NamespaceCommand::Condemn { died_before_ms } => reclaim::condemn(txn, *died_before_ms),
        NamespaceCommand::Hold(command) => reclaim::backup_hold::apply(txn, wall, command),
        NamespaceCommand::Deleted { slots } => reclaim::record_deleted_shards(txn, slots),
        NamespaceCommand::Forget { died_before_ms } => reclaim::forget(txn, *died_before_ms),
        NamespaceCommand::RecordMissing { slots } => blobs::repairs::record(txn, slots),
        NamespaceCommand::RecordSlot { group, slot, from } => {
            blobs::repairs::record_slot(txn, *group, *slot, *from)
        }
        NamespaceCommand::ClearRepairs { done } => blobs::repairs::clear(txn, done),
        NamespaceCommand::KeepUsage => usage::counting::start_counting(txn),
        NamespaceCommand::CountUsage { rows } => usage::counting::count(txn, *rows),
        NamespaceCommand::SetQuota { holder, change } => usage::set_quota(txn, *holder, *change),
        NamespaceCommand::Expire(expire) => reclaim::lifecycle::expire(txn, wall, expire),
        NamespaceCommand::SetBucketLock(set) => {
            let asked = RequestDigest::set_bucket_lock(set);
            request_deduplication::apply_once(txn, &set.request, asked, |txn| {
                object_lock::commands::set_of_bucket(txn, set)
            })
        }
        NamespaceCommand::NameDataset(name) => {
            let asked = RequestDigest::name_dataset(name);
            request_deduplication::apply_once(txn, &name.request, asked, |txn| {
                datasets::name(txn, wall, name, None)
            })
        }
        NamespaceCommand::NameDescribedDataset(described) => {
            let asked = RequestDigest::name_dataset(&described.name);
            request_deduplication::apply_once(txn, &described.name.request, asked, |txn| {
                datasets::name_described(txn, wall, described)
            })
        }
        NamespaceCommand::NoteInput { bucket, row } => {
            datasets::lineage::note_input(txn, *bucket, row)
        }
        NamespaceCommand::Received {
            turn,
            modified,
            command,
        } => objects::mirror_writes::receive(txn, wall, *turn, *modified, command),
        NamespaceCommand::CarriedOver { modified, command } => {
            objects::mirror_writes::carry_over(txn, wall, *modified, command)
        }
        NamespaceCommand::ChangeMirror {
            bucket,
            key,
            turn,
            change,
        } => objects::mirror_writes::change(txn, wall, &(*bucket, key.clone()), *turn, change),
        NamespaceCommand::DropDataset(drop) => {
            let asked = RequestDigest::drop_dataset(drop);
            request_deduplication::apply_once(txn, &drop.request, asked, |txn| {
                datasets::past_states::remove_for_client(txn, drop.bucket)
            })
        }
        NamespaceCommand::ClearDataset {
            dataset,
            dropped_before_ms,
        } => datasets::clear(txn, *dataset, *dropped_before_ms),
        NamespaceCommand::ForgetCopies { from } => objects::copy_records::forget(txn, from),
        NamespaceCommand::GiveUp {
            bucket,
            key,
            version,
            upload,
        } => reclaim::lost_objects::give_up(txn, &(*bucket, key.clone()), *version, *upload),
        NamespaceCommand::Class(command) => recoding::disk_classes::apply(txn, wall, command),
        NamespaceCommand::Recode(command) => recoding::apply(txn, wall, command),
        NamespaceCommand::SetObjectLock(set) => {
            let asked = RequestDigest::set_object_lock(set);
            request_deduplication::apply_once(txn, &set.request, asked, |txn| {
                object_lock::commands::set(txn, set)
            })
        }
    }
}

fn reserve_bucket_id(txn: &mut Txn<'_>) -> ApplyResult {
    let first = allocate_ids(txn, NamespaceIdKind::Bucket, 1)?;
    let since_ms = cluster_time_ms(txn)?;
    let row = BucketIdRow::Reserved { since_ms };
    BUCKET_IDS.put(txn, &BucketId::new(first), &row);
    Ok(Reply::Ids { first, count: 1 })
}

fn retire_bucket_id(txn: &mut Txn<'_>, bucket: BucketId) -> ApplyResult {
    if !BUCKET_IDS.contains(txn, &bucket)? {
        return Err(Refusal::IdNotReserved.into());
    }
    BUCKET_IDS.put(txn, &bucket, &BucketIdRow::Retired);
    Ok(Reply::Done)
}

/// Forgetting an id again succeeds: two servers that destroyed its keys both report it.
fn forget_bucket_id(txn: &mut Txn<'_>, bucket: BucketId) -> ApplyResult {
    match BUCKET_IDS.get(txn, &bucket)? {
        Some(BucketIdRow::Reserved { .. }) => Err(Refusal::IdNotReserved.into()),
        Some(BucketIdRow::Retired) | None => {
            BUCKET_IDS.delete(txn, &bucket);
            Ok(Reply::Done)
        }
    }
}

fn make_bucket(txn: &mut Txn<'_>, wall: WallTime, make: &MakeBucket) -> ApplyResult {
    let request = &make.request;
    let name = (request.name.clone(), request.label.digest());
    if let Some(taken) = BUCKET_NAMES.get(txn, &name)? {
        let owner = BUCKETS.get(txn, &taken)?.map(|row| row.bucket.owner);
        let owner = owner.unwrap_or_default();
        return Err(Refusal::BucketExists { owner }.into());
    }
    owners::check_not_removed(txn, &request.owner)?;
    datasets::check_new_name(txn, &request.name)?;
    let reserved = BUCKET_IDS.get(txn, &make.bucket)?;
    if !matches!(reserved, Some(BucketIdRow::Reserved { .. })) {
        return Err(Refusal::IdNotReserved.into());
    }
    if make.locked {
        level_checks::require_namespace_level(txn, feature_level::OBJECT_LOCK)?;
        // As for a bucket that begins to keep versions later.
        if !usage::is_usage_kept(txn)? {
            return Err(Refusal::UsageNotKept.into());
        }
    }
    let bucket = Bucket {
        id: make.bucket,
        tenant: request.tenant,
        owner: request.owner.clone(),
        name: request.name.clone(),
        label: request.label.clone(),
        profile: request.profile.unwrap_or(make.default_profile),
        created: wall,
        versioning: match make.locked {
            true => Versioning::Enabled,
            false => Versioning::Unversioned,
        },
        settings: Vec::new(),
        lock: make.locked.then(BucketLock::default),
        dataset: None,
        owner_only: false,
        has_marks: false,
    };
    let row = BucketRow {
        bucket: bucket.clone(),
        kek_version: make.kek_version,
        live_keks: vec![make.kek_version],
        rotated_ms: 0,
        born: next_revision(txn)?,
        named: 0,
        earlier_labels: Vec::new(),
        is_mirror: false,
        erasures: 0,
    };
    BUCKET_IDS.delete(txn, &make.bucket);
    BUCKETS.put(txn, &make.bucket, &row);
    BUCKET_NAMES.put(txn, &name, &make.bucket);
    destruction::losses::note_new_key(txn, make.bucket, make.kek_version)?;
    usage::begin_bucket(txn, make.bucket, request.tenant)?;
    Ok(Reply::Bucket(bucket))
}

fn delete_bucket(txn: &mut Txn<'_>, id: BucketId) -> ApplyResult {
    let row = BUCKETS.get(txn, &id)?.ok_or(Refusal::NoSuchBucket)?;
    let shows_any = HEADS.scan(txn, &id.bytes()).next().transpose()?.is_some();
    let keeps_any = row.bucket.versioning != Versioning::Unversioned
        && OLD_VERSIONS
            .scan(txn, &id.bytes())
            .next()
            .transpose()?
            .is_some();
    if shows_any || keeps_any {
        return Err(Refusal::BucketNotEmpty.into());
    }
    if row.named > 0 && datasets::has_any(txn, id)? {
        return Err(Refusal::BucketHasDatasets.into());
    }
    objects::uploads::mark_bucket_deleted(txn, id)?;
    usage::end_bucket(txn, id)?;
    buckets::closings::note_deletion(txn, &row)?;
    BUCKETS.delete(txn, &id);
    BUCKET_TAGS.delete(txn, &id);
    if row.is_mirror {
        MIRRORS.delete(txn, &id);
    }
    RESEAL_WALKS.delete(txn, &id);
    destruction::losses::note_loss(txn, id)?;
    buckets::settings::clear(txn, &row.bucket);
    BUCKET_IDS.put(txn, &id, &BucketIdRow::Retired);
    BUCKET_NAMES.delete(txn, &(row.bucket.name, row.bucket.label.digest()));
    next_revision(txn)?;
    Ok(Reply::Done)
}

/// Idempotent: repeating a completed change succeeds.
fn change_owner(txn: &mut Txn<'_>, id: BucketId, from: &str, to: &str) -> ApplyResult {
    let mut row = BUCKETS.get(txn, &id)?.ok_or(Refusal::NoSuchBucket)?;
    if row.bucket.owner == to {
        return Ok(Reply::Done);
    }
    if row.bucket.owner != from {
        return Err(Refusal::OwnerChanged.into());
    }
    row.bucket.owner = to.to_owned();
    BUCKETS.put(txn, &id, &row);
    next_revision(txn)?;
    Ok(Reply::Done)
}

fn learn_groups(txn: &mut Txn<'_>, groups: &[GroupSummary]) -> ApplyResult {
    if groups.len() > super::cluster::MAX_GROUPS {
        return Err(Refusal::TooLarge.into());
    }
    for learnt in groups {
        if !GROUP_EPOCHS.contains(txn, &learnt.group)? {
            let row = GroupEpochRow {
                epoch: learnt.epoch,
                profile: learnt.profile,
                changed: vec![learnt.epoch; learnt.profile.total_shards()],
            };
            GROUP_EPOCHS.put(txn, &learnt.group, &row);
        }
    }
    Ok(Reply::Done)
}

fn raise_epoch(txn: &mut Txn<'_>, group: GroupId, epoch: Epoch, slots: &[Slot]) -> ApplyResult {
    let row = GROUP_EPOCHS.get(txn, &group)?;
    let mut row = row.ok_or(Refusal::UnknownGroup)?;
    if slots.len() > row.changed.len() {
        return Err(Refusal::TooLarge.into());
    }
    if epoch <= row.epoch {
        return Err(Refusal::EpochNotRaised { current: row.epoch }.into());
    }
    row.epoch = epoch;
    for slot in slots {
        let changed = row.changed.get_mut(usize::from(slot.0));
        *changed.ok_or(Refusal::BadGroup)? = epoch;
    }
    GROUP_EPOCHS.put(txn, &group, &row);
    Ok(Reply::Done)
}

fn reserve(txn: &mut Txn<'_>, kind: NamespaceIdKind, count: u32) -> ApplyResult {
    let first = allocate_ids(txn, kind, u64::from(count))?;
    Ok(Reply::Ids { first, count })
}

/// Allocates `count` ids, and returns the first.
pub(super) fn allocate_ids(
    txn: &mut Txn<'_>,
    kind: NamespaceIdKind,
    count: u64,
) -> Result<u64, ApplyError> {
    let next = NAMESPACE_COUNTERS.get(txn, &kind)?;
    let (first, after) = take_ids(incarnation(txn)?, next, count)?;
    NAMESPACE_COUNTERS.put(txn, &kind, &after);
    Ok(first)
}

/// How many restores from a backup the namespace has gone through.
pub(super) fn incarnation(rows: &impl Rows) -> Result<u8, StoreError> {
    Ok(NAMESPACE_INCARNATION.get(rows, &())?.unwrap_or(0))
}

/// Raises the namespace's revision, and returns the new one.
pub(super) fn next_revision(txn: &mut Txn<'_>) -> Result<u64, StoreError> {
    let revision = REVISION.get(txn, &())?.unwrap_or(0) + 1;
    REVISION.put(txn, &(), &revision);
    Ok(revision)
}
