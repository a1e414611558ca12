//! The lookup for GET: which extents cover a range, and where their bytes are.
//!
//! The head lists the extents, or the manifest if the object has several pieces. Nothing here is verified. The wraps
//! bind what the head says, and the MACs of the manifest rows that were read bind what the manifest says.

use crate::queries::datasets::{self, FoundDataset, find_dataset, find_view};
use crate::queries::manifest::{FoundManifestRow, Manifest, ManifestError};
use crate::queries::time::cluster_time_ms;
use crate::queries::versions;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BLOBS, BUCKETS, BlobRowLocation, BucketRow, ExtentRow, HEADS, HeadRow, INLINE_BLOBS,
    KeptVersion, LabelDigests, LockRow, ManifestEntry, PARTS, PAST_VERSIONS, PartRow, VERSION_IDS,
    VersionRow,
};
use messages::metadata::{
    Lookup, LookupRange, MAX_EXTENTS, MetadataError, ObjectVersion, Versioning,
};
use std::ops::Range;
use types::block::SEGMENT_BYTES;
use types::id::{BucketId, VersionId};
use types::manifest::{BlobLocation, ChunkRun};
use types::profile::Profile;
use types::size::{ByteCount, ByteOffset};

/// The result of a lookup. Keys are still wrapped, and attributes sealed.
#[derive(Debug)]
pub struct FoundObject {
    /// The bucket that stores it. For a version of a data set, the one that it was made of.
    pub bucket: BucketId,
    /// Digests of the bucket's labels.
    pub labels: LabelDigests,
    /// Whether the bucket keeps versions.
    pub versioning: Versioning,
    pub version: VersionId,
    pub length: ByteCount,
    /// The version's head. `None` if the bucket does not have the version any more.
    pub head: Option<HeadRow>,
    /// How long ago the version was replaced or deleted, in milliseconds of cluster time, if its blobs may have died
    /// since.
    pub past_for_ms: Option<u64>,
    /// The requested bytes.
    pub wanted: Range<u64>,
    /// The extents that cover the requested bytes, in order, at most [`MAX_EXTENTS`].
    pub extents: Vec<FoundExtent>,
    /// The manifest rows that were read. The caller verifies them.
    pub looked_at: Vec<FoundManifestRow>,
}

/// An extent with its blob.
#[derive(Debug)]
pub struct FoundExtent {
    /// Where in the object it begins.
    pub object_offset: ByteOffset,
    /// The reference to the blob.
    pub extent: ExtentRow,
    /// Length of the whole blob.
    pub blob_length: ByteCount,
    /// Where the requested bytes of the blob are.
    pub place: BlobLocation,
}

/// Why nothing was found.
enum LookupFailure {
    Answer(MetadataError),
    Broken(StoreError),
}

impl From<MetadataError> for LookupFailure {
    fn from(error: MetadataError) -> Self {
        Self::Answer(error)
    }
}

impl From<StoreError> for LookupFailure {
    fn from(error: StoreError) -> Self {
        Self::Broken(error)
    }
}

impl From<ManifestError> for LookupFailure {
    fn from(error: ManifestError) -> Self {
        match error {
            ManifestError::Damaged => Self::Answer(MetadataError::RowDamaged),
            ManifestError::Store(error) => Self::Broken(error),
        }
    }
}

/// Looks up an object.
///
/// # Errors
/// When the store is broken. The inner error says that there is no such object, part or range, or that its rows are
/// inconsistent.
pub fn locate(
    rows: &impl Rows,
    lookup: &Lookup,
) -> Result<Result<FoundObject, MetadataError>, StoreError> {
    match find(rows, lookup) {
        Ok(found) => Ok(Ok(found)),
        Err(LookupFailure::Answer(error)) => Ok(Err(error)),
        Err(LookupFailure::Broken(error)) => Err(error),
    }
}

/// Looks up a version by its name in S3, or the current one.
///
/// # Errors
/// As [`locate`]. The inner error may also say that the version is a delete marker.
pub fn locate_version(
    rows: &impl Rows,
    lookup: &Lookup,
    version: Option<ObjectVersion>,
) -> Result<Result<FoundObject, MetadataError>, StoreError> {
    let key = (lookup.bucket, lookup.key.clone());
    let (bucket, head) = match versions::resolve(rows, &key, version)? {
        Ok(found) => found,
        Err(MetadataError::NoSuchBucket) => {
            return Ok(locate(rows, lookup)?.and_then(|found| {
                let has_name = version.is_none_or(|name| {
                    [ObjectVersion::Null, ObjectVersion::Id(found.version)].contains(&name)
                });
                has_name
                    .then_some(found)
                    .ok_or(MetadataError::NoSuchVersion)
            }));
        }
        Err(error) => return Ok(Err(error)),
    };
    let mut found = FoundObject::of(&bucket);
    match find_in_head(rows, lookup, head, &mut found) {
        Ok(()) => Ok(Ok(found)),
        Err(LookupFailure::Answer(error)) => Ok(Err(error)),
        Err(LookupFailure::Broken(error)) => Err(error),
    }
}

impl FoundObject {
    /// The version's name in S3. `None` if the bucket is unversioned.
    pub fn name(&self) -> Option<ObjectVersion> {
        match (self.versioning, &self.head) {
            (Versioning::Unversioned, _) => None,
            (_, Some(head)) => Some(head.name()),
            (_, None) => Some(ObjectVersion::Id(self.version)),
        }
    }

    /// Nothing of a bucket so far.
    fn of(bucket: &BucketRow) -> Self {
        Self {
            bucket: bucket.bucket.id,
            labels: bucket.label_digests(),
            versioning: bucket.bucket.versioning,
            version: VersionId::new([0; 16]),
            length: ByteCount::ZERO,
            head: None,
            past_for_ms: None,
            wanted: 0..0,
            extents: Vec::new(),
            looked_at: Vec::new(),
        }
    }
}

fn find(rows: &impl Rows, lookup: &Lookup) -> Result<FoundObject, LookupFailure> {
    let Some(bucket) = BUCKETS.get(rows, &lookup.bucket)? else {
        let found = find_dataset(rows, lookup.bucket)?;
        return find_in_dataset(rows, lookup, &found.ok_or(MetadataError::NoSuchBucket)?);
    };
    if bucket.is_mirror
        && let Some(view) = find_view(rows, lookup.bucket)?
    {
        match find_in_dataset(rows, lookup, &view) {
            // The mirror may have gone on to another version while somebody reads.
            Err(LookupFailure::Answer(MetadataError::NoSuchObject)) if lookup.version.is_some() => {
            }
            found => return found,
        }
    }
    let key = (lookup.bucket, lookup.key.clone());
    let head = HEADS.get(rows, &key)?;
    let mut found = FoundObject::of(&bucket);
    let is_wanted = |head: &HeadRow| lookup.version.is_none_or(|wanted| wanted == head.version);
    match head.filter(is_wanted) {
        Some(head) => find_in_head(rows, lookup, head, &mut found)?,
        None => {
            let version = lookup.version.ok_or(MetadataError::NoSuchObject)?;
            let row = VERSION_IDS.get(rows, &version)?.unwrap_or_default();
            if let Some(old) = versions::find_old_with_id(rows, &key, version, &row)?
                && let KeptVersion::Object(head) = old.version
            {
                find_in_head(rows, lookup, head, &mut found)?;
                return Ok(found);
            }
            find_lost_version(rows, lookup, version, &row, &mut found)?;
        }
    }
    Ok(found)
}

/// Finds a version that its bucket has lost lately.
fn find_lost_version(
    rows: &impl Rows,
    lookup: &Lookup,
    version: VersionId,
    row: &VersionRow,
    found: &mut FoundObject,
) -> Result<(), LookupFailure> {
    found.version = version;
    match row.length {
        Some(length) => {
            found.length = length;
            find_pieces(rows, lookup, found)
        }
        None => find_past_version(rows, lookup, row, found),
    }
}

/// Finds an object in a version of a data set.
fn find_in_dataset(
    rows: &impl Rows,
    lookup: &Lookup,
    FoundDataset { dataset, source }: &FoundDataset,
) -> Result<FoundObject, LookupFailure> {
    let mut found = FoundObject::of(source);
    found.versioning = Versioning::Unversioned;
    let head = datasets::find_shown(rows, dataset, &lookup.key)?;
    let is_wanted = |head: &HeadRow| lookup.version.is_none_or(|wanted| wanted == head.version);
    match head.filter(is_wanted) {
        // No lock of the bucket's version is one of the data set's.
        Some(head) => {
            let is_mirror = lookup.bucket == source.bucket.id;
            let lock = if is_mirror {
                head.lock
            } else {
                LockRow::default()
            };
            find_in_head(rows, lookup, HeadRow { lock, ..head }, &mut found)?;
        }
        None => {
            // The version of the data set may be removed while somebody reads it.
            let version = lookup.version.ok_or(MetadataError::NoSuchObject)?;
            let row = VERSION_IDS.get(rows, &version)?.unwrap_or_default();
            find_lost_version(rows, lookup, version, &row, &mut found)?;
        }
    }
    Ok(found)
}

/// Finds the extents of a version that the bucket has.
fn find_in_head(
    rows: &impl Rows,
    lookup: &Lookup,
    head: HeadRow,
    found: &mut FoundObject,
) -> Result<(), LookupFailure> {
    (found.version, found.length) = (head.version, head.length);
    if head.manifest.is_none() {
        find_extents(rows, lookup, &head.extents, found)?;
        found.head = Some(head);
        Ok(())
    } else {
        found.head = Some(head);
        find_pieces(rows, lookup, found)
    }
}

/// Finds the extents of a plain object that was replaced or deleted, unless its blobs are condemned.
fn find_past_version(
    rows: &impl Rows,
    lookup: &Lookup,
    version: &VersionRow,
    found: &mut FoundObject,
) -> Result<(), LookupFailure> {
    let since_ms = version.superseded_ms.ok_or(MetadataError::NoSuchObject)?;
    let row = PAST_VERSIONS.get(rows, &(since_ms, found.version))?;
    let row = row.ok_or(MetadataError::NoSuchObject)?;
    for extent in &row.extents {
        let blob = BLOBS.get(rows, &extent.blob)?;
        let readable = blob.is_some_and(|blob| blob.condemned.is_none());
        if !readable {
            return Err(MetadataError::NoSuchObject.into());
        }
    }
    let now_ms = cluster_time_ms(rows)?;
    found.past_for_ms = Some(now_ms.saturating_sub(since_ms));
    found.length = row.length;
    find_extents(rows, lookup, &row.extents, found)
}

/// Finds the extents of a plain object.
fn find_extents(
    rows: &impl Rows,
    lookup: &Lookup,
    shown: &[ExtentRow],
    found: &mut FoundObject,
) -> Result<(), LookupFailure> {
    let length = found.length.get();
    let wanted = match lookup.wanted {
        LookupRange::Part(1) => 0..length,
        LookupRange::Part(_) => return Err(MetadataError::NoSuchPart { parts: 1 }.into()),
        wanted => resolve_range(wanted, length)?,
    };
    let mut offset = 0;
    for extent in shown {
        let end = offset + extent.length.get();
        push_wanted_extent(rows, found, &wanted, offset..end, extent)?;
        offset = end;
    }
    found.wanted = wanted;
    Ok(())
}

/// Finds the extents of an object with a manifest.
fn find_pieces(
    rows: &impl Rows,
    lookup: &Lookup,
    found: &mut FoundObject,
) -> Result<(), LookupFailure> {
    let mut manifest = Manifest::new(rows, found.version, found.length);
    found.wanted = match lookup.wanted {
        LookupRange::Part(number) => {
            let manifest_head = found.head.as_ref().and_then(|head| head.manifest);
            let parts = manifest_head.map_or(0, |manifest| manifest.parts);
            let part = manifest.part(number)?;
            part.ok_or(MetadataError::NoSuchPart { parts })?
        }
        wanted => resolve_range(wanted, found.length.get())?,
    };
    let wanted = found.wanted.clone();
    let mut part: Option<(u32, PartRow)> = None;
    let mut next = wanted.start;
    while next < wanted.end && found.extents.len() < MAX_EXTENTS {
        let row = manifest.at(next)?;
        // In the first row, pieces before `next` are skipped. Each later row begins where the last one ended.
        for (piece, entry) in row.pieces() {
            let overlaps = wanted.start < piece.end && piece.start < wanted.end;
            if !overlaps || found.extents.len() == MAX_EXTENTS {
                continue;
            }
            if part
                .as_ref()
                .is_none_or(|(number, _)| *number != entry.part)
            {
                part = Some((entry.part, part_of(rows, found, entry)?));
            }
            let (_, part) = part.as_ref().expect("it was just read");
            let extent = extent_of(part, entry, &piece).ok_or(MetadataError::RowDamaged)?;
            push_wanted_extent(rows, found, &wanted, piece, &extent)?;
        }
        // A row that contains the byte ends after it. A manipulated row must not lead backwards.
        next = row.end.get().max(next + 1);
    }
    found.looked_at = manifest.into_looked_at();
    Ok(())
}

/// The part that a piece belongs to.
fn part_of(
    rows: &impl Rows,
    found: &FoundObject,
    entry: &ManifestEntry,
) -> Result<PartRow, LookupFailure> {
    let part = PARTS.get(rows, &(found.version, entry.part))?;
    Ok(part.ok_or(MetadataError::RowDamaged)?)
}

/// A piece of a part as an extent. Its reference is in the part's row.
fn extent_of(part: &PartRow, entry: &ManifestEntry, piece: &Range<u64>) -> Option<ExtentRow> {
    let length = ByteCount::new(piece.end.checked_sub(piece.start)?);
    let row = part
        .pieces
        .iter()
        .find(|row| (row.blob, row.offset, row.length) == (entry.blob, entry.offset, length))?;
    Some(ExtentRow {
        blob: row.blob,
        offset: row.offset,
        length,
        part: entry.part,
        wrap: row.wrap.clone(),
    })
}

/// Adds an extent that begins at `at` in the object, if it overlaps the requested bytes.
fn push_wanted_extent(
    rows: &impl Rows,
    found: &mut FoundObject,
    wanted: &Range<u64>,
    at: Range<u64>,
    extent: &ExtentRow,
) -> Result<(), LookupFailure> {
    let from = wanted.start.max(at.start);
    let to = wanted.end.min(at.end);
    if from < to {
        let in_blob = |position| extent.offset.get().checked_add(position - at.start);
        let in_blob = in_blob(from).zip(in_blob(to));
        let (from, to) = in_blob.ok_or(MetadataError::RowDamaged)?;
        let (blob_length, place) = locate_blob(rows, extent, from..to)?;
        found.extents.push(FoundExtent {
            object_offset: ByteOffset::new(at.start),
            extent: extent.clone(),
            blob_length,
            place,
        });
    }
    Ok(())
}

/// The requested bytes of an object with this length. Requests for a part are resolved elsewhere.
fn resolve_range(wanted: LookupRange, length: u64) -> Result<Range<u64>, MetadataError> {
    let outside = Err(MetadataError::RangeNotSatisfiable { length });
    match wanted {
        LookupRange::Nothing => Ok(0..0),
        LookupRange::All | LookupRange::Part(_) => Ok(0..length),
        LookupRange::From(at) if at.get() >= length => outside,
        LookupRange::From(at) => Ok(at.get()..length),
        LookupRange::Range(at, _) if at.get() >= length => outside,
        LookupRange::Range(at, count) => {
            Ok(at.get()..at.get().saturating_add(count.get()).min(length))
        }
        LookupRange::Last(count) if count == ByteCount::ZERO || length == 0 => outside,
        LookupRange::Last(count) => Ok(length.saturating_sub(count.get())..length),
    }
}

/// Where the requested bytes of an extent's blob are. A blob that a version refers to always has its rows.
fn locate_blob(
    rows: &impl Rows,
    extent: &ExtentRow,
    wanted: Range<u64>,
) -> Result<(ByteCount, BlobLocation), StoreError> {
    let blob = BLOBS.get(rows, &extent.blob)?.ok_or(StoreError::Damaged)?;
    let place = match blob.place {
        BlobRowLocation::Inline => {
            let sealed = INLINE_BLOBS.get(rows, &extent.blob)?;
            let sealed = sealed.ok_or(StoreError::Damaged)?;
            BlobLocation::Inline { sealed }
        }
        BlobRowLocation::Runs { profile, runs } => {
            let runs = runs_covering(profile, runs, wanted);
            BlobLocation::Runs { profile, runs }
        }
    };
    Ok((blob.length, place))
}

/// The runs that contain some of the bytes in `wanted`, which is not empty.
pub fn runs_covering(
    profile: Profile,
    mut runs: Vec<ChunkRun>,
    wanted: Range<u64>,
) -> Vec<ChunkRun> {
    let chunk = (profile.segments_per_chunk() * SEGMENT_BYTES) as u64;
    let (first, last) = (wanted.start / chunk, (wanted.end - 1) / chunk);
    runs.retain(|run| run.first_index <= last && first < run.first_index + u64::from(run.chunks));
    runs
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(position: u64) -> ByteOffset {
        ByteOffset::new(position)
    }

    fn bytes(count: u64) -> ByteCount {
        ByteCount::new(count)
    }

    #[test]
    fn ranges_are_clamped_or_refused_as_http_has_it() {
        let refused = |length| Err(MetadataError::RangeNotSatisfiable { length });
        // requested range, object length, bytes
        for (wanted, length, expected) in [
            (LookupRange::Nothing, 10, Ok(0..0)),
            (LookupRange::All, 10, Ok(0..10)),
            (LookupRange::All, 0, Ok(0..0)),
            (LookupRange::From(at(9)), 10, Ok(9..10)),
            (LookupRange::From(at(10)), 10, refused(10)),
            (LookupRange::From(at(0)), 0, refused(0)),
            (LookupRange::Range(at(2), bytes(3)), 10, Ok(2..5)),
            (LookupRange::Range(at(9), bytes(u64::MAX)), 10, Ok(9..10)),
            (LookupRange::Range(at(10), bytes(1)), 10, refused(10)),
            (LookupRange::Last(bytes(3)), 10, Ok(7..10)),
            (LookupRange::Last(bytes(30)), 10, Ok(0..10)),
            (LookupRange::Last(bytes(0)), 10, refused(10)),
            (LookupRange::Last(bytes(1)), 0, refused(0)),
        ] {
            assert_eq!(
                resolve_range(wanted, length),
                expected,
                "{wanted:?} of {length}"
            );
        }
    }
}
