//! Commands of the namespace half: sessions, buckets, objects.

use super::SealedMirrorChange;
use super::{
    ClassCommand, CommitPart, CompleteUpload, CreateUpload, DeleteVersion, Expire, HoldCommand,
    RecodeCommand, SetObjectLock,
};
use crate::command::arguments::{CommittedLocation, CopiedVersion, ExpectedVersion};
use crate::tables::{LockRow, ResealWalkRow, SealedRow, SealedTags, SweepKind};
use bytes::Bytes;
use messages::metadata::{
    AbortUpload, BucketFence, BucketSetting, CreateBucket, DatasetIdentity, DeleteBucket,
    DropDataset, NameDataset, SetBucketLock, SetVersioning, WallTime,
};
use messages::upkeep::{CompletedRepair, RunSlot};
use messages::usage::{QuotaChange, QuotaHolder};
use serde::{Deserialize, Serialize};
use types::StorageClass;
use types::id::{
    BlobId, BucketId, ChunkId, GroupId, LeaseId, NodeId, RequestId, SessionId, VersionId,
};
use types::placement::{Epoch, Slot};
use types::size::{ByteCount, ByteOffset};
use types::{ObjectKey, Profile, codec};

/// Commands about sessions, buckets and objects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NamespaceCommand {
    OpenSession {
        gateway: NodeId,
    },
    /// Keeps a session and its leases alive.
    RenewSession {
        session: SessionId,
    },
    /// Leases a range of chunk ids.
    OpenLease {
        /// The session that gets the lease.
        session: SessionId,
    },
    /// Ends a lease.
    CloseLease {
        /// The session that has the lease.
        session: SessionId,
        lease: LeaseId,
    },
    /// Allocates consecutive blob ids, to be issued to gateways.
    ReserveBlobIds {
        /// How many.
        count: u32,
    },
    /// Allocates an id for a bucket, so that its key can be installed first.
    ReserveBucketId,
    /// Ends the reservation of a bucket's id. No bucket can be created under it any more.
    RetireBucketId {
        bucket: BucketId,
    },
    /// Forgets a retired id whose keys are destroyed.
    ForgetBucketId {
        bucket: BucketId,
    },
    /// Releases deletions that are held since a restore.
    ReleaseDeletions,
    /// Opens a bucket again that a restore has left open to its owner alone. Needs level 8.
    ReleaseBucket {
        bucket: BucketId,
    },
    /// Tells the namespace about groups that commits may name.
    LearnGroups {
        /// The groups. Known ones stay as they are.
        groups: Vec<GroupSummary>,
    },
    /// Raises a group's epoch as commits see it, before any of its slots moves.
    RaiseEpoch {
        group: GroupId,
        /// The new epoch.
        epoch: Epoch,
        /// Slots that this closes or moves. Shards that were acknowledged earlier may be missing there.
        slots: Vec<Slot>,
    },
    /// Creates a bucket.
    MakeBucket(MakeBucket),
    /// Deletes an empty bucket.
    DeleteBucket(DeleteBucket),
    /// Gives a bucket to another owner.
    ChangeOwner {
        bucket: BucketId,
        /// The current owner.
        from: String,
        /// The new owner.
        to: String,
    },
    /// Switches a bucket to another installed version of its key. Needs level 5, as the two commands below.
    RotateKek {
        bucket: BucketId,
        /// The current version.
        from: u32,
        /// The new version, which is higher.
        to: u32,
    },
    /// Makes a bucket refuse values that are sealed under earlier versions of its key.
    RetireKeks {
        bucket: BucketId,
        /// Does so only if the last rotation was at this cluster time or before.
        rotated_by_ms: u64,
    },
    /// Seals rows again under the bucket's current key.
    Reseal(ResealRows),
    /// Records how far the search for rows under old keys has come.
    NoteResealWalk {
        bucket: BucketId,
        walk: ResealWalkRow,
    },
    /// Makes an object version visible.
    Commit(Commit),
    /// Begins a multipart upload.
    CreateUpload(CreateUpload),
    /// Makes a blob a part of an upload.
    CommitPart(CommitPart),
    /// Makes an object of an upload's parts.
    CompleteUpload(CompleteUpload),
    AbortUpload(AbortUpload),
    /// Aborts uploads that began before a time, the oldest first, as many as one command may.
    ExpireUploads {
        /// Cluster time, in milliseconds.
        began_before_ms: u64,
    },
    /// Aborts uploads into a deleted bucket, or from before the bucket got its label, as many as one command may.
    ClearBucket {
        bucket: BucketId,
    },
    /// Removes dead parts of a version, as many as one command may.
    Sweep {
        /// Why they are dead.
        kind: SweepKind,
        /// Cluster time of their death, in milliseconds.
        since_ms: u64,
        /// The version that they belong to.
        version: VersionId,
    },
    /// Deletes an object in a bucket that never kept versions.
    DeleteObject(Delete),
    /// Sets whether a bucket keeps versions. Needs level 7, as the next command.
    SetVersioning(SetVersioning),
    /// Deletes a version, or hides an object behind a delete marker.
    DeleteVersion(DeleteVersion),
    /// Sets the tags of a version.
    SetTags(SetTags),
    SetBucketTags(SetBucketTags),
    /// Stores or removes a setting of a bucket.
    SetBucketSetting(SetBucketSetting),
    /// Replaces the attributes of a version. Needs level 7.
    SetAttributes(SetAttributes),
    /// Makes an object version visible that refers to another version's bytes.
    CopyObject(CopyObject),
    /// Makes a range of an object a part of an upload.
    CopyPart(CopyPart),
    /// Condemns blobs that died before a time, the oldest first, as many as one command may. Inline bytes go, and disks
    /// are told to remove their shards.
    Condemn {
        /// Cluster time, in milliseconds.
        died_before_ms: u64,
    },
    /// Disks have removed shards of condemned runs.
    Deleted {
        /// The slots, at most [`messages::upkeep::MAX_TASKS`].
        slots: Vec<RunSlot>,
    },
    /// Forgets runs that every disk has removed and no lease covers, and blobs without runs whose wraps have expired,
    /// as many as one command may.
    Forget {
        /// The wraps of blobs that died before this cluster time have expired.
        died_before_ms: u64,
    },
    /// Records shards of living runs as missing.
    RecordMissing {
        /// The shards, at most [`messages::upkeep::MAX_TASKS`].
        slots: Vec<RunSlot>,
    },
    /// Records all runs of a group as missing on a slot, as many as one command may. The reply says where to go on.
    RecordSlot {
        group: GroupId,
        slot: Slot,
        /// Starts with the runs that end at or after this chunk.
        from: ChunkId,
    },
    /// Missing shards are repaired.
    ClearRepairs {
        /// The repairs, at most [`messages::upkeep::MAX_TASKS`]. Those whose slot was closed or moved since are
        /// skipped.
        done: Vec<CompletedRepair>,
    },
    /// Turns on usage. Existing objects are counted afterwards. Repeating it changes nothing.
    KeepUsage,
    /// Counts objects from before usage was kept.
    CountUsage {
        /// Most rows that it reads. `apply` limits it to between [`crate::apply::MIN_ROWS_PER_COUNT`] and
        /// [`crate::apply::MAX_ROWS_PER_COUNT`].
        rows: u32,
    },
    /// Sets or removes a quota.
    SetQuota {
        /// The bucket or tenant.
        holder: QuotaHolder,
        change: QuotaChange,
    },
    /// Removes what has expired by the lifecycle rules of a bucket.
    Expire(Expire),
    /// Gives a bucket an object lock, or changes its default retention.
    SetBucketLock(SetBucketLock),
    /// Changes the lock of a version.
    SetObjectLock(SetObjectLock),
    /// Makes a version of a data set. Needs level 7, as the next command.
    NameDataset(NameDataset),
    /// Removes a version of a data set.
    DropDataset(DropDataset),
    /// Makes a version of a data set with an identity and a description. Needs level 8.
    NameDescribedDataset(NameDescribedDataset),
    /// Notes that a data set version is copied into a bucket. Needs level 11.
    NoteInput {
        bucket: BucketId,
        row: crate::tables::CopiedInputRow,
    },
    /// Begins an upload in a mirror, or makes an object there, in the mirror's present turn. Needs level 8, as the next
    /// two commands.
    Received {
        turn: u64,
        /// The object's date at the sender.
        modified: WallTime,
        command: Box<Self>,
    },
    /// Makes an object with its date at another store, if an operator has allowed that.
    CarriedOver {
        modified: WallTime,
        command: Box<Self>,
    },
    ChangeMirror {
        bucket: BucketId,
        key: ObjectKey,
        turn: u64,
        change: SealedMirrorChange,
    },
    /// Goes on removing what a removed version of a data set has kept.
    ClearDataset {
        /// The id of its read-only bucket.
        dataset: BucketId,
        /// If it was removed before this cluster time, nobody reads it any more.
        dropped_before_ms: u64,
    },
    /// Removes records of copies that are gone, as many as one command may. Needs level 8.
    ForgetCopies {
        /// The row key at which it begins.
        from: Bytes,
    },
    /// Gives stored blobs another profile.
    Recode(RecodeCommand),
    /// Keeps deleted data for the newest scheduled backup.
    Hold(HoldCommand),
    /// Chooses the class of disks for stored data.
    Class(ClassCommand),
    /// Deletes an object version whose data is lost. Needs level 9.
    GiveUp {
        bucket: BucketId,
        key: ObjectKey,
        version: VersionId,
        /// The id is that of an unfinished upload, which is aborted if its parts still have this digest. If it was
        /// completed meanwhile, the object stays.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        upload: Option<u64>,
    },
}

/// What the namespace knows about a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupSummary {
    pub group: GroupId,
    pub epoch: Epoch,
    /// The profile of its chunks.
    pub profile: Profile,
}

/// Creates a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MakeBucket {
    /// The gateway's request.
    pub request: CreateBucket,
    /// The id that is reserved for it.
    pub bucket: BucketId,
    /// The profile of its objects, if the request names none.
    pub default_profile: Profile,
    /// The installed version of its key.
    pub kek_version: u32,
    /// Whether it gets an object lock, and so keeps versions.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub locked: bool,
}

/// Makes an object version visible, as a whole or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The new version, whose id was never used before.
    pub version: VersionId,
    /// Plaintext length of the object.
    pub length: ByteCount,
    /// The version of the bucket's key that `attributes` and `wrap` are sealed under.
    pub kek_version: u32,
    /// `types::Attributes`, sealed for this bucket, key and version.
    pub attributes: Bytes,
    /// The blob with the object's bytes.
    pub blob: BlobId,
    /// The blob's data key, wrapped for this reference.
    pub wrap: Bytes,
    /// Cluster time from which on the wrap that the gateway showed is refused.
    pub wrap_expires_ms: u64,
    /// Where the blob's bytes are stored.
    pub place: CommittedLocation,
    /// Its tags, if it has any.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub tags: Option<SealedTags>,
    /// The version that it must replace. `None`: any.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub expected: Option<ExpectedVersion>,
    /// Its lock, as far as the request names one.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub lock: LockRow,
    /// The version whose bytes were read for it, if it is a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_from: Option<CopiedVersion>,
    /// The state that its bucket must have. `None`: any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<BucketFence>,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub storage_class: StorageClass,
}

/// Deletes an object. Deleting an object that does not exist succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delete {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The version that it must delete. `None`: any.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub expected: Option<ExpectedVersion>,
}

/// Sets the tags of a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetTags {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The version that the tags are sealed for.
    pub version: VersionId,
    /// The version of the bucket's key that seals them.
    pub kek_version: u32,
    /// All of its tags from now on, if any.
    pub tags: Option<SealedTags>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetBucketTags {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    /// The version of its key that seals them.
    pub kek_version: u32,
    /// `messages::metadata::Tags`, sealed for the bucket. `None`: the bucket has no tag set.
    pub sealed: Option<Bytes>,
}

/// Stores or removes a setting of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetBucketSetting {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    pub kind: BucketSetting,
    /// The version of the bucket's key that seals it.
    pub kek_version: u32,
    /// Its document, sealed for the bucket and the kind. `None` removes the setting.
    pub sealed: Option<Bytes>,
    /// The revision that the bucket's policy must have; 0 if there must be none. Otherwise the bucket has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_policy: Option<u64>,
    /// A second setting that changes with it: a policy's author.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with: Option<(BucketSetting, Option<Bytes>)>,
}

/// Replaces the attributes of a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAttributes {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The version that the attributes are sealed for.
    pub version: VersionId,
    /// The version of the bucket's key that seals them.
    pub kek_version: u32,
    /// `types::Attributes`, sealed for this bucket, key and version.
    pub attributes: Bytes,
}

/// Makes an object version visible that refers to exactly the blobs of another version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyObject {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    /// The version that is copied as a whole.
    pub source: CopiedVersion,
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The new version, whose id was never used before.
    pub version: VersionId,
    /// The version of the bucket's key under which everything here is sealed and wrapped.
    pub kek_version: u32,
    /// `types::Attributes`, sealed for this bucket, key and version.
    pub attributes: Bytes,
    /// Its tags, if it has any.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub tags: Option<SealedTags>,
    /// The version that it must replace. `None`: any.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub expected: Option<ExpectedVersion>,
    /// For each piece of the source, in order, its data key wrapped for this reference.
    pub wraps: Vec<Bytes>,
    /// The new version's manifest, if the source has one.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub manifest: Option<CopiedManifest>,
    /// Its lock, as far as the request names one.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub lock: LockRow,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub storage_class: StorageClass,
}

/// What is sealed for, or bound to, the new version of a copied multipart object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedManifest {
    /// For each part, in order, its ETag and checksums, sealed.
    pub parts: Vec<Bytes>,
    /// The MAC of each row of its manifest.
    pub macs: Vec<Bytes>,
}

/// Makes a range of an object a part of an upload. It replaces the part with the same number, if there is one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyPart {
    /// The request's id. Each request is applied once.
    pub request: RequestId,
    /// The version that is copied.
    pub source: CopiedVersion,
    /// Where in the source the range begins.
    pub first: ByteOffset,
    /// How many bytes are copied.
    pub length: ByteCount,
    /// The upload's bucket.
    pub bucket: BucketId,
    /// The upload's key.
    pub key: ObjectKey,
    pub upload: VersionId,
    /// The part's number, from 1.
    pub number: u32,
    /// The version of the bucket's key that `sealed` and `wraps` are sealed under.
    pub kek_version: u32,
    /// ETag and checksums, sealed for this bucket, key, upload and number.
    pub sealed: Bytes,
    /// For each piece in the range, in order, its data key wrapped for this reference.
    pub wraps: Vec<Bytes>,
}

/// Replaces rows by the same content under the bucket's current key. Each replaces only the exact row that it was made
/// from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResealRows {
    pub bucket: BucketId,
    /// The version of the bucket's key that the rows are sealed under. It must be the current one.
    pub kek_version: u32,
    pub rows: Vec<ResealedRow>,
}

/// A row that is sealed again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResealedRow {
    /// [`SealedRow::digest`] of the row that it replaces.
    #[serde(with = "serde_bytes")]
    pub was: [u8; 32],
    /// The new row.
    pub now: SealedRow,
}

/// Makes a version of a data set with an identity and a description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameDescribedDataset {
    pub name: NameDataset,
    pub identity: DatasetIdentity,
    /// The version of the bucket's key that seals `sealed`.
    pub kek_version: u32,
    /// The description. `None`: it is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Bytes>,
    /// Those of the description. They count from level 11.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inputs: Vec<DatasetIdentity>,
}
