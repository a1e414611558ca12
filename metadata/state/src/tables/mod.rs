//! The tables: what a row contains, and its key.
//!
//! All tables share one tree, and the first byte of a key names the table. Integers in keys are fixed-width and
//! big-endian, so that rows are sorted by number. Values are encoded by `types::codec`. The byte and the name of a
//! table never change their meaning. A value may get a new field (with `#[serde(default)]`). `docs/reference/formats/metadata.md`
//! describes every table.
//!
//! Tables below 0x40 belong to the cluster half, the others to the namespace half.

mod backup_hold;
mod bucket_label;
mod closings;
mod cluster;
mod copies;
mod cursor;
mod dataset;
mod directories;
mod disk_classes;
mod disk_content;
mod erasure;
mod healing;
mod key;
mod key_rotation;
mod lifecycle;
mod lineage;
mod marks;
mod namespace;
mod object_lock;
mod policies;
mod recoding;
mod recovery;
mod sealed_account;
mod sealed_row;
mod share_holder;
mod token_key;
mod transfers;
mod upload;
mod usage;
mod version;

use crate::store::StoreError;
use crate::store::txn::{RowIter, Rows, Txn};
use bytes::Bytes;
use messages::certificates::{CertificateRole, KeyDigest};
use messages::checkup::Part;
use messages::events::LoggedEvent;
use messages::healing::RepairPace;
use messages::metadata::{DatasetIdentity, WallTime};
use messages::policies::PolicyHolder;
use messages::shares::{ShareHolder, ShareRule};
use messages::sites::{ExportApproval, Site};
use messages::takedown::ListEntry;
use messages::trail::TrailHead;
use serde::{Serialize, de::DeserializeOwned};
use std::marker::PhantomData;
use std::ops::Bound;
use types::cluster_settings::SettingValues;
use types::codec;
use types::id::{
    BlobId, BucketId, ChunkId, DiskId, GroupId, LeaseId, NodeId, SessionId, TenantId, VersionId,
};
use types::name::{BucketName, ObjectKey};
use types::placement::{Disk, Group, Slot};
use types::profile::Profile;

pub use backup_hold::{BackupHoldRow, HeldBlobRow, HoldingBackup};
pub use bucket_label::LabelDigests;
pub use closings::{BucketChangesRow, ChangeMarks, LockChangeRow};
pub use cluster::{
    AccessKeyRow, ApprovalRow, CertificateRow, DestructionRow, DrainRow, KekRow, LabelNamesRow,
    LabelWord, LayoutRow, NamedKeyRow, NodeRow, ReplacementRow, RingRow, TokenRow, TokenUse,
    TrailAnchorRow, TrustRow, UserRow,
};
pub use copies::{CopyKey, CopyRow, HashedObject, RaiseRow};
pub(crate) use cursor::TableCursor;
pub use dataset::{DatasetRow, DescriptionRow, GuardsRow, KeptHeadRow, NamedRevisionRow};
pub use directories::{DirectoryRow, JobLabelRow, Mapping, MappingDigest, SignOutRow};
pub use disk_classes::{SharedBlobRow, StagedBlobRow, StagingRow};
pub use disk_content::DiskContentRow;
pub use erasure::{ListRow, OutcomeRow, QueueEnd, QueueKey, QueueStage, QueuedRow};
pub use healing::{AbsenceRow, Interruption, KEPT_INTERRUPTIONS, MaintenanceRow};
pub use key::{
    ClusterIdKind, Descending, KEY_END, NamespaceIdKind, ReadKey, SweepKind, TableKey,
    decode_object_key, escape, prefix_end,
};
pub use key_rotation::ResealWalkRow;
pub use lifecycle::{LifecyclePosition, LifecycleRow, LifecycleWalk, WalkCounts};
pub use lineage::{CopiedInputRow, DerivedRow, Folders, HistoryRow, SpanRow, prefix_digest};
pub use marks::{MarkPlace, MarkRow, MarkedDigest, NewMark, ShortTag};
pub use namespace::{
    BlobRow, BlobRowLocation, BucketIdRow, BucketRow, ClockRow, DeadBlobRow, DeletionHoldRow,
    DeletionQueueRow, DowntimeRow, EarlierLabel, ExtentRow, GroupEpochRow, GroupRunRow, HeadRow,
    LeaseRow, PastVersionRow, QueuedRunRow, RepairRow, ReplyRow, RequestDigest, SessionRow,
    ShardDeletionRow, VersionRow,
};
pub use object_lock::{LockRow, RetentionRow};
pub use policies::{PolicyRow, RoleRow, UserGroupRow};
pub use recoding::{
    QueuedBlobRow, QueuedVersionRow, RecodeTotalsRow, RecodingId, RecodingPosition, RecodingRow,
    RecodingWalk, RetiredBlobRow,
};
pub use recovery::RecoveryRow;
pub use sealed_account::SealedAccount;
pub use sealed_row::SealedRow;
pub use token_key::TokenKeyRow;
pub use transfers::{
    ARRIVAL, AutomaticRow, ChangeRow, ContactRow, DEPARTURE, ExportRow, MirrorRow, MirrorWorkRow,
    PastStateRow, ReceivedRow, SiteSecret, UnsentAt, UnsentRow,
};
pub use upload::{
    FencedUploadsRow, ManifestEntry, ManifestHead, ManifestRow, PartRow, PieceRow, SealedTags,
    SweepRow, UploadRow, decode_upload_key,
};
pub use usage::{BucketUsageRow, CountPosition, TenantUsageRow, UsageCountRow};
pub use version::{KeptVersion, MarkerRow, OldVersionRow};

/// Counters of the cluster half's ids.
pub const CLUSTER_COUNTERS: Table<ClusterIdKind, u64> = Table::new(0x01, "cluster counters");
/// Servers.
pub const NODES: Table<NodeId, NodeRow> = Table::new(0x02, "nodes");
/// Admitted disks.
pub const DISKS: Table<DiskId, Disk> = Table::new(0x03, "disks");
/// Placement groups.
pub const GROUPS: Table<GroupId, Group> = Table::new(0x04, "groups");
/// Version of the group table: of the rows in `disks` and `groups` together.
pub const GROUP_TABLE_VERSION: Table<(), u64> = Table::new(0x05, "group table version");
/// Buckets' keys, by version.
pub const KEKS: Table<(BucketId, u32), KekRow> = Table::new(0x06, "keks");
/// Profiles whose groups are all created.
pub const LAYOUTS: Table<Profile, LayoutRow> = Table::new(0x07, "layouts");
/// Users, by name.
pub const USERS: Table<String, UserRow> = Table::new(0x08, "users");
/// Access keys, by id. Removed keys leave a row behind.
pub const ACCESS_KEYS: Table<String, AccessKeyRow> = Table::new(0x09, "access keys");
/// Ids of access keys by the name of their user.
pub const USER_KEYS: Table<(String, String), String> = Table::new(0x0a, "user keys");

/// Access keys whose secrets gateways have learnt.
pub const DISCLOSED_KEYS: Table<(String, NodeId), ()> = Table::new(0x17, "learnt keys");

/// Present if two operators approve each access key at a label other than the default one.
pub const TWO_OPERATORS: Table<(), ()> = Table::new(0x18, "two operators");
/// Requests for approval, until they expire.
pub const APPROVALS: Table<u64, ApprovalRow> = Table::new(0x19, "approvals");

/// Named keys, by name. Removed keys leave a row behind.
pub const NAMED_KEYS: Table<String, NamedKeyRow> = Table::new(0x20, "named keys");

/// Groups of users, by name.
pub const USER_GROUPS: Table<String, UserGroupRow> = Table::new(0x1c, "user groups");
/// Which users are in which groups: the user's name, then the group's.
pub const GROUP_MEMBERS: Table<(String, String), ()> = Table::new(0x1d, "group members");
/// Policies, by what they belong to and their name.
pub const POLICIES: Table<(PolicyHolder, String), PolicyRow> = Table::new(0x1e, "policies");
/// Policies of the tenant that are attached to a user, group or role, by their name.
pub const ATTACHED_POLICIES: Table<(PolicyHolder, String), ()> =
    Table::new(0x1f, "attached policies");
/// The pairs of [`GROUP_MEMBERS`] the other way round.
pub const MEMBERS_BY_GROUP: Table<(String, String), ()> = Table::new(0x1a, "members by group");
/// The pairs of [`ATTACHED_POLICIES`] the other way round.
pub const POLICY_HOLDERS: Table<(String, PolicyHolder), ()> = Table::new(0x1b, "policy holders");
/// Roles, by name.
pub const ROLES: Table<String, RoleRow> = Table::new(0x21, "roles");

pub const LABEL_NAMES: Table<(), LabelNamesRow> = Table::new(0x22, "label names");
/// Ends of the metadata servers' audit trails.
pub const TRAIL_ANCHORS: Table<NodeId, TrailAnchorRow> = Table::new(0x2a, "trail anchors");
/// Destructions of what was deleted, by number.
pub const DESTRUCTIONS: Table<u64, DestructionRow> = Table::new(0x2c, "destructions");
/// The end that a server's trail had when a day of the cluster's running time began, by server and day.
pub const TRAIL_DAYS: Table<(NodeId, u64), TrailHead> = Table::new(0x2b, "trail days");

/// Lost disks and their replacements. The rows stay, so that no disk id is used again.
pub const REPLACEMENTS: Table<DiskId, ReplacementRow> = Table::new(0x0b, "replacements");

/// Tokens with which servers may join, until they expire.
pub const TOKENS: Table<u64, TokenRow> = Table::new(0x0c, "tokens");

/// The cluster half's feature level.
pub const CLUSTER_LEVEL: Table<(), u32> = Table::new(0x0d, "level");
/// How many restores from a backup the cluster half has gone through. Ids begin with it.
pub const INCARNATION: Table<(), u8> = Table::new(0x0e, "incarnation");

/// Disks that are drained, and those that were removed afterwards, so that no disk id is used again.
pub const DRAINS: Table<DiskId, DrainRow> = Table::new(0x0f, "drains");
/// Present if slots move from disks with many to disks with few.
pub const BALANCING: Table<(), ()> = Table::new(0x10, "balance");
/// Present if an operator has stopped the cluster from spreading groups and balancing disks by itself.
pub const BALANCING_STOPPED: Table<(), ()> = Table::new(0x3b, "balancing stopped");

/// Present since a restore. Of the servers with an id below this, only those with a row in [`NODES`] are admitted. A
/// server that joined after the backup was made has none.
pub const READMISSION: Table<(), NodeId> = Table::new(0x11, "let in");

/// Certificates that count, or were withdrawn: by role, holder's number, and public key.
pub const CERTIFICATES: Table<((CertificateRole, u64), KeyDigest), CertificateRow> =
    Table::new(0x14, "certificates");
/// The version of the list of certificates, and whether its roles are closed.
pub const CERTIFICATE_TRUST: Table<(), TrustRow> = Table::new(0x15, "trust");

/// Which ring key is in use.
pub const RING_KEY: Table<(), RingRow> = Table::new(0x16, "ring");
/// What operators keep for a restore.
pub const RECOVERY: Table<(), RecoveryRow> = Table::new(0x2d, "recovery");
/// The takedown list that an operator has sent last.
pub const LIST: Table<(), ListRow> = Table::new(0x30, "list");
/// By their places. Those of an earlier, longer list may follow.
pub const LIST_ENTRIES: Table<u32, ListEntry> = Table::new(0x31, "list entries");
/// Keys that seal the tokens of sessions.
pub const TOKEN_KEYS: Table<u32, TokenKeyRow> = Table::new(0x33, "token keys");
/// What destructions have deleted, and where copies of it are, sealed: by the destruction's number and the target's place.
pub const SEALED_TARGETS: Table<(u64, u32), Bytes> = Table::new(0x34, "sealed targets");
/// The settings for which the cluster has a value.
pub const CLUSTER_SETTINGS: Table<(), SettingValues> = Table::new(0x35, "cluster settings");
/// Weights and ceilings that differ from the default.
pub const SHARE_RULES: Table<ShareHolder, ShareRule> = Table::new(0x36, "share rules");
/// Disks that the leader does not hear from.
pub const ABSENCES: Table<DiskId, AbsenceRow> = Table::new(0x37, "absences");
/// When disks and servers were away lately, the oldest first.
pub const INTERRUPTIONS: Table<Part, Vec<Interruption>> = Table::new(0x27, "interruptions");
/// What is in maintenance. Some of it may have ended.
pub const MAINTENANCE: Table<(), Vec<MaintenanceRow>> = Table::new(0x38, "maintenance");
/// Present if moves and repairs are paused or limited.
pub const REPAIR_PACE: Table<(), RepairPace> = Table::new(0x39, "repair pace");

/// What operators call servers.
pub const SERVER_NAMES: Table<NodeId, String> = Table::new(0x3c, "server names");
/// The log of events by number, the newest first.
pub const EVENTS: Table<Descending, LoggedEvent> = Table::new(0x3d, "events");
/// The state that the log of events last recorded for a subject, such as `away` for `disk4`. The normal one has no row.
pub const WATCHED_STATES: Table<String, String> = Table::new(0x3e, "watched states");
/// What disks have reported to hold.
pub const DISK_CONTENTS: Table<DiskId, DiskContentRow> = Table::new(0x3f, "disk contents");

/// Other clusters, by name.
pub const SITES: Table<String, Site> = Table::new(0x23, "sites");
/// Values that are sealed under the ring key, by the names in [`SiteSecret`].
pub const SITE_SECRETS: Table<String, Bytes> = Table::new(0x24, "site secrets");
/// What may leave: by bucket, site, and the number of the version or 0 for all.
pub const EXPORT_APPROVALS: Table<(BucketId, String, u32), ExportApproval> =
    Table::new(0x25, "export approvals");
/// The ledger, by bucket and number.
pub const EXPORTS: Table<(BucketId, u64), ExportRow> = Table::new(0x26, "exports");

/// The directories that give roles and labels, by name.
pub const DIRECTORIES: Table<String, DirectoryRow> = Table::new(0x28, "directories");
/// The people whom operators have signed out lately, by directory and person.
pub const SIGN_OUTS: Table<(String, String), SignOutRow> = Table::new(0x29, "sign-outs");
/// When a removed directory last had a sign-out, by its name. Earlier tokens do not count if it is added again.
pub const LAST_SIGN_OUTS: Table<String, WallTime> = Table::new(0x2e, "last sign-outs");
/// By [`JobLabelRow::key`].
pub const JOB_LABELS: Table<String, JobLabelRow> = Table::new(0x2f, "job labels");

/// Cluster time.
pub const CLOCK: Table<(), ClockRow> = Table::new(0x40, "clock");
/// Counters of the namespace half's ids.
pub const NAMESPACE_COUNTERS: Table<NamespaceIdKind, u64> = Table::new(0x41, "namespace counters");
/// The namespace's revision. Each command that changes an object raises it.
pub const REVISION: Table<(), u64> = Table::new(0x42, "revision");
pub const SESSIONS: Table<SessionId, SessionRow> = Table::new(0x43, "sessions");
/// Sessions by the time at which they expire.
pub const SESSION_EXPIRY: Table<(u64, SessionId), SessionId> = Table::new(0x44, "session expiry");
pub const GATEWAY_SESSIONS: Table<(NodeId, SessionId), SessionId> =
    Table::new(0x51, "gateway sessions");
/// Answers that a session may still ask for, by the request's number.
pub const REPLIES: Table<(SessionId, u64), ReplyRow> = Table::new(0x45, "replies");
/// Leases, under their session, because they end with it.
pub const LEASES: Table<(SessionId, LeaseId), LeaseRow> = Table::new(0x46, "leases");
pub const BUCKETS: Table<BucketId, BucketRow> = Table::new(0x47, "buckets");
/// Ids of buckets that are not created yet, or are deleted.
pub const BUCKET_IDS: Table<BucketId, BucketIdRow> = Table::new(0x52, "bucket ids");
/// The ids of the users and roles that were removed from level 12 on. They get no bucket.
pub const REMOVED_OWNERS: Table<String, ()> = Table::new(0xb0, "removed owners");
/// Buckets by name and digest of their label: a name is unique per label.
pub const BUCKET_NAMES: Table<(BucketName, [u8; 32]), BucketId> = Table::new(0x48, "bucket names");
/// Current versions of objects: what GET and LIST see.
pub const HEADS: Table<(BucketId, ObjectKey), HeadRow> = Table::new(0x49, "heads");
/// Version ids in use, so that none is used twice.
pub const VERSION_IDS: Table<VersionId, VersionRow> = Table::new(0x4a, "versions");
pub const BLOBS: Table<BlobId, BlobRow> = Table::new(0x4b, "blobs");
/// Sealed bytes of blobs that are stored inline.
pub const INLINE_BLOBS: Table<BlobId, Bytes> = Table::new(0x4c, "inline");
/// Runs by group and *last* chunk, so that one seek finds what a new run could overlap.
pub const GROUP_RUNS: Table<(GroupId, ChunkId), GroupRunRow> = Table::new(0x4d, "group runs");
/// Groups' epochs as commits see them.
pub const GROUP_EPOCHS: Table<GroupId, GroupEpochRow> = Table::new(0x4e, "group epochs");
/// Shards to repair: group, first chunk of the run, slot.
pub const REPAIRS: Table<(GroupId, ChunkId, Slot), RepairRow> = Table::new(0x4f, "repairs");
/// Dead blobs by the time of their death.
pub const DEAD_BLOBS: Table<(u64, BlobId), DeadBlobRow> = Table::new(0x50, "reclaims");
/// Multipart uploads under way: by key, then by the revision at which they began.
pub const UPLOADS: Table<UploadKey, UploadRow> = Table::new(0x53, "uploads");
/// Uploads under way by the cluster time at which they began, because old ones expire.
pub const UPLOAD_AGES: Table<(u64, UploadKey), ()> = Table::new(0x54, "upload ages");
/// Parts of uploads, and of the objects that uploads became, by number.
pub const PARTS: Table<(VersionId, u32), PartRow> = Table::new(0x55, "parts");
/// The pieces of objects that have several. A row's key says where in the object it *ends*, so that one seek finds the
/// row for an offset.
pub const MANIFESTS: Table<(VersionId, u64), ManifestRow> = Table::new(0x56, "manifests");
/// Versions with dead parts, by the cluster time of their death.
pub const SWEEPS: Table<(SweepKind, u64, VersionId), SweepRow> = Table::new(0x57, "sweeps");
/// Buckets that were deleted while uploads into them were under way.
pub const DELETED_BUCKETS: Table<BucketId, ()> = Table::new(0x58, "gone buckets");
/// Sealed tags of a version. A version without tags has no row.
pub const TAGS: Table<VersionId, Bytes> = Table::new(0x59, "tags");
/// Sealed tags of a bucket. A bucket without a tag set has no row.
pub const BUCKET_TAGS: Table<BucketId, Bytes> = Table::new(0x5a, "bucket tags");

/// Sealed documents of buckets' settings, by the number of the setting.
pub const BUCKET_SETTINGS: Table<(BucketId, u32), Bytes> = Table::new(0x69, "bucket settings");

/// Heads of plain objects that were replaced or deleted, by the cluster time of that. They serve requests that still
/// read the object, until its blobs are condemned.
pub const PAST_VERSIONS: Table<(u64, VersionId), PastVersionRow> = Table::new(0x5b, "pasts");
/// Groups with condemned runs that some slot has not passed.
pub const DELETION_QUEUES: Table<GroupId, DeletionQueueRow> = Table::new(0x94, "deletion queues");
/// Those runs, by group and number.
pub const QUEUED_RUNS: Table<(GroupId, u64), QueuedRunRow> = Table::new(0x95, "queued runs");
/// Slots from which a disk still has to remove a condemned run, outside the queue: group, slot, first chunk of the run.
pub const SHARD_DELETIONS: Table<(GroupId, Slot, ChunkId), ShardDeletionRow> =
    Table::new(0x5c, "deletes");
/// Condemned runs that every disk has removed, by last chunk. Their rows go when no lease covers them.
pub const SPENT_RUNS: Table<(ChunkId, GroupId), ()> = Table::new(0x5d, "spent runs");
/// Completely condemned blobs by the time of their death. One of their wraps may still be valid.
pub const CONDEMNED_BLOBS: Table<(u64, BlobId), ()> = Table::new(0x5e, "condemned");

/// The namespace half's feature level.
pub const NAMESPACE_LEVEL: Table<(), u32> = Table::new(0x5f, "namespace level");

/// How many restores from a backup the namespace half has gone through.
pub const NAMESPACE_INCARNATION: Table<(), u8> = Table::new(0x64, "namespace incarnation");
/// Present while deletions are held after a restore.
pub const DELETION_HOLD: Table<(), DeletionHoldRow> = Table::new(0x65, "hold");
/// The downtime that was proposed or added last.
pub const DOWNTIME: Table<(), DowntimeRow> = Table::new(0x66, "downtime");

/// Versions that their keys do not show, and all delete markers: by key, then by the revision that created them, the
/// newest first.
pub const OLD_VERSIONS: Table<(BucketId, ObjectKey, Descending), OldVersionRow> =
    Table::new(0x67, "old versions");
/// The revision that created the null version of a key, if it is in [`OLD_VERSIONS`].
pub const NULL_VERSIONS: Table<(BucketId, ObjectKey), u64> = Table::new(0x68, "null versions");

/// Which revision the namespace had reached, by cluster time: a row an hour.
pub const HOURS: Table<u64, u64> = Table::new(0x6a, "hours");
/// Buckets with lifecycle rules, and how far these are carried out.
pub const LIFECYCLES: Table<BucketId, LifecycleRow> = Table::new(0x6b, "lifecycles");

/// Versions of data sets, by the id of their read-only bucket.
pub const DATASETS: Table<BucketId, DatasetRow> = Table::new(0x6c, "data sets");
/// The revisions that versions of data sets name, by bucket, the newest first. A removed version has no row.
pub const NAMED_REVISIONS: Table<(BucketId, Descending), NamedRevisionRow> =
    Table::new(0x6d, "named revisions");
/// What keys showed before, as far as a version of a data set shows it: by key, then by the revision until which they
/// did.
pub const KEPT_HEADS: Table<(BucketId, ObjectKey, u64), KeptHeadRow> =
    Table::new(0x6e, "kept heads");
/// The kept heads of each data set version that is the newest to show them.
pub const KEPT_BY: Table<(BucketId, ObjectKey, u64), ()> = Table::new(0x6f, "kept by");
/// Removed versions of data sets, with the cluster time of that, until nothing is left of them.
pub const DROPPED_DATASETS: Table<BucketId, u64> = Table::new(0x70, "dropped data sets");
/// Descriptions of data set versions, by bucket and version. An empty description has no row.
pub const DESCRIPTIONS: Table<(BucketId, BucketId), DescriptionRow> =
    Table::new(0x85, "descriptions");
/// The data set versions that exist, by identity and id, each with its inputs. Two mirrors may have one version.
pub const IDENTITIES: Table<(DatasetIdentity, BucketId), Vec<DatasetIdentity>> =
    Table::new(0xa2, "identities");
/// By an input, the version that was made from it, and the bucket of that version. The rows stay, so that a removed version
/// still leads to its descendants.
pub const DERIVED: Table<(DatasetIdentity, DatasetIdentity, BucketId), DerivedRow> =
    Table::new(0xa3, "derived");
/// The data set versions that buckets have or had, by the revision that they show. A removed version also stands
/// under its own id. The rows stay, for receipts.
pub const VERSION_HISTORY: Table<(BucketId, u64), HistoryRow> = Table::new(0xa4, "version history");
/// The prefixes of those versions, by bucket, length and digest.
pub const VERSION_PREFIXES: Table<(BucketId, u64, u32), ()> = Table::new(0xa8, "version prefixes");
/// What forks and imports have copied into buckets.
pub const COPIED_INPUTS: Table<(BucketId, DatasetIdentity), CopiedInputRow> =
    Table::new(0xa5, "copied inputs");
/// The keys that show the record of a run, so that naming a version needs no listing.
pub const RUN_RECORDS: Table<(BucketId, ObjectKey), ()> = Table::new(0xa6, "run records");
/// Erased object versions, by bucket and destruction.
pub const ERASED_SPANS: Table<(BucketId, u64, VersionId), SpanRow> =
    Table::new(0xa7, "erased spans");
/// What guarded an object version when its bucket lost it, if a kept head may say otherwise.
pub const LAST_GUARDS: Table<VersionId, GuardsRow> = Table::new(0x74, "last guards");
/// Buckets that got another label while uploads into them were under way.
pub const FENCED_UPLOADS: Table<BucketId, FencedUploadsRow> = Table::new(0x75, "fenced uploads");
/// Which versions were copied into which.
pub const COPIES: Table<CopyKey, CopyRow> = Table::new(0x76, "copies");
/// Buckets whose label was raised, for as long as some of their copies may have a lower one.
pub const RAISES: Table<BucketId, RaiseRow> = Table::new(0x9a, "raises");
/// The revision at which two operators have last lowered a bucket's label.
pub const LOWERINGS: Table<BucketId, u64> = Table::new(0x9b, "lowerings");
/// The revision at which a destruction had deleted an object, by its number and the object's place there.
pub const DELETED_OBJECTS: Table<(u64, u32), u64> = Table::new(0x9c, "deleted objects");

/// Recodings, by their bucket or data set version.
pub const RECODINGS: Table<BucketId, RecodingRow> = Table::new(0x77, "recodings");
/// Blobs that wait for another profile.
pub const RECODE_QUEUE: Table<BlobId, QueuedBlobRow> = Table::new(0x78, "recode queue");
/// Blobs that were taken out of the queue because their recoding has failed.
pub const RECODE_FAILURES: Table<BlobId, QueuedBlobRow> = Table::new(0x79, "recode failures");
/// Object versions whose parts are still to be queued.
pub const RECODE_VERSIONS: Table<VersionId, QueuedVersionRow> = Table::new(0x7a, "recode versions");
/// Present unless the three tables above and the next one are empty.
pub const RECODE_TOTALS: Table<(), RecodeTotalsRow> = Table::new(0x7b, "recode totals");
/// Former locations of recoded blobs. The order of their ids is that of the switches.
pub const RETIRED_BLOBS: Table<BlobId, RetiredBlobRow> = Table::new(0x7c, "retired blobs");
/// The same by the blob that was recoded.
pub const RETIRED_OF: Table<(BlobId, BlobId), ()> = Table::new(0x7d, "retired of");

/// The scheduled backups for which dead blobs are held.
pub const BACKUP_HOLD: Table<(), BackupHoldRow> = Table::new(0xa9, "backup hold");
/// Those blobs. They have no row in [`DEAD_BLOBS`] meanwhile.
pub const HELD_BLOBS: Table<BlobId, HeldBlobRow> = Table::new(0xaa, "held blobs");

/// Data set versions that are kept on flash, or are being released.
pub const STAGINGS: Table<BucketId, StagingRow> = Table::new(0x80, "stagings");
/// Their blobs.
pub const STAGED_BLOBS: Table<BlobId, StagedBlobRow> = Table::new(0x81, "staged blobs");
/// Blobs whose transition waits for other objects that share them.
pub const SHARED_BLOBS: Table<BlobId, SharedBlobRow> = Table::new(0x82, "shared blobs");

/// Buckets whose rows are, or were, walked for old keys.
pub const RESEAL_WALKS: Table<BucketId, ResealWalkRow> = Table::new(0x83, "reseal walks");

/// Buckets that have lost nothing since they began to use this version of their key.
pub const INTACT_KEYS: Table<BucketId, u32> = Table::new(0x84, "intact keys");

/// By bucket, [`ARRIVAL`] or [`DEPARTURE`], and revision. Only buckets that have had data set versions have rows.
pub const CHANGES: Table<(BucketId, u32, u64), ChangeRow> = Table::new(0x86, "changes");
pub const MIRRORS: Table<BucketId, MirrorRow> = Table::new(0x87, "mirrors");
/// By the other cluster's id in hex, and its bucket.
pub const RECEIVED: Table<(String, BucketId), ReceivedRow> = Table::new(0x88, "received");
/// By bucket and version.
pub const AUTOMATIC: Table<(BucketId, BucketId), AutomaticRow> =
    Table::new(0x89, "automatic versions");
/// Below feature level 9: object versions that do not have the record which a destruction is erasing: its number, and the record's place there.
pub const CLEAN_VERSIONS: Table<VersionId, (u64, u32)> = Table::new(0x8a, "clean versions");
/// The cluster time until which imports into a bucket may keep dates and ETags.
pub const CARRY_OVERS: Table<BucketId, u64> = Table::new(0x8b, "carry-overs");
/// The object versions that may have the record which is being erased.
pub const ERASURE_QUEUE: Table<QueueKey, QueuedRow> = Table::new(0x8c, "erasure queue");
/// By the number of the destruction, and the record's place there.
pub const ERASURE_OUTCOMES: Table<(u64, u32), OutcomeRow> = Table::new(0x8d, "erasure outcomes");
/// The copies that the erasure of a record has taken, and the versions that it has left, until its target is sealed with them.
pub const ERASED_NAMES: Table<(u64, u32, VersionId), messages::resolution::ResolvedName> =
    Table::new(0x9f, "erased names");
/// A gateway may still be copying one of these. Its commit is refused.
pub const ERASED_VERSIONS: Table<VersionId, ()> = Table::new(0x8e, "erased versions");
/// What keeps erased records from coming back.
pub const MARKS: Table<MarkPlace, MarkRow> = Table::new(0xa0, "marks");
/// Other sites' buckets and data set versions that are refused, each with the id of what was destroyed here.
pub const DESTROYED_SOURCES: Table<String, BucketId> = Table::new(0xa1, "destroyed sources");
/// What mirrors have shown, by bucket and revision. Their objects stay, also when no version names them any more.
pub const PAST_STATES: Table<(BucketId, u64), PastStateRow> = Table::new(0x8f, "past states");
/// A bucket's past states up to this revision have ended before their time.
pub const PAST_STATES_ENDED: Table<BucketId, u64> = Table::new(0x90, "past states ended");
/// The kept heads that only past states show, by bucket and the revision until which their key showed them. Each with
/// its heir and its key.
pub const INHERITED: Table<(BucketId, u64), (BucketId, ObjectKey)> = Table::new(0x93, "inherited");
/// Objects that replication has left out, by bucket and the revision since which their key shows them.
pub const UNSENT: Table<(BucketId, u64), UnsentRow> = Table::new(0x91, "unsent");
/// By bucket and site.
pub const CONTACTS: Table<(BucketId, String), ContactRow> = Table::new(0x92, "contacts");
/// What a restore has to know about a bucket's past.
pub const BUCKET_CHANGES: Table<BucketId, BucketChangesRow> = Table::new(0x71, "bucket changes");
/// The last changes of versions' locks, by number, the newest first.
pub const LOCK_CHANGES: Table<Descending, LockChangeRow> = Table::new(0x72, "lock changes");

/// The key of an upload: bucket, object key, the revision at which it began.
pub type UploadKey = (BucketId, ObjectKey, u64);

/// Present if usage is kept: how far it is counted.
pub const USAGE_COUNT: Table<(), UsageCountRow> = Table::new(0x60, "usage count");
/// Usage and quotas of buckets.
pub const BUCKET_USAGE: Table<BucketId, BucketUsageRow> = Table::new(0x61, "bucket usage");
/// Usage and quotas of tenants.
pub const TENANT_USAGE: Table<TenantId, TenantUsageRow> = Table::new(0x62, "tenant usage");
/// Bytes in the parts of uploads under way, as far as they are counted. No row stands for zero.
pub const UPLOAD_BYTES: Table<VersionId, u64> = Table::new(0x63, "upload bytes");

/// A table of rows of type `V` under keys of type `K`.
pub struct Table<K, V> {
    prefix: u8,
    name: &'static str,
    rows: PhantomData<fn(&K) -> V>,
}

impl<K: TableKey, V: Serialize + DeserializeOwned> Table<K, V> {
    const fn new(prefix: u8, name: &'static str) -> Self {
        Self {
            prefix,
            name,
            rows: PhantomData,
        }
    }

    /// The byte with which its rows' keys begin.
    pub const fn prefix(&self) -> u8 {
        self.prefix
    }

    /// The row under `key`, if there is one.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn get(&self, rows: &impl Rows, key: &K) -> Result<Option<V>, StoreError> {
        let value = rows.get(&self.key(key))?;
        value.map(|value| self.decode(&value)).transpose()
    }

    /// Whether there is a row under `key`.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn contains(&self, rows: &impl Rows, key: &K) -> Result<bool, StoreError> {
        Ok(rows.get(&self.key(key))?.is_some())
    }

    /// Sets a row.
    pub fn put(&self, txn: &mut Txn<'_>, key: &K, value: &V) {
        // An earlier build reads the cluster half before it learns that the level is too high.
        txn.put_encoded(self.key(key), value, self.prefix > CLOCK.prefix);
    }

    /// Removes a row, if it is there.
    pub fn delete(&self, txn: &mut Txn<'_>, key: &K) {
        txn.delete(self.key(key));
    }

    /// Removes all rows.
    ///
    /// # Errors
    /// When the store is broken.
    pub(crate) fn clear(&self, txn: &mut Txn<'_>) -> Result<(), StoreError> {
        self.clear_some(txn, &[], usize::MAX).map(drop)
    }

    /// Removes the first rows whose keys begin with `prefix`. Returns whether there were any.
    pub(crate) fn clear_some(
        &self,
        txn: &mut Txn<'_>,
        prefix: &[u8],
        most: usize,
    ) -> Result<bool, StoreError> {
        let keys = self.scan(txn, prefix).map(|row| row.map(|(key, _)| key));
        let keys: Vec<Vec<u8>> = keys.take(most).collect::<Result<_, _>>()?;
        for key in &keys {
            txn.delete([&[self.prefix], &key[..]].concat());
        }
        Ok(!keys.is_empty())
    }

    /// Whether the key of any row begins with `prefix`.
    pub(crate) fn has_any(&self, rows: &impl Rows, prefix: &[u8]) -> Result<bool, StoreError> {
        Ok(self
            .scan_encoded(rows, prefix)
            .next()
            .transpose()?
            .is_some())
    }

    /// The rows whose keys, less the table's byte, begin with `prefix`, in order, with their keys.
    pub fn scan<'r, R: Rows>(
        &self,
        rows: &'r R,
        prefix: &[u8],
    ) -> impl Iterator<Item = Result<(Vec<u8>, V), StoreError>> + use<'r, K, V, R> {
        self.decoded(self.scan_encoded(rows, prefix))
    }

    /// How many rows [`Table::scan`] returns. Their values are not decoded.
    pub(crate) fn count(&self, rows: &impl Rows, prefix: &[u8]) -> Result<usize, StoreError> {
        let mut found = self.scan_encoded(rows, prefix);
        found.try_fold(0, |count, row| row.map(|_| count + 1))
    }

    fn scan_encoded<'r>(&self, rows: &'r impl Rows, prefix: &[u8]) -> RowIter<'r> {
        let from = [&[self.prefix], prefix].concat();
        let to = prefix_end(&from).expect("a table's byte is not FF");
        rows.scan(Bound::Included(from), Bound::Excluded(to))
    }

    /// The rows from `from` to `to`, in order, with their keys less the table's byte.
    pub fn range<'r, R: Rows>(
        &self,
        rows: &'r R,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = Result<(Vec<u8>, V), StoreError>> + use<'r, K, V, R> {
        let from = [&[self.prefix], from].concat();
        let to = [&[self.prefix], to].concat();
        self.decoded(rows.scan(Bound::Included(from), Bound::Excluded(to)))
    }

    fn decoded<'r>(
        &self,
        rows: RowIter<'r>,
    ) -> impl Iterator<Item = Result<(Vec<u8>, V), StoreError>> + use<'r, K, V> {
        let table = Self { ..*self };
        rows.map(move |row| {
            let (mut key, value) = row?;
            let value = table.decode(&value)?;
            key.remove(0);
            Ok((key, value))
        })
    }

    /// As [`Table::scan`], with decoded keys.
    pub fn entries<'r, R: Rows>(
        &self,
        rows: &'r R,
        prefix: &[u8],
    ) -> impl Iterator<Item = Result<(K, V), StoreError>> + use<'r, K, V, R>
    where
        K: ReadKey,
    {
        self.scan(rows, prefix).map(with_key)
    }

    /// As [`Table::range`], with decoded keys.
    pub fn entries_between<'r, R: Rows>(
        &self,
        rows: &'r R,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = Result<(K, V), StoreError>> + use<'r, K, V, R>
    where
        K: ReadKey,
    {
        self.range(rows, from, to).map(with_key)
    }

    pub(crate) fn key(&self, key: &K) -> Vec<u8> {
        // Enough for a key that consists of ids.
        let mut bytes = Vec::with_capacity(32);
        bytes.push(self.prefix);
        key.write(&mut bytes);
        bytes
    }

    fn decode(&self, value: &[u8]) -> Result<V, StoreError> {
        codec::decode(value).map_err(|source| StoreError::Malformed {
            table: self.name,
            source,
        })
    }
}

/// Decodes the key of a row, which is the whole of its bytes.
fn with_key<K: ReadKey, V>(row: Result<(Vec<u8>, V), StoreError>) -> Result<(K, V), StoreError> {
    let (row_key, value) = row?;
    let mut rest = &row_key[..];
    let key = K::read(&mut rest).filter(|_| rest.is_empty());
    Ok((key.ok_or(StoreError::Damaged)?, value))
}
