//! Checks the records that operators name, and says what became of each target of a destruction.

use super::Destructions;
use crate::transfers::outgoing_requests::counterparts;
use messages::copies::CopyHolder;
use messages::destruction::DestructionTarget;
use messages::metadata::{ErasureObstacle, FILLER_NAME, MetadataError};
use messages::records::{
    ELSEWHERE, MAX_RECORD_VERSIONS, RecordState, RecordVersion, RemainingVersion, TargetFinding,
    TargetOutcome,
};
use metadata_core::keyring::targets::DestroyedTarget;
use metadata_state::queries::deletion_plan;
use metadata_state::queries::erasure::heads_of;
use metadata_state::queries::erasure::queue::{Queued, due_erasure, ready};
use metadata_state::queries::erasure::record_versions::{add_datasets, record_versions};
use metadata_state::queries::target_rows::{is_stored, stored_versions};
use metadata_state::reply::TransferRefusal;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKETS, DESTRUCTIONS, ERASURE_OUTCOMES, OutcomeRow, TableKey};
use std::collections::{BTreeMap, BTreeSet};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

impl Destructions {
    /// Refuses what cannot be named, and a record whose key has never had one of its versions: nothing would be erased, and it would count as done.
    pub(crate) async fn check_target(
        &self,
        target: &DestructionTarget,
    ) -> Result<(), MetadataError> {
        let named = target.clone();
        if let Some(refusal) = self
            .core
            .read_few(move |store| deletion_plan::refusal(store, &named))
            .await?
        {
            return Err(refusal);
        }
        let DestructionTarget::Record {
            bucket,
            key,
            member,
            versions,
            ..
        } = target.clone()
        else {
            return Ok(());
        };
        let malformed = |text: String| Err(MetadataError::Malformed(text));
        if let Some(Err(why)) = member.as_deref().map(check_member) {
            return malformed(why);
        }
        if !(1..=MAX_RECORD_VERSIONS).contains(&versions.len()) {
            return Err(TransferRefusal::Inexact.into());
        }
        let unknown = move |store: &Store| {
            let object = (bucket, key);
            let mut known = Vec::from_iter(
                record_versions(store, &object, &versions)?
                    .iter()
                    .map(|it| it.version),
            );
            if is_absent(store, &object)? {
                known.push(ELSEWHERE);
            }
            Ok(versions.into_iter().find(|id| !known.contains(id)))
        };
        match self.core.read(unknown).await? {
            Some(id) => malformed(format!("the object has no version {id}")),
            None => Ok(()),
        }
    }

    /// As the call with this name.
    pub(crate) async fn record_versions(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        only: Vec<VersionId>,
    ) -> Result<Vec<RecordVersion>, MetadataError> {
        self.core
            .read(move |store| {
                let object = (bucket, key);
                let mut known = known_versions(store, &object, &only)?;
                add_datasets(store, &object, &mut known)?;
                Ok(known)
            })
            .await
    }

    /// Of the targets whose deletion has ended, by their places. Nothing is known about a record from below feature level 9.
    pub(crate) async fn findings(
        &self,
        number: u64,
        targets: Vec<DestroyedTarget>,
    ) -> Result<BTreeMap<u32, TargetFinding>, MetadataError> {
        self.core
            .read(move |store| {
                let row = DESTRUCTIONS.get(store, &number)?;
                let ended = row.map_or(0, |row| row.begun.map_or(row.gone, |_| u32::MAX));
                let found = (0..ended).zip(targets).map(|(index, it)| {
                    Ok(finding(store, (number, index), it)?.map(|it| (index, it)))
                });
                found.filter_map(Result::transpose).collect()
            })
            .await
    }

    /// The buckets that had a destruction's records, and those that still have some.
    pub(crate) async fn buckets_of_records(
        &self,
        number: u64,
        findings: &[TargetFinding],
    ) -> Result<(BTreeSet<BucketId>, Vec<CopyHolder>), MetadataError> {
        let mut had: BTreeSet<_> = findings
            .iter()
            .flat_map(|it| &it.remaining)
            .map(|it| it.bucket)
            .collect();
        self.core
            .read(move |store| {
                let mut holders = Vec::new();
                for &id in &had {
                    let name = BUCKETS.get(store, &id)?.map(|row| row.bucket.name);
                    holders.extend(name.map(|name| CopyHolder { name, id }));
                }
                for row in ERASURE_OUTCOMES.scan(store, &number.bytes()) {
                    had.extend(row?.1.buckets);
                }
                Ok((had, holders))
            })
            .await
    }
}

/// The error is for people.
pub(super) fn check_member(name: &str) -> Result<(), String> {
    if !(1..=1024).contains(&name.len()) {
        return Err("the name of a member has 1 to 1024 bytes".to_owned());
    }
    let parts = name.split('/').filter(|part| !["", "."].contains(part));
    match parts.eq([FILLER_NAME]) {
        true => Err(format!("{FILLER_NAME} is what an erased member leaves")),
        false => Ok(()),
    }
}

/// The versions of a key without their data set versions, and [`ELSEWHERE`] if only other sites may have the key.
pub(super) fn known_versions(
    store: &Store,
    object: &(BucketId, ObjectKey),
    only: &[VersionId],
) -> Result<Vec<RecordVersion>, StoreError> {
    let mut known = record_versions(store, object, only)?;
    if is_absent(store, object)? && !counterparts(store, object.0, Some(&object.1))?.is_empty() {
        known.push(RecordVersion {
            version: ELSEWHERE,
            state: RecordState::Gone {
                successors: Vec::new(),
            },
        });
    }
    Ok(known)
}

/// Whether a key has nothing here, and can be named nevertheless.
fn is_absent(store: &Store, object: &(BucketId, ObjectKey)) -> Result<bool, StoreError> {
    Ok(heads_of(store, object).next().transpose()?.is_none())
}

/// The shards that the erasure under way waits for, and then the locked objects.
pub(crate) fn waiting_objects(store: &Store) -> Result<Vec<DestructionTarget>, StoreError> {
    let Some(due) = due_erasure(store)? else {
        return Ok(Vec::new());
    };
    let mut waiting = BTreeSet::new();
    for found in ready(store, &due, None) {
        let ((_, object, _), _, key, now) = found?;
        let is_locked = matches!(now, Queued::Locked);
        if (is_locked || due.member.is_some() && matches!(now, Queued::Stored { .. }))
            && let Some(row) = BUCKETS.get(store, &object.bucket)?
        {
            let target = DestructionTarget::Record {
                bucket: object.bucket,
                name: row.bucket.name,
                key,
                member: due.member.clone(),
                versions: Vec::new(),
            };
            waiting.insert((is_locked, target));
        }
    }
    Ok(waiting.into_iter().map(|(_, target)| target).collect())
}

fn finding(
    store: &Store,
    at: (u64, u32),
    DestroyedTarget {
        target,
        equal,
        names,
        has_more_names,
        is_uncompared,
        ..
    }: DestroyedTarget,
) -> Result<Option<TargetFinding>, StoreError> {
    let (outcome, counts) = match &target {
        DestructionTarget::Record { member, .. } => {
            let Some(mut counts) = ERASURE_OUTCOMES.get(store, &at)?.filter(|it| it.is_final)
            else {
                return Ok(None);
            };
            if counts.remaining == 0 {
                for version in stored_versions(store, &target)? {
                    counts.remaining += 1;
                    counts.first_remaining.push(RemainingVersion {
                        bucket: target.bucket(),
                        version,
                        obstacle: ErasureObstacle::StillStored,
                    });
                }
            }
            counts.remaining += equal.count;
            counts.first_remaining.extend(&equal.first);
            let outcome = match (counts.remaining, counts.erased, member) {
                (1.., ..) => TargetOutcome::Outstanding,
                (0, 0, Some(_)) => TargetOutcome::NotFound,
                _ if target.versions() == [ELSEWHERE] => TargetOutcome::NotFound,
                _ if is_uncompared => TargetOutcome::NotChecked,
                _ => TargetOutcome::Erased,
            };
            (outcome, counts)
        }
        _ if is_stored(store, at, &target)? => (TargetOutcome::Outstanding, OutcomeRow::default()),
        _ => (TargetOutcome::Erased, OutcomeRow::default()),
    };
    Ok(Some(TargetFinding {
        target,
        outcome,
        erased_versions: counts.erased,
        remaining_versions: counts.remaining,
        remaining: counts.first_remaining,
        sites: Vec::new(),
        names,
        has_more_names,
    }))
}
