//! Which label a bucket gets because it has copies of a bucket whose label was raised.
//!
//! A label belongs to a bucket, so the whole bucket rises. A bucket that two operators have lowered keeps its label for
//! the copies that it had then ([`super::copies::CopySearch::below_label`]).

use crate::reply::MAX_EARLIER_LABELS;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BUCKET_NAMES, BUCKETS, BucketRow, DATASETS, LOWERINGS, NAMED_REVISIONS, RAISES, RaiseRow,
    TableKey,
};
use messages::recovery::OpenCopies;
use types::id::BucketId;
use types::{BucketName, Label};

/// Most buckets with open copies that a row or the status names.
pub const MAX_OPEN: usize = 20;

/// What a raise means for a bucket that has copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyLabel {
    /// Its label covers the new one, it is exempt, or it is gone.
    Stays,
    Rises {
        from: Label,
        to: Label,
    },
    /// Only an operator can close it.
    Open,
}

/// # Errors
/// When the store is broken.
pub fn copy_label(
    rows: &impl Rows,
    raise: &RaiseRow,
    holder: BucketId,
) -> Result<CopyLabel, StoreError> {
    let Some(row) = BUCKETS.get(rows, &holder)? else {
        return Ok(CopyLabel::Stays);
    };
    let from = row.bucket.label.clone();
    // Below feature level 11 lowerings were not noted. This one shows in the labels that the bucket has had.
    let was_lowered = !from.dominates(&raise.from)
        && row.label_digests().include(&raise.from)
        && !LOWERINGS.contains(rows, &holder)?;
    if from.dominates(&raise.to) || was_lowered {
        return Ok(CopyLabel::Stays);
    }
    let Some(to) = covering_label(&from, &raise.to) else {
        return Ok(CopyLabel::Open);
    };
    // An owner is known to have a key for the new label, but not for a higher one.
    let is_allowed =
        (raise.owner.as_ref()).is_none_or(|owner| *owner == row.bucket.owner && to == raise.to);
    let is_possible =
        row.earlier_labels.len() < MAX_EARLIER_LABELS && !is_name_taken(rows, &row, &to)?;
    Ok(match is_allowed && is_possible {
        true => CopyLabel::Rises { from, to },
        false => CopyLabel::Open,
    })
}

/// The first buckets whose copies wait for an operator.
///
/// # Errors
/// When the store is broken.
pub fn open_copies(rows: &impl Rows) -> Result<Vec<OpenCopies>, StoreError> {
    let mut all = Vec::new();
    for row in RAISES.entries(rows, &[]) {
        let (source, raise) = row?;
        for &holder in &raise.open {
            if copy_label(rows, &raise, holder)? != CopyLabel::Stays {
                all.push(OpenCopies { source, holder });
            }
            if all.len() == MAX_OPEN {
                return Ok(all);
            }
        }
    }
    Ok(all)
}

/// The lowest label that dominates both. `None`: they are released to different nations only.
pub(crate) fn covering_label(one: &Label, other: &Label) -> Option<Label> {
    let releasability = match one.releasability.is_empty() || other.releasability.is_empty() {
        true => &one.releasability | &other.releasability,
        false => &one.releasability & &other.releasability,
    };
    let label = Label {
        level: one.level.max(other.level),
        compartments: &one.compartments | &other.compartments,
        releasability,
    };
    (label.dominates(one) && label.dominates(other)).then_some(label)
}

/// Whether another bucket at that label has the name of this one, or of one of its data set versions.
pub(crate) fn is_name_taken(
    rows: &impl Rows,
    row: &BucketRow,
    label: &Label,
) -> Result<bool, StoreError> {
    for (name, _) in names_of(rows, row)? {
        if BUCKET_NAMES.contains(rows, &(name, label.digest()))? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The names of the bucket and of its data set versions, which have its label.
pub(crate) fn names_of(
    rows: &impl Rows,
    row: &BucketRow,
) -> Result<Vec<(BucketName, BucketId)>, StoreError> {
    let mut names = vec![(row.bucket.name.clone(), row.bucket.id)];
    for named in NAMED_REVISIONS.scan(rows, &row.bucket.id.bytes()) {
        let id = named?.1.dataset;
        let dataset = DATASETS.get(rows, &id)?.ok_or(StoreError::Damaged)?;
        names.push((dataset.name, id));
    }
    Ok(names)
}
