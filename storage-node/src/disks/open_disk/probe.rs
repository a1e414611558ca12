//! A gateway's probe of a disk: one block is written, synced and read back.
//!
//! The block lies in a file of its own, and the next probe overwrites it. So a probe leaves no shard, no dead record
//! and no orphan.

use super::DiskHandle;
use super::state_file::{read_halves, write_file};
use crate::format::stamp;
use crate::volumes::error::{DiskError, is_transient};
use bytes::Bytes;
use disk::{BLOCK, Buffer};
use messages::checkup::PROBE_BYTES;
use messages::shard_store::{DiskState, PutError};

const FILE_NAME: &str = "probe";
const _: () = assert!(PROBE_BYTES == BLOCK);

impl DiskHandle {
    /// Returns what was read back. A disk that would refuse a shard refuses this as well.
    pub(crate) async fn probe(&self, block: &[u8]) -> Result<Bytes, PutError> {
        let open_disk = &*self.open_disk;
        let (disk, device) = (open_disk.id, &*open_disk.disk);
        match open_disk.condition() {
            DiskState::Serving => {}
            DiskState::Failed(_) => return Err(PutError::DiskFailed { disk }),
            _ => return Err(PutError::DiskUnavailable { disk }),
        }
        if open_disk.state().store.is_full() {
            return Err(open_disk.state().store.refusal());
        }
        let _turn = self.probing.lock().await;
        // A folder that was just emptied has to stay empty, so that a new disk can take its place.
        if block.len() != BLOCK || device.open_read_only(stamp::FILE_NAME).await.is_err() {
            return Err(PutError::DiskUnavailable { disk });
        }
        match write_file(device, FILE_NAME, 0, Buffer::copy_of(block)).await {
            Ok(()) => {}
            Err(DiskError::Write(error)) if disk::is_full(&error) => {
                return Err(PutError::Full {
                    disk,
                    by_shards: false,
                });
            }
            Err(DiskError::Write(error)) if is_transient(&error) => {
                return Err(PutError::Busy { disk });
            }
            Err(error) => {
                open_disk.fail(error);
                return Err(PutError::DiskFailed { disk });
            }
        }
        let mut read = read_halves(device, FILE_NAME)
            .await
            .map_err(|_| PutError::DiskUnavailable { disk })?;
        read.truncate(BLOCK);
        Ok(read)
    }
}
