//! Reads multipart uploads: one upload, a page of uploads, or a page of parts.

use crate::queries::listing::{ListingScope, RowPage, row_key_prefix};
use crate::queries::manifest::{FoundManifestRow, Manifest, ManifestError};
use crate::queries::versions::find_object;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    FENCED_UPLOADS, HeadRow, KEY_END, PARTS, PartRow, TableKey, UPLOADS, UploadKey, UploadRow,
    VERSION_IDS,
};
use messages::metadata::{ListParts, ListUploads};
use sha2::{Digest, Sha256};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// The highest part number.
pub const MAX_PART_NUMBER: u32 = 10_000;

/// An upload under way. One that began under an earlier label of its bucket does not exist any more.
///
/// # Errors
/// When the store is broken.
pub fn find_upload(
    rows: &impl Rows,
    bucket: BucketId,
    key: &ObjectKey,
    upload: VersionId,
) -> Result<Option<(UploadKey, UploadRow)>, StoreError> {
    let first = first_unfenced(rows, bucket)?;
    let found = find_upload_row(rows, bucket, key, upload)?;
    Ok(found.filter(|((_, _, began), _)| *began >= first))
}

/// The revision from which on uploads into a bucket began under its present label.
fn first_unfenced(rows: &impl Rows, bucket: BucketId) -> Result<u64, StoreError> {
    Ok(FENCED_UPLOADS
        .get(rows, &bucket)?
        .map_or(0, |row| row.before))
}

/// Changes whenever a part of an upload is added, or replaced by other bytes.
///
/// # Errors
/// When the store is broken.
pub fn parts_digest(rows: &impl Rows, upload: VersionId) -> Result<u64, StoreError> {
    let mut digest = Sha256::new();
    for row in PARTS.entries(rows, &upload.bytes()) {
        for piece in row?.1.pieces {
            digest.update(piece.blob.bytes());
            digest.update(piece.offset.get().to_be_bytes());
        }
    }
    let digest: [u8; 32] = digest.finalize().into();
    Ok(u64::from_be_bytes(std::array::from_fn(|at| digest[at])))
}

/// The row of an upload, under whichever label it began.
pub(crate) fn find_upload_row(
    rows: &impl Rows,
    bucket: BucketId,
    key: &ObjectKey,
    upload: VersionId,
) -> Result<Option<(UploadKey, UploadRow)>, StoreError> {
    let version = VERSION_IDS.get(rows, &upload)?;
    let Some(began) = version.and_then(|version| version.began) else {
        return Ok(None);
    };
    let key = (bucket, key.clone(), began);
    let row = UPLOADS.get(rows, &key)?;
    Ok(row.filter(|row| row.upload == upload).map(|row| (key, row)))
}

/// One page of part rows. Their values are still sealed.
#[derive(Debug)]
pub struct PartRowPage {
    /// The upload. `None` when it has become an object.
    pub upload: Option<UploadRow>,
    /// The object that it has become.
    pub head: Option<HeadRow>,
    /// Numbers and rows, in order.
    pub parts: Vec<(u32, PartRow)>,
    /// Whether more follow.
    pub truncated: bool,
    /// The rows of the object's manifest that were read. The caller verifies them.
    pub looked_at: Vec<FoundManifestRow>,
}

/// Reads one page of parts. `None` when there is neither such an upload nor such an object.
///
/// # Errors
/// When rows are damaged, or the store is broken.
pub fn list_parts(
    rows: &impl Rows,
    list: &ListParts,
) -> Result<Option<PartRowPage>, ManifestError> {
    let limit = list.limit as usize;
    let mut page = PartRowPage {
        upload: None,
        head: None,
        parts: Vec::new(),
        truncated: false,
        looked_at: Vec::new(),
    };
    if let Some((_, upload)) = find_upload(rows, list.bucket, &list.key, list.upload)? {
        page.upload = Some(upload);
        let from = (list.upload, list.after.saturating_add(1)).bytes();
        let to = (list.upload, u32::MAX).bytes();
        let found = PARTS.entries_between(rows, &from, &to);
        for row in found.take(limit.saturating_add(1)) {
            let ((_, number), part) = row?;
            page.parts.push((number, part));
        }
    } else {
        let key = (list.bucket, list.key.clone());
        let Some(head) = find_object(rows, &key, list.upload)? else {
            return Ok(None);
        };
        if head.manifest.is_some() {
            let mut manifest = Manifest::new(rows, head.version, head.length);
            for number in manifest.numbers(list.after, limit.saturating_add(1))? {
                let part = PARTS.get(rows, &(head.version, number))?;
                page.parts
                    .push((number, part.ok_or(ManifestError::Damaged)?));
            }
            page.looked_at = manifest.into_looked_at();
        }
        page.head = Some(head);
    }
    page.truncated = page.parts.len() > limit && limit > 0;
    page.parts.truncate(limit);
    Ok(Some(page))
}

/// Reads one page of uploads: in order of key, then by when they began. `after_began` is the revision at which the
/// upload in `after_upload` began, if the request tells it.
///
/// # Errors
/// When the store is broken.
pub fn list_uploads(
    rows: &impl Rows,
    list: &ListUploads,
    after_began: Option<u64>,
) -> Result<RowPage<(UploadKey, UploadRow)>, StoreError> {
    let scope = ListingScope::new(list.bucket, &list.prefix, list.delimiter.as_deref());
    let (Some(end), Some(from)) = (scope.end(), start(rows, list, after_began, &scope)?) else {
        return Ok(RowPage::empty());
    };
    let first = first_unfenced(rows, list.bucket)?;
    let seek = |from: Vec<u8>| {
        let from = from.as_slice().min(end.as_slice());
        let uploads = UPLOADS.entries_between(rows, from, &end);
        uploads.filter(move |row| !matches!(row, Ok(((_, _, began), _)) if *began < first))
    };
    scope.page(list.limit, seek(from), seek, |((_, key, _), _)| key)
}

/// Where the page begins. If nothing tells when the upload in `after_upload` began, the page begins with the first
/// upload of its key, so that none is left out.
fn start(
    rows: &impl Rows,
    list: &ListUploads,
    after_began: Option<u64>,
    scope: &ListingScope<'_>,
) -> Result<Option<Vec<u8>>, StoreError> {
    let Some(after) = list.after.as_deref().filter(|after| !after.is_empty()) else {
        return Ok(Some(scope.first_row_key()));
    };
    if scope.common_prefix(after).is_some() {
        return Ok(scope.start(Some(after)));
    }
    let Some(upload) = list.after_upload else {
        return Ok(scope.start(Some(after)));
    };
    let began = VERSION_IDS.get(rows, &upload)?.and_then(|row| row.began);
    let mut from = row_key_prefix(list.bucket, after);
    from.extend(KEY_END);
    let next = began
        .or(after_began)
        .map_or(0, |began| began.saturating_add(1));
    next.write(&mut from);
    Ok(Some(from.max(scope.first_row_key())))
}
