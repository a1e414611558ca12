//! Notices volumes whose files somebody else has deleted.

use crate::disks::open_disk::OpenDisk;
use crate::format::volume::VolumeId;
use crate::volumes::error::DiskError;
use disk::File;
use std::sync::Arc;

/// Fails if a volume's file was deleted. It can still be read while it is open, but its records would be gone
/// after a restart.
pub(crate) async fn check_linked(
    open_disk: &OpenDisk,
    volume: VolumeId,
    file: &Arc<dyn File>,
) -> Result<(), DiskError> {
    match file.link_count().await.map_err(DiskError::Sync)? {
        // The store forgets a volume before its file is deleted on purpose.
        0 if open_disk.find_file(volume).is_some() => Err(DiskError::VolumeRemoved(volume)),
        _ => Ok(()),
    }
}

/// Checks the files of all volumes, because nobody else notices when one is deleted that is not written to.
pub(crate) async fn check_all_linked(open_disk: &OpenDisk) -> Result<(), DiskError> {
    let files = open_disk.state().files.clone();
    for (volume, file) in &files {
        check_linked(open_disk, *volume, file).await?;
    }
    Ok(())
}
