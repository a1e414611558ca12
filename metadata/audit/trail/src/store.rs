//! The store to which compact files move: another place, which keeps them under a lock.

use super::files::{file_name, file_number};
use bytes::Bytes;
use disk::{Buffer, File, IoFuture};
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::metadata::WallTime;
use metadata_raft::frame_file::{FrameError, FrameFile, FrameFileKind, FrameSealer};
use std::io;
use std::sync::Arc;
use types::{ByteCount, ByteOffset, NodeId};

/// A call to a [`TrailStore`] under way.
pub type StoreFuture<'a, T> = BoxFuture<'a, io::Result<T>>;

/// Files by name. A name means the first file that was stored under it, whatever was written or deleted later.
pub trait TrailStore: Send + Sync + 'static {
    /// The first `most` names that begin with a prefix and follow `after`, in order, with the lengths of their files.
    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: &'a str,
        most: usize,
    ) -> StoreFuture<'a, Vec<(String, ByteCount)>>;

    /// Reads exactly so many bytes.
    fn read<'a>(
        &'a self,
        name: &'a str,
        at: ByteOffset,
        length: ByteCount,
    ) -> StoreFuture<'a, Bytes>;

    /// Stores a file, which nobody can remove before `until`.
    fn put<'a>(&'a self, name: &'a str, content: Bytes, until: WallTime) -> StoreFuture<'a, ()>;

    /// Until when nobody can remove a file. `None`: somebody can.
    fn locked_until<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<WallTime>>;

    /// Extends the lock of a file.
    fn lock<'a>(&'a self, name: &'a str, until: WallTime) -> StoreFuture<'a, ()>;
}

/// The files of one server in a store.
#[derive(Clone)]
pub struct StoredTrail {
    pub(super) store: Arc<dyn TrailStore>,
    pub(super) server: NodeId,
    pub(super) sealing: FrameSealer,
}

impl StoredTrail {
    pub(super) fn name(&self, number: u32) -> String {
        self.folder() + &file_name(number)
    }

    /// The numbers of up to `most` files from `first` on, in order, with their lengths.
    pub(super) async fn files(&self, first: u32, most: usize) -> io::Result<Vec<(u32, ByteCount)>> {
        let (folder, mut files) = (self.folder(), Vec::new());
        let mut after = first
            .checked_sub(1)
            .map_or_else(String::new, |it| self.name(it));
        // Foreign files in the folder must not look like its end.
        loop {
            let wanted = most - files.len();
            let listed = self.store.list(&folder, &after, wanted).await?;
            let is_last = listed.len() < wanted;
            for (name, length) in listed {
                let number = name.strip_prefix(&folder).and_then(file_number);
                files.extend(number.map(|it| (it, length)));
                after = name;
            }
            if is_last || files.len() >= most {
                return Ok(files);
            }
        }
    }

    /// `None`: the store has no such file.
    pub(super) async fn length(&self, number: u32) -> io::Result<Option<ByteCount>> {
        let name = self.name(number);
        let mut listed = self.store.list(&name, "", 1).await?.into_iter();
        Ok(listed.find_map(|(found, length)| (found == name).then_some(length)))
    }

    pub(super) async fn open(
        &self,
        number: u32,
        length: ByteCount,
    ) -> Result<FrameFile, FrameError> {
        let file = Arc::new(StoredFile {
            store: Arc::clone(&self.store),
            name: self.name(number),
            length,
        });
        let file = FrameFile::of(file, FrameFileKind::CompactTrail, &self.sealing).await?;
        match file.number == number {
            true => Ok(file),
            false => Err(FrameError::Header),
        }
    }

    fn folder(&self) -> String {
        format!("server-{}/", self.server.get())
    }
}

/// A file of the store, for the code that reads files of a disk.
struct StoredFile {
    store: Arc<dyn TrailStore>,
    name: String,
    length: ByteCount,
}

impl File for StoredFile {
    fn read(&self, at: ByteOffset, length: ByteCount) -> IoFuture<Bytes> {
        let (store, name) = (Arc::clone(&self.store), self.name.clone());
        async move { store.read(&name, at, length).await }.boxed()
    }

    fn length(&self) -> IoFuture<ByteCount> {
        std::future::ready(Ok(self.length)).boxed()
    }

    fn allocated(&self) -> IoFuture<ByteCount> {
        self.length()
    }

    fn link_count(&self) -> IoFuture<u64> {
        std::future::ready(Ok(1)).boxed()
    }

    fn write(&self, _: ByteOffset, _: Buffer) -> IoFuture<()> {
        read_only()
    }

    fn sync(&self) -> IoFuture<()> {
        read_only()
    }

    fn set_length(&self, _: ByteCount) -> IoFuture<()> {
        read_only()
    }

    fn allocate(&self, _: ByteCount) -> IoFuture<()> {
        read_only()
    }

    fn punch_hole(&self, _: ByteOffset, _: ByteCount) -> IoFuture<()> {
        read_only()
    }
}

fn read_only() -> IoFuture<()> {
    std::future::ready(Err(io::ErrorKind::ReadOnlyFilesystem.into())).boxed()
}
