//! Merges the layers of the current snapshot, while further ones are added. The rows and the label stay the same.
//!
//! Layers of changes are merged among themselves, so that they stay few. They are merged into the base a few files at a
//! time, and a manifest follows each step. So that merge needs no room for a second base, and a restart loses one step.
//! Files of the base that no change touches stay as they are. Each manifest in between is valid, because the changes stay
//! until the end, and applying them twice changes nothing.
//!
//! A member that has loaded a snapshot gets the later changes as layers, because the log is purged meanwhile. If they were
//! in the base, it would have to load all rows again. So that merge is put off while a member catches up.

use super::manifest::{MergePosition, bytes_of};
use super::{
    Layer, LayerEnd, LayerReader, LayerWriter, Manifest, SnapshotError, SnapshotStore, WrittenLayer,
};
use crate::storage::disk_space::DiskSpace;
use crate::storage::throttle::{RequestCounter, Throttle};
use bytes::Bytes;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use types::ByteCount;

/// Where room is short, changes are merged into the base once they take this fraction of its bytes.
const SHORT_FRACTION: u64 = 4;

pub(crate) struct LayerMerger<'a> {
    pub(crate) snapshots: &'a SnapshotStore,
    pub(crate) room: &'a DiskSpace,
    pub(crate) served: &'a Arc<RequestCounter>,
}

impl LayerMerger<'_> {
    pub(crate) async fn merge_what_is_due(&self) -> Result<(), SnapshotError> {
        let _merging = self.snapshots.merging.lock().await;
        self.merge_changes().await?;
        let Some(manifest) = self.manifest().await else {
            return Ok(());
        };
        let base = ByteCount::new(manifest.base().bytes());
        let is_put_off =
            self.snapshots.is_followed.load(Ordering::Relaxed) && manifest.may_put_off_base();
        let is_due = manifest.is_base_due(1) && !is_put_off
            || manifest.is_base_due(SHORT_FRACTION) && self.room.is_short(base).await;
        if is_due {
            self.merge_base().await?;
        }
        Ok(())
    }

    /// Merges all present layers into the base. Afterwards no file of the snapshot has a row that they delete or replace.
    pub(crate) async fn merge_all(&self) -> Result<(), SnapshotError> {
        let _merging = self.snapshots.merging.lock().await;
        self.merge_changes().await?;
        if self.manifest().await.is_some_and(|it| it.merging.is_some()) {
            self.merge_base().await?;
        }
        self.merge_base().await
    }

    async fn merge_changes(&self) -> Result<(), SnapshotError> {
        while let Some(manifest) = self.manifest().await
            && let Some(due) = manifest.changes_due()
        {
            let layers = &manifest.layers[due.clone()];
            self.check_room(bytes_of(layers)).await?;
            let mut changes = self.read(layers).await?;
            let mut writer = self.write(merged_end(layers)).await;
            while let Some(change) = changes.next_up_to(None).await? {
                writer.add(change).await?;
            }
            drop(changes);
            let merged = writer.finish().await?;
            self.replace(due.start, layers, |manifest| {
                manifest.layers.splice(due.clone(), [merged.layer.clone()]);
            })
            .await?;
        }
        Ok(())
    }

    /// Merges all changes into the base, or goes on with an interrupted merge.
    async fn merge_base(&self) -> Result<(), SnapshotError> {
        let Some(Manifest {
            mut layers,
            merging,
            ..
        }) = self.manifest().await
        else {
            return Ok(());
        };
        let count = merging.as_ref().map_or(layers.len() - 1, |it| it.layers);
        if count == 0 {
            return Ok(());
        }
        layers.truncate(1 + count);
        let file_bytes = self.snapshots.rows.file_bytes();
        // The base grows by the changes at most. An interrupted merge has used some of that room.
        let growth = merging.as_ref().map_or(bytes_of(&layers[1..]), |_| 0);
        self.check_room(growth + layers[0].bytes().min(file_bytes))
            .await?;
        let mut changes = self.read(&layers[1..]).await?;
        if let Some(MergePosition { up_to, .. }) = merging {
            while changes.next_up_to(Some(&up_to)).await?.is_some() {}
        }
        loop {
            let mut base = layers[0].clone();
            let step = changes
                .peek()
                .map(|key| base.files_from(key, file_bytes / 2));
            let step = step.unwrap_or_default();
            let old = Layer {
                end: layers[count].end,
                files: base.files[step.clone()].to_vec(),
            };
            // The last file also takes the changes beyond it.
            let up_to = old.files.last().filter(|_| step.end < base.files.len());
            let up_to = up_to.map(|file| file.last.clone());
            let new = self.apply(&mut changes, old, up_to.as_ref()).await?;
            base.files.splice(step, new.layer.files.iter().cloned());
            let up_to = up_to.filter(|_| changes.peek().is_some());
            let position = up_to.map(|up_to| MergePosition {
                layers: count,
                up_to,
            });
            let is_done = position.is_none();
            self.replace(0, &layers, |manifest| {
                manifest.layers[0].clone_from(&base);
                manifest.merging = position;
                if is_done {
                    manifest.layers.drain(1..=count);
                    manifest.layers[0].end = new.layer.end;
                }
            })
            .await?;
            self.snapshots.has_merged.store(true, Ordering::Relaxed);
            if is_done {
                drop(changes);
                self.snapshots.remove_abandoned_files().await;
                return Ok(());
            }
            layers[0] = base;
            self.merge_changes().await?;
        }
    }

    /// Writes some files of the base again, with the changes up to a key.
    async fn apply(
        &self,
        changes: &mut LayerReader,
        old: Layer,
        up_to: Option<&Bytes>,
    ) -> Result<WrittenLayer, SnapshotError> {
        let mut writer = self.write(old.end).await;
        let mut old = self.read(&[old]).await?;
        while let Some((key, value)) = changes.next_up_to(up_to.map(Bytes::as_ref)).await? {
            while let Some(row) = old.next_up_to(Some(&key)).await? {
                if row.0 != key {
                    writer.add(row).await?;
                }
            }
            if value.is_some() {
                writer.add((key, value)).await?;
            }
        }
        while let Some(row) = old.next_up_to(None).await? {
            writer.add(row).await?;
        }
        writer.finish().await
    }

    /// Changes the current manifest, if it still has these layers from `first` on.
    async fn replace(
        &self,
        first: usize,
        layers: &[Layer],
        change: impl FnOnce(&mut Manifest),
    ) -> Result<(), SnapshotError> {
        let revised = self.snapshots.revise(|current| {
            let mut manifest = current?.manifest.clone()?;
            if manifest.layers.get(first..first + layers.len())? != layers {
                return None;
            }
            change(&mut manifest);
            Some((current?.label.clone(), manifest))
        });
        revised.await?;
        self.snapshots.remove_abandoned_files().await;
        Ok(())
    }

    /// A copy, since the snapshot itself would keep the files that a merge replaces.
    async fn manifest(&self) -> Option<Manifest> {
        self.snapshots.current().await?.manifest.clone()
    }

    async fn read(&self, layers: &[Layer]) -> Result<LayerReader, SnapshotError> {
        LayerReader::open(&self.snapshots.rows, layers).await
    }

    /// A merge that falls behind new layers does not pause.
    async fn write(&self, end: LayerEnd) -> LayerWriter<'_> {
        let is_behind = self.manifest().await.is_some_and(|it| it.has_many_layers());
        let rests = (!is_behind).then(|| Throttle::new(self.served));
        LayerWriter::new(self.snapshots, self.room, end).throttled(rests)
    }

    async fn check_room(&self, bytes: u64) -> io::Result<()> {
        // A snapshot of unknown size wants room for twice its likely one.
        match self.room.fits_snapshot(ByteCount::new(bytes / 2)).await? {
            true => Ok(()),
            false => Err(io::ErrorKind::StorageFull.into()),
        }
    }
}

fn merged_end(layers: &[Layer]) -> LayerEnd {
    let ends = layers.iter().map(|layer| layer.end);
    let merged = ends.reduce(|earlier, later| LayerEnd {
        differences_up_to: earlier.differences_up_to.max(later.differences_up_to),
        ..later
    });
    merged.expect("a merge has layers")
}
