//! Small files on a disk that remember how far background work has come: one block, stored twice.
//!
//! Nothing that is stored depends on such a file. If it is missing or damaged, what it counts begins anew. So it is
//! opened for each access, and nobody keeps it open.

use crate::disks::open_disk::DiskHandle;
use crate::format::fields::{CHECKSUM_BYTES, keyed_checksum};
use crate::volumes::error::{DiskError, is_transient};
use crate::volumes::two_halves::write_half;
use bytes::Bytes;
use disk::{BLOCK, Buffer, DiskIo, File};
use std::io;
use std::sync::Arc;
use types::{ByteCount, ByteOffset, DiskId};

const CHECKSUM_AT: usize = BLOCK - CHECKSUM_BYTES;
const HALF_BYTES: ByteCount = ByteCount::new(BLOCK as u64);

impl DiskHandle {
    /// Reads the latest valid half of a file. `None` if there is none.
    ///
    /// # Errors
    /// When the device fails.
    pub(crate) async fn read_state<T>(
        &self,
        name: &str,
        decode: impl Fn(&[u8]) -> Option<T>,
        sequence: impl Fn(&T) -> u64,
    ) -> io::Result<Option<T>> {
        let halves = read_halves(&*self.open_disk.disk, name).await?;
        Ok(halves.chunks(BLOCK).filter_map(decode).max_by_key(sequence))
    }

    /// Writes the half that belongs to this sequence number, durably. If the disk has no room for it now, the previous
    /// one stays. Any other failure stops the disk, like every failed write or sync.
    pub(crate) async fn write_state(&self, name: &str, sequence: u64, half: Buffer) {
        match write_file(&*self.open_disk.disk, name, sequence, half).await {
            Ok(()) => {}
            Err(DiskError::Write(error)) if is_transient(&error) => {
                tracing::debug!(disk = %self.id(), name, "progress of background work was not saved: {error}");
            }
            Err(error) => self.open_disk.fail(error),
        }
    }
}

/// Puts the checksum at the end of a half of that disk's file.
pub(crate) fn write_checksum(half: &mut Buffer, disk: DiskId) {
    let sum = keyed_checksum(disk, &[&half[..CHECKSUM_AT]]);
    half[CHECKSUM_AT..].copy_from_slice(&sum);
}

/// Whether these bytes are an undamaged half of that disk's file.
pub(crate) fn is_valid(half: &[u8], disk: DiskId) -> bool {
    half.len() == BLOCK && keyed_checksum(disk, &[&half[..CHECKSUM_AT]]) == half[CHECKSUM_AT..]
}

/// Both halves of a file. Empty if there is no file of the right length.
pub(super) async fn read_halves(device: &dyn DiskIo, name: &str) -> io::Result<Bytes> {
    let file = match device.open(name).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Bytes::new()),
        other => other?,
    };
    if file.length().await? != HALF_BYTES + HALF_BYTES {
        return Ok(Bytes::new());
    }
    file.read(ByteOffset::ZERO, HALF_BYTES + HALF_BYTES).await
}

pub(super) async fn write_file(
    device: &dyn DiskIo,
    name: &str,
    sequence: u64,
    half: Buffer,
) -> Result<(), DiskError> {
    let opened = open_or_create(device, name).await;
    let (file, is_new) = opened.map_err(DiskError::Write)?;
    write_half(&*file, sequence, HALF_BYTES, half).await?;
    if is_new {
        device.sync_folder().await.map_err(DiskError::Sync)?;
    }
    Ok(())
}

/// Opens a file with room for both halves. Tells whether it was created.
async fn open_or_create(device: &dyn DiskIo, name: &str) -> io::Result<(Arc<dyn File>, bool)> {
    let (file, is_new) = match device.open(name).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => (device.create(name).await?, true),
        other => (other?, false),
    };
    if file.length().await? != HALF_BYTES + HALF_BYTES {
        file.set_length(ByteCount::ZERO).await?;
        file.allocate(HALF_BYTES + HALF_BYTES).await?;
    }
    Ok((file, is_new))
}
