//! The places outside a server that have its trail: the data disks, and a store that keeps files under a lock.
//!
//! ```text
//! server-1/trail-0000002a              a compact file, in both places
//! server-1/tail-0000002a-FIRST-END     a piece of a file that is not compact yet (`tail.rs`), on the disks
//! ```

use super::compact::CompactFile;
use super::files::{file_name, file_number};
use bytes::Bytes;
use disk::{Buffer, File, IoFuture};
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::metadata::WallTime;
use metadata_raft::frame_file::{FrameError, FrameFile, FrameFileKind, FrameSealer};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use types::{ByteCount, ByteOffset, NodeId};

/// A call to a place under way.
pub type StoreFuture<'a, T> = BoxFuture<'a, io::Result<T>>;

/// Files by name.
pub trait StoredFiles: Send + Sync + 'static {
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
}

/// Another store. A name means the first file that was stored under it, whatever was written or deleted later.
pub trait TrailStore: StoredFiles {
    /// Stores a file, which nobody can remove before `until`.
    fn put<'a>(&'a self, name: &'a str, content: Bytes, until: WallTime) -> StoreFuture<'a, ()>;

    /// Until when nobody can remove a file. `None`: somebody can.
    fn locked_until<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<WallTime>>;

    /// Extends the lock of a file.
    fn lock<'a>(&'a self, name: &'a str, until: WallTime) -> StoreFuture<'a, ()>;
}

/// The cluster's data disks. They seal and pad what they get.
pub trait TrailDisks: StoredFiles {
    fn put<'a>(&'a self, name: &'a str, content: Bytes, replicas: Replicas) -> StoreFuture<'a, ()>;

    /// Removes files from the disks that answer.
    fn remove<'a>(&'a self, names: &'a [String]) -> StoreFuture<'a, ()>;
}

/// How many replicas a file needs to count as stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replicas {
    /// The server is about to remove its own file.
    All,
    /// As many as the disks take, and one at least.
    Any,
}

/// Where the trails of a cluster are stored, as one server reaches them.
#[derive(Clone, Default)]
pub(super) struct Places {
    pub(super) disks: Option<Arc<dyn TrailDisks>>,
    pub(super) store: Option<Arc<dyn TrailStore>>,
}

/// The stored files of one server.
#[derive(Clone)]
pub struct StoredTrail {
    pub(super) places: Places,
    pub(super) server: NodeId,
    pub(super) sealing: FrameSealer,
}

/// What there is of the files from some number on.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) files: BTreeMap<u32, ListedFile>,
    /// The first number that is left for another listing.
    pub(super) later: Option<u32>,
}

#[derive(Default)]
pub(super) struct ListedFile {
    /// It is on this server's volume.
    pub(super) is_local: bool,
    pub(super) stored: Option<StoredFile>,
    /// In order.
    pub(super) pieces: Vec<(PieceName, StoredFile)>,
}

impl Listing {
    /// Adds what a place has listed when it was asked for one more than `most`.
    pub(super) fn add(&mut self, files: Vec<(u32, StoredFile)>, most: usize) {
        let later = files.get(most).map(|(number, _)| *number);
        self.later = self.later.into_iter().chain(later).min();
        for (number, file) in files {
            let listed = self.files.entry(number).or_default();
            listed.stored.get_or_insert(file);
        }
        if let Some(later) = self.later {
            self.files.retain(|number, _| *number < later);
        }
    }

    /// Whether a number is missing, from `first` on.
    pub(super) fn has_hole(&self, first: u32) -> bool {
        let numbers = self.files.keys().chain(&self.later);
        numbers.zip(first.max(1)..).any(|(has, next)| *has != next)
    }
}

impl StoredTrail {
    /// Removes what the disks have of the files before this one.
    ///
    /// # Errors
    /// When too many disks do not answer.
    pub async fn remove_before(&self, number: u32) -> io::Result<()> {
        let Some(disks) = &self.places.disks else {
            return Ok(());
        };
        let mut listing = Listing::default();
        self.list_disks(&mut listing, 0, usize::MAX).await?;
        let mut names = Vec::new();
        for (_, file) in listing.files.range(..number) {
            let pieces = file.pieces.iter().map(|(_, piece)| piece);
            names.extend(pieces.chain(&file.stored).map(|it| it.name.clone()));
        }
        disks.remove(&names).await
    }

    /// Adds what the disks have of up to `most` files from `first` on.
    pub(super) async fn list_disks(
        &self,
        listing: &mut Listing,
        first: u32,
        most: usize,
    ) -> io::Result<()> {
        let Some(disks) = &self.places.disks else {
            return Ok(());
        };
        // Pieces are listed first, because they go once their file is there.
        for (name, piece) in self.pieces().await? {
            if name.file >= first {
                let listed = listing.files.entry(name.file).or_default();
                listed.pieces.push((name, piece));
            }
        }
        let files = self.files(Arc::clone(disks) as _, first, most.saturating_add(1));
        listing.add(files.await?, most);
        Ok(())
    }

    /// The same for the store.
    pub(super) async fn list_store(
        &self,
        listing: &mut Listing,
        first: u32,
        most: usize,
    ) -> io::Result<()> {
        if let Some(store) = &self.places.store {
            let files = self.files(Arc::clone(store) as _, first, most.saturating_add(1));
            listing.add(files.await?, most);
        }
        Ok(())
    }

    /// All pieces on the disks, in order.
    pub(super) async fn pieces(&self) -> io::Result<Vec<(PieceName, StoredFile)>> {
        let Some(disks) = &self.places.disks else {
            return Ok(Vec::new());
        };
        let (folder, mut pieces) = (self.folder(), Vec::new());
        let prefix = folder.clone() + PieceName::PREFIX;
        for (name, length) in disks.list(&prefix, "", usize::MAX).await? {
            let piece = name.strip_prefix(&folder).and_then(PieceName::parse);
            let place = Arc::clone(disks) as _;
            let file = StoredFile {
                place,
                name,
                length,
            };
            pieces.extend(piece.map(|piece| (piece, file)));
        }
        Ok(pieces)
    }

    /// Up to `most` files of a place from `first` on, in order, with their numbers.
    pub(super) async fn files(
        &self,
        place: Arc<dyn StoredFiles>,
        first: u32,
        most: usize,
    ) -> io::Result<Vec<(u32, StoredFile)>> {
        let (folder, mut files) = (self.folder(), Vec::new());
        let mut after = self.name(first.saturating_sub(1));
        // Foreign files in the folder must not look like its end.
        loop {
            let wanted = most - files.len();
            let listed = place.list(&folder, &after, wanted).await?;
            let is_last = listed.len() < wanted;
            for (name, length) in listed {
                let number = name.strip_prefix(&folder).and_then(file_number);
                after.clone_from(&name);
                let place = Arc::clone(&place);
                let file = StoredFile {
                    place,
                    name,
                    length,
                };
                files.extend(number.map(|number| (number, file)));
            }
            if is_last || files.len() >= most {
                return Ok(files);
            }
        }
    }

    /// `None`: the place has no such file.
    pub(super) async fn find(
        &self,
        place: Arc<dyn StoredFiles>,
        number: u32,
    ) -> io::Result<Option<StoredFile>> {
        let name = self.name(number);
        let mut listed = place.list(&name, "", 1).await?.into_iter();
        let length = listed.find_map(|(found, length)| (found == name).then_some(length));
        Ok(length.map(|length| StoredFile {
            place,
            name,
            length,
        }))
    }

    pub(super) async fn open(
        &self,
        number: u32,
        file: &StoredFile,
    ) -> Result<FrameFile, FrameError> {
        let file = Arc::new(file.clone());
        let file = FrameFile::of(file, FrameFileKind::CompactTrail, &self.sealing).await?;
        match file.number == number {
            true => Ok(file),
            false => Err(FrameError::Header),
        }
    }

    pub(super) async fn open_compact(
        &self,
        number: u32,
        file: &StoredFile,
    ) -> Result<CompactFile, FrameError> {
        CompactFile::open(Arc::new(self.open(number, file).await?)).await
    }

    pub(super) fn name(&self, number: u32) -> String {
        self.folder() + &file_name(number)
    }

    pub(super) fn folder(&self) -> String {
        format!("server-{}/", self.server.get())
    }
}

/// A stored file, for the code that reads files of a disk.
#[derive(Clone)]
pub(super) struct StoredFile {
    place: Arc<dyn StoredFiles>,
    pub(super) name: String,
    pub(super) length: ByteCount,
}

impl StoredFile {
    pub(super) async fn content(&self) -> io::Result<Bytes> {
        self.read(ByteOffset::ZERO, self.length).await
    }
}

impl File for StoredFile {
    fn read(&self, at: ByteOffset, length: ByteCount) -> IoFuture<Bytes> {
        let (place, name) = (Arc::clone(&self.place), self.name.clone());
        async move { place.read(&name, at, length).await }.boxed()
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

/// Which records of which file a piece has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PieceName {
    pub(super) file: u32,
    /// How many records the trail had before the piece, and after it.
    pub(super) first: u64,
    pub(super) end: u64,
}

impl PieceName {
    pub(super) const PREFIX: &str = "tail-";

    pub(super) fn parse(name: &str) -> Option<Self> {
        let mut numbers = name.strip_prefix(Self::PREFIX)?.split('-');
        let mut next = || u64::from_str_radix(numbers.next()?, 16).ok();
        let (file, first, end) = (next()?.try_into().ok()?, next()?, next()?);
        Some(Self { file, first, end }).filter(|parsed| parsed.text() == name)
    }

    pub(super) fn in_folder_of(self, stored: &StoredTrail) -> String {
        stored.folder() + &self.text()
    }

    fn text(self) -> String {
        let Self { file, first, end } = self;
        format!("{}{file:08x}-{first:016x}-{end:016x}", Self::PREFIX)
    }
}
