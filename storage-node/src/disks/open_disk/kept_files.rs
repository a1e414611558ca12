//! Files that a disk keeps for a restore: those of the metadata's copy, parts of audit trails, and the group table.
//!
//! A file gets its name only after it was synced. These files may use a part of the reserve: shards are reclaimed only
//! once their deletion is in the copy, so a full disk must still take it. Trails only grow, so they stop first.

use super::throttle::BackgroundThrottle;
use super::{DiskHandle, OpenDisk};
use crate::format::{kept_file, stamp};
use crate::volumes::error::{DiskError, is_transient};
use bytes::Bytes;
use messages::disk_copy::{
    CopyAnswer, CopyCall, CopyEpoch, CopyError, CopyFileKind, CopyFileName, KeptName,
    MAX_FILE_BYTES, TrailPartName, max_listed, max_trail_files,
};
use messages::shard_store::{DiskState, ReadError};
use std::io;
use std::str::FromStr;
use types::{ByteCount, ByteOffset};

/// A file that is being written. The next write replaces one that a crash has left.
const UNFINISHED: &str = "kept.new";
/// The eighths of the reserve that a trail leaves free, that a snapshot leaves, and that all other files leave.
const LEFT_BY_TRAILS: u64 = 6;
const LEFT_BY_BLOCKS: u64 = 4;
const LEFT_BY_OTHERS: u64 = 1;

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
            CopyCall::Read(name) => return disk.read_copy(&name).await.map(CopyAnswer::Content),
            CopyCall::Verify(name) => drop(disk.read_copy(&name).await?),
            CopyCall::VerifyShard(key) => match self.open_disk.verify(key, throttle).await {
                Ok(()) => {}
                Err(ReadError::Missing { .. }) => return Err(CopyError::Missing),
                Err(ReadError::Corrupt { .. }) => return Err(CopyError::DamagedShard),
                Err(error) => return Err(unavailable(error)),
            },
            CopyCall::Write(name, content) => {
                let left = match name.kind {
                    CopyFileKind::Block => LEFT_BY_BLOCKS,
                    CopyFileKind::Anchor | CopyFileKind::Tip => LEFT_BY_OTHERS,
                };
                disk.keep_copy(&name, &content, left).await?;
            }
            CopyCall::Remove(epoch, names) => disk.remove_copies(epoch, &names).await?,
            CopyCall::ListTrails {
                prefix,
                after,
                most,
            } => return disk.list_trails(&prefix, &after, most).await,
            CopyCall::WriteTrail(name, content) => {
                disk.keep_copy(&name, &content, LEFT_BY_TRAILS).await?;
            }
            CopyCall::ReadTrail(name, range) => {
                let read = match range {
                    Some((at, length)) => disk.read_range(&name, at, length).await,
                    None => disk.read_copy(&name).await,
                };
                return read.map(CopyAnswer::Content);
            }
            CopyCall::VerifyTrail(name) => drop(disk.read_copy(&name).await?),
            CopyCall::RemoveTrails(names) => disk.remove_all(&names).await?,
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
        let mut names: Vec<CopyFileName> = self.kept_names().await?;
        names.retain(|name| Some(*name) > after);
        if names.len() <= max_listed() {
            return Ok(CopyAnswer::Files(names));
        }
        names.sort_unstable();
        names.truncate(max_listed());
        Ok(CopyAnswer::FirstFiles(names))
    }

    async fn list_trails(
        &self,
        prefix: &str,
        after: &str,
        most: usize,
    ) -> Result<CopyAnswer, CopyError> {
        let mut names: Vec<TrailPartName> = self.kept_names().await?;
        names.retain(|name| name.file.starts_with(prefix) && *name.file > *after);
        names.sort_unstable();
        let files = names.chunk_by(|one, next| one.file == next.file);
        let count = files
            .take(most.min(max_trail_files()))
            .map(<[_]>::len)
            .sum();
        let has_more = count < names.len();
        names.truncate(count);
        Ok(CopyAnswer::TrailParts(names, has_more))
    }

    async fn kept_names<N: FromStr>(&self) -> Result<Vec<N>, CopyError> {
        let entries = self.disk.list().await.map_err(unavailable)?;
        let names = entries.iter().filter_map(|entry| entry.name.parse().ok());
        Ok(names.collect())
    }

    async fn keep_copy(
        &self,
        name: &impl KeptName,
        content: &[u8],
        left: u64,
    ) -> Result<(), CopyError> {
        if content.len() > MAX_FILE_BYTES || !name.names(content) {
            return Err(CopyError::Missing);
        }
        self.keep(&name.to_string(), content, left).await
    }

    /// Writes a file, unless less than `left` eighths of the reserve would stay free.
    async fn keep(&self, name: &str, content: &[u8], left: u64) -> Result<(), CopyError> {
        let _one_at_a_time = self.keeping.lock().await;
        self.check_writable().map_err(unavailable)?;
        // A folder that was just emptied must stay empty, so that it can become a new disk.
        (stamp::read_with_latency(&*self.disk).await.map(drop)).map_err(unavailable)?;
        let bytes = kept_file::encode(content);
        let free = self.disk.free_space().await.map_err(unavailable)?;
        let reserve = self.state().store.reserved_for_removals();
        if free.get() < bytes.len() as u64 + reserve / 8 * left {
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
    async fn read_copy(&self, name: &impl KeptName) -> Result<Bytes, CopyError> {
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
        let bytes = read.await.map_err(read_failure)?;
        if let Some(content) = kept_file::content(&bytes).filter(|it| name.names(it)) {
            return Ok(bytes.slice_ref(content));
        }
        tracing::error!(disk = %self.id, file = text, "a file of the metadata's copy or of an audit trail is damaged; it will be written again");
        let removed = self.remove_if_there(&text).await;
        removed.map_err(|error| self.note_failure(error))?;
        Err(CopyError::Missing)
    }

    /// Some bytes of a file's content, unchecked.
    async fn read_range(
        &self,
        name: &TrailPartName,
        at: u32,
        length: u32,
    ) -> Result<Bytes, CopyError> {
        let (first, length) = (kept_file::HEADER_BYTES + at as usize, length as usize);
        if length > MAX_FILE_BYTES {
            return Err(CopyError::Missing);
        }
        let skipped = first % disk::BLOCK;
        let blocks = (skipped + length).next_multiple_of(disk::BLOCK);
        let read = async {
            let file = self.disk.open_read_only(&name.to_string()).await?;
            let from = ByteOffset::new((first - skipped) as u64);
            file.read(from, ByteCount::new(blocks as u64)).await
        };
        let bytes = read.await.map_err(read_failure)?;
        Ok(bytes.slice(skipped..skipped + length))
    }

    async fn remove_copies(
        &self,
        epoch: CopyEpoch,
        names: &[CopyFileName],
    ) -> Result<(), CopyError> {
        let kept: Vec<CopyFileName> = self.kept_names().await?;
        if kept.iter().any(|it| it.epoch > epoch) {
            return Err(CopyError::Superseded);
        }
        self.remove_all(names).await
    }

    async fn remove_all(&self, names: &[impl KeptName]) -> Result<(), CopyError> {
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

fn read_failure(error: io::Error) -> CopyError {
    use io::ErrorKind::{NotFound, UnexpectedEof};
    match matches!(error.kind(), NotFound | UnexpectedEof) || disk::is_unreadable(&error) {
        true => CopyError::Missing,
        false => unavailable(error),
    }
}

fn unavailable(error: impl ToString) -> CopyError {
    CopyError::Unavailable(error.to_string())
}
