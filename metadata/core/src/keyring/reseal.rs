//! Seals rows again under the current version of a bucket's key. Values and their places stay the same.

use super::{BucketKey, KeyError};
use bytes::Bytes;
use metadata_state::tables::{
    BucketRow, DescriptionRow, ExtentRow, GuardsRow, HeadRow, KeptHeadRow, KeptVersion,
    LabelDigests, ManifestRow, OldVersionRow, PartRow, SealedRow, UploadRow,
};
use seal::manifest;
use seal::row::{self, RowKind};
use seal::wrap::{self, ReferenceContext};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::BlobId;
use types::id::VersionId;
use types::name::ObjectKey;
use types::size::ByteCount;

/// All versions of one bucket's key that its rows may be sealed under.
pub struct Resealer {
    labels: LabelDigests,
    keys: BTreeMap<u32, Arc<BucketKey>>,
    present: Arc<BucketKey>,
}

type VersionKey<'a> = (&'a ObjectKey, VersionId);

impl Resealer {
    /// The keys of a bucket. `None` when the current one is not among them.
    pub fn new(bucket: &BucketRow, keys: BTreeMap<u32, Arc<BucketKey>>) -> Option<Self> {
        Some(Self {
            labels: bucket.label_digests(),
            present: keys.get(&bucket.kek_version)?.clone(),
            keys,
        })
    }

    /// The row, sealed under the current version.
    ///
    /// # Errors
    /// When a value in it does not open, or its version of the key is missing.
    pub fn reseal(&self, row: &SealedRow) -> Result<SealedRow, KeyError> {
        Ok(match row {
            SealedRow::BucketTags(tags) => {
                let tags = self.under(row::kek_version(tags))?.open_bucket_tags(tags)?;
                SealedRow::BucketTags(self.present.seal_bucket_tags(&tags))
            }
            SealedRow::BucketSetting { kind, sealed } => {
                let document = self.under(row::kek_version(sealed))?;
                let document = document.open_setting(*kind, sealed)?;
                SealedRow::BucketSetting {
                    kind: *kind,
                    sealed: self.present.seal_setting(*kind, &document),
                }
            }
            SealedRow::Description { dataset, row } => {
                let (opener, identity) = (self.under(row::kek_version(&row.sealed))?, row.identity);
                let description = opener.open_description(identity, &row.sealed)?;
                let sealed = self.present.seal_description(identity, &description);
                SealedRow::Description {
                    dataset: *dataset,
                    row: DescriptionRow { identity, sealed },
                }
            }
            SealedRow::Upload { key, began, row } => SealedRow::Upload {
                key: key.clone(),
                began: *began,
                row: self.upload(key, row)?,
            },
            SealedRow::Part {
                key,
                version,
                number,
                row,
            } => SealedRow::Part {
                key: key.clone(),
                version: *version,
                number: *number,
                row: self.part((key, *version), *number, row)?,
            },
            SealedRow::Manifest {
                key,
                version,
                total,
                end,
                row,
            } => SealedRow::Manifest {
                key: key.clone(),
                version: *version,
                total: *total,
                end: *end,
                row: self.manifest((key, *version), *total, row)?,
            },
            SealedRow::Tags {
                key,
                version,
                sealed,
            } => SealedRow::Tags {
                key: key.clone(),
                version: *version,
                sealed: self.value(RowKind::Tags, (key, *version), sealed)?,
            },
            SealedRow::Head { key, row } => SealedRow::Head {
                key: key.clone(),
                row: self.head(key, row)?,
            },
            SealedRow::KeptHead { key, until, row } => {
                let of = (key, row.head.version);
                let reseal_tags = |tags: &Bytes| self.value(RowKind::Tags, of, tags);
                SealedRow::KeptHead {
                    key: key.clone(),
                    until: *until,
                    row: KeptHeadRow {
                        since: row.since,
                        head: self.head(key, &row.head)?,
                        tags: row.tags.as_ref().map(reseal_tags).transpose()?,
                    },
                }
            }
            SealedRow::LastGuards { key, version, row } => {
                let of = (key, *version);
                let reseal_tags = |tags: &Bytes| self.value(RowKind::Tags, of, tags);
                SealedRow::LastGuards {
                    key: key.clone(),
                    version: *version,
                    row: GuardsRow {
                        attributes: self.value(RowKind::Attributes, of, &row.attributes)?,
                        tags: row.tags.as_ref().map(reseal_tags).transpose()?,
                    },
                }
            }
            SealedRow::OldVersion { key, born, row } => SealedRow::OldVersion {
                key: key.clone(),
                born: *born,
                row: OldVersionRow {
                    superseded: row.superseded,
                    version: match &row.version {
                        KeptVersion::Object(head) => KeptVersion::Object(self.head(key, head)?),
                        // Nothing in it is sealed.
                        KeptVersion::DeleteMarker(marker) => KeptVersion::DeleteMarker(*marker),
                    },
                },
            },
        })
    }

    fn under<E>(&self, version: Result<u32, E>) -> Result<&BucketKey, KeyError> {
        let key = version.ok().and_then(|version| self.keys.get(&version));
        key.map(|key| &**key).ok_or(KeyError::Refused)
    }

    fn value(&self, kind: RowKind, of: VersionKey<'_>, sealed: &Bytes) -> Result<Bytes, KeyError> {
        let opener = self.under(row::kek_version(sealed))?;
        opener.reseal_value(&self.present, kind, of, sealed)
    }

    fn reference(
        &self,
        (key, version): VersionKey<'_>,
        (blob, part, length): (BlobId, u32, ByteCount),
        wrapped: &Bytes,
    ) -> Result<Bytes, KeyError> {
        let under = wrap::wrapping_version(wrapped).map_err(|_| KeyError::Refused)?;
        let mut context = ReferenceContext {
            blob,
            label_digest: self.labels.under(under),
            bucket: self.present.bucket,
            key,
            version,
            part,
            length,
        };
        let opener = self.under(Ok::<_, KeyError>(under))?;
        let data_key = opener.unwrap_reference(wrapped, &context)?;
        context.label_digest = self.labels.present();
        Ok(self.present.wrap_reference(&data_key, &context))
    }

    fn upload(&self, key: &ObjectKey, row: &UploadRow) -> Result<UploadRow, KeyError> {
        let of = (key, row.upload);
        let mut row = row.clone();
        row.sealed = self.value(RowKind::Upload, of, &row.sealed)?;
        if let Some(tags) = &mut row.tags {
            tags.sealed = self.value(RowKind::Tags, of, &tags.sealed)?;
        }
        Ok(row)
    }

    fn part(&self, of: VersionKey<'_>, number: u32, row: &PartRow) -> Result<PartRow, KeyError> {
        let mut row = row.clone();
        row.sealed = self.value(RowKind::Part(number), of, &row.sealed)?;
        for piece in &mut row.pieces {
            let shown = (piece.blob, number, piece.length);
            piece.wrap = self.reference(of, shown, &piece.wrap)?;
        }
        Ok(row)
    }

    fn manifest(
        &self,
        (key, version): VersionKey<'_>,
        total: ByteCount,
        row: &ManifestRow,
    ) -> Result<ManifestRow, KeyError> {
        let verifier = self.under(manifest::kek_version(&row.mac))?;
        verifier.verify(key, version, total, row)?;
        let entries = &row.entries;
        let mac = self.present.mac(key, version, total, row.first, entries);
        Ok(ManifestRow { mac, ..row.clone() })
    }

    fn head(&self, key: &ObjectKey, row: &HeadRow) -> Result<HeadRow, KeyError> {
        let of = (key, row.version);
        let mut row = row.clone();
        row.attributes = self.value(RowKind::Attributes, of, &row.attributes)?;
        for extent in &mut row.extents {
            let ExtentRow {
                blob, part, length, ..
            } = *extent;
            extent.wrap = self.reference(of, (blob, part, length), &extent.wrap)?;
        }
        Ok(row)
    }
}
