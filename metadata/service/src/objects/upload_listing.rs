//! Lists the parts of an upload, and the uploads of a bucket.

use super::Objects;
use bytes::Bytes;
use messages::metadata::{
    ListParts, ListUploads, MetadataError, PartPage, Upload, UploadEntry, UploadPage, UploadedPart,
};
use metadata_core::errors::report_damaged;
use metadata_core::keyring::BucketKey;
use metadata_state::feature_level::UPLOAD_POSITIONS;
use metadata_state::queries::datasets::storing_bucket;
use metadata_state::queries::listing::RowEntry;
use metadata_state::queries::manifest::ManifestError;
use metadata_state::queries::object_list::MAX_ENTRIES;
use metadata_state::queries::upload_queries::{self, MAX_PART_NUMBER, PartRowPage};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKETS, KEKS, UploadKey, UploadRow};
use seal::row;
use std::collections::HashMap;
use std::sync::Arc;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Most parts in one page: all that an upload can have.
const MAX_PARTS: u32 = MAX_PART_NUMBER;

impl Objects {
    pub(crate) async fn list_parts(
        &self,
        mut request: ListParts,
    ) -> Result<PartPage, MetadataError> {
        if request.limit > MAX_PARTS {
            let text = format!("a page of {}; {MAX_PARTS} are allowed", request.limit);
            return Err(MetadataError::Malformed(text));
        }
        let (key, version) = (request.key.clone(), request.upload);
        let (bucket, page) = self
            .core
            .read(move |store| {
                // What a version of a data set shows is stored in the bucket that it was made of.
                request.bucket = storing_bucket(store, request.bucket)?;
                Ok((request.bucket, read_parts(store, &request)?))
            })
            .await?;
        let page = page?;
        if let Some(head) = &page.head {
            self.verify((bucket, &key), version, head.length, &page.looked_at)
                .await?;
        }
        let upload = match &page.upload {
            Some(row) => Some(self.open_upload(bucket, &key, row).await?),
            None => None,
        };
        let mut keys = PageKeys::new(bucket);
        let mut parts = Vec::with_capacity(page.parts.len());
        for (number, row) in page.parts {
            let bucket_key = keys.of(self, &row.sealed).await?;
            let facts = bucket_key
                .open_part(&key, version, number, &row.sealed)
                .map_err(|error| report_damaged("a part", bucket, error))?;
            if facts.length != row.length {
                return Err(MetadataError::RowDamaged);
            }
            parts.push(UploadedPart {
                number,
                length: row.length,
                modified: row.modified,
                etag: facts.etag,
                checksums: facts.checksums,
                born: row.born,
            });
        }
        Ok(PartPage {
            upload,
            parts,
            truncated: page.truncated,
        })
    }

    pub(crate) async fn list_uploads(
        &self,
        request: ListUploads,
    ) -> Result<UploadPage, MetadataError> {
        if request.limit > MAX_ENTRIES {
            let text = format!("a page of {}; {MAX_ENTRIES} are allowed", request.limit);
            return Err(MetadataError::Malformed(text));
        }
        let bucket = request.bucket;
        let after_began = self.open_position(&request).await?;
        let list = move |store: &Store| {
            if !BUCKETS.contains(store, &request.bucket)? {
                return Ok(Err(MetadataError::NoSuchBucket));
            }
            upload_queries::list_uploads(store, &request, after_began).map(Ok)
        };
        let page = self.core.read(list).await??;
        let position = match page.entries.last() {
            Some(RowEntry::Row(last)) if page.truncated => {
                self.seal_position(&last.0, last.1.upload).await?
            }
            _ => None,
        };
        let mut entries = Vec::with_capacity(page.entries.len());
        for entry in page.entries {
            entries.push(match entry {
                RowEntry::CommonPrefix(prefix) => UploadEntry::CommonPrefix(prefix),
                RowEntry::Row(upload) => {
                    let ((_, key, _), row) = *upload;
                    UploadEntry::Upload(self.open_upload(bucket, &key, &row).await?)
                }
            });
        }
        Ok(UploadPage {
            entries,
            truncated: page.truncated,
            position,
        })
    }

    /// `None` while gateways of an earlier build may serve, which would refuse a marker with a position.
    async fn seal_position(
        &self,
        (bucket, key, began): &UploadKey,
        upload: VersionId,
    ) -> Result<Option<Bytes>, MetadataError> {
        if !self.core.has_reached_level(UPLOAD_POSITIONS).await? {
            return Ok(None);
        }
        let row = self.core.bucket_row(*bucket).await?;
        let sealer = self.core.bucket_key(*bucket, row.kek_version).await?;
        Ok(Some(sealer.seal_upload_position(key, upload, *began)))
    }

    /// The revision in a request's position. `None`: it has none, or one that no key of the bucket opens any more.
    async fn open_position(&self, request: &ListUploads) -> Result<Option<u64>, MetadataError> {
        let (Some(after), Some(upload), Some(sealed)) = (
            &request.after,
            request.after_upload,
            &request.after_position,
        ) else {
            return Ok(None);
        };
        let (Ok(key), Ok(version)) = (ObjectKey::try_from(after.clone()), row::kek_version(sealed))
        else {
            return Ok(None);
        };
        let kek = (request.bucket, version);
        if !self
            .core
            .read_few(move |store| KEKS.contains(store, &kek))
            .await?
        {
            return Ok(None);
        }
        let opener = self.core.bucket_key(request.bucket, version).await?;
        Ok(opener.open_upload_position(&key, upload, sealed))
    }

    async fn open_upload(
        &self,
        bucket: BucketId,
        key: &ObjectKey,
        row: &UploadRow,
    ) -> Result<Upload, MetadataError> {
        let bucket_key = PageKeys::new(bucket).of(self, &row.sealed).await?;
        let facts = bucket_key
            .open_upload(key, row.upload, &row.sealed)
            .map_err(|error| report_damaged("an upload", bucket, error))?;
        Ok(Upload {
            id: row.upload,
            key: key.clone(),
            initiated: row.initiated,
            owner: facts.owner,
            attributes: facts.attributes,
            checksum: facts.checksum,
        })
    }
}

/// The versions of a bucket's key for one page of rows. Each is fetched once.
struct PageKeys {
    bucket: BucketId,
    held: HashMap<u32, Arc<BucketKey>>,
}

impl PageKeys {
    fn new(bucket: BucketId) -> Self {
        let held = HashMap::new();
        Self { bucket, held }
    }

    /// The key that seals a value.
    async fn of(
        &mut self,
        objects: &Objects,
        sealed: &[u8],
    ) -> Result<Arc<BucketKey>, MetadataError> {
        let version = row::kek_version(sealed).map_err(|_| MetadataError::RowDamaged)?;
        if let Some(held) = self.held.get(&version) {
            return Ok(held.clone());
        }
        let key = objects.core.bucket_key(self.bucket, version).await?;
        self.held.insert(version, key.clone());
        Ok(key)
    }
}

fn read_parts(
    store: &Store,
    request: &ListParts,
) -> Result<Result<PartRowPage, MetadataError>, StoreError> {
    if !BUCKETS.contains(store, &request.bucket)? {
        return Ok(Err(MetadataError::NoSuchBucket));
    }
    match upload_queries::list_parts(store, request) {
        Ok(Some(page)) => Ok(Ok(page)),
        Ok(None) => Ok(Err(MetadataError::NoSuchUpload)),
        Err(ManifestError::Damaged) => Ok(Err(MetadataError::RowDamaged)),
        Err(ManifestError::Store(error)) => Err(error),
    }
}
