//! Multipart uploads: begun, filled with parts, then completed or aborted.
//!
//! A part is a blob of its own, and its row stays when the upload becomes an object. So completing an upload writes
//! only a head and a manifest, however many parts there are. Parts that the object does not use are left to a
//! [sweep](crate::apply::namespace::reclaim::sweep), since they may be more than one command may change.

use super::{check_expected_version, copy_records};
use crate::apply::namespace::blobs::{self, MAX_COMMIT_ROWS, NewBlob};
use crate::apply::namespace::datasets::lineage;
use crate::apply::namespace::destruction::losses;
use crate::apply::namespace::erasure::marks;
use crate::apply::namespace::versions::{self, VersionRules};
use crate::apply::namespace::{next_revision, object_lock, recoding, tags, usage};
use crate::apply::{ApplyError, ApplyResult};
use crate::command::{CommitPart, CompleteUpload, CreateUpload};
use crate::feature_level;
use crate::queries::manifest::{ManifestRowDraft, draft_manifest};
use crate::queries::time::cluster_time_ms;
use crate::queries::upload_queries;
use crate::queries::upload_queries::MAX_PART_NUMBER;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    BUCKETS, DELETED_BUCKETS, FENCED_UPLOADS, FencedUploadsRow, HeadRow, MANIFESTS, ManifestHead,
    ManifestRow, PARTS, PartRow, PieceRow, SWEEPS, SweepKind, SweepRow, TableKey, UPLOAD_AGES,
    UPLOADS, UploadKey, UploadRow, VERSION_IDS, VersionRow, prefix_end,
};
use messages::metadata::{AbortUpload, Versioning, WallTime};
use std::collections::BTreeMap;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::size::ByteOffset;

/// Most rows of one manifest, which hold 127 500 pieces. One command writes them all.
pub const MAX_MANIFEST_ROWS: usize = 500;
/// Most uploads that one command aborts. Each takes four rows, and three more where usage is kept and each upload has
/// another bucket and tenant. From level 8 on, its bucket's loss takes one more.
const UPLOADS_PER_COMMAND: usize = 200;
const UPLOADS_PER_COMMAND_WITH_USAGE: usize = 140;
const UPLOADS_PER_COMMAND_WITH_LOSSES: usize = 120;

pub(in crate::apply) fn create(
    txn: &mut Txn<'_>,
    wall: WallTime,
    create: &CreateUpload,
) -> ApplyResult {
    let bucket = blobs::writable_bucket(txn, create.bucket, create.kek_version)?;
    if VERSION_IDS.contains(txn, &create.upload)? {
        return Err(Refusal::VersionExists.into());
    }
    object_lock::check_lockable(&bucket.bucket, create.lock)?;
    // Refuses an upload that could never become an object, before its bytes are sent.
    let object = (create.bucket, create.key.clone());
    usage::check_room_for_object(txn, VersionRules::from(&bucket), &object)?;
    let began = next_revision(txn)?;
    let key = (create.bucket, create.key.clone(), began);
    usage::begin_upload(txn, &key)?.write(txn);
    let row = UploadRow {
        upload: create.upload,
        initiated: wall,
        began_ms: cluster_time_ms(txn)?,
        sealed: create.sealed.clone(),
        tags: create.tags.clone(),
        lock: create.lock,
        storage_class: create.storage_class,
    };
    let version = VersionRow {
        born: began,
        began: Some(began),
        ..VersionRow::default()
    };
    VERSION_IDS.put(txn, &create.upload, &version);
    UPLOADS.put(txn, &key, &row);
    UPLOAD_AGES.put(txn, &(row.began_ms, key), &());
    Ok(Reply::Committed { modified: wall })
}

/// Finds an upload under way.
pub(in crate::apply) fn find(
    txn: &Txn<'_>,
    bucket: BucketId,
    key: &ObjectKey,
    upload: VersionId,
) -> Result<(UploadKey, UploadRow), ApplyError> {
    let found = upload_queries::find_upload(txn, bucket, key, upload)?;
    Ok(found.ok_or(Refusal::NoSuchUpload)?)
}

pub(in crate::apply) fn commit_part(
    txn: &mut Txn<'_>,
    wall: WallTime,
    part: &CommitPart,
) -> ApplyResult {
    let bucket = blobs::writable_bucket(txn, part.bucket, part.kek_version)?;
    let (upload_key, upload) = find(txn, part.bucket, &part.key, part.upload)?;
    copy_records::check_source(txn, part.copied_from.as_ref(), &bucket)?;
    let max_rows = rows_left(txn, part.upload, part.number)?;
    let new = NewBlob {
        id: part.blob,
        length: part.length,
        wrap_expires_ms: part.wrap_expires_ms,
        session: part.request.session,
        place: &part.place,
    };
    let place = blobs::check_new_blob(txn, &new, max_rows)?;
    usage::put_part(txn, &upload_key, (part.upload, part.number), part.length)?.write(txn);
    let born = next_revision(txn)?;
    blobs::write_blob(txn, &new, place, born)?;
    recoding::catch_new_blob(
        txn,
        &bucket.bucket,
        upload.storage_class,
        part.blob,
        &part.place,
    )?;
    let row = PartRow {
        born,
        modified: wall,
        length: part.length,
        sealed: part.sealed.clone(),
        pieces: vec![PieceRow {
            blob: part.blob,
            offset: ByteOffset::ZERO,
            length: part.length,
            wrap: part.wrap.clone(),
        }],
    };
    put_part(txn, part.bucket, part.upload, part.number, &row)?;
    let to = (part.bucket, &part.key, part.upload);
    copy_records::record(
        txn,
        part.copied_from.as_ref(),
        to,
        born,
        copy_records::Share::Part,
    )?;
    Ok(Reply::Committed { modified: wall })
}

/// How many rows a new part with this number may write besides its own. The same command removes the references of the
/// part that it replaces.
pub(in crate::apply) fn rows_left(
    txn: &Txn<'_>,
    upload: VersionId,
    number: u32,
) -> Result<usize, ApplyError> {
    if !(1..=MAX_PART_NUMBER).contains(&number) {
        return Err(Refusal::BadParts.into());
    }
    let replaced = PARTS.get(txn, &(upload, number))?;
    let pieces = replaced.map_or(0, |part| part.pieces.len());
    Ok(MAX_COMMIT_ROWS.saturating_sub(2 * pieces))
}

/// Writes a part, whose references are already counted. It replaces the part with the same number, if there is one.
pub(in crate::apply) fn put_part(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    upload: VersionId,
    number: u32,
    row: &PartRow,
) -> Result<(), StoreError> {
    if let Some(replaced) = PARTS.get(txn, &(upload, number))? {
        losses::note_loss(txn, bucket)?;
        for piece in replaced.pieces {
            blobs::drop_reference(txn, piece.blob, row.born)?;
        }
    }
    PARTS.put(txn, &(upload, number), row);
    Ok(())
}

pub(in crate::apply) fn complete(
    txn: &mut Txn<'_>,
    wall: WallTime,
    complete: &CompleteUpload,
) -> ApplyResult {
    let bucket = blobs::writable_bucket(txn, complete.bucket, complete.kek_version)?;
    let rules = VersionRules::from(&bucket);
    let (upload_key, upload) = find(txn, complete.bucket, &complete.key, complete.upload)?;
    let key = (complete.bucket, complete.key.clone());
    check_expected_version(txn, &key, complete.expected)?;
    let lock = object_lock::of_new_version(txn, wall, &bucket.bucket, upload.lock)?;
    let ChosenParts { manifest, left } = choose(txn, complete)?;
    let length = manifest
        .last()
        .map_or(ByteOffset::ZERO, ManifestRowDraft::end)
        - ByteOffset::ZERO;
    usage::complete(txn, rules, &upload_key, complete.upload, length)?.write(txn);
    let born = next_revision(txn)?;
    versions::end_current(txn, rules, &key, born)?;
    remove_upload_rows(txn, &upload_key, &upload);
    if !left.is_empty() {
        losses::note_loss(txn, complete.bucket)?;
        let parts = Some(left);
        put_sweep(txn, complete.upload, &SweepRow { born, parts })?;
    }
    let version = VersionRow {
        born,
        began: Some(upload_key.2),
        ..VersionRow::default()
    };
    VERSION_IDS.put(txn, &complete.upload, &version);
    put_manifest(txn, complete.upload, manifest, &complete.macs);
    let parts = u32::try_from(complete.parts.len()).map_err(|_| Refusal::BadParts)?;
    let head = HeadRow {
        version: complete.upload,
        born,
        modified: wall,
        length,
        attributes: complete.attributes.clone(),
        extents: Vec::new(),
        manifest: Some(ManifestHead { parts }),
        tag_count: tags::put(txn, complete.upload, upload.tags.as_ref()),
        shows_id: rules.versioning == Versioning::Enabled,
        lock,
        since: None,
        storage_class: upload.storage_class,
    };
    versions::show(txn, rules.named, &key, &head)?;
    Ok(Reply::Committed { modified: wall })
}

/// The outcome of completing an upload.
struct ChosenParts {
    /// The rows of the object's manifest.
    manifest: Vec<ManifestRowDraft>,
    /// Numbers of the parts that the object does not use.
    left: Vec<u32>,
}

fn choose(txn: &Txn<'_>, complete: &CompleteUpload) -> Result<ChosenParts, ApplyError> {
    let mut there: BTreeMap<u32, PartRow> = BTreeMap::new();
    for row in PARTS.entries(txn, &complete.upload.bytes()) {
        let ((_, number), part) = row?;
        there.insert(number, part);
    }
    let mut shown: Vec<(u32, PartRow)> = Vec::with_capacity(complete.parts.len());
    for (number, born) in &complete.parts {
        if shown.last().is_some_and(|(last, _)| last >= number) {
            return Err(Refusal::BadParts.into());
        }
        let part = there.remove(number).filter(|part| part.born == *born);
        shown.push((*number, part.ok_or(Refusal::PartChanged)?));
    }
    let manifest = draft_manifest(shown.iter().map(|(number, part)| (*number, part)));
    let manifest = manifest.ok_or(Refusal::BadParts)?;
    if manifest.len() > MAX_MANIFEST_ROWS || manifest.len() != complete.macs.len() {
        return Err(Refusal::BadParts.into());
    }
    let left = there.into_keys().collect();
    Ok(ChosenParts { manifest, left })
}

/// Writes a manifest with the MACs of its rows.
pub(in crate::apply) fn put_manifest(
    txn: &mut Txn<'_>,
    version: VersionId,
    manifest: Vec<ManifestRowDraft>,
    macs: &[bytes::Bytes],
) {
    for (laid, mac) in manifest.into_iter().zip(macs) {
        let end = laid.end().get();
        let row = ManifestRow {
            first: laid.first,
            mac: mac.clone(),
            entries: laid.entries,
        };
        MANIFESTS.put(txn, &(version, end), &row);
    }
}

pub(in crate::apply) fn abort(txn: &mut Txn<'_>, abort: &AbortUpload) -> ApplyResult {
    if !BUCKETS.contains(txn, &abort.bucket)? {
        return Err(Refusal::NoSuchBucket.into());
    }
    abort_one(txn, abort.bucket, &abort.key, abort.upload)
}

pub(in crate::apply::namespace) fn abort_one(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    key: &ObjectKey,
    upload: VersionId,
) -> ApplyResult {
    let found = upload_queries::find_upload_row(txn, bucket, key, upload)?;
    let (key, row) = found.ok_or(Refusal::NoSuchUpload)?;
    let revision = next_revision(txn)?;
    abandon_upload(txn, &key, &row, revision)?;
    Ok(Reply::Done)
}

/// Aborts the oldest of the uploads that began before a time.
pub(in crate::apply) fn expire(txn: &mut Txn<'_>, began_before_ms: u64) -> ApplyResult {
    let old: Vec<UploadKey> = UPLOAD_AGES
        .entries_between(txn, &0_u64.bytes(), &began_before_ms.bytes())
        .take(uploads_per_command(txn)?)
        .map(|row| row.map(|((_, key), ())| key))
        .collect::<Result<_, _>>()?;
    abandon_uploads(txn, &old)?;
    Ok(Reply::Done)
}

/// Aborts uploads into a deleted bucket, or from before the bucket got its label.
pub(in crate::apply) fn clear_bucket(txn: &mut Txn<'_>, bucket: BucketId) -> ApplyResult {
    if !DELETED_BUCKETS.contains(txn, &bucket)? {
        abort_fenced(txn, bucket)?;
        return Ok(Reply::Done);
    }
    if !marks::clear(txn, bucket)?
        && !lineage::clear(txn, bucket)?
        && abort_next(txn, &bucket.bytes())?
    {
        DELETED_BUCKETS.delete(txn, &bucket);
    }
    Ok(Reply::Done)
}

/// Ends the uploads into a bucket that gets another label. Their writers chose the earlier label for
/// them, and nobody has seen them who decided about the new one.
pub(crate) fn fence_uploads(txn: &mut Txn<'_>, bucket: BucketId) -> Result<(), StoreError> {
    let before = next_revision(txn)?;
    let first = UPLOADS.scan(txn, &bucket.bytes()).next().transpose()?;
    if first.is_some() && feature_level::of_namespace(txn)? >= feature_level::FENCED_UPLOADS {
        let next = bucket.bytes().into();
        FENCED_UPLOADS.put(txn, &bucket, &FencedUploadsRow { before, next });
    }
    Ok(())
}

/// Looks at the next uploads of a bucket, and aborts those from before it got its label.
fn abort_fenced(txn: &mut Txn<'_>, bucket: BucketId) -> Result<(), StoreError> {
    let Some(fence) = FENCED_UPLOADS.get(txn, &bucket)? else {
        return Ok(());
    };
    let most = uploads_per_command(txn)?;
    let end = prefix_end(&bucket.bytes()).ok_or(StoreError::Damaged)?;
    let mut keys: Vec<UploadKey> = UPLOADS
        .entries_between(txn, &fence.next, &end)
        .take(most + 1)
        .map(|row| row.map(|(key, _)| key))
        .collect::<Result<_, _>>()?;
    let before = fence.before;
    match keys.get(most) {
        Some(next) => {
            let next = next.bytes().into();
            FENCED_UPLOADS.put(txn, &bucket, &FencedUploadsRow { before, next });
        }
        None => FENCED_UPLOADS.delete(txn, &bucket),
    }
    keys.truncate(most);
    keys.retain(|(_, _, began)| *began < before);
    abandon_uploads(txn, &keys)
}

/// Aborts uploads whose row keys begin with these bytes, as many as one command may. Returns whether none is left for
/// certain.
pub(in crate::apply::namespace) fn abort_next(
    txn: &mut Txn<'_>,
    prefix: &[u8],
) -> Result<bool, StoreError> {
    let most = uploads_per_command(txn)?;
    let keys: Vec<UploadKey> = UPLOADS
        .entries(txn, prefix)
        .take(most)
        .map(|row| row.map(|(key, _)| key))
        .collect::<Result<_, _>>()?;
    abandon_uploads(txn, &keys)?;
    Ok(keys.len() < most)
}

/// Marks a bucket as deleted, so that its uploads are aborted later.
pub(in crate::apply) fn mark_bucket_deleted(
    txn: &mut Txn<'_>,
    bucket: BucketId,
) -> Result<(), StoreError> {
    let first = UPLOADS.scan(txn, &bucket.bytes()).next().transpose()?;
    if first.is_some() || marks::has_any(txn, bucket)? || lineage::has_any(txn, bucket)? {
        DELETED_BUCKETS.put(txn, &bucket, &());
    }
    Ok(())
}

fn uploads_per_command(txn: &Txn<'_>) -> Result<usize, StoreError> {
    if feature_level::of_namespace(txn)? >= feature_level::INTACT_KEYS {
        return Ok(UPLOADS_PER_COMMAND_WITH_LOSSES);
    }
    Ok(match usage::is_usage_kept(txn)? {
        true => UPLOADS_PER_COMMAND_WITH_USAGE,
        false => UPLOADS_PER_COMMAND,
    })
}

fn abandon_uploads(txn: &mut Txn<'_>, keys: &[UploadKey]) -> Result<(), StoreError> {
    if keys.is_empty() {
        return Ok(());
    }
    let revision = next_revision(txn)?;
    for key in keys {
        let row = UPLOADS.get(txn, key)?.ok_or(StoreError::Damaged)?;
        abandon_upload(txn, key, &row, revision)?;
    }
    Ok(())
}

fn abandon_upload(
    txn: &mut Txn<'_>,
    key: &UploadKey,
    row: &UploadRow,
    revision: u64,
) -> Result<(), StoreError> {
    usage::end_upload(txn, key, row.upload)?.write(txn);
    losses::note_loss(txn, key.0)?;
    remove_upload_rows(txn, key, row);
    let version = VersionRow {
        born: key.2,
        superseded: Some(revision),
        began: Some(key.2),
        ..VersionRow::default()
    };
    VERSION_IDS.put(txn, &row.upload, &version);
    let sweep = SweepRow {
        born: revision,
        parts: None,
    };
    put_sweep(txn, row.upload, &sweep)
}

/// Removes an upload's rows. Its parts stay.
fn remove_upload_rows(txn: &mut Txn<'_>, key: &UploadKey, row: &UploadRow) {
    UPLOADS.delete(txn, key);
    UPLOAD_AGES.delete(txn, &(row.began_ms, key.clone()));
}

fn put_sweep(txn: &mut Txn<'_>, upload: VersionId, row: &SweepRow) -> Result<(), StoreError> {
    let sweep = (SweepKind::Abandoned, cluster_time_ms(txn)?, upload);
    SWEEPS.put(txn, &sweep, row);
    Ok(())
}
