//! Reads the records of a trail in their order: those in the files, and then each one as it becomes durable.
//!
//! ```text
//! files --> end of the trail --> new frames, from memory
//!   ^                                  |
//!   `---- the reader was too slow -----'
//! ```

use super::AuditTrail;
use super::chain::TrailFrame;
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

    /// A place in the files that is not behind this record.
    async fn position_of(&self, records: u64) -> io::Result<TrailPosition> {
        let first = self.first_kept(records).await?;
        let file = first.map_or(0, |(file, _)| file);
        Ok(TrailPosition { file, records })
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
