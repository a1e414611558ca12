//! Finds the buckets that have copies of an object, a bucket or a data set version.
//!
//! ```text
//! corpus/a --copy--> fork/a (deleted) --copy--> third/b        the search finds the bucket `third`
//! ```
//!
//! The search follows the records from copy to copy, also through versions that are gone. It goes on only to records
//! with a higher revision, so it ends whatever sources gateways have named.
//!
//! It also finds the copies that may have left for another site. Their records stay when they are gone here.

use crate::feature_level;
use crate::queries::dataset_walk;
use crate::queries::sent_copies::SentRevisions;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BUCKETS, COPIES, CopyKey, CopyRow, DATASETS, HashedObject, LOWERINGS, TableKey, VERSION_IDS,
    prefix_end,
};
use bytes::Bytes;
use messages::copies::{CopiedObject, CopyHolder};
use messages::destruction::DestructionTarget;
use messages::metadata::Bucket;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use types::id::{BucketId, VersionId};
use types::name::BucketName;

/// Most records or objects that one step reads. No log entry is applied meanwhile.
const MAX_READ: usize = 500;
/// Most records that are read to tell whether one version has a copy.
const MAX_READ_FOR_ONE: usize = 16;

/// A search under way. It can be encoded, and then goes on without what it has found.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct CopySearch {
    /// Of a data set version: the row key of the next object whose copies are looked for.
    next_object: Option<Bytes>,
    /// Records that are still to be read, the last range first.
    pending: Vec<RecordRange>,
    /// Copies whose own copies are pending or read. Parts of several objects may lead to the same one.
    #[serde(skip)]
    followed: BTreeSet<VersionId>,
    /// Those of them that have other bytes too, or only some.
    #[serde(skip)]
    partial: BTreeSet<VersionId>,
    #[serde(skip)]
    found: BTreeMap<BucketId, BucketName>,
    /// Only for a record: the object versions in those buckets.
    #[serde(skip)]
    pub objects: BTreeSet<(CopiedObject, VersionId)>,
    /// The buckets from which a copy may have left for another site.
    #[serde(skip)]
    pub sent_buckets: BTreeSet<BucketId>,
    /// Only for a record: those copies.
    #[serde(skip)]
    pub sent: Vec<SentCopy>,
    #[serde(skip)]
    ledger: SentRevisions,
    #[serde(skip)]
    wanted: Wanted,
}

/// A copy that may be at another site. It need not be here any more.
#[derive(Clone, Copy, Debug)]
pub struct SentCopy {
    pub object: HashedObject,
    pub version: VersionId,
    /// As in [`CopyRow`], for each copy on the way to it.
    pub is_whole: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Wanted {
    #[default]
    All,
    /// The copies in this cluster.
    Stored,
    /// Those of them whose label two operators have not lowered.
    NotLowered,
}

/// What a search is about: a target, or a bucket whose name does not matter.
#[derive(Clone, Copy)]
enum Origin<'t> {
    Target(&'t DestructionTarget),
    Bucket(BucketId),
}

#[derive(Debug, Serialize, Deserialize)]
struct RecordRange {
    from: Bytes,
    to: Bytes,
    /// Only records from after this revision count.
    after: u64,
}

impl CopySearch {
    /// A search for the copies of a target. Those of an object or a bucket are found after its deletion, too.
    pub fn new(target: &DestructionTarget) -> Self {
        let mut search = Self::default();
        match target {
            DestructionTarget::Dataset { .. } => search.next_object = Some(Bytes::new()),
            DestructionTarget::Bucket { id, .. } => search.push(id.bytes(), 0),
            DestructionTarget::Object { bucket, key, .. }
            | DestructionTarget::Record { bucket, key, .. } => {
                let object = HashedObject::new(*bucket, key);
                match target.versions() {
                    [] => search.push(object.bytes(), 0),
                    versions => (versions.iter())
                        .for_each(|version| search.push((object, *version).bytes(), 0)),
                }
            }
        }
        search
    }

    /// A search for the copies that follow a raise of a bucket's label. It leaves out those that were in a bucket when two
    /// operators lowered its label, and what was copied from them afterwards.
    pub fn below_label(bucket: BucketId) -> Self {
        let mut search = Self {
            wanted: Wanted::NotLowered,
            ..Self::default()
        };
        search.push(bucket.bytes(), 0);
        search
    }

    /// As [`Self::step`], for [`Self::below_label`].
    ///
    /// # Errors
    /// When the store is broken.
    pub fn step_below_label(&mut self, rows: &impl Rows, of: BucketId) -> Result<(), StoreError> {
        (0..MAX_READ).try_for_each(|_| self.read_record(rows, Origin::Bucket(of)))
    }

    /// Whether everything is read.
    pub fn is_done(&self) -> bool {
        self.pending.is_empty() && self.next_object.is_none()
    }

    /// The buckets that were found so far.
    pub fn found(&self) -> Vec<CopyHolder> {
        let found = self.found.clone().into_iter();
        found.map(|(id, name)| CopyHolder { name, id }).collect()
    }

    /// Reads the next records.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn step(&mut self, rows: &impl Rows, target: &DestructionTarget) -> Result<(), StoreError> {
        if self.pending.is_empty()
            && let Some(from) = self.next_object.take()
            && let DestructionTarget::Dataset { id, .. } = target
        {
            return self.push_objects(rows, *id, &from);
        }
        (0..MAX_READ).try_for_each(|_| self.read_record(rows, Origin::Target(target)))
    }

    /// Adds the records of the next objects that a data set version shows.
    fn push_objects(
        &mut self,
        rows: &impl Rows,
        id: BucketId,
        from: &[u8],
    ) -> Result<(), StoreError> {
        let Some(dataset) = DATASETS.get(rows, &id)? else {
            return Ok(());
        };
        let first = dataset.source.bytes();
        let end = prefix_end(&first).ok_or(StoreError::Damaged)?;
        for (read, row) in dataset_walk::walk(rows, &dataset, from, &end).enumerate() {
            let row = row?;
            if read >= MAX_READ {
                self.next_object = Some((dataset.source, row.key).bytes().into());
                break;
            }
            if let Some(head) = row.head {
                let object = HashedObject::new(dataset.source, &row.key);
                self.push((object, head.version).bytes(), 0);
            }
        }
        Ok(())
    }

    fn read_record(&mut self, rows: &impl Rows, origin: Origin<'_>) -> Result<(), StoreError> {
        let Some(range) = self.pending.pop().filter(|range| range.from < range.to) else {
            return Ok(());
        };
        let mut records = COPIES.entries_between(rows, &range.from, &range.to);
        let Some(((source, of, copy), row)) = records.next().transpose()? else {
            return Ok(());
        };
        let after = range.after;
        if let Some((next, _)) = records.next().transpose()? {
            let from = next.bytes().into();
            self.pending.push(RecordRange { from, ..range });
        }
        // A copy inside the target goes with it, and its own copies are in the first range.
        let (is_inside, is_record) = match origin {
            Origin::Target(target) => (is_inside(target, &row.to, copy), target.is_record()),
            Origin::Bucket(id) => (row.to.bucket == id, false),
        };
        if row.born <= after || is_inside {
            return Ok(());
        }
        let lowered = |bucket| match self.wanted {
            Wanted::NotLowered => LOWERINGS.get(rows, &bucket),
            Wanted::All | Wanted::Stored => Ok(None),
        };
        if after > 0 && lowered(source.bucket)?.is_some_and(|at| (after..row.born).contains(&at)) {
            return Ok(());
        }
        let is_whole = row.is_whole && !self.partial.contains(&of);
        let is_lowered = lowered(row.to.bucket)?.is_some_and(|at| at > row.born);
        if self.wanted == Wanted::All && self.ledger.include(rows, &source, &row)? {
            self.sent_buckets.insert(row.to.bucket);
            if is_record {
                self.sent.push(SentCopy {
                    object: row.to,
                    version: copy,
                    is_whole,
                });
            }
        }
        if (is_record || !self.found.contains_key(&row.to.bucket))
            && !is_lowered
            && is_alive(rows, copy)?
            && let Some(bucket) = BUCKETS.get(rows, &row.to.bucket)?
        {
            self.found.insert(row.to.bucket, bucket.bucket.name);
            if is_record {
                let HashedObject { bucket, digest } = row.to;
                self.objects.insert((CopiedObject { bucket, digest }, copy));
            }
        }
        if was_copied(rows, &row.to, copy)? && self.followed.insert(copy) {
            if !is_whole {
                self.partial.insert(copy);
            }
            self.push((row.to, copy).bytes(), row.born);
        }
        Ok(())
    }

    /// Adds the records whose keys begin with these bytes.
    fn push(&mut self, prefix: Vec<u8>, after: u64) {
        // No bucket has an id that consists of FF.
        if let Some(to) = prefix_end(&prefix) {
            let (from, to) = (prefix.into(), to.into());
            self.pending.push(RecordRange { from, to, after });
        }
    }
}

/// The buckets from which anything was copied, by id. It reads one record of each.
///
/// # Errors
/// When the store is broken.
pub fn source_buckets(rows: &impl Rows) -> Result<Vec<Bucket>, StoreError> {
    let (mut from, mut buckets) = (Vec::new(), Vec::new());
    while let Some(record) = COPIES.entries_between(rows, &from, &[0xff; 9]).next() {
        let ((source, _, _), _) = record?;
        buckets.extend(BUCKETS.get(rows, &source.bucket)?.map(|row| row.bucket));
        from = prefix_end(&source.bucket.bytes()).ok_or(StoreError::Damaged)?;
    }
    Ok(buckets)
}

/// Whether a version that belongs to a target has a copy outside of it. A version with very many records counts as
/// copied, even if all these copies are gone.
pub(crate) fn has_copy(
    rows: &impl Rows,
    target: &DestructionTarget,
    object: HashedObject,
    version: VersionId,
) -> Result<bool, StoreError> {
    let is_found = |search: &CopySearch| !search.found.is_empty();
    finds(rows, target, (object, version), Wanted::Stored, is_found)
}

/// As [`has_copy`], for a copy that may have left from another bucket.
pub(crate) fn has_sent_copy(
    rows: &impl Rows,
    target: &DestructionTarget,
    object: HashedObject,
    version: VersionId,
) -> Result<bool, StoreError> {
    let is_found = |search: &CopySearch| search.sent_buckets.iter().any(|it| *it != object.bucket);
    finds(rows, target, (object, version), Wanted::All, is_found)
}

fn finds(
    rows: &impl Rows,
    target: &DestructionTarget,
    version: (HashedObject, VersionId),
    wanted: Wanted,
    is_found: impl Fn(&CopySearch) -> bool,
) -> Result<bool, StoreError> {
    let mut search = CopySearch {
        wanted,
        ..CopySearch::default()
    };
    search.push(version.bytes(), 0);
    for _ in 0..MAX_READ_FOR_ONE {
        search.read_record(rows, Origin::Target(target))?;
        if is_found(&search) || search.is_done() {
            return Ok(is_found(&search));
        }
    }
    Ok(true)
}

/// The records in a stretch of the table that lead to no copy any more.
#[derive(Debug)]
pub struct DeadRecords {
    pub keys: Vec<CopyKey>,
    /// The row key at which the next stretch begins. `None`: this was the last one.
    pub next: Option<Bytes>,
}

/// The dead records in the stretch that begins at a row key.
///
/// A record is dead when the id of its copy is forgotten, nothing was copied from that copy, and no other site may have it.
/// The id outlives the copy by the reclaim delay, in which a gateway may still be copying it.
///
/// # Errors
/// When the store is broken.
pub fn dead_records(rows: &impl Rows, from: &[u8]) -> Result<DeadRecords, StoreError> {
    let (end, mut ledger) = ([0xff; 9], SentRevisions::default());
    let keeps_sent = feature_level::of_namespace(rows)? >= feature_level::SENT_COPIES;
    let mut dead = DeadRecords {
        keys: Vec::new(),
        next: None,
    };
    for (read, record) in COPIES
        .entries_between(rows, from.min(&end), &end)
        .enumerate()
    {
        let (key, row @ CopyRow { to, .. }) = record?;
        if read == MAX_READ {
            dead.next = Some(key.bytes().into());
            break;
        }
        let is_needed = VERSION_IDS.contains(rows, &key.2)?
            || was_copied(rows, &to, key.2)?
            || keeps_sent && ledger.include(rows, &key.0, &row)?;
        if !is_needed {
            dead.keys.push(key);
        }
    }
    Ok(dead)
}

fn is_inside(target: &DestructionTarget, object: &HashedObject, version: VersionId) -> bool {
    match target {
        DestructionTarget::Dataset { .. } => false,
        DestructionTarget::Bucket { id, .. } => object.bucket == *id,
        DestructionTarget::Object { bucket, key, .. }
        | DestructionTarget::Record { bucket, key, .. } => {
            let versions = target.versions();
            *object == HashedObject::new(*bucket, key)
                && (versions.is_empty() || versions.contains(&version))
        }
    }
}

/// Whether a bucket, a data set version or an unfinished upload has a version.
///
/// # Errors
/// When the store is broken.
pub fn is_alive(rows: &impl Rows, version: VersionId) -> Result<bool, StoreError> {
    let row = VERSION_IDS.get(rows, &version)?;
    Ok(row.is_some_and(|row| row.superseded.is_none() || row.kept > 0))
}

fn was_copied(
    rows: &impl Rows,
    object: &HashedObject,
    version: VersionId,
) -> Result<bool, StoreError> {
    let first = COPIES.scan(rows, &(*object, version).bytes()).next();
    Ok(first.transpose()?.is_some())
}
