//! Finds and removes the files whose records have expired, on the server's volume and on the disks.

use super::AuditTrail;
use super::chain::TrailFrame;
use super::pages::LISTED_FILES;
use messages::trail::{TrailHead, TrailPiece, TrailPosition};
use std::io;

impl AuditTrail {
    /// The first file to keep if the records up to an earlier end have expired, and the end of the trail before that
    /// file. `None`: no file can be removed.
    ///
    /// A trail that was begun again in an empty folder reaches the same count with younger records. So files may only go
    /// if this trail had that end, with its hash.
    ///
    /// # Errors
    /// When the disk or a place of moved files fails.
    pub async fn first_unexpired(
        &self,
        expired: TrailHead,
    ) -> io::Result<Option<(u32, TrailHead)>> {
        let Some((file, begins)) = self.first_kept(expired.records).await? else {
            return Ok(None);
        };
        let removes_nothing = self.list(0, 1).await?.files.keys().next() == Some(&file);
        let is_safe = removes_nothing || self.had_end(expired, file).await?;
        Ok(is_safe.then_some((file, begins)))
    }

    /// Removes all files before this one.
    ///
    /// # Errors
    /// When the disk fails, or too many data disks do not answer.
    pub async fn remove_before(&self, number: u32) -> io::Result<()> {
        self.state.lock().first_kept = number;
        self.remove_local(..number).await?;
        match self.stored() {
            Some(stored) => stored.remove_before(number).await,
            None => Ok(()),
        }
    }

    /// Whether the trail had this end, in this file or a later one.
    async fn had_end(&self, end: TrailHead, file: u32) -> io::Result<bool> {
        if self.head() == end {
            return Ok(true);
        }
        let records = end.records;
        let mut from = Some(TrailPosition { file, records });
        while from.is_some() {
            let page = self.read(from).await?;
            for piece in &page.pieces {
                if let TrailPiece::Frame(plain) = piece
                    && let Some(frame) = TrailFrame::parse(plain)
                    && (frame.before == end || frame.before.records > records)
                {
                    return Ok(frame.before == end);
                }
            }
            from = page.next;
        }
        Ok(false)
    }

    /// The last file that begins at or before this number of records, and the end of the trail before it. `None`: that
    /// is the beginning of the trail.
    pub(super) async fn first_kept(&self, records: u64) -> io::Result<Option<(u32, TrailHead)>> {
        let (source, mut last, mut from) = (self.source(), None, Some(0));
        'files: while let Some(first) = from {
            let listing = self.list(first, LISTED_FILES).await?;
            for (&number, listed) in &listing.files {
                let Some(opened) = source.open(number, listed).await.transpose() else {
                    continue;
                };
                // A damaged file stays as evidence, and so do all after it.
                let Ok(file) = opened else { break 'files };
                let begins = file.begins().await?;
                let Some(before) = begins.filter(|before| before.records <= records) else {
                    break 'files;
                };
                last = Some((number, before));
                // Something may be packing this file, or writing to it.
                if !file.is_packed() {
                    break 'files;
                }
            }
            from = listing.later;
        }
        Ok(last.filter(|(_, before)| before.records > 0))
    }
}
