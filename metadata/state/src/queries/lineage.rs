//! Walks from data set versions to their ancestors and their descendants.
//!
//! Invariant: a version that is removed, and one that has risen above the reader's label, give the same result. The way
//! back ends at both. The way forward passes through both, because the reader could know those rows before.

use crate::queries::datasets::find_dataset;
use crate::queries::erasure::key_timeline::KeyTimeline;
use crate::queries::versions::{find_named, find_object};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BUCKETS, COPIED_INPUTS, DERIVED, DatasetRow, ERASED_SPANS, Folders, HistoryRow, IDENTITIES,
    SpanRow, TableKey, VERSION_HISTORY, VERSION_IDS, VERSION_PREFIXES, prefix_digest,
};
use messages::metadata::{Bucket, DatasetIdentity, DerivedVersion, Input, ObjectVersion};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use types::Label;
use types::id::{BucketId, TenantId, VersionId};
use types::name::ObjectKey;

/// Somebody who is no operator.
#[derive(Clone)]
pub struct Reader {
    pub tenant: TenantId,
    pub label: Label,
}

/// A data set version that exists.
pub struct Reached {
    pub id: BucketId,
    pub dataset: DatasetRow,
    /// The bucket that it belongs to.
    pub source: Bucket,
    pub inputs: Vec<DatasetIdentity>,
    pub distance: u32,
}

/// The data set versions that a bucket has or had, by ascending revision.
struct VersionHistory(Vec<(u64, HistoryRow)>);

impl Reader {
    fn sees(reader: Option<&Self>, tenant: TenantId, label: &Label) -> bool {
        reader.is_none_or(|it| it.tenant == tenant && it.label.dominates(label))
    }
}

impl Reached {
    pub fn derived(&self) -> DerivedVersion {
        DerivedVersion {
            name: self.dataset.name.clone(),
            bucket: self.source.id,
            identity: self.dataset.shown_identity(),
        }
    }
}

/// The versions with an identity.
///
/// # Errors
/// When the store is broken.
pub fn identified(
    rows: &impl Rows,
    reader: Option<&Reader>,
    identity: DatasetIdentity,
    distance: u32,
) -> Result<Vec<Reached>, StoreError> {
    let mut all = Vec::new();
    for row in IDENTITIES.entries(rows, &identity.bytes()) {
        let ((_, id), inputs) = row?;
        let found = find_dataset(rows, id)?.ok_or(StoreError::Damaged)?;
        let (dataset, source) = (found.dataset, found.source.bucket);
        if Reader::sees(reader, source.tenant, &source.label) {
            all.push(Reached {
                id,
                dataset,
                source,
                inputs,
                distance,
            });
        }
    }
    Ok(all)
}

/// The versions with these identities, and all that they were made from. `each` gets the nearest first, until it returns false.
///
/// # Errors
/// When the store is broken.
pub fn ancestors(
    rows: &impl Rows,
    reader: &Reader,
    inputs: &[DatasetIdentity],
    mut each: impl FnMut(Reached) -> bool,
) -> Result<(), StoreError> {
    let mut seen = BTreeSet::from_iter(inputs.iter().copied());
    let mut next = VecDeque::from_iter(inputs.iter().map(|it| (*it, 1)));
    while let Some((identity, distance)) = next.pop_front() {
        for found in identified(rows, Some(reader), identity, distance)? {
            let new = found.inputs.iter().filter(|it| seen.insert(**it));
            next.extend(new.map(|it| (*it, distance + 1)));
            if !each(found) {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// All that was made from these versions, also by way of others. `each` gets the nearest first, until it returns false.
///
/// # Errors
/// When the store is broken.
pub fn descendants(
    rows: &impl Rows,
    reader: Option<&Reader>,
    roots: BTreeSet<DatasetIdentity>,
    mut each: impl FnMut(Reached) -> bool,
) -> Result<(), StoreError> {
    let mut next = VecDeque::from_iter(roots.iter().map(|it| (*it, 1)));
    let mut named = BTreeSet::new();
    while let Some((identity, distance)) = next.pop_front() {
        for row in DERIVED.entries(rows, &identity.bytes()) {
            let ((_, child, _), edge) = row?;
            if !Reader::sees(reader, edge.tenant, &edge.label) || !named.insert(child) {
                continue;
            }
            if !roots.contains(&child) {
                next.push_back((child, distance + 1));
            }
            if !identified(rows, reader, child, distance)?
                .into_iter()
                .all(&mut each)
            {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// All descendants of some versions, sorted by name.
///
/// # Errors
/// When the store is broken.
pub fn derived_versions(
    rows: &impl Rows,
    reader: Option<&Reader>,
    roots: BTreeSet<DatasetIdentity>,
) -> Result<Vec<DerivedVersion>, StoreError> {
    let mut all = Vec::new();
    descendants(rows, reader, roots, |it| {
        all.push(it.derived());
        true
    })?;
    all.sort();
    Ok(all)
}

/// The identity of a data set version, or those of all versions that a bucket has or had. Either may be gone.
///
/// # Errors
/// When the store is broken.
pub fn identities_of(
    rows: &impl Rows,
    reader: Option<&Reader>,
    id: BucketId,
) -> Result<BTreeSet<DatasetIdentity>, StoreError> {
    Ok(match find_dataset(rows, id)? {
        Some(found) => [found.dataset.shown_identity()].into(),
        None => VersionHistory::read(rows, reader, id)?
            .0
            .iter()
            .map(|it| it.1.identity)
            .collect(),
    })
}

/// What forks and imports have copied into the keys with a prefix.
///
/// # Errors
/// When the store is broken.
pub fn copied_inputs(
    rows: &impl Rows,
    bucket: BucketId,
    prefix: Option<&ObjectKey>,
) -> Result<Vec<Input>, StoreError> {
    let (folders, mut all) = (Folders::of(bucket, prefix), Vec::new());
    for row in COPIED_INPUTS.scan(rows, &bucket.bytes()) {
        let (_, row) = row?;
        if row.folders.contain(&folders) || folders.contain(&row.folders) {
            all.push(row.input);
        }
    }
    Ok(all)
}

/// When a key showed an object version that is still stored.
///
/// # Errors
/// When the store is broken.
pub fn span_of(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    version: VersionId,
) -> Result<SpanRow, StoreError> {
    let mut revisions = Vec::from_iter(KeyTimeline::read(rows, key)?.spans_of(version).cloned());
    // The timeline lacks the revisions that only removed data set versions have shown.
    if let Some((first, head)) = revisions.first_mut().zip(find_object(rows, key, version)?) {
        first.start = first.start.min(head.born);
    }
    let stored = find_named(rows, key, ObjectVersion::Id(version))?;
    let start = revisions
        .last()
        .map(|it| it.end)
        .or(stored.as_ref().map(|it| it.born));
    let end = match stored {
        Some(found) => found.superseded,
        None => VERSION_IDS
            .get(rows, &version)?
            .and_then(|it| it.superseded),
    };
    if let Some((start, end)) = start.zip(end)
        && start < end
    {
        revisions.push(start..end);
    }
    let prefixes = prefixes_of(rows, key)?;
    Ok(SpanRow {
        revisions,
        prefixes,
    })
}

/// The digests of the prefixes of versions that a key begins with. It reads two rows for each length that they have.
fn prefixes_of(
    rows: &impl Rows,
    (bucket, key): &(BucketId, ObjectKey),
) -> Result<Vec<u32>, StoreError> {
    let (key, mut all, mut shortest) = (key.as_str().as_bytes(), Vec::new(), 0_u64);
    let end = (*bucket, key.len() as u64 + 1).bytes();
    while shortest <= key.len() as u64 {
        let next = VERSION_PREFIXES
            .entries_between(rows, &(*bucket, shortest).bytes(), &end)
            .next();
        let Some(((_, length, _), ())) = next.transpose()? else {
            break;
        };
        let prefix = usize::try_from(length).ok().and_then(|it| key.get(..it));
        let digest = prefix_digest(*bucket, prefix.ok_or(StoreError::Damaged)?);
        if VERSION_PREFIXES.contains(rows, &(*bucket, length, digest))? {
            all.push(digest);
        }
        shortest = length + 1;
    }
    Ok(all)
}

/// Collects the data set versions that have or had some object versions.
#[derive(Default)]
pub struct Holders {
    reader: Option<Reader>,
    histories: BTreeMap<BucketId, VersionHistory>,
    /// Each with its bucket, and the number of those object versions.
    pub found: BTreeMap<(BucketId, DatasetIdentity), u64>,
}

impl Holders {
    pub fn for_reader(reader: Option<Reader>) -> Self {
        Self {
            reader,
            ..Self::default()
        }
    }

    /// Adds those of an object version that is still stored.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn add_stored(
        &mut self,
        rows: &impl Rows,
        key: &(BucketId, ObjectKey),
        version: VersionId,
    ) -> Result<(), StoreError> {
        if BUCKETS.get(rows, &key.0)?.is_some_and(|it| it.named > 0) {
            self.add(rows, key.0, &span_of(rows, key, version)?)?;
        }
        Ok(())
    }

    /// Adds those of what one destruction has erased in a bucket, or all have.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn add_erased(
        &mut self,
        rows: &impl Rows,
        bucket: BucketId,
        destruction: Option<u64>,
    ) -> Result<(), StoreError> {
        let prefix = destruction.map_or(bucket.bytes(), |it| (bucket, it).bytes());
        for row in ERASED_SPANS.scan(rows, &prefix) {
            self.add(rows, bucket, &row?.1)?;
        }
        Ok(())
    }

    pub fn identities(&self) -> BTreeSet<DatasetIdentity> {
        self.found.keys().map(|it| it.1).collect()
    }

    fn add(
        &mut self,
        rows: &impl Rows,
        bucket: BucketId,
        span: &SpanRow,
    ) -> Result<(), StoreError> {
        let history = match self.histories.entry(bucket) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(VersionHistory::read(rows, self.reader.as_ref(), bucket)?)
            }
        };
        for revisions in &span.revisions {
            let first = history.0.partition_point(|it| it.0 < revisions.start);
            let within = history.0[first..]
                .iter()
                .take_while(|it| it.0 < revisions.end);
            for (_, version) in within {
                if version.prefix.is_none_or(|it| span.prefixes.contains(&it)) {
                    *self.found.entry((bucket, version.identity)).or_default() += 1;
                }
            }
        }
        Ok(())
    }
}

impl VersionHistory {
    fn read(
        rows: &impl Rows,
        reader: Option<&Reader>,
        bucket: BucketId,
    ) -> Result<Self, StoreError> {
        let mut all = Vec::new();
        for row in VERSION_HISTORY.entries(rows, &bucket.bytes()) {
            let ((_, revision), version) = row?;
            let edges = &version.kept_for;
            if edges.is_empty()
                || edges
                    .iter()
                    .any(|it| Reader::sees(reader, it.tenant, &it.label))
            {
                all.push((revision, version));
            }
        }
        Ok(Self(all))
    }
}
