//! Sites, and the transfers to and from them (`docs/design/transfers.md`).

pub(super) mod destroyed;
pub(super) mod exports;
mod mirrors;
mod unsent;

use super::cluster::approvals;
use super::namespace::datasets::{self, past_states};
use super::namespace::erasure;
use super::namespace::reclaim::lifecycle::NO_REQUEST;
use super::{ApplyError, ApplyResult, level_checks};
use crate::command::TransferCommand;
use crate::feature_level;
use crate::queries::datasets::storing_bucket;
use crate::queries::past_states::unneeded_versions;
use crate::queries::time::cluster_time_ms;
use crate::queries::transfers::next_automatic_number;
use crate::reply::{Refusal, Reply, TransferRefusal};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::TableKey;
use crate::tables::{AUTOMATIC, AutomaticRow, BUCKETS, CARRY_OVERS, SITE_SECRETS, SITES};
use bytes::Bytes;
use messages::approvals::ApprovalSubject;
use messages::metadata::{DatasetIdentity, NameDataset, WallTime};
use messages::sites::{MAX_SITES, Site};
use sha2::{Digest, Sha256};
use types::codec;
use types::id::BucketId;

/// How long a version stays after somebody has said that they read it.
const HOLD_MS: u64 = 600_000;

pub(super) fn apply(txn: &mut Txn<'_>, wall: WallTime, command: &TransferCommand) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::TRANSFERS)?;
    level_checks::require_namespace_level(txn, feature_level::TRANSFERS)?;
    match command {
        TransferCommand::SetSecret { name, was, now } => {
            set_secret(txn, name, was.as_ref(), now.as_ref())
        }
        TransferCommand::AddSite { by, site } => add_site(txn, *by, site),
        TransferCommand::RemoveSite { name } => {
            SITES.get(txn, name)?.ok_or(TransferRefusal::NoSuchSite)?;
            SITES.delete(txn, name);
            exports::withdraw(txn, &[], name)
        }
        TransferCommand::Approve { by, scope } => exports::approve(txn, *by, scope),
        TransferCommand::Withdraw { bucket, site } => exports::withdraw(txn, &bucket.bytes(), site),
        TransferCommand::Export(new) => exports::begin(txn, wall, new),
        TransferCommand::Confirm { bucket, number } => {
            exports::confirm(txn, wall, *bucket, *number)
        }
        TransferCommand::Open(transfer) => mirrors::open(txn, transfer),
        TransferCommand::Publish {
            transfer,
            created,
            kek_version,
            description,
            inputs,
        } => mirrors::publish(
            txn,
            *created,
            transfer,
            *kek_version,
            (description.clone(), inputs.clone()),
        ),
        TransferCommand::Note {
            bucket,
            turn,
            from,
            to,
        } => mirrors::note(txn, *bucket, *turn, from, to),
        TransferCommand::Promote { bucket } => mirrors::promote(txn, *bucket),
        TransferCommand::Demote { bucket, identity } => {
            mirrors::demote(txn, wall, *bucket, *identity)
        }
        TransferCommand::Hold { dataset } => hold(txn, *dataset),
        TransferCommand::Prune { bucket } => {
            for (dataset, kept_until_ms) in unneeded_versions(txn, *bucket)? {
                if let Some(until_ms) = kept_until_ms {
                    past_states::note(txn, dataset, until_ms)?;
                }
                datasets::drop(txn, dataset)?;
            }
            datasets::release_inherited(txn, *bucket)?;
            past_states::forget_ended(txn, *bucket).map(|()| Reply::Done)
        }
        TransferCommand::AllowCarryOver { bucket, for_ms } => {
            allow_carry_over(txn, *bucket, *for_ms)
        }
        TransferCommand::Replace(replace) => erasure::replace(txn, replace),
        TransferCommand::NoteClean {
            bucket,
            key,
            version,
        } => erasure::by_key::note_clean(txn, &(*bucket, key.clone()), *version),
        _ if feature_level::of_namespace(txn)? < feature_level::EXACT_ERASURES => {
            Err(Refusal::LevelTooLow.into())
        }
        TransferCommand::Erase(step) => erasure::step(txn, step),
        TransferCommand::Admit { by, destroyed } => destroyed::admit(txn, *by, *destroyed),
        TransferCommand::LeaveOut {
            bucket,
            number,
            objects,
        } => unsent::note(txn, *bucket, *number, objects),
        TransferCommand::Contact {
            bucket,
            site,
            shown,
        } => exports::contact(txn, *bucket, site, *shown),
        TransferCommand::Recall {
            bucket,
            revision,
            for_erasure,
        } => past_states::recall(txn, *bucket, *revision, *for_erasure),
    }
}

fn set_secret(
    txn: &mut Txn<'_>,
    name: &String,
    was: Option<&Bytes>,
    now: Option<&Bytes>,
) -> ApplyResult {
    if SITE_SECRETS.get(txn, name)?.as_ref() != was {
        return Err(Refusal::HeadMoved.into());
    }
    match now {
        Some(sealed) => SITE_SECRETS.put(txn, name, sealed),
        None => SITE_SECRETS.delete(txn, name),
    }
    Ok(Reply::Done)
}

/// A name stays with its cluster, so approvals never pass to another one.
fn add_site(txn: &mut Txn<'_>, by: u64, site: &Site) -> ApplyResult {
    let known: Vec<(String, Site)> = SITES.entries(txn, &[]).collect::<Result<_, _>>()?;
    if known.iter().any(|(_, known)| known == site) {
        return Ok(Reply::Done);
    }
    let clashes = |(name, known): &(String, Site)| {
        (*name == site.name) != (known.identity.cluster == site.identity.cluster)
    };
    let others = known.iter().filter(|(name, _)| *name != site.name).count();
    if site.check().is_err() || others >= MAX_SITES || known.iter().any(clashes) {
        return Err(TransferRefusal::BadSite.into());
    }
    let subject = ApprovalSubject::Site {
        name: site.name.clone(),
        digest: Sha256::digest(codec::encode(site)).into(),
    };
    if let Some(waits) = approvals::decide(txn, by, &subject, "")? {
        return Ok(waits);
    }
    SITES.put(txn, &site.name, site);
    Ok(Reply::Done)
}

fn allow_carry_over(txn: &mut Txn<'_>, bucket: BucketId, for_ms: u64) -> ApplyResult {
    BUCKETS.get(txn, &bucket)?.ok_or(Refusal::NoSuchBucket)?;
    let now_ms = cluster_time_ms(txn)?;
    CARRY_OVERS.put(txn, &bucket, &now_ms.saturating_add(for_ms));
    let all: Vec<_> = CARRY_OVERS.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (ended, _) in all.into_iter().filter(|(_, until_ms)| *until_ms <= now_ms) {
        CARRY_OVERS.delete(txn, &ended);
    }
    Ok(Reply::Done)
}

fn hold(txn: &mut Txn<'_>, dataset: BucketId) -> ApplyResult {
    let key = (storing_bucket(txn, dataset)?, dataset);
    if let Some(row) = AUTOMATIC.get(txn, &key)? {
        let held_until_ms = cluster_time_ms(txn)?.saturating_add(HOLD_MS);
        AUTOMATIC.put(
            txn,
            &key,
            &AutomaticRow {
                held_until_ms,
                ..row
            },
        );
    }
    Ok(Reply::Done)
}

/// Names what a bucket has now, with the next of the cluster's own numbers.
fn name_state(
    txn: &mut Txn<'_>,
    wall: WallTime,
    bucket: BucketId,
    identity: DatasetIdentity,
) -> Result<BucketId, ApplyError> {
    let name = NameDataset {
        request: NO_REQUEST,
        bucket,
        number: next_automatic_number(txn, bucket)?,
        prefix: None,
    };
    named_id(datasets::name(txn, wall, &name, Some(identity))?)
}

fn named_id(reply: Reply) -> Result<BucketId, ApplyError> {
    match reply {
        Reply::Dataset(dataset) => Ok(dataset.id),
        _ => Err(StoreError::Damaged.into()),
    }
}
