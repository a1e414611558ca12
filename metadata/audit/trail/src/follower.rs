//! Reads the records of a trail in their order: those in the files, and then each one as it becomes durable.
//!
//! ```text
//! files --> end of the trail --> new frames, from memory
//!   ^                                  |
//!   `---- the reader was too slow -----'
//! ```

use super::AuditTrail;
use super::chain::TrailFrame;
use super::files::file_numbers;
use messages::trail::{TrailPiece, TrailPosition};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use tokio::sync::broadcast::{self, error::RecvError};

/// New frames that wait for a slow reader. It finds others in the files.
pub(super) const LIVE_FRAMES: usize = 16;

/// Where the next frame comes from.
enum NextFrame {
    /// From the files. The place is not known yet.
    Search,
    /// From the files, from this place on.
    Files(TrailPosition),
    /// From the writer.
    Live,
}

/// Reads a trail without end.
pub struct TrailFollower<'t> {
    trail: &'t AuditTrail,
    live: broadcast::Receiver<Arc<Vec<u8>>>,
    next: NextFrame,
    /// Frames that were read from the files.
    frames: VecDeque<Vec<u8>>,
    /// How many records were returned, or are left out.
    taken: u64,
}

impl AuditTrail {
    /// Reads the records after the first `taken` ones, and then every new one.
    pub fn follow(&self, taken: u64) -> TrailFollower<'_> {
        TrailFollower {
            trail: self,
            live: self.live.subscribe(),
            next: NextFrame::Search,
            frames: VecDeque::new(),
            taken,
        }
    }

    /// A place in the files that is not behind this record. Most readers are near the end, and each file on the data disks
    /// costs a listing. So it goes back in growing steps, and then halves the last step.
    async fn position_of(&self, records: u64) -> io::Result<TrailPosition> {
        let local = file_numbers(self.disk.as_ref()).await?;
        let (mut later, mut step) = (local.last().map_or(0, |last| last + 1), 1);
        let mut file = later.saturating_sub(step);
        while file > 0 && self.begins_after(file, records).await? {
            step = step.saturating_mul(2);
            (later, file) = (file, file.saturating_sub(step));
        }
        while file + 1 < later {
            let middle = file.midpoint(later);
            match self.begins_after(middle, records).await? {
                true => later = middle,
                false => file = middle,
            }
        }
        Ok(TrailPosition { file, records })
    }

    /// Whether a reader of this record must begin before this file. That is safe to say of one that cannot be read, but
    /// not of one that is gone: what lies before it has expired, or belongs to a folder that was lost.
    async fn begins_after(&self, number: u32, records: u64) -> io::Result<bool> {
        let listing = self.list(number, 1).await?;
        let Some(listed) = listing.files.get(&number) else {
            return Ok(listing.files.range(number..).next().is_none());
        };
        let Ok(Some(file)) = self.source().open(number, listed).await else {
            return Ok(true);
        };
        Ok((file.begins().await?).is_none_or(|before| before.records > records))
    }
}

impl TrailFollower<'_> {
    /// Returns the next records, and how many are before them. Waits until there are any. Damaged ones are left out. If
    /// the caller stops waiting, nothing is lost.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn next(&mut self) -> io::Result<(u64, Vec<Vec<u8>>)> {
        loop {
            while let Some(frame) = self.frames.pop_front() {
                if let Some(found) = self.take(&frame) {
                    return Ok(found);
                }
            }
            match self.next {
                NextFrame::Search => {
                    self.next = NextFrame::Files(self.trail.position_of(self.taken).await?);
                }
                NextFrame::Files(from) => {
                    let page = self.trail.read(Some(from)).await?;
                    self.next = page.next.map_or(NextFrame::Live, NextFrame::Files);
                    self.frames = (page.pieces.into_iter())
                        .filter_map(|piece| match piece {
                            TrailPiece::Frame(plain) => Some(plain),
                            TrailPiece::Damage(_) | TrailPiece::Skipped(_) => None,
                        })
                        .collect();
                }
                NextFrame::Live => match self.live.recv().await {
                    Ok(frame) => {
                        if let Some(found) = self.take(&frame) {
                            return Ok(found);
                        }
                    }
                    Err(RecvError::Lagged(_)) => self.next = NextFrame::Search,
                    // The server is stopping.
                    Err(RecvError::Closed) => std::future::pending().await,
                },
            }
        }
    }

    /// The records of a frame that were not taken yet.
    fn take(&mut self, frame: &[u8]) -> Option<(u64, Vec<Vec<u8>>)> {
        let frame = TrailFrame::parse(frame)?;
        let first = self.taken.max(frame.before.records);
        if frame.after.records <= first {
            return None;
        }
        self.taken = frame.after.records;
        let known = usize::try_from(first - frame.before.records).ok()?;
        let new = frame.records[known..].iter().map(|record| record.to_vec());
        Some((first, new.collect()))
    }
}
