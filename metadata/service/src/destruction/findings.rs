//! Checks the records that operators name, and says what became of each target of a destruction.

use super::Destructions;
use messages::copies::CopyHolder;
use messages::destruction::DestructionTarget;
use messages::metadata::{FILLER_NAME, MetadataError};
use messages::records::{MAX_RECORD_VERSIONS, TargetFinding, TargetOutcome};
use metadata_state::feature_level;
use metadata_state::queries::deletion_plan;
use metadata_state::queries::erasure::queue::{Queued, due_erasure, ready};
use metadata_state::queries::erasure::record_versions::record_versions;
use metadata_state::reply::TransferRefusal;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKETS, DESTRUCTIONS, ERASURE_OUTCOMES, OutcomeRow, TableKey};
use std::collections::BTreeSet;
use types::id::BucketId;

impl Destructions {
    /// Refuses a record whose key has never had one of its versions: nothing would be erased, and it would count as done.
    pub(crate) async fn check_record(
        &self,
        target: &DestructionTarget,
    ) -> Result<(), MetadataError> {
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
        self.core
            .require_level(feature_level::EXACT_ERASURES)
            .await?;
        let malformed = |text: String| Err(MetadataError::Malformed(text));
        if member
            .as_ref()
            .is_some_and(|it| !(1..=1024).contains(&it.len()))
        {
            return malformed("the name of a member has 1 to 1024 bytes".to_owned());
        }
        let is_filler = |it: String| {
            it.split('/')
                .filter(|part| !["", "."].contains(part))
                .eq([FILLER_NAME])
        };
        if member.is_some_and(is_filler) {
            return malformed(format!("{FILLER_NAME} is what an erased member leaves"));
        }
        if !(1..=MAX_RECORD_VERSIONS).contains(&versions.len()) {
            return Err(TransferRefusal::Inexact.into());
        }
        let unknown = self.core.read(move |store| {
            let known = record_versions(store, &(bucket, key), &versions)?;
            Ok(versions
                .into_iter()
                .find(|id| known.iter().all(|it| it.version != *id)))
        });
        match unknown.await? {
            Some(id) => malformed(format!("the object has no version {id}")),
            None => Ok(()),
        }
    }

    /// Of the targets whose deletion has ended. Nothing is known about a record from below feature level 9.
    pub(crate) async fn findings(
        &self,
        number: u64,
        targets: &[DestructionTarget],
    ) -> Result<Vec<TargetFinding>, MetadataError> {
        let targets = targets.to_vec();
        self.core
            .read(move |store| {
                let row = DESTRUCTIONS.get(store, &number)?;
                let ended = row.map_or(0, |row| row.begun.map_or(row.gone, |_| u32::MAX));
                let found = (0..ended)
                    .zip(targets)
                    .map(|(index, it)| finding(store, (number, index), it));
                found.filter_map(Result::transpose).collect()
            })
            .await
    }

    /// The buckets that had a destruction's records, and those that still have some.
    pub(crate) async fn buckets_of_records(
        &self,
        number: u64,
    ) -> Result<(Vec<BucketId>, Vec<CopyHolder>), MetadataError> {
        self.core
            .read(move |store| {
                let (mut had, mut holders) = (Vec::new(), Vec::new());
                for row in ERASURE_OUTCOMES.scan(store, &number.bytes()) {
                    let outcome = row?.1;
                    had.extend(outcome.buckets);
                    for id in outcome.first_remaining.iter().map(|it| it.bucket) {
                        let name = BUCKETS.get(store, &id)?.map(|row| row.bucket.name);
                        holders.extend(name.map(|name| CopyHolder { name, id }));
                    }
                }
                Ok((had, holders))
            })
            .await
    }
}

/// The shards that the erasure under way waits for, and then the locked objects.
pub(crate) fn waiting_objects(store: &Store) -> Result<Vec<DestructionTarget>, StoreError> {
    let Some(due) = due_erasure(store)? else {
        return Ok(Vec::new());
    };
    let mut waiting = BTreeSet::new();
    for ((_, object, _), _, key, now) in ready(store, &due, None)? {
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
    target: DestructionTarget,
) -> Result<Option<TargetFinding>, StoreError> {
    let (outcome, counts) = match &target {
        DestructionTarget::Record { member, .. } => {
            let Some(counts) = ERASURE_OUTCOMES.get(store, &at)?.filter(|it| it.is_final) else {
                return Ok(None);
            };
            let outcome = match (counts.remaining, counts.erased, member) {
                (1.., ..) => TargetOutcome::Outstanding,
                (0, 0, Some(_)) => TargetOutcome::NotFound,
                _ => TargetOutcome::Erased,
            };
            (outcome, counts)
        }
        DestructionTarget::Bucket { .. } | DestructionTarget::Dataset { .. }
            if deletion_plan::exists(store, &target)? =>
        {
            (TargetOutcome::Outstanding, OutcomeRow::default())
        }
        // An object's deletion ends with the command that finds no version of it. Its key may be used again.
        _ => (TargetOutcome::Erased, OutcomeRow::default()),
    };
    Ok(Some(TargetFinding {
        target,
        outcome,
        erased_versions: counts.erased,
        remaining_versions: counts.remaining,
        remaining: counts.first_remaining,
        sites: Vec::new(),
    }))
}
