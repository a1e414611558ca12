//! Files of two halves, which are written in turn. After a torn write, the other half is still intact.

use crate::volumes::error::DiskError;
use disk::{Buffer, File};
use types::{ByteCount, ByteOffset};

/// Writes the half that belongs to this sequence number, durably. The half with the previous number stays.
pub(crate) async fn write_half(
    file: &dyn File,
    sequence: u64,
    half_length: ByteCount,
    half: Buffer,
) -> Result<(), DiskError> {
    let at = ByteOffset::new(sequence % 2 * half_length.get());
    file.write(at, half).await.map_err(DiskError::Write)?;
    file.sync().await.map_err(DiskError::Sync)
}
