//! The receiver's side.
//!
//! ```text
//! empty bucket --open--> settling --> storing --> complete --publish--> shows the new version
//! any bucket --demote--> shows its own state      mirror --promote--> settling --> complete --promote--> writable
//! ```
//!
//! Invariants: a mirror shows only versions whose packs are all stored. When storing begins, its objects are those of the
//! transfer's base. The transfers of a bucket arrive with rising numbers.

use super::{name_state, named_id};
use crate::apply::namespace::lifecycle::NO_REQUEST;
use crate::apply::namespace::{datasets, next_revision};
use crate::apply::{ApplyError, ApplyResult};
use crate::command::{IncomingTransfer, NameDescribedDataset};
use crate::queries::time::cluster_time_ms;
use crate::queries::transfers::{next_automatic_number, site_of, versions_of_bucket};
use crate::reply::{Refusal, Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::TableKey;
use crate::tables::{
    AUTOMATIC, AutomaticRow, BUCKETS, BucketRow, DATASETS, HEADS, MIRRORS, MirrorRow,
    MirrorWorkRow, RECEIVED, ReceivedRow,
};
use bytes::Bytes;
use types::id::{BucketId, TransferId};
use types::wire::metadata::{
    BucketLock, DatasetIdentity, MirrorStage, NameDataset, Versioning, WallTime,
};
use types::wire::sites::Site;

/// A transfer that may arrive.
struct Admitted {
    site: Site,
    bucket: BucketRow,
    mirror: MirrorRow,
    base: Option<BucketId>,
    /// The number that its version gets.
    version: u32,
}

fn admit(rows: &impl Rows, transfer: &IncomingTransfer) -> Result<Admitted, ApplyError> {
    let (id, record) = (transfer.bucket, &transfer.record);
    let site = site_of(rows, transfer.from)?.ok_or(TransferRefusal::NoSuchSite)?;
    let bucket = BUCKETS.get(rows, &id)?.ok_or(Refusal::NoSuchBucket)?;
    let paired = site
        .label_here(&transfer.label)
        .ok_or(TransferRefusal::LabelNotPaired)?;
    if ![paired, &transfer.expected_label]
        .iter()
        .all(|label| bucket.bucket.label.dominates(label))
    {
        return Err(TransferRefusal::LabelTooLow.into());
    }
    let last = RECEIVED.get(rows, &(transfer.from.to_string(), record.bucket))?;
    if let Some(last) = last.filter(|last| last.number >= record.number) {
        return Err(TransferRefusal::Outdated(last.number).into());
    }
    let versions = versions_of_bucket(rows, id)?;
    let mirror = match MIRRORS.get(rows, &id)? {
        Some(mirror) => mirror,
        None if versions.is_empty()
            && HEADS.scan(rows, &id.bytes()).next().transpose()?.is_none() =>
        {
            MirrorRow::default()
        }
        None => return Err(TransferRefusal::NotEmpty.into()),
    };
    if mirror
        .source
        .is_some_and(|source| source != (transfer.from, record.bucket))
    {
        return Err(TransferRefusal::OtherSource.into());
    }
    if mirror
        .work
        .as_ref()
        .is_some_and(|work| work.transfer.is_none())
    {
        return Err(TransferRefusal::Promoting.into());
    }
    let with = |identity| {
        versions
            .iter()
            .find(|(_, row)| row.identity == Some(identity))
    };
    if let Some((_, row)) = with(record.identity) {
        return Err(TransferRefusal::VersionExists(row.name.version_number().unwrap_or(0)).into());
    }
    let missing = TransferRefusal::BaseMissing(record.since.unwrap_or(0));
    let base = transfer
        .base
        .map(|base| with(base).map(|(id, _)| *id).ok_or(missing))
        .transpose()?;
    let is_taken = versions
        .iter()
        .any(|(_, row)| row.name.version_number() == Some(record.version));
    let version = match (is_taken, record.is_continuous) {
        (false, _) => record.version,
        // Nobody is there to choose, and replication must not stop.
        (true, true) => next_automatic_number(rows, id)?,
        (true, false) => return Err(TransferRefusal::VersionExists(record.version).into()),
    };
    bucket
        .bucket
        .name
        .of_version(version)
        .ok_or(Refusal::NameReserved)?;
    Ok(Admitted {
        site,
        bucket,
        mirror,
        base,
        version,
    })
}

/// Repeating this changes nothing.
pub(super) fn open(txn: &mut Txn<'_>, transfer: &IncomingTransfer) -> ApplyResult {
    let Admitted {
        mut bucket,
        mut mirror,
        base,
        ..
    } = admit(txn, transfer)?;
    if work_for(&mirror, transfer).is_some() {
        return Ok(Reply::Done);
    }
    mirror.source = Some((transfer.from, transfer.record.bucket));
    mirror.work = Some(MirrorWorkRow {
        turn: next_revision(txn)?,
        stage: MirrorStage::Settling { after: None },
        base,
        prefix: transfer.prefix.clone(),
        transfer: Some((transfer.record.id, transfer.key.clone())),
    });
    if transfer.is_locked && bucket.bucket.lock.is_none() {
        bucket.bucket.versioning = Versioning::Enabled;
        bucket.bucket.lock = Some(BucketLock::default());
    }
    bucket.is_mirror = true;
    BUCKETS.put(txn, &transfer.bucket, &bucket);
    MIRRORS.put(txn, &transfer.bucket, &mirror);
    Ok(Reply::Done)
}

fn work_for<'m>(mirror: &'m MirrorRow, transfer: &IncomingTransfer) -> Option<&'m MirrorWorkRow> {
    let is_same = |(id, _): &(TransferId, Bytes)| *id == transfer.record.id;
    mirror
        .work
        .as_ref()
        .filter(|work| work.transfer.as_ref().is_some_and(is_same))
}

/// A note that comes late or twice changes nothing.
pub(super) fn note(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    turn: u64,
    from: &MirrorStage,
    to: &MirrorStage,
) -> ApplyResult {
    let mut mirror = MIRRORS.get(txn, &bucket)?.unwrap_or_default();
    let Some(work) = mirror
        .work
        .as_mut()
        .filter(|work| work.turn == turn && work.stage == *from)
    else {
        return Ok(Reply::Done);
    };
    // A slow request may still settle, or store what the next stage must not have.
    if std::mem::discriminant(from) != std::mem::discriminant(to) {
        work.turn = next_revision(txn)?;
    }
    work.stage = to.clone();
    MIRRORS.put(txn, &bucket, &mirror);
    Ok(Reply::Done)
}

pub(super) fn publish(
    txn: &mut Txn<'_>,
    created: WallTime,
    transfer: &IncomingTransfer,
    kek_version: u32,
    sealed: Option<Bytes>,
) -> ApplyResult {
    let Admitted {
        site,
        mut mirror,
        version,
        ..
    } = admit(txn, transfer)?;
    if work_for(&mirror, transfer).is_none_or(|work| work.stage != MirrorStage::Complete) {
        return Err(TransferRefusal::TurnOver.into());
    }
    let (bucket, record) = (transfer.bucket, &transfer.record);
    let name = NameDataset {
        request: NO_REQUEST,
        bucket,
        number: version,
        prefix: transfer.prefix.clone(),
    };
    let described = NameDescribedDataset {
        name,
        identity: record.identity,
        kek_version,
        sealed,
    };
    let id = named_id(datasets::name_described(txn, created, &described)?)?;
    let kept_until_ms = cluster_time_ms(txn)?.saturating_add(site.keep_ms);
    if transfer.is_automatic {
        AUTOMATIC.put(
            txn,
            &(bucket, id),
            &AutomaticRow {
                kept_until_ms,
                held_until_ms: 0,
            },
        );
    }
    let mut shows_all = false;
    if let Some(shown) = mirror.shown {
        shows_all = DATASETS
            .get(txn, &shown)?
            .is_some_and(|row| row.prefix.is_none());
        // Its time counts from now, however long it was the newest.
        if let Some(row) = AUTOMATIC.get(txn, &(bucket, shown))? {
            AUTOMATIC.put(
                txn,
                &(bucket, shown),
                &AutomaticRow {
                    kept_until_ms,
                    ..row
                },
            );
        }
    }
    if transfer.prefix.is_none() || !shows_all {
        mirror.shown = Some(id);
    }
    mirror.work = None;
    MIRRORS.put(txn, &bucket, &mirror);
    let received = ReceivedRow {
        site: site.name,
        number: record.number,
        id: record.id,
        mirror: bucket,
        version,
    };
    RECEIVED.put(txn, &(transfer.from.to_string(), record.bucket), &received);
    Ok(Reply::Done)
}

pub(super) fn promote(txn: &mut Txn<'_>, bucket: BucketId) -> ApplyResult {
    let mut row = BUCKETS.get(txn, &bucket)?.ok_or(Refusal::NoSuchBucket)?;
    let Some(mut mirror) = MIRRORS.get(txn, &bucket)? else {
        return Ok(Reply::Done);
    };
    match mirror.work.as_ref().filter(|work| work.transfer.is_none()) {
        None => {
            let (turn, stage) = (next_revision(txn)?, MirrorStage::Settling { after: None });
            mirror.work = Some(MirrorWorkRow {
                turn,
                stage,
                base: mirror.shown,
                prefix: None,
                transfer: None,
            });
            MIRRORS.put(txn, &bucket, &mirror);
        }
        Some(work) if work.stage == MirrorStage::Complete => {
            // The way back begins at this version, so it stays until its owner removes it.
            if let Some(shown) = mirror.shown {
                AUTOMATIC.delete(txn, &(bucket, shown));
            }
            row.is_mirror = false;
            BUCKETS.put(txn, &bucket, &row);
            MIRRORS.delete(txn, &bucket);
        }
        Some(_) => {}
    }
    Ok(Reply::Done)
}

/// Repeating this changes nothing.
pub(super) fn demote(
    txn: &mut Txn<'_>,
    wall: WallTime,
    bucket: BucketId,
    identity: DatasetIdentity,
) -> ApplyResult {
    if !MIRRORS.contains(txn, &bucket)? {
        let shown = Some(name_state(txn, wall, bucket, identity)?);
        let row = BUCKETS.get(txn, &bucket)?.ok_or(StoreError::Damaged)?;
        BUCKETS.put(
            txn,
            &bucket,
            &BucketRow {
                is_mirror: true,
                ..row
            },
        );
        MIRRORS.put(
            txn,
            &bucket,
            &MirrorRow {
                shown,
                ..MirrorRow::default()
            },
        );
    }
    Ok(Reply::Done)
}
