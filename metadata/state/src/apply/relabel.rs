//! Gives a bucket another label, and a new key with it.
//!
//! ```text
//! the new label dominates the old one    fewer people may read the bucket: one operator
//! anything else                          others may read it: two operators, with a reason
//! ```
//!
//! This changes rows of both halves, since access must never depend on a label that nobody has approved.
//!
//! Commits under earlier versions of the bucket's key are refused from now on, because whoever wrote at the old label may
//! not write any more. Multipart uploads end for the same reason. What is stored is sealed again in the background, as
//! when a key is replaced. Until then, the row says which label a version of the key belongs to.
//!
//! A raise also leaves a row, by which the leader raises the buckets with recorded copies (`queries/copy_labels.rs`).

use super::namespace::next_revision;
use super::namespace::objects::uploads;
use super::{ApplyResult, cluster, level_checks};
use crate::command::{CopyLabelCommand, RelabelBucket};
use crate::feature_level;
use crate::queries::copy_labels::{CopyLabel, MAX_OPEN, copy_label, is_name_taken, names_of};
use crate::queries::time::cluster_time_ms;
use crate::reply::{MAX_EARLIER_LABELS, Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{BUCKET_NAMES, BUCKETS, BucketRow, EarlierLabel, LOWERINGS, RAISES, RaiseRow};
use messages::approvals::ApprovalSubject;
use messages::labels::{MAX_REASON, Relabel};
use types::Label;
use types::id::BucketId;

/// Idempotent: a bucket that has the label already keeps it. An operator's command then goes to its copies again.
pub(super) fn apply(txn: &mut Txn<'_>, command: &RelabelBucket) -> ApplyResult {
    level_checks::require_cluster_level(txn, feature_level::RELABELLING)?;
    level_checks::require_namespace_level(txn, feature_level::RELABELLING)?;
    let Relabel {
        bucket,
        from,
        to,
        reason,
    } = &command.change;
    let row = BUCKETS.get(txn, bucket)?.ok_or(Refusal::NoSuchBucket)?;
    let owner = (command.by == RelabelBucket::OWNER).then(|| row.bucket.owner.clone());
    if row.bucket.label == *to {
        if owner.is_none() && !row.earlier_labels.is_empty() {
            let earlier = RAISES.get(txn, bucket)?.map(|raise| raise.from);
            note_raise(txn, *bucket, (earlier.as_ref().unwrap_or(from), to), None)?;
        }
        return Ok(Reply::Done);
    }
    if row.bucket.label != *from {
        return Err(Refusal::LabelChanged.into());
    }
    if row.earlier_labels.len() >= MAX_EARLIER_LABELS {
        return Err(Refusal::TooManyLabels.into());
    }
    if command.kek_version <= row.kek_version {
        return Err(Refusal::KekRetired.into());
    }
    if is_name_taken(txn, &row, to)? {
        let owner = row.bucket.owner;
        return Err(Refusal::BucketExists { owner }.into());
    }
    if !to.dominates(from) {
        if !cluster::approvals::is_reason(reason, MAX_REASON) {
            return Err(Refusal::BadReason.into());
        }
        let (bucket, label) = (*bucket, to.clone());
        let subject = ApprovalSubject::Relabel { bucket, label };
        let decided = cluster::approvals::decide(txn, command.by, &subject, reason)?;
        if let Some(waits) = decided {
            return Ok(waits);
        }
        note_lowering(txn, bucket, to)?;
    }
    if !from.dominates(to) {
        note_raise(txn, *bucket, (from, to), owner)?;
    }
    relabel(txn, row, to, command.kek_version)?;
    Ok(Reply::Done)
}

/// Repeating a command changes nothing. Nor does one for a raise that a later change of the label has replaced.
pub(super) fn apply_to_copies(txn: &mut Txn<'_>, command: &CopyLabelCommand) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::COPY_LABELS)?;
    let (CopyLabelCommand::Raise {
        source, revision, ..
    }
    | CopyLabelCommand::End {
        source, revision, ..
    }) = command;
    let raise = RAISES.get(txn, source)?;
    let Some(raise) = raise.filter(|raise| raise.revision == *revision) else {
        return Ok(Reply::Done);
    };
    match command {
        CopyLabelCommand::Raise {
            holder,
            from: seen,
            kek_version,
            ..
        } => {
            if let CopyLabel::Rises { from, to } = copy_label(txn, &raise, *holder)?
                && from == *seen
            {
                let row = BUCKETS.get(txn, holder)?.ok_or(StoreError::Damaged)?;
                if *kek_version <= row.kek_version {
                    return Err(Refusal::KekRetired.into());
                }
                relabel(txn, row, &to, *kek_version)?;
            }
        }
        CopyLabelCommand::End { open, .. } if open.is_empty() => RAISES.delete(txn, source),
        CopyLabelCommand::End { open, .. } => {
            let open = open.iter().take(MAX_OPEN).copied().collect();
            RAISES.put(txn, source, &RaiseRow { open, ..raise });
        }
    }
    Ok(Reply::Done)
}

/// Has the leader raise the buckets that have copies of this one: those of `owner`, or all.
pub(crate) fn note_raise(
    txn: &mut Txn<'_>,
    bucket: BucketId,
    (from, to): (&Label, &Label),
    owner: Option<String>,
) -> Result<(), StoreError> {
    if feature_level::of_namespace(txn)? >= feature_level::COPY_LABELS {
        let raise = RaiseRow {
            revision: next_revision(txn)?,
            from: from.clone(),
            to: to.clone(),
            owner,
            open: RAISES.get(txn, &bucket)?.map_or(Vec::new(), |it| it.open),
        };
        RAISES.put(txn, &bucket, &raise);
    }
    Ok(())
}

/// Exempts the copies that the bucket has now from raises of their sources. Its own copies need no more than its label.
fn note_lowering(txn: &mut Txn<'_>, bucket: BucketId, to: &Label) -> Result<(), StoreError> {
    if feature_level::of_namespace(txn)? >= feature_level::COPY_LABELS {
        let revision = next_revision(txn)?;
        LOWERINGS.put(txn, &bucket, &revision);
        if let Some(raise) = RAISES.get(txn, &bucket)? {
            note_raise(txn, bucket, (&raise.from, to), raise.owner)?;
        }
    }
    Ok(())
}

fn relabel(
    txn: &mut Txn<'_>,
    mut row: BucketRow,
    to: &Label,
    kek_version: u32,
) -> Result<(), StoreError> {
    let digest = row.bucket.label.digest();
    for (name, id) in names_of(txn, &row)? {
        BUCKET_NAMES.delete(txn, &(name.clone(), digest));
        BUCKET_NAMES.put(txn, &(name, to.digest()), &id);
    }
    row.earlier_labels.push(EarlierLabel {
        last_kek: row.kek_version,
        digest,
    });
    row.bucket.label = to.clone();
    row.kek_version = kek_version;
    row.live_keks = vec![kek_version];
    row.rotated_ms = cluster_time_ms(txn)?;
    BUCKETS.put(txn, &row.bucket.id, &row);
    uploads::fence_uploads(txn, row.bucket.id)
}
