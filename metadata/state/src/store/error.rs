//! Why a server cannot use its copy of the rows.

use messages::row_cache::RowEngine;
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

/// The system, or this process, has too many open files.
const ENFILE: i32 = 23;
const EMFILE: i32 = 24;

/// Why a row cannot be read or written. Every variant but `ViewEnded` means that this copy is broken: the server stops,
/// and rebuilds the copy at its next start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The engine failed.
    #[error("the store failed")]
    Engine(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The engine panicked.
    #[error("the store panicked")]
    Panicked,
    /// A stored row fails its checksum, or one of its pieces is missing.
    #[error("a stored row is damaged")]
    Damaged,
    /// There were rows before, and now there are none.
    #[error("the store holds nothing")]
    Empty,
    /// The stored rows do not match the stored digest, or that digest is not the one of the last stop.
    #[error("the stored rows do not match their digest")]
    DigestMismatch,
    /// A row is intact, but does not decode as a row of its table.
    #[error("a row of table {table} does not decode")]
    Malformed {
        /// The table's name.
        table: &'static str,
        /// What is wrong with it.
        #[source]
        source: types::codec::DecodeError,
    },
    /// The store's folder cannot be used.
    #[error("using {path}")]
    Folder {
        path: PathBuf,
        /// What went wrong.
        #[source]
        source: io::Error,
    },
    /// The rows could not be copied into the configured engine. They are still in the other one.
    #[error(
        "moving the rows from {from} to {to} failed: it needs room for both copies; make room, or set row_engine back to {from}"
    )]
    EngineChange {
        from: RowEngine,
        to: RowEngine,
        #[source]
        source: Box<StoreError>,
    },
    /// Another process has it open.
    #[error("{path} is in use")]
    InUse {
        /// Its folder.
        path: PathBuf,
    },
    /// The state has a feature level that this build does not know.
    #[error(
        "the metadata is of feature level {level}, and this build knows none above {known}: run a later build"
    )]
    Later {
        /// The state's level.
        level: u32,
        /// The highest level that this build knows.
        known: u32,
    },
    /// An audit found wrong rows. The next start rebuilds them.
    #[error("the rows are condemned: {why}")]
    Condemned {
        /// What was found.
        why: String,
    },
    /// The rebuilt rows were wrong as well.
    #[error(
        "the rows were condemned, made anew from this server's own snapshot and log, and condemned again: take this server out and have it join anew, so that it gets the others' rows"
    )]
    CondemnedAgain,
    /// The store was closed, or failed before.
    #[error("the store is closed")]
    Closed,
    /// A view no longer has the rows of its beginning. A new one can be read.
    #[error("too many rows have changed during the read: try again")]
    ViewEnded,
}

impl StoreError {
    /// Whether the engine's files are at fault, and not their surroundings.
    pub(super) fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged | Self::DigestMismatch | Self::Panicked)
    }

    /// Whether resources or rights are lacking. That says nothing about the rows, and may pass.
    pub(super) fn is_shortage(&self) -> bool {
        match self {
            Self::Folder { source, .. } => leaves_files_intact(source),
            Self::Engine(error) => match error.downcast_ref::<sled::Error>() {
                Some(sled::Error::Io(error)) => leaves_files_intact(error),
                _ => (error.downcast_ref::<io::Error>()).is_some_and(leaves_files_intact),
            },
            _ => false,
        }
    }
}

/// Whether an error is a lack of resources or rights.
pub(super) fn leaves_files_intact(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(ENFILE | EMFILE))
        || matches!(
            error.kind(),
            ErrorKind::StorageFull
                | ErrorKind::QuotaExceeded
                | ErrorKind::OutOfMemory
                | ErrorKind::ReadOnlyFilesystem
                | ErrorKind::PermissionDenied
        )
}

/// Turns a panic of an engine into an error. Engines panic on some kinds of damage.
pub(super) fn without_panic<T>(
    use_engine: impl FnOnce() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    catch_unwind(AssertUnwindSafe(use_engine)).unwrap_or(Err(StoreError::Panicked))
}

pub(super) fn at(path: &Path, source: io::Error) -> StoreError {
    StoreError::Folder {
        path: path.to_owned(),
        source,
    }
}

/// An error with its causes, in one line.
pub fn describe(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    text
}
