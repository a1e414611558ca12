//! Brings the store's rows to those of a snapshot: by its newest layers if that is enough, or else by replacing them all.

use crate::start_error::RebuildError;
use crate::state_machine::ApplyLock;
use crate::storage::blocking::BlockingMode;
use crate::storage::snapshot::{LayerReader, RowChange, SnapshotError, SnapshotFile, decode_part};
use crate::type_config::AppliedMark;
use metadata_state::store::{ChangeSet, ReplacementPart, Store, StoreError};
use std::io;
use std::sync::Arc;
use tokio::sync::{OwnedRwLockWriteGuard, mpsc};

/// The mark of a store. The default if there is none.
pub(crate) fn mark_of(store: &Store) -> io::Result<AppliedMark> {
    match store.mark() {
        None => Ok(AppliedMark::default()),
        Some(bytes) => types::codec::decode(&bytes).map_err(io::Error::other),
    }
}

/// Replaces a store's rows by those of a snapshot. Only a few parts are in memory at a time.
pub(crate) async fn load(
    store: &Arc<Store>,
    gate: &Arc<ApplyLock>,
    file: &Arc<SnapshotFile>,
) -> Result<(), RebuildError> {
    let closed = gate.write().await;
    let unfinished = UnfinishedRows(store);
    let has_caught_up = catch_up(store, gate, file).await;
    std::mem::forget(unfinished);
    if !has_caught_up {
        replace(store, gate.apart, closed, file).await?;
    }
    if let Some(manifest) = &file.manifest {
        if store.running_digest() != manifest.digest {
            drop(UnfinishedRows(store));
            return Err(SnapshotError::OtherRows.into());
        }
        gate.changed.up_to_now(store);
    }
    Ok(())
}

/// Applies the layers that are newer than the store's rows. Returns whether that has led to the snapshot's rows. If not,
/// the store may be left with a mark that names no entry, and has to be replaced. Nobody may read rows meanwhile.
pub(crate) async fn catch_up(store: &Arc<Store>, gate: &ApplyLock, file: &SnapshotFile) -> bool {
    let applied = mark_of(store).ok().and_then(|mark| mark.applied);
    let applied = applied.filter(|at| Some(*at) < file.label.applied);
    let Some((manifest, applied)) = file.manifest.as_ref().zip(applied) else {
        return false;
    };
    let Some(layers) = manifest.changes_after(applied.index) else {
        return false;
    };
    let commit = |changes: Vec<RowChange>, mark: &AppliedMark| {
        let (store, mark) = (Arc::clone(store), types::codec::encode(mark));
        let owned = |(key, value): RowChange| (key.into(), value.map(Vec::from));
        let changes = ChangeSet(changes.into_iter().map(owned).collect());
        gate.apart.run(move || store.commit(changes, &mark))
    };
    let applied = async {
        let mut changes = LayerReader::open(&file.rows, layers).await.ok()?;
        while let Some(batch) = changes.next_batch().await.ok()? {
            commit(batch, &AppliedMark::default()).await.ok()?.ok()?;
            file.rows.note_step();
        }
        (store.running_digest() == manifest.digest).then_some(())?;
        commit(Vec::new(), &file.label).await.ok()?.ok()
    };
    applied.await.is_some()
}

/// Removes a store's mark when it is dropped, so that nobody takes its rows for those of any entry.
struct UnfinishedRows<'a>(&'a Store);

impl Drop for UnfinishedRows<'_> {
    fn drop(&mut self) {
        drop(self.0.replace([Err(StoreError::Closed)], &[]));
    }
}

async fn replace(
    store: &Arc<Store>,
    apart: BlockingMode,
    closed: OwnedRwLockWriteGuard<()>,
    file: &SnapshotFile,
) -> Result<(), RebuildError> {
    let mark = types::codec::encode(&file.label);
    if apart == BlockingMode::Inline {
        return load_at_once(store, file, &mark).await;
    }
    let (parts, mut fed) = mpsc::channel(2);
    let target = Arc::clone(store);
    let replacing = tokio::task::spawn_blocking(move || {
        let _closed = closed;
        let next = || fed.blocking_recv().unwrap_or_else(broken_off).transpose();
        target.replace(std::iter::from_fn(next), &mark)
    });
    feed(file, parts).await;
    replacing
        .await
        .map_err(|error| SnapshotError::Disk(io::Error::other(error)))?
}

/// The same on a single thread. It cannot alternate between reading and writing, so it reads everything first.
async fn load_at_once(store: &Store, file: &SnapshotFile, mark: &[u8]) -> Result<(), RebuildError> {
    let (parts, mut fed) = mpsc::channel(2);
    let read = async {
        let mut all = Vec::new();
        while let Some(part) = fed.recv().await {
            all.push(part);
        }
        all
    };
    let (all, ()) = futures::join!(read, feed(file, parts));
    store.replace(all.into_iter().filter_map(Result::transpose), mark)
}

/// A part of a snapshot for the store. `None` ends the parts. The sender may be dropped at any time, so a channel that
/// closes without `None` is incomplete.
type FedPart = Result<Option<ReplacementPart>, RebuildError>;

fn broken_off() -> FedPart {
    let error = io::Error::other("reading it was broken off");
    Err(SnapshotError::Disk(error).into())
}

/// Sends the parts of a snapshot, and then `None`, or an error.
async fn feed(file: &SnapshotFile, parts: mpsc::Sender<FedPart>) {
    let fed = feed_parts(file, &parts).await;
    // A store that accepts no more parts has failed, and reports it itself.
    drop(parts.send(fed.map(|()| None)).await);
}

/// Of a single file, sends all rows first and then all changes, because a change may come before the row that it changes.
async fn feed_parts(
    file: &SnapshotFile,
    parts: &mpsc::Sender<FedPart>,
) -> Result<(), RebuildError> {
    if let Some(manifest) = &file.manifest {
        let mut layers = LayerReader::open(&file.rows, &manifest.layers).await?;
        while let Some(batch) = layers.next_batch().await? {
            let row = |(key, value): RowChange| Some((key.into(), value?.into()));
            let rows = ReplacementPart::Rows(batch.into_iter().filter_map(row).collect());
            if parts.send(Ok(Some(rows))).await.is_err() {
                break;
            }
            file.rows.note_step();
        }
        return Ok(());
    }
    for changes in [false, true] {
        let mut pieces = file.pieces().await?;
        while let Some(piece) = pieces.next().await? {
            if let Some(part) = decode_part(&piece)?
                && matches!(part, ReplacementPart::Changes(_)) == changes
                && parts.send(Ok(Some(part))).await.is_err()
            {
                return Ok(());
            }
            file.rows.note_step();
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
