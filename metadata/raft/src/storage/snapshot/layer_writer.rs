//! Writes changes, in order of key, into the files of one layer.

use super::manifest::RowFileEntry;
use super::parts::MUTATIONS;
use super::row_files::RowFileClaim;
use super::{
    Layer, LayerEnd, PART_BYTES, RowChange, SnapshotError, SnapshotStore, SnapshotWriter,
    put_change,
};
use crate::storage::disk_space::DiskSpace;
use crate::storage::throttle::Throttle;
use bytes::Bytes;

/// A layer that no manifest names yet. Its files stay while this exists.
pub(crate) struct WrittenLayer {
    pub(crate) layer: Layer,
    claims: Vec<RowFileClaim>,
}

pub(crate) struct LayerWriter<'a> {
    snapshots: &'a SnapshotStore,
    room: &'a DiskSpace,
    written: WrittenLayer,
    file: Option<SnapshotWriter>,
    part: Vec<u8>,
    last: Option<Bytes>,
    rests: Option<Throttle>,
}

impl<'a> LayerWriter<'a> {
    pub(crate) fn new(snapshots: &'a SnapshotStore, room: &'a DiskSpace, end: LayerEnd) -> Self {
        let (files, claims) = (Vec::new(), Vec::new());
        let layer = Layer { end, files };
        Self {
            snapshots,
            room,
            written: WrittenLayer { layer, claims },
            file: None,
            part: vec![MUTATIONS],
            last: None,
            rests: None,
        }
    }

    /// Pauses after each part while requests are served.
    pub(super) fn throttled(self, rests: Option<Throttle>) -> Self {
        Self { rests, ..self }
    }

    pub(crate) async fn add(&mut self, (key, value): RowChange) -> Result<(), SnapshotError> {
        assert!(
            self.last.as_ref().is_none_or(|last| *last < key),
            "the keys of a layer ascend"
        );
        put_change(&mut self.part, &key, value.as_deref());
        self.last = Some(key);
        let file_bytes = self.snapshots.rows.file_bytes();
        if self.part.len() as u64 >= file_bytes.min(PART_BYTES as u64) {
            self.write_part().await?;
            if (self.file.as_ref()).is_some_and(|file| file.bytes().get() >= file_bytes) {
                self.end_file().await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn finish(mut self) -> Result<WrittenLayer, SnapshotError> {
        if self.part.len() > 1 {
            self.write_part().await?;
        }
        self.end_file().await?;
        Ok(self.written)
    }

    async fn write_part(&mut self) -> Result<(), SnapshotError> {
        self.room.check_room_for_log().await?;
        let file = match self.file.take() {
            Some(file) => file,
            None => {
                let first = self.snapshots.rows.first_part(self.written.layer.end.entry);
                self.snapshots.begin_with(first).await?
            }
        };
        self.file.insert(file).add(&self.part).await?;
        self.part.truncate(1);
        if let Some(rests) = &mut self.rests {
            rests.pause().await;
        }
        Ok(())
    }

    async fn end_file(&mut self) -> Result<(), SnapshotError> {
        let (Some(file), Some(last)) = (self.file.take(), &self.last) else {
            return Ok(());
        };
        // A key may be a slice of a whole part, which it would keep in memory.
        let last = Bytes::copy_from_slice(last);
        let (id, bytes, claim) = self.snapshots.rows.adopt(file).await?;
        (self.written.layer.files).push(RowFileEntry { id, bytes, last });
        self.written.claims.push(claim);
        Ok(())
    }
}
