//! Commands that change tags.

use crate::apply::ApplyResult;
use crate::apply::namespace::blobs::writable_bucket;
use crate::apply::namespace::buckets::closings;
use crate::apply::namespace::destruction::losses;
use crate::apply::namespace::{next_revision, tags, versions};
use crate::command::{SetBucketTags, SetTags};
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{BUCKET_TAGS, KeptVersion};
use messages::metadata::Versioning;

pub(in crate::apply) fn set(txn: &mut Txn<'_>, set: &SetTags) -> ApplyResult {
    let bucket = writable_bucket(txn, set.bucket, set.kek_version)?;
    let key = (set.bucket, set.key.clone());
    let mut found = tags::find_with_id(txn, &key, set.version)?;
    if found.version.is_marker() {
        return Err(Refusal::HeadMoved.into());
    }
    let revision = next_revision(txn)?;
    versions::keep_unchanged(txn, bucket.named, &mut found, revision)?;
    let KeptVersion::Object(head) = &mut found.version else {
        return Err(Refusal::HeadMoved.into());
    };
    if head.tag_count > 0 {
        losses::note_loss(txn, set.bucket)?;
    }
    tags::drop(txn, head);
    head.tag_count = tags::put(txn, head.version, set.tags.as_ref());
    let name = head.name();
    versions::update(txn, found);
    closings::note_object_access(txn, set.bucket)?;
    Ok(match bucket.bucket.versioning {
        Versioning::Unversioned => Reply::Done,
        _ => Reply::Version(name),
    })
}

pub(in crate::apply) fn set_of_bucket(txn: &mut Txn<'_>, set: &SetBucketTags) -> ApplyResult {
    writable_bucket(txn, set.bucket, set.kek_version)?;
    next_revision(txn)?;
    if BUCKET_TAGS.contains(txn, &set.bucket)? {
        losses::note_loss(txn, set.bucket)?;
    }
    match &set.sealed {
        Some(sealed) => BUCKET_TAGS.put(txn, &set.bucket, sealed),
        None => BUCKET_TAGS.delete(txn, &set.bucket),
    }
    Ok(Reply::Done)
}
