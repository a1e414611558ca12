//! Why a server does not start.

use crate::storage::log::LogOpenError;
use crate::storage::snapshot::SnapshotError;
use crate::type_config::LogPosition;
use metadata_state::store::StoreError;
use std::io;

/// Why a server does not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The timings contradict each other.
    #[error("the configuration of Raft is not valid: {0}")]
    Config(String),
    /// The log cannot be opened.
    #[error("opening the metadata log")]
    Log(#[from] LogOpenError),
    /// The snapshot file cannot be opened.
    #[error("opening the metadata snapshot")]
    Snapshot(#[from] SnapshotError),
    /// The state cannot be rebuilt.
    #[error("bringing the metadata store up to date")]
    Rebuild(#[from] RebuildError),
    /// The store cannot be used.
    #[error("reading the metadata store")]
    Store(#[source] io::Error),
    /// Raft has refused the log or the store.
    #[error("Raft did not start: {0}")]
    Raft(String),
}

/// Why the state cannot be rebuilt.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RebuildError {
    /// The store cannot be written.
    #[error("the store cannot be rebuilt")]
    Store(#[from] StoreError),
    /// The snapshot file cannot be read.
    #[error("the snapshot cannot be read")]
    Snapshot(#[from] SnapshotError),
    /// The state before the log's first entry does not exist on this server.
    #[error(
        "the log begins behind {purged}, and neither the store nor a snapshot file holds what was before: this server's state is lost, and no peer has sent it; see that the others run, or restore a backup"
    )]
    Lost {
        /// The last entry purged.
        purged: LogPosition,
    },
    /// The log is missing, but there is state. So votes and entries are lost.
    #[error(
        "there is a store or a snapshot, but no log: this server's votes are lost, and it must not vote again; take this server out (metadata remove), and join a new one"
    )]
    LogMissing,
}

impl RebuildError {
    /// Whether only the state is lost, and the log is intact.
    pub(crate) fn is_state_alone(&self) -> bool {
        let damaged = matches!(
            self,
            Self::Snapshot(
                SnapshotError::Damaged(_)
                    | SnapshotError::DamagedRows { .. }
                    | SnapshotError::OtherRows
            )
        );
        damaged || matches!(self, Self::Lost { .. })
    }
}
