//! The receiver's side.
//!
//! ```text
//! empty bucket --open--> settling --> storing --> complete --publish--> shows the new version
//! any bucket --demote--> shows its own state      mirror --promote--> settling --> complete --promote--> writable
//! ```
//!
//! Invariants: a mirror shows only versions whose packs are all stored. When storing begins, its objects are those of the
//! transfer's base. The transfers of a bucket arrive with rising numbers. From feature level 9 on, a mirror shows
//! something older than before only if it is asked to.

use super::{destroyed, name_state, named_id};
use crate::apply::namespace::blobs::writable_bucket;
use crate::apply::namespace::datasets::{self, past_states};
use crate::apply::namespace::next_revision;
use crate::apply::namespace::reclaim::lifecycle::NO_REQUEST;
use crate::apply::{ApplyError, ApplyResult};
use crate::command::{IncomingTransfer, NameDescribedDataset};
use crate::feature_level;
use crate::queries::past_states::is_to_be_destroyed;
use crate::queries::time::cluster_time_ms;
use crate::queries::transfers::{
    NUMBERS_PER_INCARNATION, exports_of, next_automatic_number, received_by, site_of,
    versions_of_bucket,
};
use crate::reply::{MAX_DATASETS, Refusal, Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::DatasetRow;
use crate::tables::TableKey;
use crate::tables::{
    AUTOMATIC, AutomaticRow, BUCKETS, BucketRow, DATASETS, DESCRIPTIONS, HEADS, MIRRORS, MirrorRow,
    MirrorWorkRow, RECEIVED, ReceivedRow,
};
use bytes::Bytes;
use messages::metadata::{
    BucketLock, DatasetIdentity, MirrorStage, NameDataset, Versioning, WallTime,
};
use messages::sites::Site;
use types::id::{BucketId, TransferId};

/// A transfer that may arrive.
struct Admitted {
    site: Site,
    bucket: BucketRow,
    mirror: MirrorRow,
    base: Option<BucketId>,
    /// The number that its version gets.
    version: u32,
    /// The version that has this number now, and that the sender has removed.
    displaced: Option<BucketId>,
}

fn admit(rows: &impl Rows, transfer: &IncomingTransfer) -> Result<Admitted, ApplyError> {
    let (id, record) = (transfer.bucket, &transfer.record);
    let site = site_of(rows, transfer.from)?.ok_or(TransferRefusal::NoSuchSite)?;
    let bucket = BUCKETS.get(rows, &id)?.ok_or(Refusal::NoSuchBucket)?;
    destroyed::check(rows, transfer)?;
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
    if let Some(last) = last.as_ref().filter(|last| last.number >= record.number) {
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
    if is_guarded(rows)? {
        if mirror.source.is_none() && last.is_none() && base.is_none() {
            check_former_source(rows, transfer)?;
        }
        check_way_back(rows, &mirror, transfer)?;
        check_sender(&mirror, last.map(|last| last.number), transfer, base)?;
    }
    let holder =
        (versions.iter()).find(|(_, row)| row.name.version_number() == Some(record.version));
    let replaced = transfer.sender.as_ref().map_or(&[][..], |it| &it.replaced);
    let (version, displaced) = match holder {
        None => (record.version, None),
        Some(_) if !record.is_continuous => {
            return Err(TransferRefusal::VersionExists(record.version).into());
        }
        Some((holder, row))
            if row.identity.is_some_and(|it| replaced.contains(&it))
                && !is_to_be_destroyed(rows, *holder)? =>
        {
            (record.version, Some(*holder))
        }
        // Nobody is there to choose, and replication must not stop.
        Some(_) => (next_automatic_number(rows, id)?, None),
    };
    let longest = displaced.map_or(version, |_| u32::MAX);
    (bucket.bucket.name.of_version(longest)).ok_or(Refusal::NameReserved)?;
    Ok(Admitted {
        site,
        bucket,
        mirror,
        base,
        version,
        displaced,
    })
}

fn is_guarded(rows: &impl Rows) -> Result<bool, StoreError> {
    Ok(feature_level::of_namespace(rows)? >= feature_level::GUARDED_MIRRORS)
}

/// A demoted bucket has no source. It must not follow a wrong one of a site whose other bucket it has mirrored.
fn check_former_source(rows: &impl Rows, transfer: &IncomingTransfer) -> Result<(), ApplyError> {
    match transfer.may_go_back || received_by(rows, transfer.bucket, transfer.from)?.is_empty() {
        true => Ok(()),
        false => Err(TransferRefusal::FormerSource.into()),
    }
}

/// A demoted bucket counts on the other site having all that it has confirmed. A restore there may have undone that.
fn check_way_back(
    rows: &impl Rows,
    mirror: &MirrorRow,
    transfer: &IncomingTransfer,
) -> Result<(), ApplyError> {
    let shows_its_own = mirror.shown.is_some() && (mirror.source.is_none() || mirror.is_demoted);
    let Some(sender) =
        (transfer.sender.as_ref()).filter(|_| shows_its_own && !transfer.may_go_back)
    else {
        return Ok(());
    };
    let ledger = exports_of(rows, transfer.bucket)?;
    let confirmed =
        (ledger.iter()).rfind(|row| row.to == transfer.from && row.record.confirmed.is_some());
    let has = |wanted| {
        (sender.received.iter()).any(|&(of, last)| of == transfer.bucket && last >= wanted)
    };
    match confirmed.map(|row| row.record.number) {
        Some(number) if !has(number) => Err(TransferRefusal::ReceiptForgotten(number).into()),
        _ => Ok(()),
    }
}

/// Refuses a sender that was restored to a time before the version which the mirror shows.
fn check_sender(
    mirror: &MirrorRow,
    last: Option<u64>,
    transfer: &IncomingTransfer,
    base: Option<BucketId>,
) -> Result<(), TransferRefusal> {
    let has_received = mirror.shown.is_some() && mirror.source.is_some() && !mirror.is_demoted;
    let Some(shown_by) = mirror.shown_by.or(last).filter(|_| has_received) else {
        return Ok(());
    };
    let is_of_its_time = |number: u64| {
        number / NUMBERS_PER_INCARNATION == shown_by / NUMBERS_PER_INCARNATION && number >= shown_by
    };
    let mut ends = transfer.sender.iter().flat_map(|it| &it.ledger_ends);
    let remembers = is_of_its_time(transfer.record.number)
        || base == mirror.shown
        || ends.any(|end| is_of_its_time(*end));
    match remembers || transfer.may_go_back {
        true => Ok(()),
        false => Err(TransferRefusal::SenderBehind(shown_by)),
    }
}

/// A transfer that is open already keeps its progress, and takes its key from the new header.
pub(super) fn open(txn: &mut Txn<'_>, transfer: &IncomingTransfer) -> ApplyResult {
    let Admitted {
        mut bucket,
        mut mirror,
        base,
        ..
    } = admit(txn, transfer)?;
    let key = Some((transfer.record.id, transfer.key.clone()));
    if let Some(work) = work_for(&mirror, transfer).cloned() {
        // The earlier header may have been sealed for a site key that is gone.
        if feature_level::of_namespace(txn)? >= feature_level::RESEALED_TRANSFERS {
            mirror.work = Some(MirrorWorkRow {
                transfer: key,
                ..work
            });
            MIRRORS.put(txn, &transfer.bucket, &mirror);
        }
        return Ok(Reply::Done);
    }
    if is_guarded(txn)? {
        mirror.is_demoted |= mirror.source.is_none() && mirror.shown.is_some();
        let stream = (transfer.from.to_string(), transfer.record.bucket);
        let last = RECEIVED.get(txn, &stream)?.map(|last| last.number);
        mirror.shown_by = mirror.shown_by.or(last);
    }
    mirror.source = Some((transfer.from, transfer.record.bucket));
    mirror.work = Some(MirrorWorkRow {
        turn: next_revision(txn)?,
        stage: MirrorStage::Settling { after: None },
        base,
        prefix: transfer.prefix.clone(),
        transfer: key,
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
    (sealed, inputs): (Option<Bytes>, Vec<messages::metadata::DatasetIdentity>),
) -> ApplyResult {
    let Admitted {
        site,
        mut mirror,
        version,
        displaced,
        ..
    } = admit(txn, transfer)?;
    if work_for(&mirror, transfer).is_none_or(|work| work.stage != MirrorStage::Complete) {
        return Err(TransferRefusal::TurnOver.into());
    }
    let (bucket, record) = (transfer.bucket, &transfer.record);
    if let Some(holder) = displaced {
        writable_bucket(txn, bucket, kek_version)?;
        if versions_of_bucket(txn, bucket)?.len() >= MAX_DATASETS as usize {
            return Err(Refusal::TooManyDatasets.into());
        }
        // A sender cannot remove a version here, so it only gives up its number.
        let description = DESCRIPTIONS.get(txn, &(bucket, holder))?;
        let renamed = datasets::rename(txn, holder, next_automatic_number(txn, bucket)?)?;
        if let Some(description) = description {
            DESCRIPTIONS.put(txn, &(bucket, renamed), &description);
        }
        mirror.shown = mirror
            .shown
            .map(|id| if id == holder { renamed } else { id });
    }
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
        inputs,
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
    if let Some(sender) = &transfer.sender {
        let row = DATASETS.get(txn, &id)?.ok_or(StoreError::Damaged)?;
        let left_out = sender.left_out;
        DATASETS.put(txn, &id, &DatasetRow { left_out, ..row });
        mirror.sender = Some(sender.protection.clone());
    }
    let before = mirror.shown.map(|shown| DATASETS.get(txn, &shown));
    let (before, is_guarded) = (before.transpose()?.flatten(), is_guarded(txn)?);
    let shows_all = before.as_ref().is_some_and(|row| row.prefix.is_none());
    // A state of replication is what the bucket has now, whatever the sender's clock says.
    let is_older = before.is_some_and(|row| created < row.created)
        && !(transfer.is_automatic && record.is_continuous)
        && !mirror.is_demoted;
    let stays = transfer.prefix.is_some() && shows_all
        || is_guarded
            && is_older
            && !transfer.may_go_back
            && (shows_all || transfer.prefix.is_some());
    if let Some(shown) = mirror.shown {
        // Its time counts from now, however long it was the newest.
        match AUTOMATIC.get(txn, &(bucket, shown))? {
            Some(row) => {
                let row = AutomaticRow {
                    kept_until_ms,
                    ..row
                };
                AUTOMATIC.put(txn, &(bucket, shown), &row);
            }
            None if is_guarded && record.is_continuous && !mirror.is_demoted => {
                past_states::note(txn, shown, kept_until_ms)?;
            }
            None => {}
        }
    }
    if !stays {
        mirror.shown = Some(id);
        mirror.shown_by = is_guarded.then_some(record.number);
        mirror.is_demoted = false;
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
