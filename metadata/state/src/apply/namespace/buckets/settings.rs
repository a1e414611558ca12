//! Settings of buckets. The documents are sealed; the bucket's row says which settings it has.

use super::closings;
use crate::apply::namespace::blobs::writable_bucket;
use crate::apply::namespace::destruction::losses;
use crate::apply::namespace::next_revision;
use crate::apply::{ApplyResult, level_checks};
use crate::command::SetBucketSetting;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{BUCKET_SETTINGS, BUCKETS, CLOCK, LIFECYCLES, LifecycleRow};
use messages::metadata::{Bucket, BucketSetting, StoredSetting, WallTime};
use types::id::BucketId;

pub(in crate::apply) fn set(txn: &mut Txn<'_>, set: &SetBucketSetting) -> ApplyResult {
    level_checks::require_namespace_level(txn, set.kind.feature_level())?;
    let mut row = writable_bucket(txn, set.bucket, set.kek_version)?;
    if set
        .if_policy
        .is_some_and(|it| it != row.bucket.setting(BucketSetting::Policy).unwrap_or(0))
    {
        return Err(Refusal::BucketChanged.into());
    }
    let revision = next_revision(txn)?;
    let row_key = (set.bucket, set.kind.number());
    if row.bucket.setting(set.kind).is_some() {
        losses::note_loss(txn, set.bucket)?;
    }
    let settings = &mut row.bucket.settings;
    settings.retain(|setting| setting.kind != set.kind);
    match &set.sealed {
        Some(sealed) => {
            BUCKET_SETTINGS.put(txn, &row_key, sealed);
            let kind = set.kind;
            settings.push(StoredSetting { kind, revision });
            settings.sort_by_key(|setting| setting.kind);
        }
        None => BUCKET_SETTINGS.delete(txn, &row_key),
    }
    if set.kind == BucketSetting::Lifecycle {
        note_lifecycle(txn, set.bucket, set.sealed.is_some())?;
    }
    BUCKETS.put(txn, &set.bucket, &row);
    closings::note_setting(txn, set)?;
    match set.with.clone() {
        Some((kind, sealed)) => self::set(
            txn,
            &SetBucketSetting {
                kind,
                sealed,
                if_policy: None,
                with: None,
                ..set.clone()
            },
        ),
        None => Ok(Reply::Done),
    }
}

/// Keeps the list of buckets with lifecycle rules, so that others cost nothing.
fn note_lifecycle(txn: &mut Txn<'_>, bucket: BucketId, has_rules: bool) -> Result<(), StoreError> {
    if !has_rules {
        LIFECYCLES.delete(txn, &bucket);
        return Ok(());
    }
    let clock = CLOCK.get(txn, &())?.unwrap_or_default();
    let origin = clock
        .wall
        .map(|wall| WallTime(wall.0.saturating_sub(clock.now_ms)));
    let row = LIFECYCLES.get(txn, &bucket)?;
    if row.is_none() || origin.is_some() {
        LIFECYCLES.put(
            txn,
            &bucket,
            &LifecycleRow {
                origin,
                ..row.unwrap_or_default()
            },
        );
    }
    Ok(())
}

/// Removes the settings of a deleted bucket.
pub(in crate::apply::namespace) fn clear(txn: &mut Txn<'_>, bucket: &Bucket) {
    for setting in &bucket.settings {
        BUCKET_SETTINGS.delete(txn, &(bucket.id, setting.kind.number()));
    }
    LIFECYCLES.delete(txn, &bucket.id);
}
