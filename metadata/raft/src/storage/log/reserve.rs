//! Space on the disk for one more log file.
//!
//! Raft has to write votes even while the disk is full, and a failed write ends the server. `disk_space` refuses
//! proposals in time if the server itself fills its disk. Another process can fill it within milliseconds. So an empty
//! file holds the space of one log file, and is removed when the next log file finds no other.

use disk::DiskIo;
use std::io;
use types::ByteCount;

/// Its name. It is not the name of a log file.
pub(super) const RESERVE: &str = "reserved-space";

/// Whether the space is reserved.
#[derive(Debug, Default)]
pub(super) struct Reserve {
    held: bool,
}

impl Reserve {
    /// Reserves the space, unless it is reserved already or the disk has too little.
    pub(super) async fn fill(&mut self, disk: &dyn DiskIo, size: ByteCount) {
        if self.held {
            return;
        }
        self.held = match allocate(disk, size).await {
            Ok(()) => true,
            Err(error) => {
                if !disk::is_full(&error) {
                    tracing::warn!(%error, "no space is reserved for the metadata log");
                }
                // What was allocated of it is needed elsewhere now.
                drop(disk.remove(RESERVE).await);
                false
            }
        };
    }

    /// Frees the space if the error says that the disk is full. Returns whether a file may fit now.
    pub(super) async fn release(&mut self, disk: &dyn DiskIo, error: &io::Error) -> bool {
        if !self.held || !disk::is_full(error) {
            return false;
        }
        self.held = false;
        match disk.remove(RESERVE).await {
            Ok(()) => {
                tracing::warn!("the metadata disk is full: the log uses its reserved space");
                true
            }
            Err(error) => {
                tracing::error!(%error, "the reserved space of the metadata log was not freed");
                false
            }
        }
    }
}

/// Takes over the file of an earlier run, if there is one.
async fn allocate(disk: &dyn DiskIo, size: ByteCount) -> io::Result<()> {
    let file = match disk.create(RESERVE).await {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => disk.open(RESERVE).await?,
        created => created?,
    };
    file.allocate(size).await
}
