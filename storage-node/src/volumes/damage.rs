//! What may be wrong when a disk opens: damage, with which it still serves, and errors, with which it does
//! not open.

use crate::format::footer::FooterError;
use crate::format::record::RecordDecodeError;
use crate::format::volume::VolumeId;
use crate::format::volume_list::VolumeListError;
use crate::volumes::error::DiskError;
use crate::volumes::volume_list_file::VolumeListReadError;
use std::fmt;
use std::io;
use types::{ByteCount, ByteOffset};

/// Stored data that is missing or changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Damage {
    /// There is no valid record here, but a valid one follows.
    Record {
        volume: VolumeId,
        /// Start of the gap.
        at: ByteOffset,
        /// Length of the gap.
        length: ByteCount,
        /// Whether the record is known to have been durable. If not, a power cut may have torn it before it
        /// was acknowledged.
        durable: bool,
    },
    /// A sealed volume has no valid footer. Its records were found by a scan.
    Footer(VolumeId),
    /// A volume's file is missing, and was not deleted on purpose.
    Volume(VolumeId),
    /// The list of volumes is damaged, so volumes may be missing. A new list is made from the files that
    /// exist.
    VolumeList,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record {
                volume,
                at,
                length,
                durable,
            } => {
                let certain = if *durable {
                    "damaged"
                } else {
                    "damaged, or torn by a power cut before it was acknowledged"
                };
                write!(f, "{volume}: {length} from {at} on are {certain}")
            }
            Self::Footer(volume) => write!(f, "{volume}: its footer is damaged"),
            Self::Volume(volume) => write!(f, "{volume} is missing"),
            Self::VolumeList => write!(f, "the list of volumes is damaged; some may be missing"),
        }
    }
}

/// Why a disk does not open.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error("{volume}: {source}")]
    Header {
        volume: VolumeId,
        source: RecordDecodeError,
    },
    #[error("{volume}: {source}")]
    Footer {
        volume: VolumeId,
        source: FooterError,
    },
    #[error("reading its free space: {0}")]
    FreeSpace(#[source] io::Error),
    #[error("reading its volumes: {0}")]
    Io(#[from] io::Error),
    #[error("its list of volumes: {0}")]
    VolumeList(#[source] DiskError),
    #[error("{0}")]
    NewerVolumeList(VolumeListError),
}

impl From<VolumeListReadError> for OpenError {
    fn from(error: VolumeListReadError) -> Self {
        match error {
            VolumeListReadError::Version(version) => Self::NewerVolumeList(version),
            VolumeListReadError::Io(error) => Self::Io(error),
        }
    }
}

impl OpenError {
    /// Whether the disk may be opened read-only instead. If a later build has written to it, it may not.
    pub(crate) fn allows_read_only(&self) -> bool {
        matches!(self, Self::FreeSpace(_) | Self::Io(_) | Self::VolumeList(_))
    }
}
