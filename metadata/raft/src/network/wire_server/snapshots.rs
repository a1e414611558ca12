//! Receives the files of a snapshot from a peer.

use super::{LONGEST_PART, RaftCallError, encode_answer, read};
use crate::network::message::{
    RECEIVED_PATH, ROWS_HELD_PATH, ROWS_OFFERED_PATH, ROWS_PATH, SnapshotFileId,
};
use crate::storage::snapshot::{
    IncomingSnapshot as Received, ResumePoint, SnapshotFile, SnapshotReceiver, SnapshotStore,
};
use rpc::{Incoming, PartError, PartReader};
use seal::frame::FileId;
use std::sync::Arc;
use std::time::Duration;

/// How soon a broken transfer is noticed if the connection stays alive.
const BROKEN_OFF_WITHIN: Duration = Duration::from_secs(10);

/// Answers the calls that come before a snapshot. `None` for any other call.
pub(super) async fn transfer(
    snapshots: &Arc<SnapshotStore>,
    path: &str,
    body: Incoming,
    came: impl Fn() + Send + Sync + 'static,
) -> Option<Result<Vec<u8>, RaftCallError>> {
    Some(match path {
        RECEIVED_PATH => received(snapshots, body).await,
        ROWS_OFFERED_PATH => match read::<Vec<String>>(body).await {
            Ok(names) => {
                snapshots.rows.keep_spares(&names);
                encode_answer(&snapshots.continues_from().await)
            }
            Err(refused) => Err(refused),
        },
        ROWS_HELD_PATH => match read(body).await {
            Ok(id) => {
                came();
                encode_answer(&snapshots.rows.holds(&id).await)
            }
            Err(refused) => Err(refused),
        },
        ROWS_PATH => match receive(snapshots, PartReader::new(body, LONGEST_PART), came).await {
            Ok(None) => encode_answer(&()),
            Ok(Some(_)) => Err(RaftCallError::NotAsked),
            Err(refused) => Err(refused),
        },
        _ => return None,
    })
}

/// How many parts of a snapshot have arrived. Waits until a running transfer has ended.
async fn received(
    snapshots: &Arc<SnapshotStore>,
    body: Incoming,
) -> Result<Vec<u8>, RaftCallError> {
    let SnapshotFileId(of) = read(body).await?;
    let place = tokio::time::timeout(BROKEN_OFF_WITHIN, SnapshotReceiver::of(snapshots)).await;
    let place = place.map_err(|_| RaftCallError::Busy)?;
    encode_answer(&place.has(FileId(of)))
}

pub(super) async fn receive_snapshot(
    snapshots: &Arc<SnapshotStore>,
    parts: PartReader,
    came: impl Fn() + Send + Sync + 'static,
) -> Result<Arc<SnapshotFile>, RaftCallError> {
    let file = receive(snapshots, parts, came).await?;
    file.ok_or(RaftCallError::NotAsked)
}

/// Receives a file part by part on this server's disk, and verifies it there. If the call breaks off, its future is
/// dropped at any point. So the work runs in a task of its own, which ends soon afterwards and keeps the received
/// parts. It calls `came` for each part. `None` for a file of rows.
async fn receive(
    snapshots: &Arc<SnapshotStore>,
    parts: PartReader,
    came: impl Fn() + Send + Sync + 'static,
) -> Result<Option<Arc<SnapshotFile>>, RaftCallError> {
    let receiving = tokio::spawn(receive_parts(Arc::clone(snapshots), parts, came));
    match receiving.await {
        Ok(received) => received,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => Err(RaftCallError::NotRunning),
    }
}

async fn receive_parts(
    snapshots: Arc<SnapshotStore>,
    mut parts: PartReader,
    came: impl Fn() + Send + Sync,
) -> Result<Option<Arc<SnapshotFile>>, RaftCallError> {
    let first = parts.next().await?.ok_or(PartError::Short)?;
    let mut place = SnapshotReceiver::of(&snapshots).await;
    let mut incoming = match ResumePoint::decode(&first) {
        None => place.begin(None, &first).await?,
        Some(ResumePoint { of, with: 0 }) => {
            let label = parts.next().await?.ok_or(PartError::Short)?;
            place.begin(Some(of), &label).await?
        }
        Some(from) => place.resume(from)?,
    };
    match add_all(&mut incoming, &mut parts, &came).await {
        Ok(()) => Ok(place.finish(incoming).await?),
        Err(broke_off @ RaftCallError::Part(_)) => {
            place.keep(incoming);
            Err(broke_off)
        }
        Err(error) => Err(error),
    }
}

async fn add_all(
    incoming: &mut Received,
    parts: &mut PartReader,
    came: &(impl Fn() + Sync),
) -> Result<(), RaftCallError> {
    while let Some(part) = parts.next().await? {
        came();
        incoming.add(&part).await?;
    }
    Ok(())
}
