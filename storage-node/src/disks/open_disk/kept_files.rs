//! Files that a disk keeps for a restore: those of the metadata's copy, and the group table.
//!
//! A file gets its name only after it was synced. These files may use a part of the reserve: shards are reclaimed only
//! once their deletion is in the copy, so a full disk must still take it.

use super::throttle::BackgroundThrottle;
use super::{DiskHandle, OpenDisk};
use crate::format::{kept_file, stamp};
use crate::volumes::error::{DiskError, is_transient};
use bytes::Bytes;
use messages::disk_copy::{
    CopyAnswer, CopyCall, CopyEpoch, CopyError, CopyFileKind, CopyFileName, MAX_FILE_BYTES,
    max_listed,
};
use messages::shard_store::{DiskState, ReadError};
use std::io;
use types::{ByteCount, ByteOffset};

/// A file that is being written. The next write replaces one that a crash has left.
const UNFINISHED: &str = "kept.new";
/// The part of the reserve that a snapshot leaves free, and the part that all other files leave.
const LEFT_BY_BLOCKS: u64 = 2;
const LEFT_BY_OTHERS: u64 = 8;

impl DiskHandle {
    pub(crate) async fn answer_copy_call(
        &self,
        call: CopyCall,
        throttle: &BackgroundThrottle,
    ) -> Result<CopyAnswer, CopyError> {
        let disk = &*self.open_disk;
        if disk.condition() != DiskState::Serving {
            return Err(CopyError::Unavailable("it has failed or hangs".to_owned()));
        }
        match call {
            CopyCall::List => return disk.list_copy(None).await,
            CopyCall::ListAfter(name) => return disk.list_copy(Some(name)).await,
            CopyCall::Read(name) => return disk.read_copy(name).await.map(CopyAnswer::Content),
            CopyCall::Verify(name) => drop(disk.read_copy(name).await?),
            CopyCall::VerifyShard(key) => match self.open_disk.verify(key, throttle).await {
                Ok(()) => {}
                Err(ReadError::Missing { .. }) => return Err(CopyError::Missing),
                Err(ReadError::Corrupt { .. }) => return Err(CopyError::DamagedShard),
                Err(error) => return Err(unavailable(error)),
            },
            CopyCall::Write(name, content) => {
                if content.len() > MAX_FILE_BYTES || !name.names(&content) {
                    return Err(CopyError::Missing);
                }
                let left = match name.kind {
                    CopyFileKind::Block => LEFT_BY_BLOCKS,
                    CopyFileKind::Anchor | CopyFileKind::Tip => LEFT_BY_OTHERS,
                };
                disk.keep(&name.to_string(), &content, left).await?;
            }
            CopyCall::Remove(epoch, names) => disk.remove_copies(epoch, &names).await?,
        }
        Ok(CopyAnswer::Done)
    }

    pub(crate) async fn keep_group_table(
        &self,
        incarnation: u8,
        table: &[u8],
    ) -> Result<(), CopyError> {
        let name = kept_file::group_table_name(incarnation);
        self.open_disk.keep(&name, table, LEFT_BY_OTHERS).await
    }
}

impl OpenDisk {
    async fn list_copy(&self, after: Option<CopyFileName>) -> Result<CopyAnswer, CopyError> {
        let mut names = self.copy_files().await?;
        names.retain(|name| Some(*name) > after);
        if names.len() <= max_listed() {
            return Ok(CopyAnswer::Files(names));
        }
        names.sort_unstable();
        names.truncate(max_listed());
        Ok(CopyAnswer::FirstFiles(names))
    }

    async fn copy_files(&self) -> Result<Vec<CopyFileName>, CopyError> {
        let entries = self.disk.list().await.map_err(unavailable)?;
        let names = entries.iter().filter_map(|entry| entry.name.parse().ok());
        Ok(names.collect())
    }

    /// Writes a file, unless less than `1 / left` of the reserve would stay free.
    async fn keep(&self, name: &str, content: &[u8], left: u64) -> Result<(), CopyError> {
        let _one_at_a_time = self.keeping.lock().await;
        self.check_writable().map_err(unavailable)?;
        // A folder that was just emptied must stay empty, so that it can become a new disk.
        (stamp::read_with_latency(&*self.disk).await.map(drop)).map_err(unavailable)?;
        let bytes = kept_file::encode(content);
        let free = self.disk.free_space().await.map_err(unavailable)?;
        let reserve = self.state().store.reserved_for_removals();
        if free.get() < bytes.len() as u64 + reserve / left {
            return Err(CopyError::Full);
        }
        let written = async {
            self.remove_if_there(UNFINISHED).await?;
            let file = self.disk.create(UNFINISHED).await;
            let file = file.map_err(DiskError::Write)?;
            let written = file.write(ByteOffset::ZERO, bytes).await;
            written.map_err(DiskError::Write)?;
            file.sync().await.map_err(DiskError::Sync)?;
            let renamed = self.disk.rename(UNFINISHED, name).await;
            renamed.map_err(DiskError::Write)?;
            self.disk.sync_folder().await.map_err(DiskError::Sync)
        };
        written.await.map_err(|error| self.note_failure(error))
    }

    /// Removes a file whose bytes are wrong, so that the leader finds it missing and writes it again. A read error says
    /// nothing about the bytes.
    async fn read_copy(&self, name: CopyFileName) -> Result<Bytes, CopyError> {
        let text = name.to_string();
        let read = async {
            let file = self.disk.open_read_only(&text).await?;
            let length = file.length().await?.get();
            let whole_blocks = length - length % disk::BLOCK as u64;
            if whole_blocks == 0 || length > 2 * MAX_FILE_BYTES as u64 {
                return Ok(Bytes::new());
            }
            (file.read(ByteOffset::ZERO, ByteCount::new(whole_blocks))).await
        };
        let bytes = read.await.map_err(|error: io::Error| {
            match error.kind() == io::ErrorKind::NotFound || disk::is_unreadable(&error) {
                true => CopyError::Missing,
                false => unavailable(error),
            }
        })?;
        if let Some(content) = kept_file::content(&bytes).filter(|it| name.names(it)) {
            return Ok(bytes.slice_ref(content));
        }
        tracing::error!(disk = %self.id, file = text, "a file of the metadata's copy is damaged; it will be written again");
        let removed = self.remove_if_there(&text).await;
        removed.map_err(|error| self.note_failure(error))?;
        Err(CopyError::Missing)
    }

    async fn remove_copies(
        &self,
        epoch: CopyEpoch,
        names: &[CopyFileName],
    ) -> Result<(), CopyError> {
        if self.copy_files().await?.iter().any(|it| it.epoch > epoch) {
            return Err(CopyError::Superseded);
        }
        let removed = async {
            for name in names {
                self.remove_if_there(&name.to_string()).await?;
            }
            // An interrupted write may have left what the caller wants gone.
            let _no_write = self.keeping.lock().await;
            self.remove_if_there(UNFINISHED).await?;
            self.disk.sync_folder().await.map_err(DiskError::Sync)
        };
        removed.await.map_err(|error| self.note_failure(error))
    }

    async fn remove_if_there(&self, name: &str) -> Result<(), DiskError> {
        match self.disk.remove(name).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(DiskError::Write(error)),
            _ => Ok(()),
        }
    }

    /// Stops the disk, like every failed write or sync, unless the cause passes.
    fn note_failure(&self, error: DiskError) -> CopyError {
        match error {
            DiskError::Write(error) if disk::is_full(&error) => CopyError::Full,
            DiskError::Write(error) if is_transient(&error) => unavailable(error),
            error => {
                let told = unavailable(&error);
                self.fail(error);
                told
            }
        }
    }
}

fn unavailable(error: impl ToString) -> CopyError {
    CopyError::Unavailable(error.to_string())
}
