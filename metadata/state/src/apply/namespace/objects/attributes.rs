//! Replaces the sealed attributes of a version. Its data, its tags and the time of its commit stay as they are.

use crate::apply::namespace::blobs::writable_bucket;
use crate::apply::namespace::buckets::closings;
use crate::apply::namespace::destruction::losses;
use crate::apply::namespace::{next_revision, tags, versions};
use crate::apply::{ApplyResult, level_checks};
use crate::command::SetAttributes;
use crate::feature_level;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::KeptVersion;
use messages::metadata::Versioning;

pub(in crate::apply) fn set(txn: &mut Txn<'_>, set: &SetAttributes) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::OBJECT_ACLS)?;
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
    losses::note_loss(txn, set.bucket)?;
    head.attributes = set.attributes.clone();
    let name = head.name();
    versions::update(txn, found);
    closings::note_object_access(txn, set.bucket)?;
    Ok(match bucket.bucket.versioning {
        Versioning::Unversioned => Reply::Done,
        _ => Reply::Version(name),
    })
}
