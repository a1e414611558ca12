//! Blocking system calls on a folder and its files, which the real engines share.
//!
//! A folder is locked while it is open, so that two servers never append to the same files. Names are resolved in the
//! locked folder itself (`directory`), even if its path leads elsewhere by now. Otherwise a file could be created in
//! one folder and its name synced in another.
//!
//! Files are opened with O_DIRECT. On a file system without direct I/O they go through the page cache, which changes
//! the speed and not the promises.

use crate::buffer::{BLOCK, Buffer};
use crate::device::{FileEntry, SyncedWriteError};
use crate::engine::directory;
use crate::errno::{check_errno, retry_interrupted};
use bytes::Bytes;
use std::fs;
use std::io::{self, IoSlice};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use types::{ByteCount, ByteOffset};

/// A file that exists for a moment while a folder is opened. It is never listed, since a crash may leave it behind.
const PROBE_NAME: &str = ".probe";

/// The kernel moves less than 2 GiB at once.
const MAX_TRANSFER: usize = 1 << 30;

/// `IOV_MAX`: the kernel takes no more buffers in one call.
const MAX_BUFFERS: usize = 1024;

/// An open, locked folder.
pub(crate) struct Folder {
    handle: Arc<fs::File>,
    path: PathBuf,
    /// How many bytes one call moves at most: whole blocks. Tests lower it.
    pub(crate) max_transfer: usize,
}

impl Folder {
    /// Opens and locks a folder that exists.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let folder = Self::open_unlocked(path)?;
        let handle = &folder.handle;
        // SAFETY: flock takes a descriptor, which `handle` keeps open, and no pointer.
        check_errno(unsafe { libc::flock(handle.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB) })
            .map_err(|error| match error.kind() {
                io::ErrorKind::WouldBlock => io::Error::new(
                    io::ErrorKind::ResourceBusy,
                    "the folder is in use by another process, or by this one since io_uring failed (then restart it)",
                ),
                _ => error,
            })?;
        Ok(folder)
    }

    pub(crate) fn open_unlocked(path: &Path) -> io::Result<Self> {
        let handle = fs::File::open(path)?;
        if !handle.metadata()?.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        Ok(Self {
            handle: Arc::new(handle),
            path: path.to_owned(),
            max_transfer: MAX_TRANSFER,
        })
    }

    /// The path by which it was opened.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the path still leads to this folder.
    pub(crate) fn is_attached(&self) -> io::Result<bool> {
        let opened = self.handle.metadata()?;
        match fs::metadata(&self.path) {
            Ok(found) => Ok((found.dev(), found.ino()) == (opened.dev(), opened.ino())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Opens a file; with `fresh`, creates it under a name that is free.
    pub(crate) fn open_file(&self, name: &str, fresh: bool) -> io::Result<RawFile> {
        match fresh {
            true => self.open_with(name, libc::O_RDWR | libc::O_CREAT | libc::O_EXCL),
            false => self.open_with(name, libc::O_RDWR),
        }
    }

    /// Opens a file for reading only.
    pub(crate) fn open_file_read_only(&self, name: &str) -> io::Result<RawFile> {
        self.open_with(name, libc::O_RDONLY)
    }

    fn open_with(&self, name: &str, flags: i32) -> io::Result<RawFile> {
        let fresh = flags & libc::O_CREAT != 0;
        let open = |more| directory::open(&self.handle, name, flags | more);
        let file = match open(libc::O_DIRECT) {
            // Some file systems create the name before they refuse the flag.
            Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {
                if fresh {
                    match self.remove(name) {
                        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                        _ => {}
                    }
                }
                open(0)?
            }
            other => other?,
        };
        Ok(RawFile {
            file,
            max_transfer: self.max_transfer,
            _lock: Arc::clone(&self.handle),
        })
    }

    /// Creates a file of one block with this content, and removes its name.
    pub(crate) fn create_probe(&self, content: &Buffer) -> io::Result<RawFile> {
        match self.remove(PROBE_NAME) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = self.open_file(PROBE_NAME, true)?;
        self.remove(PROBE_NAME)?;
        file.write(ByteOffset::ZERO, content)?;
        Ok(file)
    }

    /// Regular files, sorted by name. Folders such as `lost+found` are left out.
    pub(crate) fn list(&self) -> io::Result<Vec<FileEntry>> {
        let mut entries = directory::list_files(&self.handle)?;
        entries.retain(|entry| entry.name != PROBE_NAME);
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    pub(crate) fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        directory::rename(&self.handle, from, to)
    }

    pub(crate) fn remove(&self, name: &str) -> io::Result<()> {
        directory::remove(&self.handle, name)
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.handle.sync_all()
    }

    /// The space that is left for unprivileged users. Answers from memory, without I/O.
    pub(crate) fn free_space(&self) -> io::Result<ByteCount> {
        // SAFETY: `statvfs` is plain integers, for which zeros are a value.
        let mut status: libc::statvfs = unsafe { std::mem::zeroed() };
        // SAFETY: the descriptor is open and `status` is a valid place to write to.
        check_errno(unsafe { libc::fstatvfs(self.handle.as_raw_fd(), &raw mut status) })?;
        if status.f_flag & libc::ST_RDONLY != 0 {
            return Err(io::Error::from_raw_os_error(libc::EROFS));
        }
        Ok(ByteCount::new(status.f_bavail * status.f_frsize))
    }
}

/// An open file. The folder stays locked for as long as one of its files is open.
pub(crate) struct RawFile {
    file: fs::File,
    max_transfer: usize,
    _lock: Arc<fs::File>,
}

impl RawFile {
    pub(crate) fn descriptor(&self) -> RawFd {
        self.file.as_raw_fd()
    }

    /// How many of `rest` bytes the next call moves.
    pub(crate) fn next_length(&self, rest: usize) -> usize {
        rest.min(self.max_transfer)
    }

    pub(crate) fn read(&self, at: ByteOffset, length: ByteCount) -> io::Result<Bytes> {
        let mut buffer = Buffer::recycled(length.as_usize());
        let mut done = 0;
        while done < buffer.len() {
            let piece = done..done + self.next_length(buffer.len() - done);
            let got = self
                .file
                .read_at(&mut buffer[piece], at.get() + done as u64);
            done = advance_transfer(done, got, io::ErrorKind::UnexpectedEof)?;
        }
        Ok(buffer.freeze())
    }

    pub(crate) fn write(&self, at: ByteOffset, data: &Buffer) -> io::Result<()> {
        let mut done = 0;
        while done < data.len() {
            let piece = done..done + self.next_length(data.len() - done);
            let put = self.file.write_at(&data[piece], at.get() + done as u64);
            done = advance_transfer(done, put, io::ErrorKind::WriteZero)?;
        }
        Ok(())
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// See [`File::write_and_sync`](crate::File::write_and_sync).
    pub(crate) fn write_and_sync(
        &self,
        writes: &[(ByteOffset, Buffer)],
    ) -> Result<Duration, SyncedWriteError> {
        for adjacent in writes.chunk_by(|(at, data), (next, _)| *at + ByteCount::of(data) == *next)
        {
            let written = self.write_adjacent(adjacent);
            written.map_err(SyncedWriteError::Write)?;
        }
        let began = Instant::now();
        self.sync().map_err(SyncedWriteError::Sync)?;
        Ok(began.elapsed())
    }

    /// Writes buffers that follow each other with one call. What that call leaves is written buffer by buffer.
    fn write_adjacent(&self, writes: &[(ByteOffset, Buffer)]) -> io::Result<()> {
        let mut room = self.max_transfer;
        let slices = writes.iter().take(MAX_BUFFERS).map(|(_, data)| {
            let length = data.len().min(room);
            room -= length;
            IoSlice::new(&data[..length])
        });
        let slices: Vec<IoSlice<'_>> = slices.collect();
        let count = i32::try_from(slices.len()).expect("there are few");
        let at = signed(writes[0].0.get())?;
        let mut written = retry_interrupted(|| {
            // SAFETY: `IoSlice` has the layout of `iovec`, and the buffers outlive the call.
            let put =
                unsafe { libc::pwritev(self.descriptor(), slices.as_ptr().cast(), count, at) };
            usize::try_from(put).map_err(|_| io::Error::last_os_error())
        })?;
        for (at, data) in writes {
            if written < data.len() {
                self.write(*at, data)?;
            }
            written = written.saturating_sub(data.len());
        }
        Ok(())
    }

    pub(crate) fn set_length(&self, length: ByteCount) -> io::Result<()> {
        self.file.set_len(length.get())
    }

    pub(crate) fn allocate(&self, length: ByteCount) -> io::Result<()> {
        self.fallocate(0, ByteOffset::ZERO, length)
    }

    pub(crate) fn punch_hole(&self, at: ByteOffset, length: ByteCount) -> io::Result<()> {
        let mode = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
        self.fallocate(mode, at, length)
    }

    fn fallocate(&self, mode: i32, at: ByteOffset, length: ByteCount) -> io::Result<()> {
        let (at, length) = (signed(at.get())?, signed(length.get())?);
        retry_interrupted(|| {
            // SAFETY: fallocate takes an open descriptor and integers.
            check_errno(unsafe { libc::fallocate(self.descriptor(), mode, at, length) })
        })
    }

    /// Answers from memory, without I/O.
    pub(crate) fn length(&self) -> io::Result<ByteCount> {
        Ok(ByteCount::new(self.file.metadata()?.len()))
    }

    /// Answers from memory, without I/O.
    pub(crate) fn allocated(&self) -> io::Result<ByteCount> {
        /// The unit of `st_blocks`, whatever the file system's is.
        const UNIT: u64 = 512;
        Ok(ByteCount::new(self.file.metadata()?.blocks() * UNIT))
    }

    /// Answers from memory, without I/O.
    pub(crate) fn link_count(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.nlink())
    }
}

/// How many bytes an operation has moved in all, after a call that moved `moved`. Only whole blocks count, since direct
/// I/O continues at a block.
///
/// # Errors
/// That of the call; `ended` if it moved no whole block.
pub(crate) fn advance_transfer(
    done: usize,
    moved: io::Result<usize>,
    ended: io::ErrorKind,
) -> io::Result<usize> {
    match moved {
        Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(done),
        Err(error) => Err(error),
        Ok(moved) if moved < BLOCK => Err(ended.into()),
        Ok(moved) => Ok(done + moved / BLOCK * BLOCK),
    }
}

/// An offset or a length as the kernel takes it.
fn signed(value: u64) -> io::Result<i64> {
    i64::try_from(value).map_err(|_| io::ErrorKind::InvalidInput.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Short I/O continues at a block. A call without progress ends the operation, so there is no endless loop.
    #[test]
    fn short_transfers_advance_by_whole_blocks() {
        let eof = io::ErrorKind::UnexpectedEof;
        assert_eq!(advance_transfer(BLOCK, Ok(BLOCK), eof).unwrap(), 2 * BLOCK);
        assert_eq!(
            advance_transfer(0, Ok(2 * BLOCK + 512), eof).unwrap(),
            2 * BLOCK
        );
        assert_eq!(advance_transfer(0, Ok(512), eof).unwrap_err().kind(), eof);
        assert_eq!(advance_transfer(0, Ok(0), eof).unwrap_err().kind(), eof);
        let interrupted = Err(io::ErrorKind::Interrupted.into());
        assert_eq!(advance_transfer(BLOCK, interrupted, eof).unwrap(), BLOCK);
    }

    /// A signal does not make a call fail; every other error is returned.
    #[test]
    fn a_signal_is_no_failure() {
        let mut outcomes = vec![Ok(7), Err(libc::EINTR), Err(libc::EINTR)];
        let mut call = || {
            let outcome = outcomes.pop().expect("called too often");
            outcome.map_err(io::Error::from_raw_os_error)
        };
        assert_eq!(retry_interrupted(&mut call).unwrap(), 7);
        let full = || Err::<(), _>(io::Error::from_raw_os_error(libc::ENOSPC));
        let error = retry_interrupted(full).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    }
}
