//! Keeps the trail on the data disks, and frees the server's volume.
//!
//! ```text
//! compact file   stored with all replicas --> read back and compared --> removed here --> its pieces go
//! later frames   copied in pieces (`tail.rs`)
//! ```
//!
//! What always holds: a frame that the disks have got stays there until it expires, and a file leaves the volume only
//! after the disks have given back its bytes. Nothing else remembers a move, so a crash at any step loses nothing. A damaged
//! file stays on the volume as evidence.

use super::chain::TrailFrame;
use super::compact::CompactFile;
use super::files::{TrailFile, file_name, file_numbers, intact, split};
use super::mover::invalid;
use super::store::StoredFile;
use super::tail::TailCopy;
use super::{AuditTrail, Replicas, StoredTrail, TrailDisks};
use messages::trail::TrailHead;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use types::{ByteCount, ByteOffset};

/// Needless pieces are removed together, because each removal costs the disks a sync.
const NEEDLESS_PIECES: usize = if cfg!(test) { 1 } else { 8 };

/// Remembers how far the disks have the trail.
#[derive(Default)]
pub struct TrailCopier {
    tail: TailCopy,
    /// The files that cannot be moved.
    damaged: BTreeSet<u32>,
    /// Whether the last copy has left out no file.
    has_caught_up: bool,
}

impl TrailCopier {
    /// Gives the disks everything up to the present end of the trail, and returns that end. It may be interrupted anywhere.
    ///
    /// # Errors
    /// When the disks lack records, or a finished file has to stay on the volume.
    pub async fn copy(&mut self, trail: &AuditTrail) -> io::Result<TrailHead> {
        let (stored, disks) = disks_of(trail)?;
        trail.state.lock().moves_to_disks = true;
        let (mut moved, mut waiting) = (Ok(()), BTreeSet::new());
        for number in file_numbers(trail.disk.as_ref()).await? {
            let Some(file) = self.movable(trail, number).await? else {
                continue;
            };
            if moved.is_ok() {
                moved = self
                    .move_file(trail, &stored, &*disks, (number, file))
                    .await;
            }
            if moved.is_err() {
                waiting.insert(number);
            }
        }
        self.has_caught_up = waiting.is_empty() && self.damaged.is_empty();
        let head = self.tail.copy(trail, &stored, &*disks, &waiting).await;
        if self.tail.needless.len() >= NEEDLESS_PIECES {
            let needless = self.tail.needless.iter();
            let names = Vec::from_iter(needless.map(|it| it.in_folder_of(&stored)));
            disks.remove(&names).await?;
            self.tail.needless.clear();
        }
        moved.and(head)
    }

    /// The same without moving files. `None`: the disks may lack earlier records.
    ///
    /// # Errors
    /// When the disks lack records.
    pub async fn copy_end(&mut self, trail: &AuditTrail) -> io::Result<Option<TrailHead>> {
        if !self.has_caught_up {
            return Ok(None);
        }
        let (stored, disks) = disks_of(trail)?;
        let waiting = BTreeSet::new();
        (self.tail.copy(trail, &stored, &*disks, &waiting).await).map(Some)
    }

    /// Removes the pieces whose frames a compact file on the disks has: those of earlier runs, and those on disks that
    /// were offline.
    ///
    /// # Errors
    /// When too many disks do not answer.
    pub async fn remove_old_pieces(trail: &AuditTrail) -> io::Result<()> {
        let (stored, disks) = disks_of(trail)?;
        let pieces = stored.pieces().await?;
        for pieces in pieces.chunk_by(|one, next| one.0.file == next.0.file) {
            let number = pieces[0].0.file;
            let Some(file) = stored.find(Arc::clone(&disks) as _, number).await? else {
                continue;
            };
            let Some(ends) = frame_ends(&stored, number, &file).await? else {
                continue;
            };
            let mut covered = Vec::new();
            for (_, piece) in pieces {
                // A server whose folder was rolled back has written other frames under the same numbers.
                let last = split(&piece.content().await?).pop();
                let end = last.and_then(|plain| Some(TrailFrame::parse(&plain)?.after.hash));
                if end.is_some_and(|end| ends.contains(&end)) {
                    covered.push(piece.name.clone());
                }
            }
            disks.remove(&covered).await?;
        }
        Ok(())
    }

    /// `None`: the file stays on the volume for now, and the disks get its frames in pieces.
    async fn movable(&self, trail: &AuditTrail, number: u32) -> io::Result<Option<CompactFile>> {
        if self.damaged.contains(&number) || trail.is_awaited_by_store(number) {
            return Ok(None);
        }
        let opened = TrailFile::open(trail.disk.as_ref(), number, &trail.sealing).await;
        let Ok(file) = intact(opened)? else {
            return Ok(None);
        };
        // The next run finds the end of the trail in the last file with records.
        let has_end = |file: &CompactFile| file.segments().any(|it| it.span.after == trail.head());
        Ok(file.compact().await?.filter(|file| !has_end(file)))
    }

    async fn move_file(
        &mut self,
        trail: &AuditTrail,
        stored: &StoredTrail,
        disks: &dyn TrailDisks,
        (number, compact): (u32, CompactFile),
    ) -> io::Result<()> {
        let Some(content) = whole_content(stored, number, &compact).await? else {
            let name = file_name(number);
            tracing::error!(name, "a file of the audit trail is damaged, and stays here");
            self.damaged.insert(number);
            return Ok(());
        };
        let (name, length) = (stored.name(number), ByteCount::new(content.len() as u64));
        disks.put(&name, content.clone(), Replicas::All).await?;
        if disks.read(&name, ByteOffset::ZERO, length).await? != content {
            return Err(invalid(format!("{name} on the data disks has other bytes")));
        }
        self.tail.note_moved(number);
        trail.remove_local(number..=number).await
    }
}

fn disks_of(trail: &AuditTrail) -> io::Result<(StoredTrail, Arc<dyn TrailDisks>)> {
    let stored = trail.stored();
    let disks = stored.as_ref().and_then(|it| it.places.disks.clone());
    (stored.zip(disks)).ok_or_else(|| io::Error::other("this server knows no data disks"))
}

/// The bytes of a file, from the store if its segments have moved there. `None`: they are damaged.
async fn whole_content(
    stored: &StoredTrail,
    number: u32,
    file: &CompactFile,
) -> io::Result<Option<bytes::Bytes>> {
    if intact(file.check().await)?.is_ok() {
        return file.content().await.map(Some);
    }
    let Some(store) = stored.places.store.clone() else {
        return Ok(None);
    };
    let Some(copy) = stored.find(store, number).await? else {
        return Ok(None);
    };
    let checked = async {
        let copy = stored.open_compact(number, &copy).await?;
        copy.check().await.map(|()| copy)
    };
    match intact(checked.await)? {
        Ok(copy) if copy.segments().eq(file.segments()) => copy.content().await.map(Some),
        _ => Ok(None),
    }
}

/// The hashes of all frames in a stored file. `None`: it is damaged.
async fn frame_ends(
    stored: &StoredTrail,
    number: u32,
    file: &StoredFile,
) -> io::Result<Option<BTreeSet<[u8; 32]>>> {
    let read = async {
        let (file, mut ends) = (stored.open_compact(number, file).await?, BTreeSet::new());
        for segment in 0..file.segments().count() {
            let frames = file.frames(segment).await?;
            let frames = frames.iter().filter_map(|plain| TrailFrame::parse(plain));
            ends.extend(frames.map(|frame| frame.after.hash));
        }
        Ok(ends)
    };
    Ok(intact(read.await)?.ok())
}

#[cfg(test)]
mod tests;
