//! Copies the end of the trail to the disks, in pieces, until a compact file has those frames.
//!
//! ```text
//! piece   for each frame: length (4) ‖ frame
//! ```
//!
//! A piece has consecutive frames of one file. A short piece is written again with the next frames, so that a trickle of
//! records makes few files. Pieces may overlap: a reader takes each frame once.

use super::chain::TrailFrame;
use super::files::{TrailFile, file_numbers, intact, push_frame};
use super::store::PieceName;
use super::{AuditTrail, Replicas, StoredTrail, TrailDisks};
use bytes::Bytes;
use messages::trail::TrailHead;
use seal::frame::FileId;
use std::collections::BTreeSet;
use std::io;

/// A piece of so many bytes is not written again.
const SETTLED_BYTES: usize = if cfg!(test) { 1500 } else { 128 << 10 };
/// A piece ends with the frame that takes it beyond this length.
const PIECE_BYTES: usize = 4 << 20;

/// How far the frames are copied.
#[derive(Default)]
pub(super) struct TailCopy {
    /// The file that is read, and how many records the trail had after the last frame that was read from it.
    file: u32,
    records: Option<u64>,
    /// Where its next frame is, unless the file was packed since.
    next: Option<(FileId, u64, u64)>,
    /// The last piece, which the disks may lack.
    piece: Option<(PieceName, Vec<u8>)>,
    /// That piece as the disks have it.
    written: Option<PieceName>,
    /// The end of the trail that was reached last.
    reached: TrailHead,
    /// The pieces that this run has written, apart from `written`.
    pub(super) settled: Vec<PieceName>,
    /// Those whose frames another piece or a compact file has.
    pub(super) needless: Vec<PieceName>,
}

impl TailCopy {
    /// Notes that the disks have a file, and so its pieces can go.
    pub(super) fn note_moved(&mut self, number: u32) {
        if self.file == number {
            self.begin_file(number + 1);
        }
        let covered = self.settled.extract_if(.., |piece| piece.file == number);
        self.needless.extend(covered);
    }

    /// Copies the frames up to the present end of the trail, and returns that end. It may be interrupted anywhere. It does
    /// not begin the files that are `waiting` to be moved: as pieces, they would take ten times the space.
    pub(super) async fn copy(
        &mut self,
        trail: &AuditTrail,
        stored: &StoredTrail,
        disks: &dyn TrailDisks,
        waiting: &BTreeSet<u32>,
    ) -> io::Result<TrailHead> {
        let head = trail.head();
        if self.reached == head {
            return Ok(head);
        }
        let mut numbers = file_numbers(trail.disk.as_ref()).await?;
        numbers.retain(|number| {
            *number == self.file || *number > self.file && !waiting.contains(number)
        });
        for &number in &numbers {
            if number > self.file {
                self.write(stored, disks).await?;
                self.begin_file(number);
            }
            let opened = TrailFile::open(trail.disk.as_ref(), number, &trail.sealing).await;
            // Whoever verifies the trail is told of damage.
            let Ok(file) = intact(opened)? else { continue };
            let is_last = Some(&number) == numbers.last();
            if self.read(&file, (head, is_last), stored, disks).await? {
                break;
            }
        }
        self.write(stored, disks).await?;
        self.reached = head;
        Ok(head)
    }

    /// Returns whether it has reached `head`. Later frames may not be durable yet.
    async fn read(
        &mut self,
        file: &TrailFile,
        (head, is_last): (TrailHead, bool),
        stored: &StoredTrail,
        disks: &dyn TrailDisks,
    ) -> io::Result<bool> {
        let (id, mut frames) = (file.file.id(), file.file.frames().await?);
        if let Some((_, position, count)) = self.next.filter(|(of, ..)| *of == id) {
            frames.resume(position, count);
        }
        loop {
            if (self.piece.as_ref()).is_some_and(|(_, bytes)| bytes.len() >= PIECE_BYTES) {
                self.write(stored, disks).await?;
            }
            let Ok(Some(frame)) = intact(frames.next().await)? else {
                match frames.skip_damage().await? {
                    true => continue,
                    false => return Ok(false),
                }
            };
            let mut has_reached = false;
            for plain in file.unpack(frame.plain).await?.unwrap_or_default() {
                let Some(TrailFrame { before, after, .. }) = TrailFrame::parse(&plain) else {
                    continue;
                };
                if before == head || is_last && before.records >= head.records {
                    return Ok(true);
                }
                if self.records.is_none_or(|read| after.records > read) {
                    self.add(before.records, after.records, &plain);
                }
                has_reached = after == head;
            }
            self.next = Some((id, frames.position(), frames.count()));
            if has_reached {
                return Ok(true);
            }
        }
    }

    fn add(&mut self, first: u64, end: u64, plain: &[u8]) {
        let file = self.file;
        let new = || (PieceName { file, first, end }, Vec::new());
        let (name, bytes) = self.piece.get_or_insert_with(new);
        push_frame(bytes, plain);
        (name.end, self.records) = (end, Some(end));
    }

    /// Gives the disks the last piece, unless they have it.
    async fn write(&mut self, stored: &StoredTrail, disks: &dyn TrailDisks) -> io::Result<()> {
        let Some((name, bytes)) = (self.piece.as_ref()).filter(|it| Some(it.0) != self.written)
        else {
            return Ok(());
        };
        let content = Bytes::copy_from_slice(bytes);
        (disks.put(&name.in_folder_of(stored), content, Replicas::Any)).await?;
        self.needless.extend(self.written.replace(*name));
        if bytes.len() >= SETTLED_BYTES {
            self.end_piece();
        }
        Ok(())
    }

    fn end_piece(&mut self) {
        self.piece = None;
        self.settled.extend(self.written.take());
    }

    fn begin_file(&mut self, number: u32) {
        self.end_piece();
        (self.file, self.records, self.next) = (number, None, None);
    }
}
