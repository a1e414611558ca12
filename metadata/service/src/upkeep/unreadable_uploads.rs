//! Finds unfinished uploads with a part that cannot be read. A restore brings them back like objects, and their lost shards
//! count as lost data until the upload ends.

use super::unreadable_objects::{RunJudge, has_enough_shards};
use metadata_state::queries::upload_queries::parts_digest;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKETS, PARTS, TableKey, UPLOADS, UploadKey};
use types::VersionId;
use types::wire::admin::UnreadableObject;

/// Uploads that one read checks. Each may have ten thousand parts.
const AT_ONCE: usize = 16;
/// After every upload's row.
const END: [u8; 9] = [0xff; 9];

pub(super) struct UnreadableUpload {
    pub(super) object: UnreadableObject,
    pub(super) key: UploadKey,
    pub(super) id: VersionId,
    /// Their digest.
    pub(super) parts: u64,
}

/// Checks the uploads from `from` on. Returns those that cannot be read, and the first one that is left.
pub(super) fn page(
    store: &Store,
    judge: &dyn RunJudge,
    from: Option<&UploadKey>,
) -> Result<(Vec<UnreadableUpload>, Option<UploadKey>), StoreError> {
    let mut found = Vec::new();
    let from = from.map(TableKey::bytes).unwrap_or_default();
    for (seen, row) in UPLOADS.entries_between(store, &from, &END).enumerate() {
        let (key, row) = row?;
        if seen == AT_ONCE {
            return Ok((found, Some(key)));
        }
        if !is_readable(store, judge, row.upload)? {
            // The uploads of a deleted bucket are being removed.
            let Some(bucket) = BUCKETS.get(store, &key.0)? else {
                continue;
            };
            let object = UnreadableObject {
                bucket: bucket.bucket.name,
                key: key.1.clone(),
                upload: true,
            };
            found.push(UnreadableUpload {
                object,
                key,
                id: row.upload,
                parts: parts_digest(store, row.upload)?,
            });
        }
    }
    Ok((found, None))
}

pub(super) fn is_readable(
    store: &Store,
    judge: &dyn RunJudge,
    upload: VersionId,
) -> Result<bool, StoreError> {
    for row in PARTS.scan(store, &upload.bytes()) {
        for piece in row?.1.pieces {
            let from = piece.offset.get();
            if !has_enough_shards(store, judge, piece.blob, from..from + piece.length.get())? {
                return Ok(false);
            }
        }
    }
    Ok(true)
}
