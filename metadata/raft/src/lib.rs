//! Raft: one order of proposals on every metadata server.
//!
//! ```text
//! node.rs, node/       a running server: propose, read, membership, status, shutdown
//! replicated_log.rs    the same as a trait: what the service needs of a log
//! peers/               health of the other servers, audits, linearizable reads
//! network/             calls between servers: in one process, or over mutual TLS
//! fitness/             whether this server is fit to lead, and who could take over
//! state_machine/       entries as transactions of the store; builds snapshots        a cache
//! storage/             write-ahead log and snapshot files, made of sealed frames      the truth
//! rebuild.rs           at the start: uses the stored rows, or rebuilds them
//! start_error.rs       why a server does not start
//! backup.rs            writes backups, and makes a server of one
//! type_config.rs       openraft's parameters, and how its values are stored
//! ```
//!
//! All of openraft stays in this crate, and its generic code is compiled here once. What an `async fn` does is compiled
//! by each crate that awaits it. So the public methods that call openraft return boxed futures, and no unit test of
//! this crate starts a server: those tests are in the service's `tests/`.

mod backup;
mod config;
mod fitness;
#[cfg(test)]
mod golden;
mod network;
mod node;
#[cfg(test)]
mod openraft_suite;
mod peers;
mod proposer;
mod rebuild;
pub mod replicated_log;
mod reversion;
mod runtime;
mod start_error;
mod state_machine;
mod storage;
pub mod time;
mod type_config;

pub use backup::{
    BackupAttachments, BackupBuilder, BackupDescription, BackupError, BackupPosition, BlockPurpose,
    BlockSealer, ClusterHistory, DESCRIPTION_FILE, KEYS_FILE, LogEntries, Restore, RingSealer,
    SETTINGS_FILE, SNAPSHOT_FILE, SnapshotExport, StoredBackup, all_stored_backups,
    applied_position, is_log_file, stored_backups,
};
pub use config::NodeConfig;
pub use network::{MessageFaults, Network, PeerChannel, RaftCallHandler};
pub use node::membership::MembershipError;
pub use node::{InitializeError, NodeStatus, RaftNode};
pub use start_error::{RebuildError, StartError};
pub use storage::log::LogOpenError;
#[cfg(debug_assertions)]
pub use storage::log::{LoggedEntry, LoggedPayload};
pub use storage::snapshot::{SnapshotError, is_row_file};
pub use storage::{blocking, frame_file};
pub use type_config::LogPosition;

/// Whether a disk holds a log. If so, this server has run before, and its key file must exist.
///
/// # Errors
/// When the disk cannot be listed.
pub async fn log_exists(disk: &dyn disk::DiskIo) -> std::io::Result<bool> {
    storage::log::exists(disk).await
}
