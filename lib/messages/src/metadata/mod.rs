//! The metadata service as gateways use it.
//!
//! A gateway opens a *session*, gets *write leases* (ranges of chunk ids) and *issued blobs* (ids with a data key and a
//! short-lived wrap), writes shards, and commits. Each commit has a request number. If it is sent again with the same
//! number, it gets the same answer and changes nothing.

mod bucket;
mod changes;
mod dataset;
mod dataset_description;
mod digests;
mod erasure;
mod error;
mod fence;
mod guards;
mod lineage;
mod list;
mod lookup;
mod marks;
mod named_key;
mod object;
mod object_lock;
mod protection;
mod session;
mod signed_list;
mod transfer;
mod upload;
mod version;

use crate::checkup::ProbeReport;
use crate::recoding::{RecodeOrders, RecodeRequest, RecodedBlob};
use crate::resolution::{ListableBucket, ResolveStep, ResolvedPage};
use crate::service::service;
use crate::takedown::WaitingShards;
use crate::trail::{BucketReport, BucketReportPage};
use crate::trouble::{Advice, GatewayVitals};
use futures::future::BoxFuture;
use types::id::{BucketId, LeaseId, NodeId, SessionId, VersionId};
use types::label::Label;
use types::name::{BucketName, ObjectKey};
use types::placement::{GroupTable, TableUpdate};

pub use bucket::{
    Bucket, BucketSetting, CreateBucket, DeleteBucket, ListBuckets, MAX_SETTING_BYTES,
    SetBucketSetting, SetBucketTags, StoredSetting,
};
pub use changes::{
    ChangePage, ChangePosition, ChangeScope, ChangedObject, ListChanges, ObjectState,
};
pub use dataset::{
    Dataset, DatasetObjects, DatasetSource, DatasetStaging, DropDataset, NameDataset, StagingState,
};
pub use dataset_description::{
    DatasetDescription, DatasetIdentity, MAX_CARD_BYTES, MAX_SOURCE_BYTES, ParentDataset,
};
pub use digests::{DigestPage, ObjectDigests};
pub use erasure::{
    Arrival, ErasedRecord, ErasureObstacle, FILLER_NAME, KeyHistory, PendingRewrite,
    RecordIdentity, ShardVerdict,
};
pub use error::{ExceededQuota, MetadataError};
pub use fence::BucketFence;
pub use guards::ObjectGuards;
pub use lineage::{
    Declaration, DerivedVersion, DescriptionDigest, Input, LINEAGE_LEVEL, MAX_INPUTS,
    MAX_RUN_RECORDS, RUN_RECORD_NAME, Relation, Relative, Relatives, is_run_record,
};
pub use list::{ListEntry, ListObjects, ListPage};
pub use lookup::{
    ExtentPlace, LocatedObject, Lookup, LookupPurpose, LookupRange, MAX_EXTENTS, MAX_LOOKUPS,
};
pub use marks::{ContentDigests, MarkMatch};
pub use named_key::NamedKey;
pub use object::{
    CommitObject, CopyObject, CopyPart, CopySource, DeleteObject, EtagMatch, SetObjectAcl, SetTags,
    Tags, WriteCondition, WrittenLocation, WrittenRun,
};
pub use object_lock::{
    BucketLock, DefaultRetention, LegalHold, LockChange, ObjectLock, Retention, RetentionMode,
    RetentionPeriod, SetBucketLock, SetObjectLock,
};
pub use protection::Protection;
pub use session::{IssuedBlob, QuotaCheck, Session, WriteLease};
pub use signed_list::{DigestAuthor, ListEnd, ListLine, ListSignature, ListStart, ListedObject};
pub use transfer::{
    AUTOMATIC_VERSIONS, BucketTransfers, Export, ExportRecord, ExportSource, Import, LeftOutObject,
    LeftOutReason, LeftOutSummary, MAX_HEADER_BYTES, MirrorChange, MirrorStage, MirrorStatus,
    MirrorWork, PackPlace, ReplicationLag, ReplicationRound, SenderState, SignedLine,
    TransferContents, TransferHeader, TransferReceipt, WantedExport,
};
pub use types::WallTime;
pub use types::attributes::Erasure;
pub use upload::{
    AbortUpload, CommitPart, CompleteUpload, CreateUpload, ListParts, ListUploads, PartPage,
    SelectedPart, Upload, UploadEntry, UploadPage, UploadedPart,
};
pub use version::{
    DeletedObject, ListVersions, LocatedVersion, ObjectVersion, SetVersioning, VersionEntry,
    VersionPage, VersionPosition, VersionTags, Versioning,
};

/// The answer of a metadata server.
pub type MetadataFuture<'a, T> = BoxFuture<'a, Result<T, MetadataError>>;

/// Says who repeats calls while no server answers them, and which server is asked first.
pub trait CallRepetition {
    /// Whether the service does that itself. Its `Unavailable` is then final. Otherwise the caller repeats calls.
    fn repeats_calls(&self) -> bool;

    /// The server that gets the lookups of this key now. A call with several lookups goes where its first one does.
    /// `None`: one server gets all.
    fn replica_for(&self, _key: &ObjectKey) -> Option<NodeId> {
        None
    }
}

service! {
    /// The metadata service for gateways.
    pub trait MetadataService: CallRepetition at "/metadata/" in metadata_calls {
        /// Opens a session for a gateway.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine, scope: own_id(gateway))]
        fn open_session(gateway: NodeId) -> Session;
        /// Keeps a session and all its leases alive.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine, scope: own_session(session))]
        fn renew_session(session: SessionId) -> Session;
        /// Leases a new range of chunk ids.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine, scope: own_session(session))]
        fn open_lease(session: SessionId) -> WriteLease;
        /// Returns a lease that no upload uses.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine, scope: own_session(session))]
        fn close_lease(session: SessionId, lease: LeaseId) -> ();
        /// Issues blob ids with data keys for one bucket. `count` is at most 64.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: own_session(session), read(bucket))]
        fn issue_blobs(session: SessionId, bucket: BucketId, count: u32) -> Vec<IssuedBlob>;
        /// The group table, unless its version is still `known`.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Routine, scope: none)]
        fn group_table(known: u64) -> Option<GroupTable>;
        /// The changes of the group table since version `known`, if there are any.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Routine, scope: none)]
        fn table_update(known: u64) -> Option<TableUpdate>;

        /// Creates a bucket.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), covered_label(request.label))]
        fn create_bucket(request: CreateBucket) -> Bucket;
        /// Deletes an empty bucket.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn delete_bucket(request: DeleteBucket) -> ();
        /// One of the buckets that [`Self::buckets_named`] returns. Gateways do not ask for it any more.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Routine, scope: instead first_covered_bucket)]
        fn bucket(name: BucketName) -> Bucket;
        /// The buckets with a name. There is at most one for each label.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Routine, scope: then covered)]
        fn buckets_named(name: BucketName) -> Vec<Bucket>;
        /// All buckets, in the order of their names.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Read, scope: then covered)]
        fn buckets() -> Vec<Bucket>;
        /// A page of an owner's buckets, in the order of their names. Servers of 0.5.0 answer
        /// [`MetadataError::NoSuchCall`].
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: covered_label(query.label))]
        fn list_buckets(query: ListBuckets) -> Vec<Bucket>;

        /// Checks whether a body fits into the quotas now, before any of it is received. `QuotaExceeded` if it does
        /// not. The commit checks again.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Routine, scope: read(request.bucket))]
        fn fits(request: QuotaCheck) -> ();
        /// Makes an object version visible. Returns when it was committed.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket), commit_fence(request.fence))]
        fn commit_object(request: CommitObject) -> WallTime;
        /// Deletes an object. The answer does not say whether it existed.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn delete_object(request: DeleteObject) -> ();
        /// Looks an object up. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read_one(request))]
        fn lookup(request: Lookup) -> LocatedObject;
        /// Looks up to [`MAX_LOOKUPS`] objects up at one moment, each as [`Self::lookup`] does. The answers are in the
        /// order of the requests.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read_each(requests))]
        fn lookups(requests: Vec<Lookup>) -> Vec<Result<LocatedObject, MetadataError>>;
        /// Lists a bucket. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(request.bucket))]
        fn list(request: ListObjects) -> ListPage;
        /// Lists a bucket with the digests of its objects. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(request.bucket))]
        fn list_digests(request: ListObjects) -> DigestPage;

        /// Sets the tags of an object's current version.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn set_tags(request: SetTags) -> ();
        /// The tags of an object's current version. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(bucket))]
        fn tags(bucket: BucketId, key: ObjectKey) -> Tags;
        /// Sets the tags of a bucket.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn set_bucket_tags(request: SetBucketTags) -> ();
        /// The tags of a bucket. `None` if it has no tag set. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(bucket))]
        fn bucket_tags(bucket: BucketId) -> Option<Tags>;

        /// Begins a multipart upload. Returns when it began.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn create_upload(request: CreateUpload) -> WallTime;
        /// Makes a blob a part of an upload. Returns when it was committed.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn commit_part(request: CommitPart) -> WallTime;
        /// Parts of an upload or object. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(request.bucket))]
        fn list_parts(request: ListParts) -> PartPage;
        /// Makes an object of the parts of an upload. Returns when it was committed.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn complete_upload(request: CompleteUpload) -> WallTime;
        /// Aborts an upload.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn abort_upload(request: AbortUpload) -> ();
        /// Unfinished uploads. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(request.bucket))]
        fn list_uploads(request: ListUploads) -> UploadPage;

        /// Copies an object by reference. Returns when the copy was committed.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.source.bucket), write(request.bucket))]
        fn copy_object(request: CopyObject) -> WallTime;
        /// Copies a range of an object into an upload, by reference. Returns when the part was committed.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.source.bucket), write(request.bucket))]
        fn copy_part(request: CopyPart) -> WallTime;

        /// Sets whether a bucket keeps versions.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn set_versioning(request: SetVersioning) -> ();
        /// Looks up a version of an object, or the current one. `DeleteMarker` if that is a delete marker.
        /// Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read_one(request))]
        fn lookup_version(request: Lookup, version: Option<ObjectVersion>) -> LocatedVersion;
        /// As [`Self::lookups`], with a version for each request.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read_each(requests))]
        fn lookup_versions(requests: Vec<Lookup>, names: Vec<Option<ObjectVersion>>)
            -> Vec<Result<LocatedVersion, MetadataError>>;
        /// Deletes a version for good. Without `version` it deletes the object as S3 does in a bucket that keeps
        /// versions: a delete marker with the id `marker` becomes the current version.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn delete_version(request: DeleteObject, version: Option<ObjectVersion>, marker: VersionId) -> DeletedObject;
        /// Lists the versions and delete markers of a bucket. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(request.bucket))]
        fn list_versions(request: ListVersions) -> VersionPage;
        /// Sets the tags of a version, or of the current one.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn set_version_tags(request: SetTags, version: Option<ObjectVersion>) -> Option<ObjectVersion>;
        /// The tags of a version, or of the current one. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(bucket))]
        fn version_tags(bucket: BucketId, key: ObjectKey, version: Option<ObjectVersion>) -> VersionTags;
        /// What guards a version, or the current one. `None`: there is no such object or version, or it is a delete
        /// marker. A data set version has one version of each object, whatever `version` says. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Routine, scope: read(bucket))]
        fn object_guards(bucket: BucketId, key: ObjectKey, version: Option<ObjectVersion>) -> Option<ObjectGuards>;

        /// Stores or removes a setting of a bucket.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn set_bucket_setting(request: SetBucketSetting) -> ();
        /// The document of a setting of a bucket. `None`: it is not set. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Routine, scope: read(bucket))]
        fn bucket_setting(bucket: BucketId, kind: BucketSetting) -> Option<String>;

        /// A named key, for the objects of a bucket. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(bucket))]
        fn named_key(bucket: BucketId, name: String) -> NamedKey;

        /// Creates a bucket with an object lock. It keeps versions from the start.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), covered_label(request.label))]
        fn create_locked_bucket(request: CreateBucket) -> Bucket;
        /// Gives a bucket an object lock, or changes its default retention.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn set_bucket_lock(request: SetBucketLock) -> ();
        /// Changes the lock of a version, or of the current one.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn set_object_lock(request: SetObjectLock, version: Option<ObjectVersion>) -> ();
        /// Deletes a version for good, also if it is retained in governance mode.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn delete_governed_version(request: DeleteObject, version: ObjectVersion) -> DeletedObject;

        /// Sets the access control list of a version, or of the current one.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn set_object_acl(request: SetObjectAcl, version: Option<ObjectVersion>) -> Option<ObjectVersion>;

        /// Gives a bucket a label that covers its present one, `from`.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: write(bucket))]
        fn raise_label(bucket: BucketId, from: Label, to: Label) -> ();

        /// Ends [`Bucket::owner_only`], for the bucket's owner.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: write(bucket))]
        fn release_bucket(bucket: BucketId) -> ();

        /// Makes a version of a data set. Gateways do not ask for it any more.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn name_dataset(request: NameDataset) -> Dataset;
        /// The same with an identity and a description.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn name_described_dataset(request: NameDataset, identity: DatasetIdentity, description: DatasetDescription) -> Dataset;
        /// What a data set version says about itself. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(dataset))]
        fn dataset_description(dataset: BucketId) -> DatasetDescription;
        /// The keys of the records of runs that begin with `prefix`: all, or more than [`MAX_RUN_RECORDS`]. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(bucket))]
        fn run_records(bucket: BucketId, prefix: String) -> Vec<ObjectKey>;
        /// Notes that a version is copied into the keys that begin with `prefix`. It is an input of their later versions.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: write(bucket))]
        fn note_input(bucket: BucketId, prefix: Option<ObjectKey>, input: Input) -> ();
        /// Data set versions of the bucket's tenant, as far as `label` reaches. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: covered_label(label), read(bucket))]
        fn relatives(bucket: BucketId, label: Label, relation: Relation) -> Relatives;
        /// Removes a version of a data set.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command,
               scope: own_request(request.request), write(request.bucket))]
        fn drop_dataset(request: DropDataset) -> ();
        /// The data set versions of a bucket, the oldest first. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Read, scope: read(bucket))]
        fn datasets(bucket: BucketId) -> Vec<Dataset>;
        /// The versions of a bucket that have these ids. Servers of 0.5.0 answer [`MetadataError::NoSuchCall`].
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(bucket))]
        fn selected_datasets(bucket: BucketId, ids: Vec<BucketId>) -> Vec<Dataset>;
        /// Brings a data set version to flash, and keeps it there. `bucket` is the read-only bucket.
        #[call(Idempotent, by: Metadata | Gateway, audit: BucketCommand("brings the data set version to flash"),
               scope: write(bucket))]
        fn stage_dataset(bucket: BucketId) -> ();
        /// Ends what [`Self::stage_dataset`] has begun.
        #[call(Idempotent, by: Metadata | Gateway, audit: BucketCommand("lets the data set version leave flash"),
               scope: write(bucket))]
        fn unstage_dataset(bucket: BucketId) -> ();
        /// Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Routine, scope: read(bucket))]
        fn dataset_staging(bucket: BucketId) -> DatasetStaging;
        /// The next page of the signed list of a data set version, as [`ListLine`]s. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(dataset))]
        fn signed_list(dataset: BucketId, after: Option<String>) -> String;

        /// What differs between two data set versions. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(request.bucket))]
        fn list_changes(request: ListChanges) -> ChangePage;

        /// Keeps a version that the cluster has named for ten more minutes.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine, scope: read(dataset))]
        fn hold_dataset(dataset: BucketId) -> ();

        /// Enters a transfer in the ledger, or finds the open one for the same. `None`: the site lacks nothing.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: read(bucket))]
        fn begin_export(bucket: BucketId, site: String, wanted: WantedExport) -> Option<Export>;

        /// The key of an open transfer, as long as it may leave. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(bucket))]
        fn export_source(bucket: BucketId, number: u64) -> ExportSource;

        /// Verifies a receipt, and ends its transfer.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: read(bucket))]
        fn confirm_export(bucket: BucketId, receipt: String) -> ExportRecord;

        /// What a bucket has sent and received. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Read, scope: read(bucket))]
        fn bucket_transfers(bucket: BucketId) -> BucketTransfers;

        /// Verifies a header, and begins its transfer or goes on with it. Names the version once all packs are stored.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: read(bucket))]
        fn open_import(bucket: BucketId, header: String) -> Import;

        /// What a mirror does now. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(bucket))]
        fn mirror_work(bucket: BucketId) -> Option<MirrorWork>;

        /// Moves a mirror on, if it is still at `from`.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine, scope: read(bucket))]
        fn note_mirror(bucket: BucketId, turn: u64, from: MirrorStage, to: MirrorStage) -> ();

        /// Changes a key of a mirror.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: read(bucket))]
        fn change_mirror(bucket: BucketId, key: ObjectKey, turn: u64, change: MirrorChange) -> ();

        /// Begins to make a mirror writable, or ends that once it is settled. Returns whether the bucket is writable.
        #[call(Idempotent, by: Metadata | Gateway, audit: BucketCommand("makes the mirror writable"), scope: read(bucket))]
        fn promote_mirror(bucket: BucketId) -> bool;

        /// Names a version of what a bucket has, and makes the bucket a mirror that shows it.
        #[call(Idempotent, by: Metadata | Gateway, audit: BucketCommand("makes the bucket a mirror"), scope: read(bucket))]
        fn demote_bucket(bucket: BucketId) -> ();

        /// Rises whenever a record is erased from a bucket's data set versions. Never `None`. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Routine, scope: read(bucket))]
        fn erasure_count(bucket: BucketId) -> Option<u64>;

        /// The shards of a bucket that a destruction waits for.
        #[call(Idempotent, by: Metadata | Gateway, audit: Read, scope: read(bucket))]
        fn waiting_shards(bucket: BucketId) -> WaitingShards;

        /// Resolves a takedown for the owner of a bucket, as far as `label` reaches. The first step says in `requests` which
        /// buckets the owner may list.
        #[call(Idempotent, by: Metadata | Gateway, audit: Read, scope: covered_label(label), read(bucket))]
        fn preview_takedown(bucket: BucketId, label: Label, requests: Vec<ListableBucket>, step: ResolveStep)
            -> ResolvedPage;

        /// Always refused: `next_rewrite` has replaced it.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: read(bucket))]
        fn pending_rewrite(bucket: BucketId, key: ObjectKey, clean: Option<VersionId>) -> Option<PendingRewrite>;

        /// The next version of a shard that a destruction waits for, after the verdict on the last one.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: read(bucket))]
        fn next_rewrite(bucket: BucketId, key: ObjectKey, last: Option<ShardVerdict>) -> Option<PendingRewrite>;

        /// Those of at most 1000 keys about which there is something to say. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: read(bucket))]
        fn key_histories(bucket: BucketId, arrivals: Vec<Arrival>) -> Vec<KeyHistory>;

        /// Takes in those letters that are for this cluster, and returns the bucket's letters for other sites. One of
        /// its own among them asks for the letters that follow it.
        #[call(Idempotent, by: Metadata | Gateway, audit: Command, scope: read(bucket))]
        fn exchange_letters(bucket: BucketId, letters: Vec<String>) -> Vec<String>;

        /// Notes objects that a transfer of replication cannot carry.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine, scope: read(bucket))]
        fn leave_out(bucket: BucketId, number: u64, objects: Vec<LeftOutObject>) -> ();

        /// As `open_import`, and the mirror shows the version even if it has something newer.
        #[call(Idempotent, by: Metadata | Gateway, audit: BucketCommand("lets the mirror go back"), scope: read(bucket))]
        fn open_older_import(bucket: BucketId, header: String) -> Import;

        /// The last state of a mirror from before a time. One that has no name any more gets one for a day.
        #[call(Idempotent, by: Metadata | Gateway, audit: BucketCommand("names an earlier state of the mirror"), scope: read(bucket))]
        fn recall_state(bucket: BucketId, at: WallTime) -> Dataset;

        /// The next page of the audit's report on a bucket, for its owner.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read,
               scope: covered_label(request.label), read(request.bucket))]
        fn bucket_report(request: BucketReport) -> BucketReportPage;

        /// Blobs for this gateway to recode.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine,
               scope: own_session(request.session), instead covered_recode_tasks)]
        fn recode_tasks(request: RecodeRequest) -> RecodeOrders;
        /// Returns the round of probes that the leader wants, as soon as the gateway has not been asked for it, or after
        /// a few seconds. To be repeated all the time.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine, scope: own_id(gateway))]
        fn next_probe(gateway: NodeId, report: ProbeReport) -> Option<u64>;
        /// Reports what the gateway notices in its own work. To be repeated every few seconds.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine,
               scope: own_id(gateway), own_clearance(report.near), then covered_advice)]
        fn note_gateway_vitals(gateway: NodeId, report: GatewayVitals) -> Advice;
        /// Switches a blob to the runs that the gateway has written for it. `RunOverlaps` if the call is repeated.
        #[call(Idempotent, by: Metadata | Gateway, audit: Routine,
               scope: own_session(recoded.session), instead commit_covered_recoded)]
        fn commit_recoded(recoded: RecodedBlob) -> ();

        /// The profile of new data on each class of disks that has groups, flash first.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Routine, scope: none)]
        fn class_profiles() -> Vec<types::Profile>;

        /// The cluster's feature level. Every server runs a build that knows it. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Routine, scope: none)]
        fn feature_level() -> u32;
    }
}
