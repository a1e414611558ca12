//! Chooses the version that a transfer carries, and the one that it is the difference from.

use super::refused;
use messages::metadata::{AUTOMATIC_VERSIONS, MetadataError};
use metadata_state::queries::changes::first_after;
use metadata_state::queries::transfers::{
    exports_of, permission, protection, received_by, version_with_number, versions_of_bucket,
};
use metadata_state::queries::unsent::left_by;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{AUTOMATIC, DatasetRow, ExportRow, MIRRORS};
use types::id::BucketId;

/// What is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Choice {
    /// `None`: what the bucket has now.
    pub(super) dataset: Option<BucketId>,
    pub(super) base: Option<BucketId>,
}

type Chosen = Result<Result<Option<Choice>, MetadataError>, StoreError>;

pub(super) fn choose_version(
    store: &Store,
    bucket: BucketId,
    number: u32,
    since: Option<u32>,
) -> Chosen {
    let find = |number| {
        let missing = || refused(format!("the data set has no version v{number}"));
        version_with_number(store, bucket, number).map(|found| found.ok_or_else(missing))
    };
    let (version, base) = (find(number)?, since.map(find).transpose()?);
    let choose = || {
        let ((id, row), base) = (version?, base.transpose()?);
        match &base {
            Some((_, base)) if !is_base_of(base, &row) => Err(refused(
                "a difference needs an earlier version that has the same keys or all, and was named at feature level 8 or above; export the version whole",
            )),
            _ => Ok(Some(Choice {
                dataset: Some(id),
                base: base.map(|(id, _)| id),
            })),
        }
    };
    Ok(choose())
}

fn is_base_of(base: &DatasetRow, version: &DatasetRow) -> bool {
    base.identity.is_some()
        && base.revision < version.revision
        && (base.prefix.is_none() || base.prefix == version.prefix)
}

/// The base is the newest version that both sides have. Older named versions come first, if an earlier round has skipped
/// them, or if the site never had them, as when media have begun the mirror. The versions after the base follow in order,
/// then the bucket itself. Without `shown`, that is sent even if nothing has changed.
pub(super) fn choose_next(
    store: &Store,
    bucket: BucketId,
    site: &str,
    known: &[String],
    shown: Option<&str>,
    skipped: &[String],
) -> Chosen {
    let allowed = match permission(store, bucket, site, None)? {
        Ok(allowed) => allowed,
        Err(refusal) => return Ok(Err(refusal.into())),
    };
    let mirror = MIRRORS.get(store, &bucket)?;
    if mirror.as_ref().is_some_and(|it| {
        it.source
            .is_none_or(|(from, _)| from == allowed.site.identity.cluster)
    }) {
        return Ok(Err(refused(
            "the bucket is a mirror itself; replicate in the other direction, or promote it",
        )));
    }
    let (versions, ledger) = (
        versions_of_bucket(store, bucket)?,
        exports_of(store, bucket)?,
    );
    let identity = |(id, row): &(BucketId, DatasetRow)| row.shown(*id).shown_identity().to_string();
    let base = versions.iter().find(|it| {
        it.1.prefix.is_none() && it.1.identity.is_some() && known.contains(&identity(it))
    });
    let after = base.map_or(0, |(_, row)| row.revision);
    let choice = |dataset| {
        Ok(Ok(Some(Choice {
            dataset,
            base: base.map(|(id, _)| *id),
        })))
    };
    // A site that has sent to this bucket may have removed the versions that it lacks.
    let is_only_receiver = received_by(store, bucket, allowed.site.identity.cluster)?.is_empty();
    let is_missing = |it: &&(BucketId, DatasetRow)| {
        let identity = identity(it);
        !known.contains(&identity) && !skipped.contains(&identity)
    };
    for (id, version) in versions.iter().rev().filter(is_missing) {
        let sent = || (ledger.iter()).filter(|row| row.record.site == site && row.dataset == *id);
        let is_open = sent().any(|row| row.record.confirmed.is_none());
        // A state that was never sent, or has arrived and is gone there, is outdated.
        let is_state = AUTOMATIC.contains(store, &(bucket, *id))? && mirror.is_none();
        if version.revision > after && (!is_state || is_open) {
            return choice(Some(*id));
        }
        let was_skipped = is_open
            && sent().all(|row| {
                row.record.is_continuous && !row.is_automatic && row.record.confirmed.is_none()
            });
        let is_named = version.name.version_number() <= Some(AUTOMATIC_VERSIONS);
        let was_never_there = is_named && is_only_receiver && sent().next().is_none();
        if was_skipped || was_never_there {
            return Ok(Ok(Some(Choice {
                dataset: Some(*id),
                base: base
                    .filter(|_| version.identity.is_some())
                    .map(|(id, _)| *id),
            })));
        }
    }
    // A lost receipt is made up for by an empty transfer.
    let is_receipt = |row: &&ExportRow| {
        row.record.site == site
            && row.record.confirmed.is_some()
            && base.is_some_and(|base| base.0 == row.dataset && shown == Some(&identity(base)))
    };
    let is_current = match ledger.iter().rfind(is_receipt) {
        None => false,
        Some(row) => {
            let told = row.protection.as_ref().zip(protection(store, bucket)?);
            first_after(store, bucket, after)?.is_none()
                && left_by(store, row).next().transpose()?.is_none()
                && told.is_some_and(|(told, now)| told.is_set_like(&now))
        }
    };
    match is_current || mirror.is_some() {
        true => Ok(Ok(None)),
        false => choice(None),
    }
}
