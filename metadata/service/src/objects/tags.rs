//! Tags. They are sealed when they are set, and opened when they are read.

use super::Objects;
use super::conditional_writes::{WriteTarget, changed_version};
use messages::metadata::{
    MetadataError, ObjectVersion, SetBucketTags, SetTags, Tags, VersionTags, Versioning,
};
use metadata_core::errors::report_damaged;
use metadata_core::keyring::BucketKey;
use metadata_state::command::request_digest::RequestDigest;
use metadata_state::command::{self, Command, NamespaceCommand, SealedTags};
use metadata_state::queries::datasets::{FoundDataset, find_kept_or_head, find_view};
use metadata_state::queries::versions::resolve;
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKET_TAGS, BUCKETS, HeadRow, TAGS};
use types::codec;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// Longest encoded tags of an object. S3 allows 10, of 128 and 256 characters.
pub const MAX_TAGS: usize = 16 << 10;
/// Longest encoded tags of a bucket. S3 allows 50.
pub const MAX_BUCKET_TAG_BYTES: usize = 80 << 10;

impl Objects {
    pub(crate) async fn set_tags(&self, request: SetTags) -> Result<(), MetadataError> {
        let set = self.set_version_tags(request, None).await;
        set.map(drop).map_err(hide_marker)
    }

    pub(crate) async fn set_version_tags(
        &self,
        request: SetTags,
        version: Option<ObjectVersion>,
    ) -> Result<Option<ObjectVersion>, MetadataError> {
        bounded(&request.tags, MAX_TAGS)?;
        changed_version(&self.seal_and_set(request, version).await?)
    }

    async fn seal_and_set(
        &self,
        request: SetTags,
        version: Option<ObjectVersion>,
    ) -> Result<Reply, MetadataError> {
        let target = WriteTarget {
            request: request.request,
            asked: RequestDigest::set_tags(request.bucket, &request.key),
            bucket: request.bucket,
            key: request.key.clone(),
        };
        let request = &request;
        let seal = |head: HeadRow| async move {
            let found = head.version;
            let row = self.core.bucket_row(request.bucket).await?;
            let sealer = self
                .core
                .bucket_key(request.bucket, row.kek_version)
                .await?;
            Ok(NamespaceCommand::SetTags(command::SetTags {
                request: request.request,
                bucket: request.bucket,
                key: request.key.clone(),
                version: found,
                kek_version: row.kek_version,
                tags: sealed(&sealer, &request.key, found, &request.tags),
            }))
        };
        self.propose_for_version(target, version, seal).await
    }

    pub(crate) async fn tags(
        &self,
        bucket: BucketId,
        key: ObjectKey,
    ) -> Result<Tags, MetadataError> {
        let found = self.version_tags(bucket, key, None).await;
        found.map(|found| found.tags).map_err(hide_marker)
    }

    pub(crate) async fn version_tags(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        version: Option<ObjectVersion>,
    ) -> Result<VersionTags, MetadataError> {
        let asked = (bucket, key.clone());
        let find = move |store: &Store| find_tags(store, &asked, version);
        let FoundTags {
            bucket,
            versioning,
            head,
            sealed,
        } = self.core.read_few(find).await??;
        let tags = match sealed {
            None => Tags::default(),
            Some(sealed) => self.open_tags(bucket, &key, head.version, &sealed).await?,
        };
        let version = (versioning != Versioning::Unversioned).then(|| head.name());
        Ok(VersionTags { version, tags })
    }

    pub(crate) async fn open_tags(
        &self,
        bucket: BucketId,
        key: &ObjectKey,
        version: VersionId,
        sealed: &[u8],
    ) -> Result<Tags, MetadataError> {
        let tags = self
            .core
            .opener(bucket, sealed)
            .await?
            .open_tags(key, version, sealed);
        tags.map_err(|error| report_damaged("an object's tags", bucket, error))
    }

    pub(crate) async fn set_bucket_tags(
        &self,
        request: SetBucketTags,
    ) -> Result<(), MetadataError> {
        if let Some(tags) = &request.tags {
            bounded(tags, MAX_BUCKET_TAG_BYTES)?;
        }
        self.seal_and_set_bucket(request).await
    }

    async fn seal_and_set_bucket(&self, request: SetBucketTags) -> Result<(), MetadataError> {
        let row = self.core.bucket_row(request.bucket).await?;
        let sealer = self
            .core
            .bucket_key(request.bucket, row.kek_version)
            .await?;
        let set = command::SetBucketTags {
            request: request.request,
            bucket: request.bucket,
            kek_version: row.kek_version,
            sealed: request.tags.map(|tags| sealer.seal_bucket_tags(&tags)),
        };
        let command = Command::Namespace(NamespaceCommand::SetBucketTags(set));
        self.core.propose(command).await.map(drop)
    }

    pub(crate) async fn bucket_tags(
        &self,
        bucket: BucketId,
    ) -> Result<Option<Tags>, MetadataError> {
        let find = move |store: &Store| match BUCKETS.contains(store, &bucket)? {
            true => BUCKET_TAGS.get(store, &bucket).map(Ok),
            false => Ok(Err(MetadataError::NoSuchBucket)),
        };
        let Some(sealed) = self.core.read_few(find).await?? else {
            return Ok(None);
        };
        let opener = self.core.opener(bucket, &sealed).await?;
        let tags = opener.open_bucket_tags(&sealed);
        tags.map(Some)
            .map_err(|error| report_damaged("a bucket's tags", bucket, error))
    }
}

/// The answer for callers that know no versions: an object behind a delete marker does not exist.
fn hide_marker(error: MetadataError) -> MetadataError {
    match error {
        MetadataError::DeleteMarker { .. } => MetadataError::NoSuchObject,
        error => error,
    }
}

/// An object with its tags.
struct FoundTags {
    /// The bucket that stores them. For a version of a data set, the one that it was made of.
    bucket: BucketId,
    versioning: Versioning,
    head: HeadRow,
    sealed: Option<bytes::Bytes>,
}

fn find_tags(
    store: &Store,
    key: &(BucketId, ObjectKey),
    version: Option<ObjectVersion>,
) -> Result<Result<FoundTags, MetadataError>, StoreError> {
    let (bucket, head) = match resolve(store, key, version)? {
        Ok(found) => found,
        Err(MetadataError::NoSuchBucket) => return find_tags_in_dataset(store, key),
        Err(error) => return Ok(Err(error)),
    };
    let mut found = FoundTags {
        bucket: key.0,
        versioning: bucket.bucket.versioning,
        head,
        sealed: None,
    };
    if found.head.tag_count > 0 {
        found.sealed = TAGS.get(store, &found.head.version)?;
        if found.sealed.is_none() {
            return Ok(Err(MetadataError::RowDamaged));
        }
    }
    Ok(Ok(found))
}

fn find_tags_in_dataset(
    store: &Store,
    (bucket, key): &(BucketId, ObjectKey),
) -> Result<Result<FoundTags, MetadataError>, StoreError> {
    let Some(FoundDataset { dataset, source }) = find_view(store, *bucket)? else {
        return Ok(Err(MetadataError::NoSuchBucket));
    };
    let Some(shown) = find_kept_or_head(store, &dataset, key)? else {
        return Ok(Err(MetadataError::NoSuchObject));
    };
    let sealed = match shown.tags {
        None if shown.head.tag_count > 0 => TAGS.get(store, &shown.head.version)?,
        tags => tags,
    };
    Ok(Ok(FoundTags {
        bucket: source.bucket.id,
        versioning: Versioning::Unversioned,
        head: shown.head,
        sealed,
    }))
}

/// Seals tags for the log. `None` when there are none.
pub(crate) fn sealed(
    sealer: &BucketKey,
    key: &ObjectKey,
    version: VersionId,
    tags: &Tags,
) -> Option<SealedTags> {
    let count = u32::try_from(tags.0.len()).expect("tags are bounded");
    (count > 0).then(|| SealedTags {
        count,
        sealed: sealer.seal_tags(key, version, tags),
    })
}

/// Refuses tags that encode to more than `limit`.
pub(crate) fn bounded(tags: &Tags, limit: usize) -> Result<(), MetadataError> {
    let length = codec::encode(tags).len();
    if length > limit {
        let text = format!("tags of {length} bytes; {limit} are allowed");
        return Err(MetadataError::Malformed(text));
    }
    Ok(())
}
