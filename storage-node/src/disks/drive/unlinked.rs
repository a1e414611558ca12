//! Notices volumes whose files somebody else has deleted.

use crate::disks::drive::Drive;
use crate::format::volume::VolumeId;
use crate::volumes::error::DriveError;
use disk::File;
use std::sync::Arc;

/// Fails if a volume's file was deleted. It can still be read while it is open, but its records would be gone
/// after a restart.
pub(crate) async fn check_linked(
    drive: &Drive,
    volume: VolumeId,
    file: &Arc<dyn File>,
) -> Result<(), DriveError> {
    match file.link_count().await.map_err(DriveError::Sync)? {
        // The store forgets a volume before its file is deleted on purpose.
        0 if drive.find_file(volume).is_some() => Err(DriveError::VolumeRemoved(volume)),
        _ => Ok(()),
    }
}

/// Checks the files of all volumes, because nobody else notices when one is deleted that is not written to.
pub(crate) async fn check_all_linked(drive: &Drive) -> Result<(), DriveError> {
    let files = drive.state().files.clone();
    for (volume, file) in &files {
        check_linked(drive, *volume, file).await?;
    }
    Ok(())
}
