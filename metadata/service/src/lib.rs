//! The metadata service: names, placement and keys of a cluster.
//!
//! ```text
//! gateway -> endpoint -> MetadataServer -> Raft -> apply -> rows
//!                         | seals                            |
//!                         +------ linearizable reads --------+
//! ```
//!
//! The service seals and opens values. The log and the rows hold only sealed values and wrapped keys. A request becomes
//! a [`Proposal`] that carries everything it needs: time, ids, sealed attributes, wrapped keys. The state machine alone
//! decides what a request may do, in the same way on every server.
//!
//! | module | job |
//! | --- | --- |
//! | [`keyring`], [`server_secrets`] | bucket keys in memory; this server's key files |
//! | `server` | proposes commands; what a server holds |
//! | `reads` | linearizable reads beside commits; the cache of buckets and keys; whether the server is busy |
//! | `upkeep` | what storage servers pull and report; which disk has which slots |
//! | `objects`, `accounts`, `usage` | what gateways ask |
//! | `transfers` | other sites, and what leaves for them or arrives from them |
//! | `shares` | weights and ceilings, and how they are divided among gateways |
//! | `named_keys` | keys to which clients bind objects |
//! | `audit` | records who asks for what, before it is answered |
//! | `events` | the log of events; what is lost with disks that are away |
//! | `checkup` | whether gateways and replicas work now; whether servers may stop |
//! | `cluster_settings` | the settings that this server runs with; how operators change them |
//! | `leader` | what the leader does each second: clock, sweeps, key rotation |
//! | [`disk_copy`] | the copy of the metadata on the data disks: how it is kept, and found again |
//! | `registrar` | what operators ask; how servers join; certificates, ring keys, backups |
//! | `endpoint` | the socket: routes by path and role, limits by label or node |
//!
//! Three crates lie below it: `metadata-state` (rows, commands and what a command does to rows), `metadata-raft` (one
//! order of commands on every server) and `metadata-trail` (the files of the audit).
//! This crate re-exports what others need of them.

mod accounts;
mod audit;
mod base;
mod cluster_keys;
mod config;
mod destruction;
mod endpoint;
mod errors;
mod fleet;
mod health;
pub mod keyring;
mod keys;
mod known_settings;
mod limits;
mod objects;
mod peer_calls;
mod reclaim;
mod recoder;
mod recovery;
mod registrar;
mod routes;
mod rows;
mod server;
pub mod server_secrets;
mod transfers;
mod usage;
mod walker;

pub use audit::{AuditSink, RecordSelection, TrailCheck, TrailReading};
pub use endpoint::{replica, replica_supervisor, request_router};
pub use keyring::sealed_values;
pub use objects::write_condition;

pub use accounts::Accounts;
pub use audit::Audit;
pub use base::Core;
pub use cluster_keys::{ClusterKeys, OpenKeysError};
pub use config::{Pace, ServerConfig};
pub use destruction::Destructions;
pub use endpoint::replica::{Replica, ReplicaConfig, ReplicaError};
pub use endpoint::replica_supervisor::ReplicaSupervisor;
pub use endpoint::request_router::RequestRouter;
pub use fleet::Fleet;
pub use fleet::bootstrap::BootstrapError;
pub use fleet::shard_inventory::ShardInventory;
pub use health::Health;
pub use keyring::Keyring;
pub use keys::Keys;
pub use known_settings::KnownSettings;
pub use limits::{MAX_ATTRIBUTES, MAX_LABEL_IDS, MAX_OWNER, MAX_SEALED};
pub use objects::Objects;
pub use objects::tags::{MAX_BUCKET_TAG_BYTES, MAX_TAGS};
pub use reclaim::Reclaimer;
pub use recoder::BackupCensus;
pub use recoder::Recoder;
pub use recovery::Recovery;
pub use recovery::backup_folder::BackupFolder;
pub use recovery::config::RegistrarConfig;
pub use recovery::disk_copy;
pub use registrar::{OffSiteBackups, Registrar};
pub use server::MetadataServer;
pub use transfers::Transfers;
pub use usage::Usage;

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
    object_list, object_lookup, recoding, ring_seals, sharing_rules, stale_rows, upload_queries,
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
