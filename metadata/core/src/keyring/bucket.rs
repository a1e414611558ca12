//! One bucket's key: what it seals, wraps and verifies.
//!
//! Everything is bound to its place. A value opens only in its own row, a data key only with its own reference, and a
//! manifest row verifies only for its own version.

use super::KeyError;
use super::sealed_values::{PartFacts, UploadFacts};
use bytes::Bytes;
use messages::metadata::{BucketSetting, DatasetDescription, DatasetIdentity, Tags};
use metadata_state::queries::stale_rows::ResealPosition;
use metadata_state::tables::{ManifestEntry, ManifestRow};
use seal::key::random_data_key;
use seal::manifest::{self, MAX_ROW_PARTS, ManifestKey, ManifestPart};
use seal::row::{self, RowContext, RowKey, RowKind};
use seal::wrap::{self, IssueContext, ReferenceContext};
use seal::{Kek, Provider};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use types::attributes::Attributes;
use types::codec;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::secret::DataKey;
use types::size::{ByteCount, ByteOffset};

/// One version of one bucket's key.
pub struct BucketKey {
    provider: Arc<dyn Provider>,
    pub(super) bucket: BucketId,
    kek: Kek,
    row: RowKey,
    manifest: ManifestKey,
}

impl BucketKey {
    pub(super) fn new(provider: Arc<dyn Provider>, bucket: BucketId, kek: Kek) -> Self {
        Self {
            provider,
            bucket,
            row: RowKey::derive(&kek),
            manifest: ManifestKey::derive(&kek),
            kek,
        }
    }

    /// A new data key, and the wrap that the gateway returns when it commits.
    pub fn issue_data_key(&self, context: &IssueContext) -> (DataKey, Bytes) {
        let key = random_data_key();
        let wrap = wrap::wrap_issued(&*self.provider, &self.kek, &key, context);
        (key, wrap)
    }

    /// The data key in a returned wrap.
    ///
    /// # Errors
    /// When the wrap was issued for something else.
    pub fn unwrap_issued(
        &self,
        wrapped: &[u8],
        context: &IssueContext,
    ) -> Result<DataKey, KeyError> {
        wrap::unwrap_issued(&*self.provider, &self.kek, wrapped, context)
            .map_err(|_| KeyError::Refused)
    }

    /// Wraps a data key for a version's reference.
    pub fn wrap_reference(&self, key: &DataKey, context: &ReferenceContext<'_>) -> Bytes {
        wrap::wrap_reference(&*self.provider, &self.kek, key, context)
    }

    /// The data key in a version's reference.
    ///
    /// # Errors
    /// When the reference belongs to another version.
    pub fn unwrap_reference(
        &self,
        wrapped: &[u8],
        context: &ReferenceContext<'_>,
    ) -> Result<DataKey, KeyError> {
        wrap::unwrap_reference(&*self.provider, &self.kek, wrapped, context)
            .map_err(|_| KeyError::Refused)
    }

    /// Seals a version's attributes for its row.
    pub fn seal_attributes(
        &self,
        key: &ObjectKey,
        version: VersionId,
        attributes: &Attributes,
    ) -> Bytes {
        self.seal(RowKind::Attributes, key, version, attributes)
    }

    /// Opens a version's [`Attributes`], or those of them that `T` has.
    ///
    /// # Errors
    /// When the row belongs to another version.
    pub fn open_attributes<T: DeserializeOwned>(
        &self,
        key: &ObjectKey,
        version: VersionId,
        sealed: &[u8],
    ) -> Result<T, KeyError> {
        self.open(RowKind::Attributes, key, version, sealed)
    }

    /// Seals a version's tags for their row.
    pub fn seal_tags(&self, key: &ObjectKey, version: VersionId, tags: &Tags) -> Bytes {
        self.seal(RowKind::Tags, key, version, tags)
    }

    /// Opens a version's tags.
    ///
    /// # Errors
    /// When the row belongs to another version.
    pub fn open_tags(
        &self,
        key: &ObjectKey,
        version: VersionId,
        sealed: &[u8],
    ) -> Result<Tags, KeyError> {
        self.open(RowKind::Tags, key, version, sealed)
    }

    /// Seals an upload's facts.
    pub fn seal_upload(&self, key: &ObjectKey, upload: VersionId, facts: &UploadFacts) -> Bytes {
        self.seal(RowKind::Upload, key, upload, facts)
    }

    /// Opens an upload's facts.
    ///
    /// # Errors
    /// When the row belongs to another upload.
    pub fn open_upload(
        &self,
        key: &ObjectKey,
        upload: VersionId,
        sealed: &[u8],
    ) -> Result<UploadFacts, KeyError> {
        self.open(RowKind::Upload, key, upload, sealed)
    }

    /// Seals the revision at which an upload began. Revisions count the changes at all labels, so no client may read one.
    pub fn seal_upload_position(&self, key: &ObjectKey, upload: VersionId, began: u64) -> Bytes {
        let context = self.context(RowKind::UploadPosition, key, upload);
        row::seal_row(&*self.provider, &self.row, &context, &began.to_be_bytes())
    }

    /// `None`: it is not the position of this upload.
    pub fn open_upload_position(
        &self,
        key: &ObjectKey,
        upload: VersionId,
        sealed: &[u8],
    ) -> Option<u64> {
        let context = self.context(RowKind::UploadPosition, key, upload);
        let plain = row::open_row(&*self.provider, &self.row, &context, sealed).ok()?;
        Some(u64::from_be_bytes(plain[..].try_into().ok()?))
    }

    /// Seals a part's facts.
    pub fn seal_part(
        &self,
        key: &ObjectKey,
        upload: VersionId,
        number: u32,
        facts: &PartFacts,
    ) -> Bytes {
        self.seal(RowKind::Part(number), key, upload, facts)
    }

    /// Opens a part's facts.
    ///
    /// # Errors
    /// When the row belongs to another part.
    pub fn open_part(
        &self,
        key: &ObjectKey,
        upload: VersionId,
        number: u32,
        sealed: &[u8],
    ) -> Result<PartFacts, KeyError> {
        self.open(RowKind::Part(number), key, upload, sealed)
    }

    /// The MAC of a manifest row that begins at `first`, in an object of `total` bytes.
    pub fn mac(
        &self,
        key: &ObjectKey,
        version: VersionId,
        total: ByteCount,
        first: ByteOffset,
        entries: &[ManifestEntry],
    ) -> Bytes {
        let parts = mac_parts(entries);
        let row = self.mac_row(key, version, total, first, &parts);
        Bytes::copy_from_slice(&self.manifest.mac(&row))
    }

    /// Verifies a manifest row.
    ///
    /// # Errors
    /// When the row was changed, or belongs to another version.
    pub fn verify(
        &self,
        key: &ObjectKey,
        version: VersionId,
        total: ByteCount,
        row: &ManifestRow,
    ) -> Result<(), KeyError> {
        if row.entries.len() > MAX_ROW_PARTS {
            return Err(KeyError::Refused);
        }
        let parts = mac_parts(&row.entries);
        let over = self.mac_row(key, version, total, row.first, &parts);
        let verified = self.manifest.verify(&over, &row.mac);
        verified.map_err(|_| KeyError::Refused)
    }

    fn mac_row<'a>(
        &self,
        key: &'a ObjectKey,
        version: VersionId,
        total: ByteCount,
        first_offset: ByteOffset,
        parts: &'a [ManifestPart],
    ) -> manifest::ManifestRow<'a> {
        let end = parts.last().map(|part| part.object_end);
        manifest::ManifestRow {
            bucket: self.bucket,
            key,
            version,
            first_offset,
            total,
            last: end == Some(ByteOffset::ZERO + total),
            parts,
        }
    }

    /// Seals the bucket's tags for their row.
    pub fn seal_bucket_tags(&self, tags: &Tags) -> Bytes {
        row::seal_bucket_tags(
            &*self.provider,
            &self.row,
            self.bucket,
            &codec::encode(tags),
        )
    }

    /// Opens the bucket's tags.
    ///
    /// # Errors
    /// When the row belongs to another bucket.
    pub fn open_bucket_tags(&self, sealed: &[u8]) -> Result<Tags, KeyError> {
        let plain = row::open_bucket_tags(&*self.provider, &self.row, self.bucket, sealed);
        let plain = plain.map_err(|_| KeyError::Refused)?;
        codec::decode(&plain).map_err(|_| KeyError::Refused)
    }

    /// Seals the document of a setting for its row.
    pub fn seal_setting(&self, kind: BucketSetting, document: &str) -> Bytes {
        let setting = (self.bucket, kind.number());
        row::seal_bucket_setting(&*self.provider, &self.row, setting, document.as_bytes())
    }

    /// Opens the document of a setting.
    ///
    /// # Errors
    /// When the row belongs to another bucket or setting.
    pub fn open_setting(&self, kind: BucketSetting, sealed: &[u8]) -> Result<String, KeyError> {
        let setting = (self.bucket, kind.number());
        let plain = row::open_bucket_setting(&*self.provider, &self.row, setting, sealed);
        String::from_utf8(plain.map_err(|_| KeyError::Refused)?).map_err(|_| KeyError::Refused)
    }

    /// Seals the description of a data set version for its row.
    pub fn seal_description(
        &self,
        identity: DatasetIdentity,
        description: &DatasetDescription,
    ) -> Bytes {
        let plain = codec::encode(description);
        row::seal_description(&*self.provider, &self.row, (self.bucket, identity), &plain)
    }

    /// Opens the description of a data set version.
    ///
    /// # Errors
    /// When the row belongs to another bucket or version.
    pub fn open_description(
        &self,
        identity: DatasetIdentity,
        sealed: &[u8],
    ) -> Result<DatasetDescription, KeyError> {
        let plain =
            row::open_description(&*self.provider, &self.row, (self.bucket, identity), sealed);
        codec::decode(&plain.map_err(|_| KeyError::Refused)?).map_err(|_| KeyError::Refused)
    }

    pub fn seal_position(&self, position: &ResealPosition) -> Bytes {
        let plain = codec::encode(position);
        row::seal_walk_position(&*self.provider, &self.row, self.bucket, &plain)
    }

    pub fn open_position(&self, sealed: &[u8]) -> Option<ResealPosition> {
        let plain = row::open_walk_position(&*self.provider, &self.row, self.bucket, sealed);
        codec::decode(&plain.ok()?).ok()
    }

    /// Seals a value for the same place under another version of the key.
    pub(super) fn reseal_value(
        &self,
        to: &Self,
        kind: RowKind,
        (key, version): (&ObjectKey, VersionId),
        sealed: &[u8],
    ) -> Result<Bytes, KeyError> {
        let context = self.context(kind, key, version);
        let plain = row::open_row(&*self.provider, &self.row, &context, sealed);
        let plain = plain.map_err(|_| KeyError::Refused)?;
        Ok(row::seal_row(&*to.provider, &to.row, &context, &plain))
    }

    fn seal<T: Serialize>(
        &self,
        kind: RowKind,
        key: &ObjectKey,
        version: VersionId,
        value: &T,
    ) -> Bytes {
        let context = self.context(kind, key, version);
        let plain = codec::compact(&codec::encode(value));
        row::seal_row(&*self.provider, &self.row, &context, &plain)
    }

    fn open<T: DeserializeOwned>(
        &self,
        kind: RowKind,
        key: &ObjectKey,
        version: VersionId,
        sealed: &[u8],
    ) -> Result<T, KeyError> {
        let context = self.context(kind, key, version);
        let plain = row::open_row(&*self.provider, &self.row, &context, sealed);
        let plain = plain.map_err(|_| KeyError::Refused)?;
        codec::decode(&plain).map_err(|_| KeyError::Refused)
    }

    fn context<'a>(&self, kind: RowKind, key: &'a ObjectKey, version: VersionId) -> RowContext<'a> {
        RowContext {
            kind,
            bucket: self.bucket,
            key,
            version,
        }
    }
}

fn mac_parts(entries: &[ManifestEntry]) -> Vec<ManifestPart> {
    let part = |entry: &ManifestEntry| ManifestPart {
        number: entry.part,
        blob: entry.blob,
        blob_offset: entry.offset,
        object_end: entry.end,
    };
    entries.iter().map(part).collect()
}
