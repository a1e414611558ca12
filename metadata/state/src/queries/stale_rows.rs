//! Finds the rows of a bucket that are sealed under an earlier version of its key, page by page.
//!
//! ```text
//! tags, settings and descriptions -> uploads and their parts -> versions, their tags, parts and manifests
//!                                                            -> what versions of data sets keep, the same way
//! ```
//!
//! The order matters, because requests go on meanwhile, and an upload's part rows become an object's without a change.
//! An object that is completed behind the walk was an upload before, and the walk has seen it there. An old version may
//! become current again at any time. So all versions of a key are seen together, or the key's head is looked at again.
//! A head may be kept for a version of a data set at any time, but never comes back from there.

use crate::queries::versions::{self, FoundVersion, VersionCursor};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BUCKET_SETTINGS, BUCKET_TAGS, BUCKETS, DESCRIPTIONS, HeadRow, KEPT_HEADS, KeptHeadRow,
    KeptVersion, LAST_GUARDS, MANIFESTS, OldVersionRow, PARTS, ReadKey, SealedRow, TAGS, TableKey,
    UPLOADS, UploadRow, decode_upload_key, prefix_end,
};
use messages::metadata::StoredSetting;
use serde::{Deserialize, Serialize};
use types::codec;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Most stale rows in a page.
const MAX_STALE_ROWS: usize = 200;
/// Most bytes of them. With one more row, even the longest, they still fit into a command.
const MAX_STALE_BYTES: usize = 100 << 10;
/// Most rows that one page reads, apart from the rest of an upload or object.
const MAX_ROWS_READ: usize = 2000;

/// The position of a walk over a bucket's rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResealPosition {
    /// At the bucket's tags and settings and the descriptions of its data set versions, before everything else.
    Beginning,
    /// At the upload with this row key, or after it.
    Uploads(Vec<u8>),
    /// At this version, or after it.
    Versions(VersionCursor),
    /// At the kept head with this row key, or after it.
    KeptHeads(Vec<u8>),
}

#[derive(Debug)]
pub struct StaleRowPage {
    /// The rows that are sealed under another version than the current one.
    pub stale: Vec<SealedRow>,
    /// Where to go on once they are sealed again. `None`: this was the last page.
    pub next: Option<ResealPosition>,
    /// How many versions and delete markers it has passed.
    pub versions: u64,
}

/// The next rows of a bucket that are not completely sealed under version `present` of its key.
///
/// # Errors
/// When the store is broken.
pub fn find_stale_rows(
    rows: &impl Rows,
    bucket: BucketId,
    present: u32,
    from: &ResealPosition,
) -> Result<StaleRowPage, StoreError> {
    let mut walk = StaleRowWalk {
        present,
        stale: Vec::new(),
        bytes: 0,
        looked_at: 0,
        versions: 0,
    };
    let end = prefix_end(&bucket.bytes()).ok_or(StoreError::Damaged)?;
    let next = match from {
        ResealPosition::Beginning => {
            if let Some(tags) = BUCKET_TAGS.get(rows, &bucket)? {
                walk.look_at(SealedRow::BucketTags(tags));
            }
            let settings = BUCKETS.get(rows, &bucket)?.map(|row| row.bucket.settings);
            for StoredSetting { kind, .. } in settings.unwrap_or_default() {
                let sealed = BUCKET_SETTINGS.get(rows, &(bucket, kind.number()))?;
                let sealed = sealed.ok_or(StoreError::Damaged)?;
                walk.look_at(SealedRow::BucketSetting { kind, sealed });
                if walk.is_full() {
                    break;
                }
            }
            for description in DESCRIPTIONS.entries(rows, &bucket.bytes()) {
                if walk.is_full() {
                    break;
                }
                let ((_, dataset), row) = description?;
                walk.look_at(SealedRow::Description { dataset, row });
            }
            // The rows of a full page are not stale any more when the walk comes here again.
            Some(match walk.is_full() {
                true => ResealPosition::Beginning,
                false => ResealPosition::Uploads(bucket.bytes()),
            })
        }
        ResealPosition::Uploads(from) => {
            let uploads = UPLOADS.range(rows, from, &end);
            let stopped = walk.all(uploads, |walk, row_key, row| {
                walk.upload(rows, row_key, row)
            })?;
            let behind = ResealPosition::Versions(VersionCursor::at(bucket.bytes()));
            Some(stopped.map_or(behind, ResealPosition::Uploads))
        }
        ResealPosition::Versions(from) => {
            let stopped = walk.versions(rows, versions::walk(rows, from, &end))?;
            let behind = ResealPosition::KeptHeads(bucket.bytes());
            Some(stopped.map_or(behind, ResealPosition::Versions))
        }
        ResealPosition::KeptHeads(from) => {
            let kept = KEPT_HEADS.range(rows, from, &end);
            let stopped = walk.all(kept, |walk, row_key, row| {
                walk.kept_head(rows, row_key, row)
            })?;
            stopped.map(ResealPosition::KeptHeads)
        }
    };
    Ok(StaleRowPage {
        stale: walk.stale,
        next,
        versions: walk.versions,
    })
}

struct StaleRowWalk {
    present: u32,
    stale: Vec<SealedRow>,
    bytes: usize,
    looked_at: usize,
    versions: u64,
}

impl StaleRowWalk {
    fn look_at(&mut self, row: SealedRow) {
        self.looked_at += 1;
        if !row.is_under(self.present) {
            self.bytes += codec::encode(&row).len();
            self.stale.push(row);
        }
    }

    fn is_full(&self) -> bool {
        self.stale.len() >= MAX_STALE_ROWS || self.bytes >= MAX_STALE_BYTES
    }

    /// Visits everything that belongs to each of these rows. Returns where it stopped, if it did: at a row that is not
    /// finished, or after one.
    fn all<V>(
        &mut self,
        rows: impl Iterator<Item = Result<(Vec<u8>, V), StoreError>>,
        mut look: impl FnMut(&mut Self, &[u8], V) -> Result<(), StoreError>,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        for row in rows {
            let (mut row_key, row) = row?;
            look(self, &row_key, row)?;
            if self.is_full() {
                return Ok(Some(row_key));
            }
            if self.looked_at >= MAX_ROWS_READ {
                row_key.push(0);
                return Ok(Some(row_key));
            }
        }
        Ok(None)
    }

    /// As [`Self::all`], for versions.
    fn versions(
        &mut self,
        rows: &impl Rows,
        versions: impl Iterator<Item = Result<FoundVersion, StoreError>>,
    ) -> Result<Option<VersionCursor>, StoreError> {
        for found in versions {
            let found = found?;
            let (key, born) = (found.key.clone(), found.born);
            self.version(rows, found)?;
            if self.is_full() {
                return Ok(Some(VersionCursor::before(&key, born.saturating_add(1))));
            }
            self.versions += 1;
            if self.looked_at >= MAX_ROWS_READ {
                return Ok(Some(VersionCursor::before(&key, born)));
            }
        }
        Ok(None)
    }

    fn upload(
        &mut self,
        rows: &impl Rows,
        row_key: &[u8],
        row: UploadRow,
    ) -> Result<(), StoreError> {
        let (_, key, began) = decode_upload_key(row_key).ok_or(StoreError::Damaged)?;
        self.parts(rows, &key, row.upload)?;
        self.look_at(SealedRow::Upload { key, began, row });
        Ok(())
    }

    fn version(&mut self, rows: &impl Rows, found: FoundVersion) -> Result<(), StoreError> {
        let is_current = found.is_current();
        let (_, key) = found.key;
        let row = match found.version {
            KeptVersion::Object(row) => row,
            KeptVersion::DeleteMarker(_) => {
                self.looked_at += 1;
                return Ok(());
            }
        };
        let version = row.version;
        if row.tag_count > 0 {
            let sealed = TAGS.get(rows, &version)?.ok_or(StoreError::Damaged)?;
            let key = key.clone();
            self.look_at(SealedRow::Tags {
                key,
                version,
                sealed,
            });
        }
        if row.manifest.is_some() {
            self.parts(rows, &key, version)?;
            self.manifest(rows, &key, &row)?;
        }
        self.look_at(match is_current {
            true => SealedRow::Head { key, row },
            false => SealedRow::OldVersion {
                key,
                born: found.born,
                row: OldVersionRow {
                    superseded: found.superseded,
                    version: KeptVersion::Object(row),
                },
            },
        });
        Ok(())
    }

    fn kept_head(
        &mut self,
        rows: &impl Rows,
        row_key: &[u8],
        row: KeptHeadRow,
    ) -> Result<(), StoreError> {
        let mut rest = row_key;
        let found: Option<(BucketId, ObjectKey, u64)> = ReadKey::read(&mut rest);
        let (_, key, until) = found.ok_or(StoreError::Damaged)?;
        if row.head.manifest.is_some() {
            self.parts(rows, &key, row.head.version)?;
            self.manifest(rows, &key, &row.head)?;
        }
        let version = row.head.version;
        if let Some(row) = LAST_GUARDS.get(rows, &version)? {
            let key = key.clone();
            self.look_at(SealedRow::LastGuards { key, version, row });
        }
        self.look_at(SealedRow::KeptHead { key, until, row });
        Ok(())
    }

    fn parts(
        &mut self,
        rows: &impl Rows,
        key: &ObjectKey,
        version: VersionId,
    ) -> Result<(), StoreError> {
        for part in PARTS.entries(rows, &version.bytes()) {
            if self.is_full() {
                break;
            }
            let ((_, number), row) = part?;
            self.look_at(SealedRow::Part {
                key: key.clone(),
                version,
                number,
                row,
            });
        }
        Ok(())
    }

    fn manifest(
        &mut self,
        rows: &impl Rows,
        key: &ObjectKey,
        head: &HeadRow,
    ) -> Result<(), StoreError> {
        for row in MANIFESTS.entries(rows, &head.version.bytes()) {
            if self.is_full() {
                break;
            }
            let ((_, end), row) = row?;
            self.look_at(SealedRow::Manifest {
                key: key.clone(),
                version: head.version,
                total: head.length,
                end,
                row,
            });
        }
        Ok(())
    }
}
