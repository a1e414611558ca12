//! The metadata service: names, placement and keys of a cluster.
//!
//! ```text
//! gateway -> endpoint -> routes -> a part -> Core -> Raft -> apply -> rows
//!                                             `-- linearizable reads --'
//! ```
//!
//! The service seals and opens values. The log and the rows hold only sealed values and wrapped keys. A request becomes
//! a [`Proposal`] that carries everything it needs: time, ids, sealed attributes, wrapped keys. The state machine alone
//! decides what a request may do, in the same way on every server.
//!
//! Each part is a type with private state. It holds the [`Core`] and the parts that it calls, and starts its own jobs.
//!
//! | part | job | calls |
//! | --- | --- | --- |
//! | [`Accounts`] | users, access keys, policies, roles, sessions, directories | |
//! | [`Keys`] | rotation of bucket keys, relabelling, named keys | |
//! | [`Objects`] | buckets, objects, uploads, data set versions | keys |
//! | [`Usage`] | quotas and fair shares | |
//! | [`Recovery`] | the state of backups; the [copy on the data disks](disk_copy) | |
//! | [`Fleet`] | disks, groups, repair tasks, moves, healing | |
//! | [`Transfers`] | other sites | objects |
//! | [`Recoder`] | recoding and storage classes | fleet |
//! | [`Reclaimer`] | sweeps and lifecycle rules | fleet, recoder, recovery |
//! | [`Destructions`] | destruction and erasure | keys, objects, recovery, transfers, audit |
//! | [`Health`] | `status`, the checkup, the watch for events | fleet, recoder, recovery, transfers |
//!
//! [`MetadataServer`] puts them together. Above it, `local_member` adds the Raft node, which `certificates`, [`Backups`] and
//! `ring_keys` need. The [`Registrar`] owns these three and keeps the `membership`. `operators` answers operators.
//! `endpoint` is the socket: it routes by path and role, and limits by label or node.
//!
//! Below lie `metadata-audit`, `metadata-core`, `metadata-raft` (one order of commands on every server) and
//! `metadata-state` (rows, and what a command does to them). This crate re-exports what others need of them.

mod accounts;
mod backups;
mod certificates;
mod destruction;
mod endpoint;
mod fleet;
mod health;
mod keys;
mod limits;
mod local_member;
mod membership;
mod objects;
mod operators;
mod reclaim;
mod recoder;
mod recovery;
mod ring_keys;
mod routes;
mod server;
mod side_by_side;
mod transfers;
mod usage;
mod walker;

pub use endpoint::{replica, replica_supervisor, request_router};
pub use metadata_audit::{AuditSink, RecordSelection, TrailCheck, TrailReading};
pub use metadata_core::keyring::sealed_values;
pub use objects::write_condition;

pub use accounts::Accounts;
pub use backups::{Backups, OffSiteBackups};
pub use destruction::Destructions;
pub use endpoint::replica::{Replica, ReplicaConfig, ReplicaError};
pub use endpoint::replica_supervisor::ReplicaSupervisor;
pub use endpoint::request_router::RequestRouter;
pub use fleet::Fleet;
pub use fleet::bootstrap::BootstrapError;
pub use fleet::shard_inventory::ShardInventory;
pub use health::Health;
pub use keys::Keys;
pub use limits::{MAX_ATTRIBUTES, MAX_LABEL_IDS, MAX_OWNER, MAX_SEALED};
pub use membership::Registrar;
pub use metadata_audit::Audit;
pub use metadata_core::Core;
pub use metadata_core::KnownSettings;
pub use metadata_core::keyring::Keyring;
pub use metadata_core::{ClusterKeys, OpenKeysError};
pub use metadata_core::{Pace, ServerConfig};
pub use objects::Objects;
pub use objects::tags::{MAX_BUCKET_TAG_BYTES, MAX_TAGS};
pub use reclaim::Reclaimer;
pub use recoder::BackupCensus;
pub use recoder::Recoder;
pub use recovery::Recovery;
pub use recovery::backup_folder::BackupFolder;
pub use recovery::config::RegistrarConfig;
pub use recovery::disk_copy;
pub use server::MetadataServer;
pub use transfers::Transfers;
pub use usage::Usage;

pub use metadata_core::{keyring, server_secrets};
pub use metadata_raft as raft;
pub use metadata_raft::replicated_log::{self, LogError, ReplicatedLog, RowRead};
pub use metadata_trail as trail;

pub use metadata_state::command::request_digest::{self, RequestDigest};
pub use metadata_state::command::{Command, Proposal};
pub use metadata_state::placement::{
    disk_weights, fallback_profile, group_planner, move_planner, racks, replacement_planner,
    shared_servers,
};
pub use metadata_state::queries::{
    blob_pieces, copies, copy_source, datasets, deletion_plan, expiry, listing, manifest,
    object_list, object_lookup, recoding, reference_rules, ring_seals, stale_rows, upload_queries,
    version_list, versions,
};
pub use metadata_state::reply::{Refusal, Reply};
pub use metadata_state::restore::access_list::{AccessList, OpenAccessListError};
pub use metadata_state::restore::archived_group_table::{ArchivedGroupTable, ArchivedTableError};
pub use metadata_state::restore::bucket_report::{BucketChange, ClosedBecause, RestoredBucket};
pub use metadata_state::restore::restored_access::{AccessSource, RestoredAccess, UnknownChanges};
pub use metadata_state::restore::restored_rows::RestoredServer;
pub use metadata_state::store::txn::{self, Rows, Txn};
pub use metadata_state::store::{ChangeSet, OpenOutcome, Store, StoreError};
pub use metadata_state::{apply, command, feature_level, reply, store, tables};
