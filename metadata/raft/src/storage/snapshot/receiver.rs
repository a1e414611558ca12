//! Receives a snapshot from another server, and can resume an interrupted transfer.
//!
//! ```text
//! receiver --begin, resume--> incoming --part by part--> finished: verified from this disk, like every snapshot
//!   `---- kept: the parts so far ---------' the transfer broke off
//! ```
//!
//! The files of rows that a manifest names arrive before it, each in the same way, unless the receiver has them. Complete
//! ones stay on its disk as spares, also across a restart.
//!
//! Invariants: one snapshot is received at a time, so the reported number of parts stays right. The id of the sender's
//! file identifies the parts, and part n of a file always has the same bytes. Kept parts only serve to resume. They are
//! dropped when another snapshot that is at least as new arrives, and when the process ends.

use crate::storage::frame_file::{FrameFile, FrameFileKind};
use crate::storage::snapshot::part_file::kind_of;
use crate::storage::snapshot::{
    RowFiles, SnapshotError, SnapshotFile, SnapshotParts, SnapshotStore, SnapshotWriter, label_of,
};
use crate::type_config::AppliedMark;
use seal::frame::FileId;
use std::sync::Arc;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// First byte of the part that begins a resumed transfer.
const GOES_ON: u8 = b'G';
const GOES_ON_LENGTH: usize = 1 + 16 + 8;

/// Where a sender resumes: the next part of one of its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ResumePoint {
    pub(crate) of: FileId,
    pub(crate) with: u64,
}

impl ResumePoint {
    /// Encodes it as the first part: `G ‖ file id (16) ‖ u64 number of the next part`.
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut part = vec![GOES_ON];
        part.extend_from_slice(&self.of.0);
        part.extend_from_slice(&self.with.to_be_bytes());
        part
    }

    /// Decodes it. `None` for any other part.
    pub(crate) fn decode(part: &[u8]) -> Option<Self> {
        let part: &[u8; GOES_ON_LENGTH] = part.try_into().ok()?;
        let (kind, rest) = part.split_first()?;
        let (of, with) = rest.split_first_chunk::<16>()?;
        let with: [u8; 8] = with.try_into().ok()?;
        (*kind == GOES_ON).then_some(Self {
            of: FileId(*of),
            with: u64::from_be_bytes(with),
        })
    }
}

/// A snapshot of which some parts have arrived.
pub(crate) struct IncomingSnapshot {
    of: Option<FileId>,
    label: AppliedMark,
    writer: SnapshotWriter,
    rows: Arc<RowFiles>,
}

impl IncomingSnapshot {
    /// Adds the next part.
    pub(crate) async fn add(&mut self, part: &[u8]) -> Result<(), SnapshotError> {
        self.writer.add_received(part).await?;
        self.rows.note_part(self.of, self.writer.next);
        Ok(())
    }
}

/// The kept parts of an interrupted snapshot.
#[derive(Clone, Default)]
pub(super) struct InterruptedSnapshot(Arc<Mutex<Option<IncomingSnapshot>>>);

impl InterruptedSnapshot {
    /// Drops them if they are not newer than an installed snapshot.
    pub(super) fn outdated_by(&self, label: &AppliedMark) {
        // A transfer that is running now notices it by itself.
        if let Ok(mut kept) = self.0.try_lock()
            && kept
                .as_ref()
                .is_some_and(|kept| kept.label.applied <= label.applied)
        {
            *kept = None;
        }
    }
}

/// The right to receive a snapshot. Only one transfer has it at a time.
pub(crate) struct SnapshotReceiver {
    snapshots: Arc<SnapshotStore>,
    kept: OwnedMutexGuard<Option<IncomingSnapshot>>,
}

impl SnapshotReceiver {
    /// Waits until no other transfer is running.
    pub(crate) async fn of(snapshots: &Arc<SnapshotStore>) -> Self {
        let kept = Arc::clone(&snapshots.kept.0).lock_owned().await;
        Self {
            snapshots: Arc::clone(snapshots),
            kept,
        }
    }

    /// How many parts of this file have arrived.
    pub(crate) fn has(&self, of: FileId) -> u64 {
        let kept = self.kept.as_ref().filter(|kept| kept.of == Some(of));
        kept.map_or(0, |kept| kept.writer.next)
    }

    /// Begins a transfer with its first part. Kept parts of another one stay until this one has an id as well.
    pub(crate) async fn begin(
        &mut self,
        of: Option<FileId>,
        first: &[u8],
    ) -> Result<IncomingSnapshot, SnapshotError> {
        if of.is_some() {
            *self.kept = None;
        }
        let label = match kind_of(first)? {
            FrameFileKind::Rows => AppliedMark::default(),
            _ => label_of(first)?,
        };
        let writer = self.snapshots.begin_with(first.to_vec()).await?;
        let rows = Arc::clone(&self.snapshots.rows);
        Ok(IncomingSnapshot {
            of,
            label,
            writer,
            rows,
        })
    }

    /// Resumes the interrupted transfer.
    pub(crate) fn resume(&mut self, from: ResumePoint) -> Result<IncomingSnapshot, SnapshotError> {
        if self.has(from.of) != from.with {
            return Err(SnapshotError::Damaged(
                "it does not continue an interrupted transfer",
            ));
        }
        self.kept.take().ok_or(SnapshotError::Damaged(
            "it does not continue an interrupted transfer",
        ))
    }

    /// Keeps the parts of an interrupted transfer. If the sender's file is unknown, they are dropped.
    pub(crate) fn keep(&mut self, incoming: IncomingSnapshot) {
        if incoming.of.is_some() {
            tracing::info!(
                parts = incoming.writer.next,
                bytes = incoming.writer.bytes().get(),
                "a snapshot broke off while it was received"
            );
            *self.kept = Some(incoming);
        }
    }

    /// Completes a transfer whose parts have all arrived. `None` if it was a file of rows.
    pub(crate) async fn finish(
        self,
        incoming: IncomingSnapshot,
    ) -> Result<Option<Arc<SnapshotFile>>, SnapshotError> {
        if incoming.writer.kind == FrameFileKind::Rows {
            self.snapshots.rows.adopt_spare(incoming.writer).await?;
            return Ok(None);
        }
        self.snapshots
            .finish_received(incoming.writer)
            .await
            .map(Some)
    }
}

impl SnapshotStore {
    /// Copies a snapshot from another disk, sealed under this store's key, without the files that are here. It is not
    /// the current one yet. Complete files of an interrupted copy serve the next attempt.
    pub(crate) async fn receive(
        &self,
        from: &SnapshotFile,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        if let Some(manifest) = &from.manifest {
            self.rows.keep_spares(&manifest.names());
            for id in manifest.files_for(self.continues_from().await) {
                if !self.rows.holds(id).await {
                    let copy = self.copy_rows(from, &id.name).await?;
                    self.rows.adopt_spare(copy).await?;
                }
            }
        }
        self.finish_received(self.copy(&from.frames).await?).await
    }

    /// The entry of the current snapshot, if another server's later layers can be put on top of it.
    pub(crate) async fn continues_from(&self) -> Option<u64> {
        self.current().await?.continues_from()
    }

    async fn copy_rows(
        &self,
        from: &SnapshotFile,
        name: &str,
    ) -> Result<SnapshotWriter, SnapshotError> {
        let copied = async { self.copy(&from.rows.open(name).await?).await }.await;
        if copied.is_err() {
            // Either disk may have failed.
            from.rows.examine(name).await;
        }
        copied
    }

    async fn copy(&self, from: &FrameFile) -> Result<SnapshotWriter, SnapshotError> {
        let mut parts = SnapshotParts::of(from).await?;
        let first = parts.next().await?.unwrap_or_default();
        let mut writer = self.begin_with(first).await?;
        while let Some(part) = parts.next().await? {
            writer.add_received(&part).await?;
            self.rows.note_part(Some(from.id()), writer.next);
        }
        Ok(writer)
    }

    /// If only the newest layers of a manifest have arrived, the result has them on top of the current snapshot.
    async fn finish_received(
        &self,
        writer: SnapshotWriter,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let file = self.finish(writer).await?;
        let Some(sent) = &file.manifest else {
            return Ok(file);
        };
        let have_arrived = |entry| {
            let files = sent.files_for(entry);
            files.iter().all(|id| self.rows.is_verified_spare(id))
        };
        if have_arrived(None) {
            return Ok(file);
        }
        let own = self.current().await;
        let continued = own.as_ref().and_then(|own| {
            let entry = own
                .continues_from()
                .filter(|entry| have_arrived(Some(*entry)))?;
            let mut manifest = own.manifest.clone()?;
            manifest.layers.extend_from_slice(sent.continuation(entry)?);
            manifest.digest = sent.digest;
            Some(manifest)
        });
        let missing = SnapshotError::Damaged("a file of rows has not arrived");
        self.write_manifest(&file.label, &continued.ok_or(missing)?)
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The encoding of the first part stays the same, and no other part looks like it.
    #[test]
    fn goes_on_is_told_from_parts() {
        let from = ResumePoint {
            of: FileId([0xa7; 16]),
            with: 0x0102_0304,
        };
        let part = from.encode();
        let drawn = [&b"G"[..], &[0xa7; 16], &[0, 0, 0, 0, 1, 2, 3, 4]].concat();
        assert_eq!(part, drawn);
        assert_eq!(ResumePoint::decode(&part), Some(from));
        for kind in *b"LRMT" {
            let mut other = part.clone();
            other[0] = kind;
            assert_eq!(ResumePoint::decode(&other), None);
        }
        assert_eq!(ResumePoint::decode(&part[..24]), None);
        assert_eq!(ResumePoint::decode(&[&part[..], &[0]].concat()), None);
    }
}
