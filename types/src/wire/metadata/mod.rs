//! The metadata service as gateways use it.
//!
//! A gateway opens a *session*, gets *write leases* (ranges of chunk ids) and *issued blobs* (ids with a data key and a
//! short-lived wrap), writes shards, and commits. Each commit has a request number. If it is sent again with the same
//! number, it gets the same answer and changes nothing.

mod bucket;
mod dataset;
mod error;
mod guards;
mod list;
mod lookup;
mod named_key;
mod object;
mod object_lock;
mod session;
mod signed_list;
mod upload;
mod version;

use crate::id::{BucketId, LeaseId, NodeId, SessionId, VersionId};
use crate::label::Label;
use crate::name::{BucketName, ObjectKey};
use crate::placement::GroupTable;
use crate::wire::trail::{BucketReport, BucketReportPage};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

pub use bucket::{
    Bucket, BucketSetting, CreateBucket, DeleteBucket, MAX_SETTING_BYTES, SetBucketSetting,
    SetBucketTags, StoredSetting,
};
pub use dataset::{Dataset, DatasetObjects, DatasetSource, DropDataset, NameDataset};
pub use error::{ExceededQuota, MetadataError};
pub use guards::ObjectGuards;
pub use list::{ListEntry, ListObjects, ListPage};
pub use lookup::{LocatedObject, Lookup, LookupRange, MAX_EXTENTS, MAX_LOOKUPS};
pub use named_key::NamedKey;
pub use object::{
    CommitObject, CopyObject, CopyPart, CopySource, DeleteObject, EtagMatch, SetObjectAcl, SetTags,
    Tags, WriteCondition, WrittenLocation, WrittenRun,
};
pub use object_lock::{
    BucketLock, DefaultRetention, LegalHold, LockChange, ObjectLock, Retention, RetentionMode,
    RetentionPeriod, SetBucketLock, SetObjectLock,
};
pub use session::{IssuedBlob, QuotaCheck, Session, WriteLease};
pub use signed_list::{ListEnd, ListLine, ListSignature, ListStart, ListedObject};
pub use upload::{
    AbortUpload, CommitPart, CompleteUpload, CreateUpload, ListParts, ListUploads, PartPage,
    SelectedPart, Upload, UploadEntry, UploadPage, UploadedPart,
};
pub use version::{
    DeletedObject, ListVersions, LocatedVersion, ObjectVersion, SetVersioning, VersionEntry,
    VersionPage, VersionPosition, VersionTags, Versioning,
};

/// Milliseconds since 1970, UTC. It is for display and signatures; no decision depends on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WallTime(pub u64);

/// The answer of a metadata server.
pub type MetadataFuture<'a, T> = BoxFuture<'a, Result<T, MetadataError>>;

/// The metadata service for gateways.
pub trait MetadataService: Send + Sync + 'static {
    /// Whether the service itself repeats calls while no server answers them. Its `Unavailable` is then final; calls to
    /// any other service are repeated by the caller.
    fn repeats_calls(&self) -> bool {
        false
    }

    /// Opens a session for a gateway.
    fn open_session(&self, gateway: NodeId) -> MetadataFuture<'_, Session>;
    /// Keeps a session and all its leases alive.
    fn renew_session(&self, session: SessionId) -> MetadataFuture<'_, Session>;
    /// Leases a new range of chunk ids.
    fn open_lease(&self, session: SessionId) -> MetadataFuture<'_, WriteLease>;
    /// Returns a lease that no upload uses.
    fn close_lease(&self, session: SessionId, lease: LeaseId) -> MetadataFuture<'_, ()>;
    /// Issues blob ids with data keys for one bucket. `count` is at most 64.
    fn issue_blobs(
        &self,
        session: SessionId,
        bucket: BucketId,
        count: u32,
    ) -> MetadataFuture<'_, Vec<IssuedBlob>>;
    /// The group table, unless its version is still `known`.
    fn group_table(&self, known: u64) -> MetadataFuture<'_, Option<GroupTable>>;

    /// Creates a bucket.
    fn create_bucket(&self, request: CreateBucket) -> MetadataFuture<'_, Bucket>;
    /// Deletes an empty bucket.
    fn delete_bucket(&self, request: DeleteBucket) -> MetadataFuture<'_, ()>;
    /// One of the buckets that [`Self::buckets_named`] returns. For gateways of older builds.
    fn bucket(&self, name: BucketName) -> MetadataFuture<'_, Bucket>;
    /// The buckets with a name. There is at most one for each label. Servers of older builds answer
    /// [`MetadataError::NoSuchCall`].
    fn buckets_named(&self, name: BucketName) -> MetadataFuture<'_, Vec<Bucket>>;
    /// All buckets, in the order of their names.
    fn buckets(&self) -> MetadataFuture<'_, Vec<Bucket>>;

    /// Checks whether a body fits into the quotas now, before any of it is received. `QuotaExceeded` if it does not.
    /// The commit checks again.
    fn fits(&self, request: QuotaCheck) -> MetadataFuture<'_, ()>;
    /// Makes an object version visible. Returns when it was committed.
    fn commit_object(&self, request: CommitObject) -> MetadataFuture<'_, WallTime>;
    /// Deletes an object. The answer does not say whether it existed.
    fn delete_object(&self, request: DeleteObject) -> MetadataFuture<'_, ()>;
    /// Looks an object up. Linearizable.
    fn lookup(&self, request: Lookup) -> MetadataFuture<'_, LocatedObject>;
    /// Looks up to [`MAX_LOOKUPS`] objects up at one moment, each as [`Self::lookup`] does. The answers are in the
    /// order of the requests. Servers of older builds answer [`MetadataError::NoSuchCall`].
    fn lookups(
        &self,
        requests: Vec<Lookup>,
    ) -> MetadataFuture<'_, Vec<Result<LocatedObject, MetadataError>>>;
    /// Lists a bucket. Linearizable.
    fn list(&self, request: ListObjects) -> MetadataFuture<'_, ListPage>;

    /// Sets the tags of an object's current version.
    fn set_tags(&self, request: SetTags) -> MetadataFuture<'_, ()>;
    /// The tags of an object's current version. Linearizable.
    fn tags(&self, bucket: BucketId, key: ObjectKey) -> MetadataFuture<'_, Tags>;
    /// Sets the tags of a bucket.
    fn set_bucket_tags(&self, request: SetBucketTags) -> MetadataFuture<'_, ()>;
    /// The tags of a bucket. `None` if it has no tag set. Linearizable.
    fn bucket_tags(&self, bucket: BucketId) -> MetadataFuture<'_, Option<Tags>>;

    /// Begins a multipart upload. Returns when it began.
    fn create_upload(&self, request: CreateUpload) -> MetadataFuture<'_, WallTime>;
    /// Makes a blob a part of an upload. Returns when it was committed.
    fn commit_part(&self, request: CommitPart) -> MetadataFuture<'_, WallTime>;
    /// Parts of an upload or object. Linearizable.
    fn list_parts(&self, request: ListParts) -> MetadataFuture<'_, PartPage>;
    /// Makes an object of the parts of an upload. Returns when it was committed.
    fn complete_upload(&self, request: CompleteUpload) -> MetadataFuture<'_, WallTime>;
    /// Aborts an upload.
    fn abort_upload(&self, request: AbortUpload) -> MetadataFuture<'_, ()>;
    /// Unfinished uploads. Linearizable.
    fn list_uploads(&self, request: ListUploads) -> MetadataFuture<'_, UploadPage>;

    /// Copies an object by reference. Returns when the copy was committed.
    fn copy_object(&self, request: CopyObject) -> MetadataFuture<'_, WallTime>;
    /// Copies a range of an object into an upload, by reference. Returns when the part was committed.
    fn copy_part(&self, request: CopyPart) -> MetadataFuture<'_, WallTime>;

    /// Sets whether a bucket keeps versions.
    fn set_versioning(&self, request: SetVersioning) -> MetadataFuture<'_, ()> {
        let _ = request;
        unknown_call()
    }
    /// Looks up a version of an object, or the current one. `DeleteMarker` if that is a delete marker. Linearizable.
    fn lookup_version(
        &self,
        request: Lookup,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, LocatedVersion> {
        let _ = (request, version);
        unknown_call()
    }
    /// Deletes a version for good. Without `version` it deletes the object as S3 does in a bucket that keeps versions:
    /// a delete marker with the id `marker` becomes the current version.
    fn delete_version(
        &self,
        request: DeleteObject,
        version: Option<ObjectVersion>,
        marker: VersionId,
    ) -> MetadataFuture<'_, DeletedObject> {
        let _ = (request, version, marker);
        unknown_call()
    }
    /// Lists the versions and delete markers of a bucket. Linearizable.
    fn list_versions(&self, request: ListVersions) -> MetadataFuture<'_, VersionPage> {
        let _ = request;
        unknown_call()
    }
    /// Sets the tags of a version, or of the current one.
    fn set_version_tags(
        &self,
        request: SetTags,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, Option<ObjectVersion>> {
        let _ = (request, version);
        unknown_call()
    }
    /// The tags of a version, or of the current one. Linearizable.
    fn version_tags(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, VersionTags> {
        let _ = (bucket, key, version);
        unknown_call()
    }
    /// What guards a version, or the current one. `None`: there is no such object or version, or it is a delete marker.
    /// A data set version has one version of each object, whatever `version` says. Linearizable.
    fn object_guards(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, Option<ObjectGuards>> {
        let _ = (bucket, key, version);
        unknown_call()
    }

    /// Stores or removes a setting of a bucket.
    fn set_bucket_setting(&self, request: SetBucketSetting) -> MetadataFuture<'_, ()> {
        let _ = request;
        unknown_call()
    }
    /// The document of a setting of a bucket. `None`: it is not set. Linearizable.
    fn bucket_setting(
        &self,
        bucket: BucketId,
        kind: BucketSetting,
    ) -> MetadataFuture<'_, Option<String>> {
        let _ = (bucket, kind);
        unknown_call()
    }

    /// A named key, for the objects of a bucket. Linearizable.
    fn named_key(&self, bucket: BucketId, name: String) -> MetadataFuture<'_, NamedKey> {
        let _ = (bucket, name);
        unknown_call()
    }

    /// Creates a bucket with an object lock. It keeps versions from the start.
    fn create_locked_bucket(&self, request: CreateBucket) -> MetadataFuture<'_, Bucket> {
        let _ = request;
        unknown_call()
    }
    /// Gives a bucket an object lock, or changes its default retention.
    fn set_bucket_lock(&self, request: SetBucketLock) -> MetadataFuture<'_, ()> {
        let _ = request;
        unknown_call()
    }
    /// Changes the lock of a version, or of the current one.
    fn set_object_lock(
        &self,
        request: SetObjectLock,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, ()> {
        let _ = (request, version);
        unknown_call()
    }
    /// Deletes a version for good, also if it is retained in governance mode.
    fn delete_governed_version(
        &self,
        request: DeleteObject,
        version: ObjectVersion,
    ) -> MetadataFuture<'_, DeletedObject> {
        let _ = (request, version);
        unknown_call()
    }

    /// Sets the access control list of a version, or of the current one.
    fn set_object_acl(
        &self,
        request: SetObjectAcl,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, Option<ObjectVersion>> {
        let _ = (request, version);
        unknown_call()
    }

    /// Gives a bucket a label that covers its present one, `from`.
    fn raise_label(&self, bucket: BucketId, from: Label, to: Label) -> MetadataFuture<'_, ()> {
        let _ = (bucket, from, to);
        unknown_call()
    }

    /// Ends [`Bucket::owner_only`], for the bucket's owner.
    fn release_bucket(&self, bucket: BucketId) -> MetadataFuture<'_, ()> {
        let _ = bucket;
        unknown_call()
    }

    /// Makes a version of a data set.
    fn name_dataset(&self, request: NameDataset) -> MetadataFuture<'_, Dataset> {
        let _ = request;
        unknown_call()
    }
    /// Removes a version of a data set.
    fn drop_dataset(&self, request: DropDataset) -> MetadataFuture<'_, ()> {
        let _ = request;
        unknown_call()
    }
    /// The data set versions of a bucket, the oldest first. Linearizable.
    fn datasets(&self, bucket: BucketId) -> MetadataFuture<'_, Vec<Dataset>> {
        let _ = bucket;
        unknown_call()
    }
    /// The next page of the signed list of a data set version, as [`ListLine`]s. Linearizable.
    fn signed_list(&self, dataset: BucketId, after: Option<String>) -> MetadataFuture<'_, String> {
        let _ = (dataset, after);
        unknown_call()
    }

    /// The next page of the audit's report on a bucket, for its owner.
    fn bucket_report(&self, request: BucketReport) -> MetadataFuture<'_, BucketReportPage> {
        drop(request);
        unknown_call()
    }

    /// The cluster's feature level. Every server runs a build that knows it. Linearizable.
    fn feature_level(&self) -> MetadataFuture<'_, u32> {
        unknown_call()
    }
}

/// The answer of a service that does not know a call.
pub(super) fn unknown_call<'a, T: Send + 'a>() -> MetadataFuture<'a, T> {
    Box::pin(std::future::ready(Err(MetadataError::NoSuchCall)))
}
