//! Copies by reference: the new version or part refers to the blobs of another version.
//!
//! `apply` reads the references from the source's rows. The command only brings what `apply` cannot make: data keys
//! wrapped for the new references, and values sealed for the new version. Here a blob's reference count rises, but
//! never from zero, since a dead blob's shards may disappear at any moment.

use super::{check_expected_version, copy_records, uploads};
use crate::apply::namespace::blobs::writable_bucket;
use crate::apply::namespace::versions::{self, VersionRules};
use crate::apply::namespace::{next_revision, object_lock, recoding, tags, usage};
use crate::apply::{ApplyError, ApplyResult};
use crate::command::{CopiedManifest, CopiedVersion, CopyObject, CopyPart};
use crate::queries::blob_pieces::{BlobPiece, by_part, part_row, pieces_in_range};
use crate::queries::manifest::{ManifestError, ManifestRowDraft, draft_manifest};
use crate::queries::reference_rules::{MAX_SHARED_PIECES, may_share};
use crate::queries::versions::find_object;
use crate::reply::{Refusal, Reply};
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BLOBS, BUCKETS, BlobRow, BucketRow, ExtentRow, HeadRow, PARTS, PartRow, VERSION_IDS, VersionRow,
};
use bytes::Bytes;
use messages::metadata::{Versioning, WallTime};
use std::collections::BTreeMap;
use std::ops::Range;
use types::id::{BlobId, VersionId};

pub(in crate::apply) fn copy_object(
    txn: &mut Txn<'_>,
    wall: WallTime,
    copy: &CopyObject,
) -> ApplyResult {
    let bucket = writable_bucket(txn, copy.bucket, copy.kek_version)?;
    if VERSION_IDS.contains(txn, &copy.version)? {
        return Err(Refusal::VersionExists.into());
    }
    let key = (copy.bucket, copy.key.clone());
    check_expected_version(txn, &key, copy.expected)?;
    let lock = object_lock::of_new_version(txn, wall, &bucket.bucket, copy.lock)?;
    let source = source(txn, &copy.source)?;
    let whole = 0..source.length.get();
    let pieces = check_source_pieces(txn, &copy.source, &source, &bucket, &whole, &copy.wraps)?;
    let parts = match (&source.manifest, &copy.manifest) {
        (Some(_), Some(manifest)) => Some(parts(&copy.wraps, manifest, &pieces)?),
        (None, None) => None,
        _ => return Err(Refusal::BadCopy.into()),
    };
    let blobs = add_references(txn, &pieces)?;
    let rules = VersionRules::from(&bucket);
    usage::put_object(txn, rules, &key, source.length)?.write(txn);

    let born = next_revision(txn)?;
    // Written first, because an object that is copied onto itself is replaced.
    write_blob_rows(txn, &blobs);
    recoding::catch_copied_blobs(txn, copy.bucket, blobs.into_keys())?;
    versions::end_current(txn, rules, &key, born)?;
    let version = VersionRow {
        born,
        ..VersionRow::default()
    };
    VERSION_IDS.put(txn, &copy.version, &version);
    let extents = match parts {
        None => extents(&pieces, &copy.wraps),
        Some(parts) => {
            parts.write(txn, copy.version, born, wall);
            Vec::new()
        }
    };
    let head = HeadRow {
        version: copy.version,
        born,
        modified: wall,
        length: source.length,
        attributes: copy.attributes.clone(),
        extents,
        manifest: source.manifest,
        tag_count: tags::put(txn, copy.version, copy.tags.as_ref()),
        shows_id: rules.versioning == Versioning::Enabled,
        lock,
        since: None,
        storage_class: copy.storage_class,
    };
    let to = (copy.bucket, &copy.key, copy.version);
    copy_records::record(txn, Some(&copy.source), to, born, copy_records::Share::All)?;
    versions::show(txn, rules.named, &key, &head)?;
    Ok(Reply::Committed { modified: wall })
}

pub(in crate::apply) fn copy_part(
    txn: &mut Txn<'_>,
    wall: WallTime,
    copy: &CopyPart,
) -> ApplyResult {
    let bucket = writable_bucket(txn, copy.bucket, copy.kek_version)?;
    let (upload_key, _) = uploads::find(txn, copy.bucket, &copy.key, copy.upload)?;
    let rows_left = uploads::rows_left(txn, copy.upload, copy.number)?;
    let source = source(txn, &copy.source)?;
    let end = copy.first.get().checked_add(copy.length.get());
    let end = end.filter(|end| *end <= source.length.get());
    let range = copy.first.get()..end.ok_or(Refusal::BadCopy)?;
    let pieces = check_source_pieces(txn, &copy.source, &source, &bucket, &range, &copy.wraps)?;
    let blobs = add_references(txn, &pieces)?;
    if blobs.len() > rows_left {
        return Err(Refusal::TooLarge.into());
    }
    usage::put_part(txn, &upload_key, (copy.upload, copy.number), copy.length)?.write(txn);

    let born = next_revision(txn)?;
    // Written first, because the replaced part may refer to the same blobs.
    write_blob_rows(txn, &blobs);
    recoding::catch_copied_blobs(txn, copy.bucket, blobs.into_keys())?;
    let row = part_row(&pieces, &copy.wraps, &copy.sealed, born, wall);
    uploads::put_part(txn, copy.bucket, copy.upload, copy.number, &row)?;
    let to = (copy.bucket, &copy.key, copy.upload);
    copy_records::record(txn, Some(&copy.source), to, born, copy_records::Share::Part)?;
    Ok(Reply::Committed { modified: wall })
}

/// The version to copy, if its bucket still has it.
fn source(rows: &impl Rows, source: &CopiedVersion) -> Result<HeadRow, ApplyError> {
    let key = (source.bucket, source.key.clone());
    let head = find_object(rows, &key, source.version)?;
    Ok(head.ok_or(Refusal::SourceChanged)?)
}

/// The pieces of an object that lie in a range, cut to it. Refused where they may not be shared. The server has already
/// checked the labels before it unwrapped a key. They are checked again, because they may have changed, and so that no
/// single server has to be trusted.
fn check_source_pieces(
    rows: &impl Rows,
    copied: &CopiedVersion,
    source: &HeadRow,
    bucket: &BucketRow,
    range: &Range<u64>,
    wraps: &[Bytes],
) -> Result<Vec<BlobPiece>, ApplyError> {
    let from = BUCKETS.get(rows, &copied.bucket)?;
    let from = from.ok_or(Refusal::SourceChanged)?;
    let shown =
        pieces_in_range(rows, source, range, MAX_SHARED_PIECES).map_err(|error| match error {
            ManifestError::Damaged => ApplyError::Refused(Refusal::BadCopy),
            ManifestError::Store(error) => ApplyError::Broken(error),
        })?;
    let pieces = shown.pieces.iter().map(|piece| piece.within(range));
    let pieces: Vec<_> = pieces.collect();
    let (from, to) = (from.bucket.label.digest(), bucket.bucket.label.digest());
    if !may_share(&from, &to, pieces.iter().map(|piece| piece.length)) {
        return Err(Refusal::NotShareable.into());
    }
    if wraps.len() != pieces.len() {
        return Err(Refusal::BadCopy.into());
    }
    Ok(pieces)
}

/// The blobs' rows with one more reference for each piece. Refused when a blob is dead.
fn add_references(
    rows: &impl Rows,
    pieces: &[BlobPiece],
) -> Result<BTreeMap<BlobId, BlobRow>, ApplyError> {
    let mut blobs: BTreeMap<BlobId, BlobRow> = BTreeMap::new();
    for piece in pieces {
        let blob = match blobs.remove(&piece.blob) {
            Some(blob) => Some(blob),
            None => BLOBS.get(rows, &piece.blob)?,
        };
        let blob = blob.filter(|blob| blob.references > 0);
        let mut blob = blob.ok_or(Refusal::SourceChanged)?;
        let references = blob.references.checked_add(1);
        blob.references = references.ok_or(Refusal::NotShareable)?;
        blobs.insert(piece.blob, blob);
    }
    Ok(blobs)
}

fn write_blob_rows(txn: &mut Txn<'_>, blobs: &BTreeMap<BlobId, BlobRow>) {
    for (id, blob) in blobs {
        assert!(blob.references >= 2, "{id}: a count never rises from zero");
        BLOBS.put(txn, id, blob);
    }
}

fn extents(pieces: &[BlobPiece], wraps: &[Bytes]) -> Vec<ExtentRow> {
    let extent = |(piece, wrap): (&BlobPiece, &Bytes)| ExtentRow {
        blob: piece.blob,
        offset: piece.offset,
        length: piece.length,
        part: piece.part,
        wrap: wrap.clone(),
    };
    pieces.iter().zip(wraps).map(extent).collect()
}

/// The parts of a copy: the source's, with their own wraps and seals.
struct CopiedParts<'c> {
    rows: Vec<(u32, PartRow)>,
    manifest: Vec<ManifestRowDraft>,
    macs: &'c [Bytes],
}

/// The parts of a copy, if the command brings exactly what each part and each manifest row needs.
fn parts<'c>(
    wraps: &[Bytes],
    brought: &'c CopiedManifest,
    pieces: &[BlobPiece],
) -> Result<CopiedParts<'c>, ApplyError> {
    let mut wraps = wraps.iter();
    let mut sealed = brought.parts.iter();
    let mut rows = Vec::with_capacity(brought.parts.len());
    for pieces in by_part(pieces) {
        let sealed = sealed.next().ok_or(Refusal::BadCopy)?;
        let row = part_row(pieces, wraps.by_ref(), sealed, 0, WallTime::default());
        rows.push((pieces[0].part, row));
    }
    let manifest = draft_manifest(rows.iter().map(|(number, row)| (*number, row)));
    let manifest = manifest.ok_or(Refusal::BadCopy)?;
    if sealed.next().is_some() || manifest.len() != brought.macs.len() {
        return Err(Refusal::BadCopy.into());
    }
    Ok(CopiedParts {
        rows,
        manifest,
        macs: &brought.macs,
    })
}

impl CopiedParts<'_> {
    fn write(self, txn: &mut Txn<'_>, version: VersionId, born: u64, modified: WallTime) {
        for (number, row) in self.rows {
            let row = PartRow {
                born,
                modified,
                ..row
            };
            PARTS.put(txn, &(version, number), &row);
        }
        uploads::put_manifest(txn, version, self.manifest, self.macs);
    }
}
