//! The feature level: what the log may hold, so that every server can apply it.
//!
//! Servers of two builds apply one log, and must arrive at the same rows. So a feature that earlier builds do not know
//! (a command, a new effect of an old command, a new row) stays off until the cluster's level reaches it:
//!
//! ```text
//! level   what it adds
//! 1       everything from before there were levels
//! 2       audits: servers compare their rows; usage and quotas; sessions record which answers are forgotten
//! 3       a version's own row goes with the last of its data
//! 4       operators may add time during which the whole cluster was down
//! 5       bucket keys are rotated; gateways may be limited to a label
//! 6       slots move from disk to disk: disks are drained, removed and balanced
//! 7       checksums with SHA-512, MD5 and XXH; keys seal each value separately, so that they do not wear out; the log records
//!         which access keys a gateway learns
//!         a server is removed only once its disks have no slots; other servers can adopt the disks of a revoked one
//!         chunks may use a fallback profile while none of their blob's groups can take them
//!         certificates are registered, and count only then; the ring key is replaced when a metadata server is removed
//!         two operators may have to approve an access key
//!         buckets may keep versions that are replaced or deleted, and have settings
//!         objects may expire by lifecycle rules; every hour, the log marks which revision it has reached
//!         objects may need a named key, or a key of the customer, besides their data keys
//!         buckets may have an object lock, and versions may be locked
//!         objects may have an owner and an access control list of their own
//!         users may have policies, and be in groups
//!         there may be versions of data sets
//!         there may be roles, and sessions of roles and users
//!         labels may have names
//!         the log has the ends of the servers' audit trails
//!         buckets may get another label
//!         what was deleted may be destroyed
//!         gateways write continuation tokens of version 2
//! 8       operators confirm a recovery key, or the key files that they keep; backups carry keys and settings
//!         data set versions keep the last access control list and tags of an object that their bucket loses
//!         changes of objects and locks are recorded for a restore, which may leave buckets open to their owners alone
//!         uploads end when their bucket gets another label
//!         what a revoked operator has asked for no longer counts
//!         two operators approve an access key also for a user who has one, unless that key asks for it
//!         tokens of sessions are sealed under keys of their own, which outlive a destruction
//!         the layout follows the cluster by itself, unless an operator stops that; drains have a last resort
//!         copies are recorded; what a destruction has deleted is named only in sealed rows
//!         certificates of auditors are registered
//!         a commit may name the state that its bucket must have
//!         the cluster may have settings (`types::cluster_settings` has the level of each)
//!         commands may share an entry of the log
//!         tenants, users and roles may have weights and ceilings
//!         disks that stay away are healed; there may be maintenance; moves and repairs may be paused and limited
//!         servers may have names; there is a log of events, and the content of each disk is noted
//!         snapshots and backups are incremental; a destruction also removes deleted rows from snapshots and logs
//!         stored blobs may get another profile
//!         disks may be spinning; objects may have a storage class; data set versions may be staged on flash
//!         the rotation of a bucket's key, and the walk for its lifecycle rules, record how far they have come
//!         buckets note whether they have lost anything; if not, a destruction only wraps their key anew
//!         gateways spread their reads over all metadata servers; some of those may only read
//!         finished files of audit trails are compressed, and have an index; the rows may have their keys
//!         changes since a data set version are indexed; there may be sites, transfers and mirrors; records may be erased
//! 9       erasures name exact object versions, follow their copies, and record their outcome; sites answer requests to erase
//!         mirrors do not go back unasked, and keep all replaced objects for their time; replication may leave objects out
//!         the metadata may have a copy on the data disks; a destruction names the disks that it could not clear of it
//!         operators may give up objects whose data is lost
//!         condemned runs wait for their disks in one queue for each group
//!         directories may give roles and labels
//! 10      ticks record the date, and a retention also lasts until its date; lifecycle rules note when they were set
//!         rows are compact; small blobs may have even shards; the catalogue of the copy on the disks may have parts
//! 11      audit trails are kept on the data disks, under keys that the rows have
//!         members are also stored by their group, and holders by their attached policy
//!         data set versions have inputs
//! 12      an object in parts keeps the sequencer of its event; markers in listings of uploads have a position
//!         shards stay while the newest scheduled backup names them
//!         nothing new is made for an owner who has been removed
//! ```
//!
//! The level is part of the state, with one copy in each half. A command raises it, for good. An operator raises it
//! once every server runs a build that knows the new level; until then each server can go back to its previous build. A
//! cluster that `strongroom init` creates has its build's level. A build that meets a higher level than it knows stops,
//! because it would arrive at other rows.

use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{CLUSTER_LEVEL, NAMESPACE_LEVEL};

/// The highest level that this build knows.
pub const KNOWN: u32 = 12;
/// Servers serve only from this level on, and raise older data to it. Lower levels matter only to `apply`, which must
/// replay old logs, and to readers of stored data.
pub const SERVED: u32 = 10;
/// The level of a state that has no level row.
pub const FIRST: u32 = 1;

/// Servers compare their rows.
pub const AUDITS: u32 = 2;
/// A session's row says below which number its answers are forgotten.
pub const FORGOTTEN_BELOW: u32 = 2;
/// Usage may be kept.
pub const USAGE: u32 = 2;
/// A version's row goes with the last of its data. Versions that ended below this level have left their rows.
pub const VERSION_CLEANUP: u32 = 3;
/// Operators may add time during which the whole cluster was down.
pub const DOWNTIME: u32 = 4;
/// A bucket's key may be replaced.
pub const KEY_ROTATION: u32 = 5;
/// A gateway may be limited to keys up to a label.
pub const GATEWAY_LABELS: u32 = 5;
/// A slot may move between two working disks.
pub const SLOT_MOVES: u32 = 6;
/// Objects may have checksums that earlier builds do not know.
pub const CHECKSUMS: u32 = 7;
/// Bucket keys and ring keys seal each value under a key of its own.
pub const SEALED_APART: u32 = 7;
/// The log records which access keys a gateway learns.
pub const KEY_DISCLOSURES: u32 = 7;
/// The disks of a removed server are checked, and those of a revoked server may be adopted.
pub const SERVER_REMOVAL: u32 = 7;
/// A chunk may have another profile than its blob.
pub const FALLBACK_PROFILES: u32 = 7;
/// Certificates are registered.
pub const CERTIFICATES: u32 = 7;
/// The ring key is replaced when a metadata server is removed.
pub const RING_KEY_ROTATION: u32 = 7;
/// Two operators may have to approve an access key.
pub const APPROVALS: u32 = 7;
/// Buckets may keep versions.
pub const VERSIONS: u32 = 7;
/// Objects may need another key besides their data keys.
pub const OTHER_KEYS: u32 = 7;

/// Buckets may have lifecycle rules, and cluster time is marked every hour.
pub const LIFECYCLE: u32 = 7;
/// Versions may be locked.
pub const OBJECT_LOCK: u32 = 7;
/// Objects may have an owner and an access control list of their own.
pub const OBJECT_ACLS: u32 = 7;
/// Users may have policies, and be in groups.
pub const POLICIES: u32 = 7;
/// There may be versions of data sets.
pub const DATASETS: u32 = 7;
/// There may be roles, and sessions with credentials for a while.
pub const ROLES: u32 = 7;
/// Labels may have names.
pub const LABEL_NAMES: u32 = 7;
/// The log may have the ends of the servers' audit trails.
pub const AUDIT_TRAILS: u32 = 7;
/// What was deleted may be destroyed.
pub const DESTRUCTIONS: u32 = 7;
/// Destructions may delete buckets and objects first.
pub const DELETION_TARGETS: u32 = 7;
/// Servers may stand in racks.
pub const RACKS: u32 = 7;
/// Certificates of auditors are registered.
pub const AUDITORS: u32 = 8;
/// Finished files of audit trails are compact, and the rows may have their keys.
pub const COMPACT_TRAILS: u32 = 8;
/// Buckets may get another label.
pub const RELABELLING: u32 = 7;
/// There may be a recovery key, and backups carry keys and settings.
pub const RECOVERY_KEYS: u32 = 8;
/// Data set versions keep the last guards of an object that their bucket loses.
pub const LAST_GUARDS: u32 = 8;
/// Changes of objects and locks are recorded for a restore, and buckets that it has closed may be released.
pub const CLOSINGS: u32 = 8;
/// Uploads end when their bucket gets another label.
pub const FENCED_UPLOADS: u32 = 8;
/// What a revoked operator has asked for or approved no longer counts.
pub const REVOKED_REQUESTS: u32 = 8;
/// Only an access key itself gets another one at its label without approval.
pub const OWN_KEYS: u32 = 8;
/// Tokens of sessions are sealed under keys of their own.
pub const TOKEN_KEYS: u32 = 8;
/// A commit may name the state that its bucket must have.
pub const BUCKET_FENCES: u32 = 8;
/// The layout follows the cluster by itself, and drains have a last resort.
pub const AUTOMATIC_LAYOUT: u32 = 8;
/// Commands may share an entry of the log.
pub const BATCHES: u32 = 8;
/// Copies are recorded.
pub const COPY_RECORDS: u32 = 8;
/// What a destruction has deleted is named only in sealed rows.
pub const SEALED_TARGETS: u32 = 8;
/// Tenants, users and roles may have weights and ceilings.
pub const SHARES: u32 = 8;
/// Disks that stay away are healed, and operators may hold that back.
pub const HEALING: u32 = 8;
/// Snapshots and backups consist of a manifest and files of rows.
pub const LAYERED_SNAPSHOTS: u32 = 8;
/// Servers may have names.
pub const SERVER_NAMES: u32 = 8;
/// There is a log of events, and the content of each disk is noted.
pub const EVENTS: u32 = 8;
/// Gateways spread their reads over all metadata servers, and some of those may only read.
pub const READERS: u32 = 8;
/// Stored blobs may get another profile.
pub const RECODING: u32 = 8;
/// Disks may be spinning, and objects may have a storage class.
pub const STORAGE_CLASSES: u32 = 8;
/// The rotation of a bucket's key records how far it has come.
pub const RESEAL_WALKS: u32 = 8;
/// The walk for lifecycle rules counts what it has read.
pub const WALK_COUNTS: u32 = 8;
/// A destruction leaves buckets alone that have lost nothing under their key.
pub const INTACT_KEYS: u32 = 8;
/// A lease notes the length of its longest run.
pub const LONGEST_RUNS: u32 = 8;
/// Data set versions have random identities, and may have descriptions.
pub const DESCRIPTIONS: u32 = 8;
/// Objects keep what their uploaders declare, and are listed with their digests.
pub const DIGESTS: u32 = 8;
/// Changes are indexed; there may be sites, transfers, mirrors and erased records.
pub const TRANSFERS: u32 = 8;
/// Erasures name exact object versions, and sites answer requests to erase.
pub const EXACT_ERASURES: u32 = 9;
/// Mirrors do not go back unasked, and keep all replaced objects. Replication may leave objects out.
pub const GUARDED_MIRRORS: u32 = 9;
/// It is recorded when disks and servers were away, so that those that flap are found.
pub const INTERRUPTIONS: u32 = 9;
/// The metadata may have a copy on the data disks.
pub const DISK_COPY: u32 = 9;
/// Operators may give up objects whose data is lost.
pub const GIVING_UP: u32 = 9;
/// Condemned runs wait for their disks in one queue for each group.
pub const QUEUED_DELETIONS: u32 = 9;
/// Directories may give roles and labels.
pub const DIRECTORIES: u32 = 9;
/// Ticks record the date, and a retention also lasts until its date.
pub const DATED_TICKS: u32 = 10;
/// A server may get another address.
pub const MOVED_SERVERS: u32 = 10;
/// Chunks of a fallback profile are recoded, and surplus groups of such profiles are removed.
pub const TEMPORARY_FALLBACK: u32 = 10;
/// Jobs keep their labels, and logins outlive destructions.
pub const LASTING_JOBS: u32 = 10;
/// Receipts name equal objects, and sites are asked for keys that are gone here.
pub const WIDE_ERASURES: u32 = 10;
/// Buckets count their erasures.
pub const ERASURE_COUNTS: u32 = 10;
/// A destruction may have a list of records.
pub const TAKEDOWN_LISTS: u32 = 10;
/// Rows of the namespace have numbers in place of frequent names.
pub const COMPACT_ROWS: u32 = 10;
/// Small blobs may be cut evenly.
pub const EVEN_SHARDS: u32 = 10;
/// The catalogue of the copy on the disks may have several files.
pub const LONG_CATALOGUES: u32 = 10;
/// While many repairs are counted, the status has the last count.
pub const SLOW_RECOUNTS: u32 = 10;
/// Copies follow a raise of their source's label.
pub const COPY_LABELS: u32 = 11;
/// The record of a copy that may have left for another site outlives the copy.
pub const SENT_COPIES: u32 = 11;
/// A destruction notes when it had deleted an object, so that its receipt can tell later writes from remains.
pub const DELETION_REVISIONS: u32 = 11;
/// Receipts name the copies that went and the objects that stay. A request for a destruction keeps its reason and its list.
pub const NAMED_TAKEDOWNS: u32 = 11;
/// An earlier state that gets a name notes when, so that no earlier share of that name opens it.
pub const NAMING_REVISIONS: u32 = 11;
/// Audit trails are kept on the data disks.
pub const TRAILS_ON_DISKS: u32 = 11;
/// Buckets keep marks of erased records.
pub const MARKS: u32 = 11;
/// Destroyed mirrors and data set versions are not taken again.
pub const DESTROYED_SOURCES: u32 = 11;
/// Members are also stored by their group, and holders by their attached policy.
pub const REVERSED_PAIRS: u32 = 11;
/// An interrupted transfer goes on after the receiver has replaced its site key.
pub const RESEALED_TRANSFERS: u32 = 11;
/// Data set versions have inputs.
pub const LINEAGE: u32 = 11;
/// Markers in listings of uploads have a position.
pub const UPLOAD_POSITIONS: u32 = 12;
/// An object in parts keeps the sequencer of its event, for a repeated completion.
pub const REPEATED_COMPLETIONS: u32 = 12;
/// Shards stay while the newest complete scheduled backup names them.
pub const HELD_SHARDS: u32 = 12;
/// Nothing new is made for an owner who has been removed.
pub const CHECKED_OWNERS: u32 = 12;

/// The level of the cluster half.
///
/// # Errors
/// When the store is broken.
pub fn of_cluster(rows: &impl Rows) -> Result<u32, StoreError> {
    Ok(CLUSTER_LEVEL.get(rows, &())?.unwrap_or(FIRST))
}

/// The level of the namespace half.
///
/// # Errors
/// When the store is broken.
pub fn of_namespace(rows: &impl Rows) -> Result<u32, StoreError> {
    Ok(NAMESPACE_LEVEL.get(rows, &())?.unwrap_or(FIRST))
}

/// Checks that this build may apply commands to these rows.
///
/// # Errors
/// When their level is higher than this build knows, or the store is broken.
pub fn check_known(rows: &impl Rows) -> Result<(), StoreError> {
    let level = of_cluster(rows)?.max(of_namespace(rows)?);
    if level > KNOWN {
        return Err(StoreError::Later {
            level,
            known: KNOWN,
        });
    }
    Ok(())
}
