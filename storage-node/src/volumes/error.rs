//! Errors of a disk, and what they mean for it.

use crate::format::volume::VolumeId;
use disk::{descriptors, is_full};
use std::io;

/// Why a disk could not do something. Unless the error is transient, it stops the disk.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DiskError {
    #[error("the disk was stopped earlier")]
    Stopped,
    #[error("writing: {0}")]
    Write(#[source] io::Error),
    #[error("syncing: {0}")]
    Sync(#[source] io::Error),
    #[error("{0} was removed under the running server")]
    VolumeRemoved(VolumeId),
    #[error("its list of volumes was removed under the running server")]
    VolumeListRemoved,
    #[error("its folder was removed or replaced")]
    FolderGone,
    #[error("{0}")]
    Inaccessible(String),
    /// Too many shards could not be read.
    #[error("{0}")]
    TooManyReadErrors(String),
    /// Too many shards could not be read, again.
    #[error(
        "{0}, for the second time: it is retired until it is replaced or the server is started again"
    )]
    Retired(String),
    /// The disk did not open for writing.
    #[error("{0}")]
    NotWritable(String),
}

impl DiskError {
    /// Whether the system had no space or no file descriptors. Then nothing was promised, and the disk is
    /// healthy.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::Write(error) if is_transient(error))
    }

    /// Whether the disk can still be read: it has its folder and its files, and only refuses changes.
    pub(crate) fn leaves_readable(&self) -> bool {
        matches!(
            self,
            Self::Write(_) | Self::Sync(_) | Self::Retired(_) | Self::NotWritable(_)
        )
    }
}

/// See [`DiskError::is_transient`].
pub(crate) fn is_transient(error: &io::Error) -> bool {
    is_full(error) || descriptors::is_out_of_descriptors(error)
}
