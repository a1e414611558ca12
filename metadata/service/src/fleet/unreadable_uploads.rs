//! Finds unfinished uploads with a part that cannot be read. A restore brings them back like objects, and their lost shards
//! count as lost data until the upload ends.

use super::unreadable_objects::{RunJudge, has_enough_shards};
use messages::admin::UnreadableObject;
use metadata_state::queries::upload_queries::parts_digest;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKETS, PARTS, TableKey, UPLOADS, UploadKey};
use types::VersionId;
use types::id::BucketId;
use types::name::ObjectKey;

/// Uploads that one read checks, and up to as many more to finish a name. Each may have ten thousand parts.
const AT_ONCE: usize = 16;
/// After every upload's row.
const END: [u8; 9] = [0xff; 9];
/// Marks the bucket of a caller's cursor once the search has come to the uploads. It is the top bit of the id's
/// namespace shard, which no bucket has.
const AMONG_UPLOADS: u64 = 1 << 55;

pub(super) struct UnreadableUpload {
    pub(super) object: UnreadableObject,
    pub(super) key: UploadKey,
    pub(super) id: VersionId,
    /// Their digest.
    pub(super) parts: u64,
}

/// The cursor with which a caller goes on at `next`. There is none between two uploads of one name.
pub(super) fn cursor((bucket, key, revision): &UploadKey) -> Option<(BucketId, ObjectKey)> {
    (*revision == 0).then(|| (BucketId::new(bucket.get() | AMONG_UPLOADS), key.clone()))
}

/// Where a caller's cursor goes on, if that is among the uploads.
pub(super) fn position((bucket, key): &(BucketId, ObjectKey)) -> Option<UploadKey> {
    let unmarked = BucketId::new(bucket.get() & !AMONG_UPLOADS);
    (unmarked != *bucket).then(|| (unmarked, key.clone(), 0))
}

/// Checks the uploads from `from` on. Returns those that cannot be read, and where to go on if there are more.
pub(super) fn page(
    store: &Store,
    judge: &dyn RunJudge,
    from: Option<&UploadKey>,
) -> Result<(Vec<UnreadableUpload>, Option<UploadKey>), StoreError> {
    let (mut found, mut last) = (Vec::new(), None);
    let from = from.map(TableKey::bytes).unwrap_or_default();
    for (seen, row) in UPLOADS.entries_between(store, &from, &END).enumerate() {
        let (key, row) = row?;
        let name = (key.0, key.1.clone());
        let begins_name = last.replace(name.clone()) != Some(name);
        if (seen >= AT_ONCE && begins_name) || seen == 2 * AT_ONCE {
            let revision = if begins_name { 0 } else { key.2 };
            return Ok((found, Some((key.0, key.1, revision))));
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
