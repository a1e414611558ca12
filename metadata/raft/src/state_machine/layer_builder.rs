//! Writes snapshots that consist of layers.
//!
//! ```text
//! the current snapshot                     what is read          what is written
//! leads to the recorded changes            nothing               a layer of those changes
//! does not, as after a crash               all rows and files    a layer of the rows that differ
//! is damaged, a single file, or missing    all rows              a new base
//! ```
//!
//! A scan sees each row as it is at some time while the scan runs. All changes since its beginning follow as further
//! layers, which makes the result exact. That result is compared with the store's digest before it is published.

use super::RowSnapshotBuilder;
use super::changed_rows::RecordedChanges;
use super::snapshot_loader::mark_of;
use crate::storage::snapshot::{
    LayerEnd, LayerReader, LayerWriter, Manifest, RowChange, RowCheck, SnapshotError, SnapshotFile,
    WrittenLayer,
};
use crate::storage::throttle::Throttle;
use crate::type_config::AppliedMark;
use bytes::Bytes;
use metadata_state::tables::RING_KEY;
use std::io;
use std::ops::Bound;
use std::sync::Arc;
use types::ByteCount;

/// The store between two batches.
struct Moment {
    label: AppliedMark,
    end: LayerEnd,
    changes: RecordedChanges,
}

impl RowSnapshotBuilder {
    /// Builds a snapshot once. `likely` rises to the number of bytes written.
    pub(super) async fn attempt(
        &self,
        likely: &mut ByteCount,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let _building = self.snapshots.building.lock().await;
        let now = self.now().await?;
        let current = self.snapshots.current().await;
        let Some(current) = current else {
            return self.scan(now, None, likely).await;
        };
        if current.label.applied > now.label.applied {
            return Ok(current);
        }
        let Some(manifest) = current.manifest.as_ref().filter(|_| !current.is_damaged()) else {
            let base = current.manifest.as_ref().map(|it| it.base().bytes());
            *likely = base.map_or(current.bytes, ByteCount::new).max(*likely);
            return self.scan(now, None, likely).await;
        };
        let built = if current.label == now.label {
            return Ok(current);
        } else if manifest.digest == now.changes.before {
            self.add_changes(now, &current).await
        } else {
            self.scan(now, Some(&current), likely).await
        };
        // The next attempt does without the damaged file.
        built.map_err(|error| match current.is_damaged() {
            true => SnapshotError::Superseded,
            false => error,
        })
    }

    /// Writes the recorded changes if that needs no scan. A server does so when it stops, to spare its next run one.
    pub(super) async fn save_changes(&self) -> Result<(), SnapshotError> {
        let _building = self.snapshots.building.lock().await;
        if let Some(current) = self.snapshots.current().await
            && let Some(manifest) = &current.manifest
        {
            let now = self.now().await?;
            if manifest.digest == now.changes.before && current.label.applied < now.label.applied {
                self.add_changes(now, &current).await?;
            }
        }
        Ok(())
    }

    async fn add_changes(
        &self,
        now: Moment,
        to: &SnapshotFile,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let bytes = ByteCount::new(now.changes.bytes() as u64);
        self.check_room(bytes.min(to.likely_next())).await?;
        let written = [self.write_changes(&now).await?];
        let published = self.publish(&now, Some(to), &written).await?;
        self.gate.changed.release(&now.changes);
        Ok(published)
    }

    /// Writes all rows, or those that differ from an earlier snapshot. `likely` rises to the number of bytes written.
    async fn scan(
        &self,
        begun: Moment,
        earlier: Option<&SnapshotFile>,
        likely: &mut ByteCount,
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let rows = &self.snapshots.rows;
        // An interrupted scan has left its files as spares.
        rows.drop_unverified_spares();
        self.snapshots.remove_abandoned_files().await;
        self.check_room(*likely).await?;
        let old = earlier.and_then(|file| file.manifest.as_ref());
        tracing::info!(
            only_changes = old.is_some(),
            "all rows are read for a snapshot"
        );
        self.gate.changed.release(&begun.changes);
        let mut scan = LayerScan {
            of: self,
            last: begun,
            layers: Vec::new(),
            changed: 0,
        };
        let layers = old.map_or(&[][..], |manifest| &manifest.layers);
        let mut scanned = scan
            .write_rows(LayerReader::open(rows, layers).await?, likely)
            .await?;
        if old.is_some() {
            scanned.layer.end.differences_up_to = scanned.layer.end.entry;
        }
        scan.layers.insert(0, scanned);
        scan.write_changes().await?;
        let mut check = RowCheck::of(rows, &extended(old, &scan.last, &scan.layers)).await?;
        let mut rests = Throttle::new(&self.gate.served);
        loop {
            match check.is_done().await {
                Ok(true) => return self.publish(&scan.last, earlier, &scan.layers).await,
                Ok(false) => scan.keep_up(&mut rests, false).await?,
                Err(SnapshotError::OtherRows) => {
                    self.store
                        .condemn("the stored rows differ from what was written");
                    return Err(SnapshotError::OtherRows);
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn now(&self) -> io::Result<Moment> {
        let _open = self.gate.read_beside().await;
        let label = mark_of(&self.store)?;
        let ring = RING_KEY.get(&*self.store, &()).map_err(io::Error::other)?;
        let end = LayerEnd {
            entry: label.applied.map_or(0, |at| at.index),
            oldest_ring: ring.unwrap_or_default().oldest,
            differences_up_to: 0,
        };
        let changes = self.gate.changed.up_to_now(&self.store);
        Ok(Moment {
            label,
            end,
            changes,
        })
    }

    async fn write_changes(&self, at: &Moment) -> Result<WrittenLayer, SnapshotError> {
        let changes = at.changes.clone();
        let sorted = self.gate.apart.run(move || changes.sorted()).await?;
        let mut writer = LayerWriter::new(&self.snapshots, &self.room, at.end);
        for change in sorted {
            writer.add(change).await?;
        }
        writer.finish().await
    }

    /// Publishes layers on top of an earlier snapshot, whose own layers may have been merged meanwhile, or by themselves.
    async fn publish(
        &self,
        at: &Moment,
        earlier: Option<&SnapshotFile>,
        layers: &[WrittenLayer],
    ) -> Result<Arc<SnapshotFile>, SnapshotError> {
        let digest = |file: &SnapshotFile| file.manifest.as_ref().map(|it| it.digest);
        let revised = self.snapshots.revise(|current| {
            let below = match earlier {
                None => None,
                Some(earlier) => {
                    let same = current.filter(|current| digest(current) == digest(earlier));
                    Some(same?.manifest.as_ref()?)
                }
            };
            Some((at.label.clone(), extended(below, at, layers)))
        });
        revised.await
    }

    pub(super) async fn check_room(&self, likely: ByteCount) -> io::Result<()> {
        match self.room.fits_snapshot(likely).await? {
            true => Ok(()),
            false => Err(io::ErrorKind::StorageFull.into()),
        }
    }
}

fn extended(below: Option<&Manifest>, at: &Moment, layers: &[WrittenLayer]) -> Manifest {
    let mut manifest = Manifest {
        digest: at.changes.after,
        layers: below.map(|it| it.layers.clone()).unwrap_or_default(),
        merging: below.and_then(|it| it.merging.clone()),
    };
    for written in layers {
        manifest.push(written.layer.clone());
    }
    manifest
}

/// A running scan of all rows.
struct LayerScan<'a> {
    of: &'a RowSnapshotBuilder,
    /// Up to where `layers` have the changes.
    last: Moment,
    layers: Vec<WrittenLayer>,
    /// Bytes of those changes.
    changed: usize,
}

impl LayerScan<'_> {
    /// Writes what it takes to get from `old` to the store's rows.
    async fn write_rows(
        &mut self,
        mut old: LayerReader,
        likely: &mut ByteCount,
    ) -> Result<WrittenLayer, SnapshotError> {
        let of = self.of;
        let mut writer = LayerWriter::new(&of.snapshots, &of.room, self.last.end);
        let mut rests = Throttle::new(&of.gate.served);
        let (mut from, mut passed, mut written) = (Bound::Unbounded, 0, 0);
        loop {
            let slice = of.slice(from).await?;
            let Some((last, _)) = slice.last() else { break };
            from = Bound::Excluded(last.clone());
            for (key, value) in slice {
                let bytes = key.len() + value.len();
                passed += bytes;
                let row: RowChange = (key.into(), Some(value.into()));
                if delete_before(&mut old, Some(&row.0), &mut writer).await? != row.1 {
                    written += bytes as u64;
                    *likely = ByteCount::new(written).max(*likely);
                    writer.add(row).await?;
                }
            }
            // Rows that arrive as fast as they are scanned would never end.
            let is_behind = passed <= 2 * (self.changed + of.gate.changed.bytes());
            self.keep_up(&mut rests, is_behind).await?;
        }
        delete_before(&mut old, None, &mut writer).await?;
        writer.finish().await
    }

    /// Writes the recorded changes if they are many, and pauses while requests are served.
    async fn keep_up(
        &mut self,
        rests: &mut Throttle,
        is_behind: bool,
    ) -> Result<(), SnapshotError> {
        if self.of.gate.changed.is_due() {
            self.write_changes().await?;
        }
        if is_behind {
            rests.reset();
        }
        rests.pause().await;
        Ok(())
    }

    async fn write_changes(&mut self) -> Result<(), SnapshotError> {
        let now = self.of.now().await?;
        if !now.changes.follows(&self.last.changes) {
            return Err(SnapshotError::Superseded);
        }
        self.layers.push(self.of.write_changes(&now).await?);
        self.of.gate.changed.release(&now.changes);
        self.changed += now.changes.bytes();
        self.last = now;
        Ok(())
    }
}

/// Deletes the old rows before a key, or all that are left. Returns the old value of that key.
async fn delete_before(
    old: &mut LayerReader,
    key: Option<&Bytes>,
    writer: &mut LayerWriter<'_>,
) -> Result<Option<Bytes>, SnapshotError> {
    while let Some((found, value)) = old.next_up_to(key.map(Bytes::as_ref)).await? {
        if Some(&found) == key {
            return Ok(value);
        }
        if value.is_some() {
            writer.add((found, None)).await?;
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests;
