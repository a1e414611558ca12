//! Replaces the store's rows by those of a snapshot file.

use crate::start_error::RebuildError;
use crate::state_machine::ApplyLock;
use crate::storage::blocking::BlockingMode;
use crate::storage::snapshot::{SnapshotError, SnapshotFile, decode_part};
use crate::type_config::AppliedMark;
use metadata_state::store::{ReplacementPart, Store};
use std::io;
use std::sync::Arc;
use tokio::sync::mpsc;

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
    let mark = types::codec::encode(&file.label);
    let closed = gate.write().await;
    if gate.apart == BlockingMode::Inline {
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

/// Sends all rows first, and then all changes, because in the file a change may come before the row that it changes.
async fn feed_parts(
    file: &SnapshotFile,
    parts: &mpsc::Sender<FedPart>,
) -> Result<(), RebuildError> {
    for changes in [false, true] {
        let mut pieces = file.pieces().await?;
        while let Some(piece) = pieces.next().await? {
            if let Some(part) = decode_part(&piece)?
                && matches!(part, ReplacementPart::Changes(_)) == changes
                && parts.send(Ok(Some(part))).await.is_err()
            {
                return Ok(());
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
