//! What a key has, and which of that an erasure takes.

use super::{Origin, Record, Resolver};
use crate::destruction::findings::known_versions;
use messages::metadata::{LegalHold, MetadataError, ObjectVersion, WallTime};
use messages::records::{ELSEWHERE, MAX_RECORD_VERSIONS, RecordState, RecordVersion};
use messages::resolution::{Fate, Purpose, ResolvedName, StoredVersion};
use metadata_state::queries::erasure::key_timeline::{KeyTimeline, NumberedDatasets};
use metadata_state::queries::versions::find_named;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{CLOCK, KeptVersion};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::{BucketId, ObjectKey, VersionId};

/// The contents of a key.
#[derive(Default)]
pub(super) struct Contents {
    known: Vec<RecordVersion>,
    /// As in [`StoredVersion::datasets`].
    runs: BTreeMap<VersionId, Vec<(u32, u32)>>,
    /// The versions that are locked when the waiting time ends, and until when.
    locks: BTreeMap<VersionId, Option<WallTime>>,
}

impl Resolver {
    /// `only` chooses among the stored versions.
    pub(super) async fn contents(
        &self,
        bucket: BucketId,
        key: &ObjectKey,
        only: &[VersionId],
    ) -> Result<Contents, MetadataError> {
        let (object, only) = ((bucket, key.clone()), only.to_vec());
        let datasets = self.datasets(bucket).await?;
        let read = move |store: &Store| {
            let (all, mut runs) = (known_versions(store, &object, &only)?, BTreeMap::new());
            let timeline = KeyTimeline::read(store, &object)?;
            for it in &all {
                if let RecordState::Stored { .. } = it.state {
                    runs.insert(it.version, timeline.runs(&datasets, it.version));
                }
            }
            Ok((all, runs))
        };
        let (all, runs) = self.destructions.core.read(read).await?;
        let mut known = Vec::new();
        for it in all {
            // Only its copies reveal a deleted version, and they may all be hidden.
            let is_hidden = self.buckets.steward.is_some()
                && it.version != ELSEWHERE
                && matches!(it.state, RecordState::Gone { .. } | RecordState::Guessed)
                && self.copies(bucket, key, &[it.version]).await?.is_empty();
            if !is_hidden {
                known.push(it);
            }
        }
        let mut locks = BTreeMap::new();
        if self.buckets.get(bucket).is_some_and(|it| it.lock.is_some()) {
            let (object, after_ms) = ((bucket, key.clone()), self.after_ms());
            let versions = Vec::from_iter(known.iter().map(|it| it.version));
            let read = move |store: &Store| locked(store, &object, versions, after_ms);
            locks = self.destructions.core.read(read).await?;
        }
        Ok(Contents { known, runs, locks })
    }

    async fn datasets(&self, bucket: BucketId) -> Result<Arc<NumberedDatasets>, MetadataError> {
        // Keys are read side by side. The lock lets only the first of them read the bucket's versions.
        let mut known = self.datasets.lock().await;
        if let Some(datasets) = known.get(&bucket) {
            return Ok(Arc::clone(datasets));
        }
        let read = move |store: &Store| NumberedDatasets::read(store, bucket);
        let datasets = Arc::new(self.destructions.core.read(read).await?);
        known.insert(bucket, Arc::clone(&datasets));
        Ok(datasets)
    }

    /// Selects the `wanted` contents of a record, or without any, all that it has. Returns its origin, unless it has none of them.
    pub(super) fn select(
        &mut self,
        origin: Origin,
        fate: Fate,
        contents: &Contents,
        wanted: &[VersionId],
    ) -> Option<usize> {
        let mut versions = chosen(&contents.known, wanted);
        if let Purpose::Review { .. } = self.purpose {
            versions.retain(|it| wanted.contains(it));
        }
        let is_erased = versions.is_empty();
        if is_erased {
            let notes = contents.ids(|it| matches!(it, RecordState::Erased { .. }));
            versions.extend(notes.filter(|it| wanted.is_empty() || wanted.contains(it)));
        }
        if versions.is_empty() {
            return None;
        }
        let Record { bucket, key, .. } = origin.record.clone();
        if is_erased && self.records.contains_key(&origin.record) {
            return Some(self.add_record(origin, &versions));
        }
        let at = self.add_record(origin, &versions);
        if is_erased {
            self.unfound
                .push(self.name(Fate::ErasedBefore, at, bucket, &key));
        } else {
            self.follow_later(at, Vec::from_iter(versions.iter().copied()), Fate::Copy);
        }
        let is_locating = matches!(self.purpose, Purpose::Locate { .. });
        for it in contents.known.iter().filter(|it| it.version != ELSEWHERE) {
            let is_chosen = versions.contains(&it.version);
            if is_chosen || is_locating {
                self.unsought.push((at, bucket, key.clone(), it.version));
            }
            let fate = match (&it.state, is_chosen) {
                (RecordState::Stored { .. }, true) => fate,
                (RecordState::Gone { .. } | RecordState::Guessed, true) => Fate::Deleted,
                (RecordState::Gone { .. }, false) => Fate::OtherContent,
                (RecordState::Guessed, false) => Fate::Guessed,
                // The walk finds the other stored contents.
                (RecordState::Stored { .. } | RecordState::Erased { .. }, _) => continue,
            };
            if fate == Fate::Deleted && self.origins[at].record.member.is_none() {
                self.known_by_copies.insert(at);
            }
            if fate == Fate::OtherContent {
                self.follow_later(at, vec![it.version], Fate::OtherCopy);
            }
            self.note(
                it.version,
                contents.describe(it.version, self.name(fate, at, bucket, &key)),
            );
        }
        let stored =
            contents.ids(|it| !matches!(it, RecordState::Gone { .. } | RecordState::Guessed));
        let record = &self.origins[at].record;
        if stored.count().max(self.records[record].len()) > MAX_RECORD_VERSIONS {
            self.refuse(format!(
                "{} has more than {MAX_RECORD_VERSIONS} object versions; name some with --object-version, or destroy all of the key with --object",
                self.target(record, Vec::new())
            ));
        }
        Some(at)
    }

    /// Returns its origin.
    pub(super) fn add_record(&mut self, origin: Origin, versions: &BTreeSet<VersionId>) -> usize {
        let (at, record) = (self.origins.len(), &origin.record);
        if !self.records.contains_key(record) {
            let is_absent = versions.contains(&ELSEWHERE);
            self.sought.spell(
                record.bucket,
                &record.key,
                is_absent,
                super::related::place(at),
            );
        }
        self.records
            .entry(record.clone())
            .or_default()
            .extend(versions);
        self.selected += versions.len();
        self.origins.push(origin);
        at
    }
}

impl Contents {
    /// Whether other sites may have something under the key, which has nothing here.
    pub(super) fn is_elsewhere(&self) -> bool {
        self.known.iter().any(|it| it.version == ELSEWHERE)
    }

    pub(super) fn stored(&self) -> impl Iterator<Item = VersionId> {
        self.ids(|it| matches!(it, RecordState::Stored { .. }))
    }

    pub(super) fn is_note(&self, version: VersionId) -> bool {
        let mut notes = self.ids(|it| matches!(it, RecordState::Erased { .. }));
        notes.any(|it| it == version)
    }

    /// Adds where a version is stored. A locked one does not go.
    pub(super) fn describe(&self, version: VersionId, mut name: ResolvedName) -> ResolvedName {
        let lock = self.locks.get(&version);
        if name.fate.goes() && lock.is_some() {
            name.fate = Fate::Locked;
        }
        let state = self.known.iter().find(|it| it.version == version);
        if let Some(RecordState::Stored {
            length,
            modified,
            is_in_bucket,
            ..
        }) = state.map(|it| &it.state)
        {
            name.stored = Some(StoredVersion {
                length: *length,
                modified: *modified,
                is_in_bucket: *is_in_bucket,
                datasets: self.runs[&version].clone(),
                locked_until: lock.copied().flatten(),
            });
        }
        name
    }

    fn ids(&self, is_it: fn(&RecordState) -> bool) -> impl Iterator<Item = VersionId> {
        let found = self.known.iter().filter(move |it| is_it(&it.state));
        found.map(|it| it.version)
    }
}

/// A version that is gone counts if a chosen one is a whole copy of it, since its other copies have the same bytes.
fn chosen(known: &[RecordVersion], wanted: &[VersionId]) -> BTreeSet<VersionId> {
    let with = |is_it: fn(&RecordState) -> bool| {
        let found = known.iter().filter(move |it| is_it(&it.state));
        let is_wanted = |it: &VersionId| wanted.is_empty() || wanted.contains(it);
        found
            .map(|it| it.version)
            .filter(move |it| *it != ELSEWHERE && is_wanted(it))
    };
    let mut chosen = BTreeSet::from_iter(with(|it| matches!(it, RecordState::Stored { .. })));
    if chosen.is_empty() || !wanted.is_empty() {
        chosen.extend(with(|it| matches!(it, RecordState::Gone { .. })));
    }
    if !wanted.is_empty() {
        chosen.extend(with(|it| *it == RecordState::Guessed));
    }
    for it in known {
        if matches!(&it.state, RecordState::Gone { successors } if successors.iter().any(|id| chosen.contains(id)))
        {
            chosen.insert(it.version);
        }
    }
    chosen
}

fn locked(
    store: &Store,
    object: &(BucketId, ObjectKey),
    versions: Vec<VersionId>,
    after_ms: u64,
) -> Result<BTreeMap<VersionId, Option<WallTime>>, StoreError> {
    let then = CLOCK.get(store, &())?.unwrap_or_default().after(after_ms);
    let mut locks = BTreeMap::new();
    for version in versions {
        let found = find_named(store, object, ObjectVersion::Id(version))?;
        if let Some(KeptVersion::Object(head)) = found.map(|it| it.version)
            && head.lock.holds_at(then)
        {
            let has_end = head.lock.legal_hold != Some(LegalHold::On);
            locks.insert(
                version,
                head.lock.retention.filter(|_| has_end).map(|it| it.until),
            );
        }
    }
    Ok(locks)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Method: a key with two contents and a note. Of two contents that are gone, one became the second. The last is a guess.
    #[test]
    fn what_the_key_has_now_is_chosen_with_what_it_was_made_from() {
        let id = |number: u8| VersionId::new([number; 16]);
        let ids = |numbers: &[u8]| Vec::from_iter(numbers.iter().copied().map(id));
        let stored = RecordState::Stored {
            length: 1,
            modified: WallTime(0),
            is_in_bucket: true,
            datasets: Vec::new(),
        };
        let gone = |successors| RecordState::Gone { successors };
        let datasets = Vec::new();
        let states = [
            stored.clone(),
            stored,
            RecordState::Erased { datasets },
            gone(ids(&[2])),
            gone(Vec::new()),
            RecordState::Guessed,
        ];
        let known = Vec::from_iter((1..).zip(states).map(|(number, state)| RecordVersion {
            version: id(number),
            state,
        }));
        for (known, wanted, expected) in [
            (&known[..], &[][..], &[1, 2, 4][..]),
            (&known, &[1], &[1]),
            (&known, &[2], &[2, 4]),
            (&known, &[1, 5, 6], &[1, 5, 6]),
            (&known, &[3], &[]),
            (&known[2..], &[], &[4, 5]),
            (&known[2..3], &[], &[]),
        ] {
            assert_eq!(Vec::from_iter(chosen(known, &ids(wanted))), ids(expected));
        }
    }
}
