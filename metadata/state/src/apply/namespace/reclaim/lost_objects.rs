//! Deletes an object version or an upload whose data is lost. The leader has asked the disks, and two operators have approved it.

use crate::apply::ApplyResult;
use crate::apply::namespace::objects::uploads;
use crate::apply::namespace::{object_lock, versions};
use crate::feature_level;
use crate::queries::upload_queries::parts_digest;
use crate::queries::versions::find_named;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::BUCKETS;
use messages::metadata::ObjectVersion;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Repeating this changes nothing. A lock refuses it, and a data set version keeps its object.
pub(in crate::apply::namespace) fn give_up(
    txn: &mut Txn<'_>,
    key: &(BucketId, ObjectKey),
    version: VersionId,
    upload: Option<u64>,
) -> ApplyResult {
    if feature_level::of_namespace(txn)? < feature_level::GIVING_UP {
        return Err(Refusal::LevelTooLow.into());
    }
    let bucket = BUCKETS.get(txn, &key.0)?.ok_or(Refusal::NoSuchBucket)?;
    if let Some(parts) = upload {
        // Its client may have sent the lost part again.
        if parts_digest(txn, version)? != parts {
            return Err(Refusal::NoSuchUpload.into());
        }
        return uploads::abort_one(txn, key.0, &key.1, version);
    }
    if let Some(found) = find_named(txn, key, ObjectVersion::Id(version))? {
        let removable = object_lock::check_removal(txn, found, false)?;
        versions::commands::remove(txn, bucket.named, removable)?;
    }
    Ok(Reply::Done)
}
