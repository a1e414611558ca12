//! Rows with values that are sealed under their bucket's key. They are sealed again before that key can be destroyed.

use super::{
    BUCKET_SETTINGS, BUCKET_TAGS, DESCRIPTIONS, Descending, DescriptionRow, GuardsRow, HEADS,
    HeadRow, KEPT_HEADS, KeptHeadRow, KeptVersion, LAST_GUARDS, LockRow, MANIFESTS, ManifestRow,
    OLD_VERSIONS, OldVersionRow, PARTS, PartRow, TAGS, UPLOADS, UploadRow,
};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use bytes::Bytes;
use messages::metadata::BucketSetting;
use seal::{manifest, row, wrap};
use serde::{Deserialize, Serialize};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::size::ByteCount;
use types::{codec, sha256};

/// Such a row, with its place and everything that its seals are bound to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SealedRow {
    BucketTags(Bytes),
    BucketSetting {
        kind: BucketSetting,
        /// The sealed document.
        sealed: Bytes,
    },
    /// An upload under way.
    Upload {
        /// The future object's key.
        key: ObjectKey,
        /// The revision at which it began.
        began: u64,
        row: UploadRow,
    },
    /// A part of an upload, or of the object that it has become.
    Part {
        key: ObjectKey,
        version: VersionId,
        /// The part's number, from 1.
        number: u32,
        row: PartRow,
    },
    /// A row of an object's manifest.
    Manifest {
        key: ObjectKey,
        version: VersionId,
        /// Length of that version.
        total: ByteCount,
        /// Where in the object the row ends.
        end: u64,
        row: ManifestRow,
    },
    /// An object's tags.
    Tags {
        key: ObjectKey,
        version: VersionId,
        /// The sealed tags.
        sealed: Bytes,
    },
    /// An object's head.
    Head {
        key: ObjectKey,
        row: HeadRow,
    },
    /// A version that its key does not show.
    OldVersion {
        key: ObjectKey,
        /// The revision that created it.
        born: u64,
        row: OldVersionRow,
    },
    /// What a key showed before, for versions of data sets.
    KeptHead {
        key: ObjectKey,
        /// The revision until which the key showed it.
        until: u64,
        row: KeptHeadRow,
    },
    /// What guarded a version last that only versions of data sets have.
    LastGuards {
        key: ObjectKey,
        version: VersionId,
        row: GuardsRow,
    },
    /// The description of a data set version.
    Description {
        dataset: BucketId,
        row: DescriptionRow,
    },
}

impl SealedRow {
    /// Whether everything in the row is sealed under this version of the bucket's key. A value that names no version is
    /// not.
    pub fn is_under(&self, version: u32) -> bool {
        let sealed = |sealed: &Bytes| row::kek_version(sealed) == Ok(version);
        let wrapped = |wrap: &Bytes| wrap::wrapping_version(wrap) == Ok(version);
        match self {
            Self::BucketTags(tags)
            | Self::BucketSetting { sealed: tags, .. }
            | Self::Tags { sealed: tags, .. } => sealed(tags),
            Self::Upload { row, .. } => {
                sealed(&row.sealed) && row.tags.iter().all(|tags| sealed(&tags.sealed))
            }
            Self::Part { row, .. } => {
                sealed(&row.sealed) && row.pieces.iter().all(|piece| wrapped(&piece.wrap))
            }
            Self::Manifest { row, .. } => manifest::kek_version(&row.mac) == Ok(version),
            Self::Head { row, .. }
            | Self::OldVersion {
                row:
                    OldVersionRow {
                        version: KeptVersion::Object(row),
                        ..
                    },
                ..
            } => sealed(&row.attributes) && row.extents.iter().all(|extent| wrapped(&extent.wrap)),
            Self::KeptHead { row, .. } => {
                let head = &row.head;
                sealed(&head.attributes)
                    && row.tags.iter().all(sealed)
                    && head.extents.iter().all(|extent| wrapped(&extent.wrap))
            }
            Self::LastGuards { row, .. } => sealed(&row.attributes) && row.tags.iter().all(sealed),
            Self::Description { row, .. } => sealed(&row.sealed),
            // Nothing in a delete marker is sealed.
            Self::OldVersion { .. } => true,
        }
    }

    /// The lock in the row, which no seal covers.
    pub fn lock(&self) -> Option<&LockRow> {
        match self {
            Self::Upload { row, .. } => Some(&row.lock),
            Self::Head { row, .. }
            | Self::OldVersion {
                row:
                    OldVersionRow {
                        version: KeptVersion::Object(row),
                        ..
                    },
                ..
            } => Some(&row.lock),
            _ => None,
        }
    }

    /// Digest of the row's content. `Reseal` replaces a row only if this still matches.
    pub fn digest(&self) -> [u8; 32] {
        sha256::of(&codec::encode(self))
    }

    /// The row that is stored in its place now.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn stored(&self, rows: &impl Rows, bucket: BucketId) -> Result<Option<Self>, StoreError> {
        let mut now = self.clone();
        let there = match &mut now {
            Self::BucketTags(tags) => take(tags, BUCKET_TAGS.get(rows, &bucket)?),
            Self::BucketSetting { kind, sealed } => {
                let row_key = (bucket, kind.number());
                take(sealed, BUCKET_SETTINGS.get(rows, &row_key)?)
            }
            Self::Upload { key, began, row } => {
                take(row, UPLOADS.get(rows, &(bucket, key.clone(), *began))?)
            }
            Self::Part {
                version,
                number,
                row,
                ..
            } => take(row, PARTS.get(rows, &(*version, *number))?),
            Self::Manifest {
                version, end, row, ..
            } => take(row, MANIFESTS.get(rows, &(*version, *end))?),
            Self::Tags {
                version, sealed, ..
            } => take(sealed, TAGS.get(rows, version)?),
            Self::Head { key, row } => take(row, HEADS.get(rows, &(bucket, key.clone()))?),
            Self::OldVersion { key, born, row } => {
                let row_key = (bucket, key.clone(), Descending(*born));
                take(row, OLD_VERSIONS.get(rows, &row_key)?)
            }
            Self::KeptHead { key, until, row } => {
                take(row, KEPT_HEADS.get(rows, &(bucket, key.clone(), *until))?)
            }
            Self::LastGuards { version, row, .. } => take(row, LAST_GUARDS.get(rows, version)?),
            Self::Description { dataset, row } => {
                take(row, DESCRIPTIONS.get(rows, &(bucket, *dataset))?)
            }
        };
        Ok(there.then_some(now))
    }

    /// Writes it.
    pub fn put(&self, txn: &mut Txn<'_>, bucket: BucketId) {
        match self {
            Self::BucketTags(tags) => BUCKET_TAGS.put(txn, &bucket, tags),
            Self::BucketSetting { kind, sealed } => {
                BUCKET_SETTINGS.put(txn, &(bucket, kind.number()), sealed);
            }
            Self::Upload { key, began, row } => {
                UPLOADS.put(txn, &(bucket, key.clone(), *began), row);
            }
            Self::Part {
                version,
                number,
                row,
                ..
            } => PARTS.put(txn, &(*version, *number), row),
            Self::Manifest {
                version, end, row, ..
            } => MANIFESTS.put(txn, &(*version, *end), row),
            Self::Tags {
                version, sealed, ..
            } => TAGS.put(txn, version, sealed),
            Self::Head { key, row } => HEADS.put(txn, &(bucket, key.clone()), row),
            Self::OldVersion { key, born, row } => {
                OLD_VERSIONS.put(txn, &(bucket, key.clone(), Descending(*born)), row);
            }
            Self::KeptHead { key, until, row } => {
                KEPT_HEADS.put(txn, &(bucket, key.clone(), *until), row);
            }
            Self::LastGuards { version, row, .. } => LAST_GUARDS.put(txn, version, row),
            Self::Description { dataset, row } => DESCRIPTIONS.put(txn, &(bucket, *dataset), row),
        }
    }
}

/// Moves a row into its place, if there is one. Returns whether there is.
fn take<T>(into: &mut T, row: Option<T>) -> bool {
    row.map(|row| *into = row).is_some()
}
