//! Finds versions of objects, and walks over them: by key in byte order, and the newest of a key first.
//!
//! ```text
//! heads           key b: 9                                   objects that their keys show
//! old versions    key a: marker 8, 5    key b: 7, marker 6   everything else that the bucket keeps
//! ```
//!
//! A version may move between the two tables at any time. So a walk that stops within a key remembers the revision of
//! the last version that it has seen, and looks at the key's head again when it goes on.

use crate::queries::datasets::find_kept_version;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BUCKETS, BucketRow, Descending, HEADS, HeadRow, KeptVersion, NULL_VERSIONS, OLD_VERSIONS,
    OldVersionRow, TableKey, VERSION_IDS, VersionRow, prefix_end,
};
use messages::metadata::{MetadataError, ObjectVersion, Versioning};
use serde::{Deserialize, Serialize};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// A version that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundVersion {
    pub key: (BucketId, ObjectKey),
    /// The revision that created it.
    pub born: u64,
    /// The revision since which it is not current. `None`: it is the current version.
    pub superseded: Option<u64>,
    pub version: KeptVersion,
}

impl FoundVersion {
    /// The object that a key shows.
    pub fn head(key: (BucketId, ObjectKey), head: HeadRow) -> Self {
        Self {
            key,
            born: head.born,
            superseded: None,
            version: KeptVersion::Object(head),
        }
    }

    fn old((bucket, key, born): (BucketId, ObjectKey, Descending), row: OldVersionRow) -> Self {
        Self {
            key: (bucket, key),
            born: born.0,
            superseded: row.superseded,
            version: row.version,
        }
    }

    /// Whether it is the current version of its key.
    pub fn is_current(&self) -> bool {
        self.superseded.is_none()
    }

    /// The key of its row in table `old versions`. An object that its key shows has no such row.
    pub fn old_key(&self) -> (BucketId, ObjectKey, Descending) {
        old_key(&self.key, self.born)
    }
}

fn old_key((bucket, key): &(BucketId, ObjectKey), born: u64) -> (BucketId, ObjectKey, Descending) {
    (*bucket, key.clone(), Descending(born))
}

/// The version of a key with this name. An id also finds a null version: versioning may have been suspended after an
/// upload began, and its answer still names the id.
///
/// # Errors
/// When the store is broken.
pub fn find_named(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    name: ObjectVersion,
) -> Result<Option<FoundVersion>, StoreError> {
    let is_named = |found: &FoundVersion| {
        let version = &found.version;
        version.name() == name || ObjectVersion::Id(version.id()) == name
    };
    let head = HEADS.get(rows, key)?;
    let head = head.map(|head| FoundVersion::head(key.clone(), head));
    if let Some(head) = head.filter(is_named) {
        return Ok(Some(head));
    }
    let born = match name {
        ObjectVersion::Null => NULL_VERSIONS.get(rows, key)?,
        ObjectVersion::Id(id) => VERSION_IDS.get(rows, &id)?.map(|row| row.born),
    };
    let Some(born) = born else {
        return Ok(None);
    };
    Ok(find_old(rows, key, born)?.filter(is_named))
}

fn find_old(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    born: u64,
) -> Result<Option<FoundVersion>, StoreError> {
    let row_key = old_key(key, born);
    let row = OLD_VERSIONS.get(rows, &row_key)?;
    Ok(row.map(|row| FoundVersion::old(row_key, row)))
}

/// The null version of a key, if the key does not show it.
///
/// # Errors
/// When the store is broken.
pub fn find_old_null(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
) -> Result<Option<FoundVersion>, StoreError> {
    match NULL_VERSIONS.get(rows, key)? {
        None => Ok(None),
        Some(born) => match find_old(rows, key, born)? {
            None => Err(StoreError::Damaged),
            found => Ok(found),
        },
    }
}

/// The version of a key with this id, unless it is the one that the key shows. `row` is the id's own row.
///
/// # Errors
/// When the store is broken.
pub fn find_old_with_id(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    id: VersionId,
    row: &VersionRow,
) -> Result<Option<FoundVersion>, StoreError> {
    if row.superseded.is_some() {
        return Ok(None);
    }
    let old = find_old(rows, key, row.born)?;
    Ok(old.filter(|old| old.version.id() == id))
}

/// The object with this version id, whether or not it is current. Versions of data sets may have it alone.
///
/// # Errors
/// When the store is broken.
pub fn find_object(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    id: VersionId,
) -> Result<Option<HeadRow>, StoreError> {
    if let Some(head) = HEADS.get(rows, key)?
        && head.version == id
    {
        return Ok(Some(head));
    }
    let row = VERSION_IDS.get(rows, &id)?.unwrap_or_default();
    if let Some(old) = find_old_with_id(rows, key, id, &row)? {
        return Ok(match old.version {
            KeptVersion::Object(head) => Some(head),
            KeptVersion::DeleteMarker(_) => None,
        });
    }
    match row.kept {
        0 => Ok(None),
        _ => find_kept_version(rows, key, id, row.born),
    }
}

/// The newest version of a key that is older than a revision and that the key does not show.
///
/// # Errors
/// When the store is broken.
pub fn newest_before(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    born: u64,
) -> Result<Option<FoundVersion>, StoreError> {
    let from = behind(&old_key(key, born));
    let end = prefix_end(&key.bytes()).ok_or(StoreError::Damaged)?;
    let row = OLD_VERSIONS.entries_between(rows, &from, &end).next();
    Ok(row
        .transpose()?
        .map(|(key, row)| FoundVersion::old(key, row)))
}

/// The object that a request names, with its bucket. Without a version it is the current one.
///
/// # Errors
/// When the store is broken. The inner error says that there is no such object, or that it is a delete marker.
pub fn resolve(
    rows: &impl Rows,
    key: &(BucketId, ObjectKey),
    version: Option<ObjectVersion>,
) -> Result<Result<(BucketRow, HeadRow), MetadataError>, StoreError> {
    // What a mirror shows is in a data set version, and callers look there next.
    let Some(bucket) = BUCKETS
        .get(rows, &key.0)?
        .filter(|row| !row.is_mirror || version.is_some())
    else {
        return Ok(Err(MetadataError::NoSuchBucket));
    };
    let (found, missing) = match version {
        Some(name) => (find_named(rows, key, name)?, MetadataError::NoSuchVersion),
        None => {
            let found = match HEADS.get(rows, key)? {
                Some(head) => return Ok(Ok((bucket, head))),
                None if bucket.bucket.versioning == Versioning::Unversioned => None,
                None => newest_before(rows, key, u64::MAX)?,
            };
            (found, MetadataError::NoSuchObject)
        }
    };
    Ok(match found.map(|found| found.version) {
        Some(KeptVersion::Object(head)) => Ok((bucket, head)),
        Some(KeptVersion::DeleteMarker(marker)) => Err(MetadataError::DeleteMarker {
            version: marker.name(),
            modified: marker.modified,
        }),
        None => Err(missing),
    })
}

/// A position in a walk over versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionCursor {
    /// Where it goes on in table `heads`.
    heads: Vec<u8>,
    /// Where it goes on in table `old versions`.
    old: Vec<u8>,
    /// The versions of this key from this revision on were seen.
    seen: Option<((BucketId, ObjectKey), u64)>,
}

impl VersionCursor {
    /// At the first key whose row keys begin with these bytes, or come after them.
    pub fn at(row_key: Vec<u8>) -> Self {
        Self {
            old: row_key.clone(),
            heads: row_key,
            seen: None,
        }
    }

    /// After all versions of a key.
    pub fn after_key(key: &(BucketId, ObjectKey)) -> Self {
        // A key ends with 00 01.
        Self::at(prefix_end(&key.bytes()).expect("a key does not consist of FF"))
    }

    /// The same, but not before the first key whose row keys begin with these bytes, or come after them.
    #[must_use]
    pub fn not_before(self, row_key: Vec<u8>) -> Self {
        match self.old < row_key {
            true => Self::at(row_key),
            false => self,
        }
    }

    /// At the first version of a key that is older than a revision.
    pub fn before(key: &(BucketId, ObjectKey), born: u64) -> Self {
        Self {
            heads: key.bytes(),
            old: behind(&old_key(key, born)),
            seen: Some((key.clone(), born)),
        }
    }
}

/// The first row key after this one.
fn behind(key: &impl TableKey) -> Vec<u8> {
    let mut bytes = key.bytes();
    bytes.push(0);
    bytes
}

/// The versions from a position on, up to the first key whose row key is not below `end`.
pub fn walk<'r, R: Rows>(
    rows: &'r R,
    from: &VersionCursor,
    end: &[u8],
) -> impl Iterator<Item = Result<FoundVersion, StoreError>> + use<'r, R> {
    let from_heads = from.heads.as_slice().min(end);
    let from_old = from.old.as_slice().min(end);
    let seen = from.seen.clone();
    let is_new = move |head: &HeadRow, key: &(BucketId, ObjectKey)| {
        let seen = seen.as_ref().filter(|(of, _)| of == key);
        seen.is_none_or(|(_, born)| head.born < *born)
    };
    let mut heads = HEADS
        .entries_between(rows, from_heads, end)
        .filter(move |row| row.as_ref().map_or(true, |(key, head)| is_new(head, key)))
        .peekable();
    let mut old = OLD_VERSIONS.entries_between(rows, from_old, end).peekable();
    std::iter::from_fn(move || {
        let head_first = match (heads.peek(), old.peek()) {
            (None, None) => return None,
            (Some(Err(_)), _) | (Some(_), None) => true,
            (None, Some(_)) | (_, Some(Err(_))) => false,
            (Some(Ok((head, _))), Some(Ok(((bucket, key, _), _)))) => {
                (&head.0, &head.1) <= (bucket, key)
            }
        };
        if head_first {
            let row = heads.next()?;
            Some(row.map(|(key, head)| FoundVersion::head(key, head)))
        } else {
            let row = old.next()?;
            Some(row.map(|(key, row)| FoundVersion::old(key, row)))
        }
    })
}
