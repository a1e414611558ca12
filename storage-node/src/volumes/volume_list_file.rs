//! The file with the list of volumes. It is read when the disk opens, and written before a volume is used or
//! deleted. This module also deletes the files of volumes that are no longer on the list.

use crate::format::volume::VolumeId;
use crate::format::volume_list::{FILE_NAME, TEMPORARY_NAME, VolumeList, VolumeListError};
use crate::volumes::error::DiskError;
use crate::volumes::plan::AccessMode;
use crate::volumes::two_halves::write_half;
use disk::{BLOCK, DiskIo, File};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use types::{ByteCount, ByteOffset, DiskId};

/// Maximum length of the file that is read.
const MAX_LENGTH: u64 = 64 << 20;

/// The list and its file. The file does not exist before the first change.
pub(crate) struct VolumeListFile {
    disk: DiskId,
    list: VolumeList,
    file: Option<Arc<dyn File>>,
    half_length: ByteCount,
    /// Volumes that are not on the list, but whose files may still exist.
    unlisted: BTreeSet<VolumeId>,
}

/// What is stored on a disk.
pub(crate) enum StoredVolumeList {
    /// No list: the disk is new, or of a build that never deleted a volume.
    None,
    /// A valid list.
    Good(VolumeListFile),
    /// Neither half of the file is valid.
    Damaged,
}

impl VolumeListFile {
    /// The list of a disk that has no file yet.
    pub(crate) fn new(disk: DiskId, list: VolumeList) -> Self {
        Self {
            disk,
            list,
            file: None,
            half_length: ByteCount::ZERO,
            unlisted: BTreeSet::new(),
        }
    }

    /// Reads the list of a disk.
    pub(crate) async fn read(
        device: &dyn DiskIo,
        disk: DiskId,
        access: AccessMode,
    ) -> Result<StoredVolumeList, VolumeListReadError> {
        let file = match access {
            AccessMode::Read => device.open_read_only(FILE_NAME),
            AccessMode::Write => device.open(FILE_NAME),
        };
        let file = match file.await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(StoredVolumeList::None);
            }
            other => other?,
        };
        let length = file.length().await?;
        let half = length.get() / 2;
        if half == 0 || !half.is_multiple_of(BLOCK as u64) || length.get() > MAX_LENGTH {
            return Ok(StoredVolumeList::Damaged);
        }
        let bytes = file.read(ByteOffset::ZERO, length).await?;
        match VolumeList::latest(&bytes, disk) {
            Ok(list) => {
                if access == AccessMode::Write {
                    // After a crash, the list may only be in the page cache. Files of volumes that are not on
                    // it will be deleted soon, so it must be durable.
                    file.sync().await?;
                }
                Ok(StoredVolumeList::Good(Self {
                    disk,
                    list,
                    file: Some(file),
                    half_length: ByteCount::new(half),
                    unlisted: BTreeSet::new(),
                }))
            }
            Err(VolumeListError::Invalid) => Ok(StoredVolumeList::Damaged),
            Err(version @ VolumeListError::Version(_)) => {
                Err(VolumeListReadError::Version(version))
            }
        }
    }

    pub(crate) fn list(&self) -> &VolumeList {
        &self.list
    }

    /// Adds a new volume to the list, durably.
    pub(crate) async fn add(
        &mut self,
        device: &dyn DiskIo,
        volume: VolumeId,
    ) -> Result<(), DiskError> {
        let mut list = self.list.clone();
        list.volumes.insert(volume);
        list.next_id = list.next_id.max(volume.next().0);
        self.write(device, list).await
    }

    /// Removes volumes from the list, durably. Their files may be deleted then.
    pub(crate) async fn remove(
        &mut self,
        device: &dyn DiskIo,
        volumes: &[VolumeId],
    ) -> Result<(), DiskError> {
        let mut list = self.list.clone();
        list.volumes.retain(|volume| !volumes.contains(volume));
        self.write(device, list).await?;
        self.unlisted.extend(volumes);
        Ok(())
    }

    /// Corrects the list when the disk opens. If there is no space for that, the corrected list still counts,
    /// and is written with the next change. Otherwise a serving volume that is not on the list would be
    /// deleted at the next start.
    pub(crate) async fn replace_list(
        &mut self,
        device: &dyn DiskIo,
        list: VolumeList,
    ) -> Result<(), DiskError> {
        match self.write(device, list.clone()).await {
            Err(error) if error.is_transient() => {
                let sequence = self.list.sequence;
                self.list = VolumeList { sequence, ..list };
                Ok(())
            }
            written => written,
        }
    }

    /// Adds files that were found when the disk opened, and whose volumes are not on the list.
    pub(crate) fn add_unlisted(&mut self, volumes: Vec<VolumeId>) {
        self.unlisted.extend(volumes);
    }

    /// Deletes the files of volumes that are not on the list. Returns whether there were any. If a file
    /// cannot be deleted, the next call tries again.
    pub(crate) async fn delete_unlisted_files(
        &mut self,
        device: &dyn DiskIo,
    ) -> Result<bool, DiskError> {
        let any = !self.unlisted.is_empty();
        while let Some(volume) = self.unlisted.first() {
            match device.remove(&volume.file_name()).await {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(DiskError::Write(error));
                }
                _ => self.unlisted.pop_first(),
            };
        }
        if any {
            device.sync_folder().await.map_err(DiskError::Sync)?;
        }
        Ok(any)
    }

    /// Makes a new list durable.
    async fn write(&mut self, device: &dyn DiskIo, mut list: VolumeList) -> Result<(), DiskError> {
        list.sequence = self.list.sequence + 1;
        match &self.file {
            Some(file) if list.length() <= self.half_length => {
                let half = list.encode(self.disk);
                write_half(&**file, list.sequence, self.half_length, half).await?;
                if file.link_count().await.map_err(DiskError::Sync)? == 0 {
                    return Err(DiskError::VolumeListRemoved);
                }
            }
            _ => self.write_longer_file(device, &list).await?,
        }
        self.list = list;
        Ok(())
    }

    /// Replaces the file by one with longer halves.
    async fn write_longer_file(
        &mut self,
        device: &dyn DiskIo,
        list: &VolumeList,
    ) -> Result<(), DiskError> {
        match device.remove(TEMPORARY_NAME).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(DiskError::Write(error));
            }
            _ => {}
        }
        let half = ByteCount::new(list.length().get().next_power_of_two());
        let file = device
            .create(TEMPORARY_NAME)
            .await
            .map_err(DiskError::Write)?;
        let both = file.allocate(half + half).await;
        both.map_err(DiskError::Write)?;
        write_half(&*file, list.sequence, half, list.encode(self.disk)).await?;
        let renamed = device.rename(TEMPORARY_NAME, FILE_NAME).await;
        renamed.map_err(DiskError::Write)?;
        device.sync_folder().await.map_err(DiskError::Sync)?;
        (self.file, self.half_length) = (Some(file), half);
        Ok(())
    }
}

/// Why the list cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum VolumeListReadError {
    #[error("{0}")]
    Version(VolumeListError),
    #[error(transparent)]
    Io(#[from] io::Error),
}
