//! Makes finished files compact in the background, and also the packed files that early releases have left.
//!
//! At low load a record needs a sync of its own, and so a block. Packing gives the rest of the block back. The frames of
//! the trail and their hashes stay the same. The new file replaces the other one under its name, after it was read back.
//! A damaged file stays as it is, as evidence.

use super::compact::CompactBuilder;
use super::files::{TrailFile, TrailSealing, file_name, file_numbers};
use disk::DiskIo;
use metadata_raft::frame_file::{FrameError, FrameFile, FrameFileKind};
use seal::{Provider, StorageKey};
use std::sync::Arc;
use tokio::sync::{Mutex, watch};
use types::ByteCount;

/// An unfinished compact file.
const UNFINISHED: &str = "packing";

/// Makes all files of a closed trail compact, so that the trail key opens them without the server's storage key.
///
/// # Errors
/// When the disk fails.
pub async fn pack_all(
    disk: Arc<dyn DiskIo>,
    provider: Arc<dyn Provider>,
    storage: StorageKey,
) -> Result<(), FrameError> {
    let packer = Packer {
        disk,
        sealing: TrailSealing::new(provider, storage),
        names: Arc::default(),
    };
    for number in file_numbers(packer.disk.as_ref()).await? {
        let file = packer.open(number).await?;
        if file.is_some_and(|file| file.kind != FrameFileKind::CompactTrail) {
            packer.replace(number).await?;
        }
    }
    Ok(())
}

pub(super) struct Packer {
    pub(super) disk: Arc<dyn DiskIo>,
    pub(super) sealing: TrailSealing,
    /// Held while files are replaced or removed, so that none returns after its removal.
    pub(super) names: Arc<Mutex<()>>,
}

impl Packer {
    /// `open_file` is the number of the file that is being written. Runs until it cannot change any more, and the files
    /// before it are packed.
    pub(super) async fn run(self, mut open_file: watch::Receiver<u32>) {
        // The files that are packed and not compact. `None`: not known yet.
        let mut earlier = None;
        while open_file.changed().await.is_ok() {
            let open = *open_file.borrow_and_update();
            let mut packed = self.pack_finished(open).await;
            if packed.is_ok() {
                packed = self.compact_earlier(&mut earlier, &open_file).await;
            }
            if let Err(error) = packed {
                tracing::warn!(%error, "finished files of the audit trail take more space than they need");
            }
        }
    }

    async fn pack_finished(&self, open: u32) -> Result<(), FrameError> {
        let mut finished = Vec::new();
        let numbers = file_numbers(self.disk.as_ref()).await?.into_iter();
        for number in numbers.filter(|number| *number < open).rev() {
            match self.open(number).await? {
                // The oldest are packed first, so all before it are.
                Some(file) if file.is_packed() => break,
                Some(_) => finished.push(number),
                None => {}
            }
        }
        for number in finished.into_iter().rev() {
            self.replace(number).await?;
        }
        Ok(())
    }

    /// Makes packed files compact, the newest first, until another file is finished.
    async fn compact_earlier(
        &self,
        earlier: &mut Option<Vec<u32>>,
        open_file: &watch::Receiver<u32>,
    ) -> Result<(), FrameError> {
        let earlier = match earlier {
            Some(earlier) => earlier,
            None => earlier.insert(file_numbers(self.disk.as_ref()).await?),
        };
        while let (Some(&number), Ok(false)) = (earlier.last(), open_file.has_changed()) {
            let kind = self.open(number).await?.map(|file| file.kind);
            if kind == Some(FrameFileKind::PackedTrail) {
                self.replace(number).await?;
            }
            earlier.pop();
        }
        Ok(())
    }

    /// `None`: it is gone, or damaged. Whoever verifies the trail is told of that.
    async fn open(&self, number: u32) -> Result<Option<TrailFile>, FrameError> {
        match TrailFile::open(self.disk.as_ref(), number, &self.sealing).await {
            Ok(file) => Ok(Some(file)),
            Err(FrameError::Io(error)) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error.into())
            }
            Err(_) => Ok(None),
        }
    }

    async fn replace(&self, number: u32) -> Result<(), FrameError> {
        let (disk, name) = (self.disk.as_ref(), file_name(number));
        let Some(finished) = self.open(number).await? else {
            return Ok(());
        };
        if self.exists(UNFINISHED).await? {
            disk.remove(UNFINISHED).await?;
        }
        let kind = FrameFileKind::CompactTrail;
        let sealing = self.sealing.of(kind);
        let new = FrameFile::create(disk, UNFINISHED, kind, number, ByteCount::ZERO, &sealing);
        let written = compact(&finished, new.await?).await;
        let _names = self.names.lock().await;
        match written {
            Ok(()) if self.exists(&name).await? => disk.rename(UNFINISHED, &name).await?,
            Ok(()) => disk.remove(UNFINISHED).await?,
            Err(error @ FrameError::Io(_)) => return Err(error),
            Err(error) => {
                tracing::warn!(%error, name, "a file of the audit trail is not packed");
                disk.remove(UNFINISHED).await?;
            }
        }
        Ok(disk.sync_folder().await?)
    }

    async fn exists(&self, name: &str) -> std::io::Result<bool> {
        match self.disk.open_read_only(name).await {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(false),
            opened => opened.map(|_| true),
        }
    }
}

async fn compact(finished: &TrailFile, new: FrameFile) -> Result<(), FrameError> {
    let mut builder = CompactBuilder::new(new);
    let mut frames = finished.file.frames().await?;
    while let Some(frame) = frames.next().await? {
        for plain in finished.unpack(frame.plain).await?.unwrap_or_default() {
            builder.add(plain).await?;
        }
    }
    // A packed file was synced as a whole, so it has no torn end.
    let has_rest =
        finished.is_packed() && frames.position() < finished.file.file.length().await?.get();
    if has_rest || frames.has_later_frame().await? {
        let number = frames.count();
        return Err(FrameError::Damaged { number });
    }
    builder.finish().await
}
