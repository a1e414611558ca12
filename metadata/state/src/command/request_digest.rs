//! A digest of what a numbered request asks for, so that no other request under the same number gets its answer.
//!
//! It covers only what stays the same each time a gateway sends the request. Reserved ids, wrapped keys and sealed
//! attributes differ each time.

use crate::command::{
    Commit, CommitPart, CompleteUpload, CopiedVersion, CopyPart, CreateUpload, Delete,
    DeleteVersion, SetObjectLock,
};
use messages::metadata::{
    AbortUpload, BucketSetting, CreateBucket, DeleteBucket, DropDataset, NameDataset,
    SetBucketLock, SetVersioning,
};
use types::codec;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::sha256::LengthPrefixedHasher;

pub use crate::tables::RequestDigest;

/// Each is the SHA-256 over the request's kind (1 byte) and the fields that the constructor names. Every field has its
/// length in front. Ids and lengths are big-endian, the label is its digest, and the profile is encoded by
/// `types::codec`.
impl RequestDigest {
    /// Tenant, owner, name, label, profile.
    pub fn create_bucket(request: &CreateBucket) -> Self {
        Self::of(
            1,
            &[
                &request.tenant.to_be_bytes(),
                request.owner.as_bytes(),
                request.name.as_str().as_bytes(),
                &request.label.digest(),
                &codec::encode(&request.profile),
            ],
        )
    }

    pub fn delete_bucket(request: &DeleteBucket) -> Self {
        Self::of(2, &[&request.bucket.to_be_bytes()])
    }

    /// Bucket, key, version, blob, length.
    pub fn commit(commit: &Commit) -> Self {
        Self::of(
            3,
            &[
                &commit.bucket.to_be_bytes(),
                commit.key.as_str().as_bytes(),
                commit.version.as_bytes(),
                &commit.blob.to_be_bytes(),
                &commit.length.get().to_be_bytes(),
            ],
        )
    }

    /// Bucket, key.
    pub fn delete_object(request: &Delete) -> Self {
        let key = request.key.as_str().as_bytes();
        Self::of(4, &[&request.bucket.to_be_bytes(), key])
    }

    /// Bucket, key, upload.
    pub fn create_upload(create: &CreateUpload) -> Self {
        let key = create.key.as_str().as_bytes();
        let upload = create.upload.as_bytes();
        Self::of(5, &[&create.bucket.to_be_bytes(), key, upload])
    }

    /// Bucket, key, upload, number, blob, length.
    pub fn commit_part(part: &CommitPart) -> Self {
        Self::of(
            6,
            &[
                &part.bucket.to_be_bytes(),
                part.key.as_str().as_bytes(),
                part.upload.as_bytes(),
                &part.number.to_be_bytes(),
                &part.blob.to_be_bytes(),
                &part.length.get().to_be_bytes(),
            ],
        )
    }

    /// Bucket, key, upload; then number (4) and revision (8) of each part.
    pub fn complete_upload(complete: &CompleteUpload) -> Self {
        let mut parts = Vec::with_capacity(complete.parts.len() * 12);
        for (number, born) in &complete.parts {
            parts.extend(number.to_be_bytes());
            parts.extend(born.to_be_bytes());
        }
        let key = complete.key.as_str().as_bytes();
        let upload = complete.upload.as_bytes();
        Self::of(7, &[&complete.bucket.to_be_bytes(), key, upload, &parts])
    }

    /// Bucket, key, upload.
    pub fn abort_upload(abort: &AbortUpload) -> Self {
        let key = abort.key.as_str().as_bytes();
        let upload = abort.upload.as_bytes();
        Self::of(8, &[&abort.bucket.to_be_bytes(), key, upload])
    }

    /// Bucket, number, prefix.
    pub fn name_dataset(name: &NameDataset) -> Self {
        let prefix = name.prefix.as_ref().map_or("", ObjectKey::as_str);
        Self::of(
            50,
            &[
                &name.bucket.to_be_bytes(),
                &name.number.to_be_bytes(),
                prefix.as_bytes(),
            ],
        )
    }

    /// The id of the read-only bucket.
    pub fn drop_dataset(drop: &DropDataset) -> Self {
        Self::of(51, &[&drop.bucket.to_be_bytes()])
    }

    /// Bucket, key.
    pub fn set_tags(bucket: BucketId, key: &ObjectKey) -> Self {
        Self::of(20, &[&bucket.to_be_bytes(), key.as_str().as_bytes()])
    }

    pub fn set_bucket_tags(bucket: BucketId) -> Self {
        Self::of(21, &[&bucket.to_be_bytes()])
    }

    /// Source bucket, key and version; bucket, key, version.
    pub fn copy_object(
        source: &CopiedVersion,
        bucket: BucketId,
        key: &ObjectKey,
        version: VersionId,
    ) -> Self {
        Self::of(
            22,
            &[
                &source.bucket.to_be_bytes(),
                source.key.as_str().as_bytes(),
                source.version.as_bytes(),
                &bucket.to_be_bytes(),
                key.as_str().as_bytes(),
                version.as_bytes(),
            ],
        )
    }

    /// Source bucket, key and version; first offset, length; bucket, key, upload, number.
    pub fn copy_part(copy: &CopyPart) -> Self {
        let source = &copy.source;
        Self::of(
            23,
            &[
                &source.bucket.to_be_bytes(),
                source.key.as_str().as_bytes(),
                source.version.as_bytes(),
                &copy.first.get().to_be_bytes(),
                &copy.length.get().to_be_bytes(),
                &copy.bucket.to_be_bytes(),
                copy.key.as_str().as_bytes(),
                copy.upload.as_bytes(),
                &copy.number.to_be_bytes(),
            ],
        )
    }

    /// Bucket, and whether it keeps versions, encoded by `types::codec`.
    pub fn set_versioning(set: &SetVersioning) -> Self {
        let versioning = codec::encode(&set.versioning);
        Self::of(24, &[&set.bucket.to_be_bytes(), &versioning])
    }

    /// Bucket, key, and the version's name, encoded by `types::codec`.
    pub fn delete_version(delete: &DeleteVersion) -> Self {
        let key = delete.key.as_str().as_bytes();
        let version = codec::encode(&delete.version);
        Self::of(25, &[&delete.bucket.to_be_bytes(), key, &version])
    }

    /// Bucket, and the kind of the setting.
    pub fn set_bucket_setting(bucket: BucketId, kind: BucketSetting) -> Self {
        let number = kind.number().to_be_bytes();
        Self::of(26, &[&bucket.to_be_bytes(), &number])
    }

    /// Bucket, and its lock, encoded by `types::codec`.
    pub fn set_bucket_lock(set: &SetBucketLock) -> Self {
        Self::of(30, &[&set.bucket.to_be_bytes(), &codec::encode(&set.lock)])
    }

    /// Bucket, key, and the change, encoded by `types::codec`.
    pub fn set_object_lock(set: &SetObjectLock) -> Self {
        let key = set.key.as_str().as_bytes();
        let change = codec::encode(&set.change);
        Self::of(31, &[&set.bucket.to_be_bytes(), key, &change])
    }

    /// Bucket, key.
    pub fn set_attributes(bucket: BucketId, key: &ObjectKey) -> Self {
        Self::of(40, &[&bucket.to_be_bytes(), key.as_str().as_bytes()])
    }

    fn of(kind: u8, fields: &[&[u8]]) -> Self {
        let mut hash = LengthPrefixedHasher::default();
        hash.field(&[kind]);
        for field in fields {
            hash.field(field);
        }
        Self::new(hash.finish())
    }
}
