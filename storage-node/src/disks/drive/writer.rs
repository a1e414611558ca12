//! Group commit: one task per disk appends what waits, and syncs once for all of it.
//!
//! Requests gather while a sync runs; the next batch takes all of them. If a full batch waits before the sync is
//! done, it is written at once, because waiting would gain nothing. So a disk with enough to write is always
//! writing. No timer ever delays a sync.
//!
//! ```text
//! write 1 | sync 1           | sync 2           |
//!         | write 2, if full | write 3, if full | ...
//! ```
//!
//! A small batch is written and synced by one call, which costs less processor time. Nothing is written meanwhile.
//!
//! A sync makes durable what was written before it started. So no batch is acknowledged by the sync of another one.
//! Before an acknowledgement, the volume must still have a name: a deleted file stays writable while it is open,
//! and its records would be lost.
//!
//! After a failed write or sync, nobody knows what the device holds, and another sync could succeed without having
//! written anything. So nothing more is written, and all waiting requests are refused. What was acknowledged before
//! can still be read.

use crate::disks::drive::Drive;
use crate::disks::drive::queue::{QueuedRequest, WriteQueue, WriteRefusal};
use crate::disks::drive::unlinked::{check_all_linked, check_linked};
use crate::format::record;
use crate::format::volume::VolumeId;
use crate::volumes::error::DriveError;
use crate::volumes::plan::{Action, Batch};
use crate::volumes::volume_list_file::VolumeListFile;
use disk::{Buffer, File, SyncedWriteError, is_full};
use futures::future::{self, join, join_all};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use tokio::sync::mpsc;
use types::{ByteCount, ByteOffset};

/// Up to this length, the records of a batch are written and synced by one call, unless they fill more than half a batch.
const SMALL_BATCH: ByteCount = ByteCount::new(512 << 10);

/// Serves requests until all their senders are gone.
pub(crate) async fn run(
    drive: Arc<Drive>,
    mut volume_list: VolumeListFile,
    requests: mpsc::Receiver<QueuedRequest>,
) {
    let mut queue = WriteQueue::new(requests);
    // Whether anything was written since the last clean-up.
    let mut written = true;
    while queue.receive().await {
        let quiet = queue.has_cleanups() && queue.waiting.is_empty() && !written;
        written = !queue.waiting.is_empty();
        while !queue.waiting.is_empty() {
            drive.writer_watchdog.begin();
            let done = perform_next(&drive, &mut volume_list, &mut queue).await;
            drive.writer_watchdog.end();
            match done {
                Ok(()) => {}
                Err(error) if error.is_transient() => {
                    refuse_waiting(&drive, &mut queue.waiting, &error)
                }
                Err(error) => {
                    drive.fail(error);
                    let waiting = queue.waiting.drain(..);
                    waiting.for_each(|request| request.refuse(&drive, WriteRefusal::Failed));
                }
            }
        }
        drive.writer_watchdog.begin();
        let done = clean_up(&drive, &mut volume_list, quiet).await;
        drive.writer_watchdog.end();
        if let Some(error) = done.err().filter(|error| !error.is_transient()) {
            drive.fail(error);
        }
        queue.finish_cleanups();
    }
    seal_before_shutdown(&drive).await;
}

/// Seals the open volume if it is long. The next start then reads its footer instead of scanning it.
async fn seal_before_shutdown(drive: &Drive) {
    if drive.check_writable().is_err() {
        return;
    }
    let long = drive.state().store.seal_for_shutdown();
    if let Err(error) = seal_early(drive, long).await {
        // The next start scans it.
        tracing::warn!(disk = %drive.id, "the open volume was not sealed: {error}");
    }
}

/// Removes volumes that are no longer needed, and seals the open volume if that lets its space be reclaimed.
async fn clean_up(
    drive: &Drive,
    volume_list: &mut VolumeListFile,
    quiet: bool,
) -> Result<(), DriveError> {
    remove_unused_volumes(drive, volume_list, quiet).await?;
    if !quiet || drive.check_writable().is_err() {
        return Ok(());
    }
    let thin = drive.state().store.seal_for_compaction();
    seal_early(drive, thin).await
}

/// Seals the open volume before it is full, if the store has decided so.
async fn seal_early(drive: &Drive, wanted: Option<Action>) -> Result<(), DriveError> {
    if let Some(Action::Seal { volume, at, footer }) = wanted {
        seal(drive, volume, at, footer).await?;
    }
    Ok(())
}

async fn remove_unused_volumes(
    drive: &Drive,
    volume_list: &mut VolumeListFile,
    quiet: bool,
) -> Result<(), DriveError> {
    if drive.check_writable().is_err() {
        return Ok(());
    }
    let volumes = drive.state_mut().store.removable_volumes(quiet);
    if !volumes.is_empty() {
        let unlisted = volume_list.remove(&*drive.disk, &volumes).await;
        let mut state = drive.state_mut();
        if let Err(error) = unlisted {
            // The volumes stay candidates for the next clean-up.
            state.store.remove_volumes(&[]);
            return Err(error);
        }
        state.store.remove_volumes(&volumes);
        state.files.retain(|volume, _| !volumes.contains(volume));
        tracing::debug!(disk = %drive.id, ?volumes, "volumes are no longer needed");
    }
    if volume_list.delete_unlisted_files(&*drive.disk).await? {
        let free = drive.disk.free_space().await.map_err(DriveError::Write)?;
        drive.state_mut().store.set_file_system_free(free);
    }
    Ok(())
}

/// Refuses the waiting shards. Deletes wait on, because they may use space that shards may not. If only
/// deletes wait, they are refused.
fn refuse_waiting(drive: &Drive, waiting: &mut Vec<QueuedRequest>, error: &DriveError) {
    let why = match error {
        DriveError::Write(error) if is_full(error) => WriteRefusal::Full,
        _ => WriteRefusal::Busy,
    };
    let is_put = |request: &mut QueuedRequest| request.shard().is_some();
    let puts: Vec<QueuedRequest> = waiting.extract_if(.., is_put).collect();
    let refused = if puts.is_empty() {
        std::mem::take(waiting)
    } else {
        puts
    };
    for request in refused {
        request.refuse(drive, why);
    }
}

/// Performs one action, unless the disk has failed.
async fn perform_next(
    drive: &Drive,
    volume_list: &mut VolumeListFile,
    queue: &mut WriteQueue,
) -> Result<(), DriveError> {
    let next_batch = queue.written_ahead.take();
    drive.check_writable()?;
    if let Some(batch) = next_batch {
        return commit(drive, batch, queue).await;
    }
    let free = drive.disk.free_space().await.map_err(DriveError::Write)?;
    let action = {
        let mut state = drive.state_mut();
        state.store.set_file_system_free(free);
        state.store.next_action(&queue.requests())
    };
    match action {
        Action::Append(batch) => append(drive, batch, queue).await,
        Action::Seal { volume, at, footer } => seal(drive, volume, at, footer).await,
        Action::Create(volume) => create(drive, volume_list, volume).await,
        Action::Allocate(volume, length) => allocate(drive, volume, length).await,
    }
}

async fn append(drive: &Drive, batch: Batch, queue: &mut WriteQueue) -> Result<(), DriveError> {
    let lengths = batch.writes.iter().map(|write| write.header.length().get());
    if let Some(volume) = batch.volume
        && lengths.sum::<u64>() <= SMALL_BATCH.get().min(drive.batch_limit.get() / 2)
    {
        return append_small(drive, volume, batch, queue).await;
    }
    if let Err(error) = write(drive, &batch, &mut queue.waiting).await {
        drive.state_mut().store.abandon_batch(&batch);
        return Err(error);
    }
    commit(drive, batch, queue).await
}

async fn append_small(
    drive: &Drive,
    volume: VolumeId,
    batch: Batch,
    queue: &mut WriteQueue,
) -> Result<(), DriveError> {
    let file = drive.file(volume);
    let records = records(drive, &batch, &mut queue.waiting).collect();
    match Arc::clone(&file).write_and_sync(records).await {
        Ok(_) => check_linked(drive, volume, &file).await?,
        Err(SyncedWriteError::Sync(error)) => return Err(DriveError::Sync(error)),
        Err(SyncedWriteError::Write(error)) => {
            drive.state_mut().store.abandon_batch(&batch);
            return Err(DriveError::Write(error));
        }
    }
    acknowledge(drive, batch, &mut queue.waiting)
}

/// Syncs a written batch and answers its requests. If the next batch is full before the sync is done, it is
/// written meanwhile.
async fn commit(drive: &Drive, batch: Batch, queue: &mut WriteQueue) -> Result<(), DriveError> {
    let mut its_requests: Vec<QueuedRequest> =
        queue.waiting.drain(..batch.decisions.len()).collect();
    let (synced, next_batch) = match batch.volume {
        None => (Ok(()), None),
        Some(volume) => sync_and_write_ahead(drive, volume, &batch, queue).await,
    };
    if let Err(error) = synced.and_then(|()| acknowledge(drive, batch, &mut its_requests)) {
        queue.waiting.splice(..0, its_requests);
        return Err(error);
    }
    let Some((next_batch, written)) = next_batch else {
        return Ok(());
    };
    if written.is_err() {
        drive.state_mut().store.abandon_batch(&next_batch);
    }
    written.map(|()| queue.written_ahead = Some(next_batch))
}

/// Records a durable batch, and answers its requests, which are the first of `waiting`. After an error they still wait.
fn acknowledge(
    drive: &Drive,
    batch: Batch,
    waiting: &mut Vec<QueuedRequest>,
) -> Result<(), DriveError> {
    let mut removed = Vec::new();
    if batch.volume.is_some() {
        let records = batch.writes.len() + batch.tombstones.len();
        drive.records_per_sync.record(records as f64);
        removed = drive.state_mut().store.finish_append(&batch);
    }
    // Another task may have stopped the disk meanwhile.
    drive.check_writable()?;
    let answered = waiting.drain(..batch.decisions.len());
    for (request, decision) in answered.zip(batch.decisions) {
        request.answer_decision(decision, &removed);
    }
    Ok(())
}

/// Syncs. Returns the result, and the next batch if it was written meanwhile. When this returns, no write is
/// in progress.
async fn sync_and_write_ahead(
    drive: &Drive,
    volume: VolumeId,
    batch: &Batch,
    queue: &mut WriteQueue,
) -> (
    Result<(), DriveError>,
    Option<(Batch, Result<(), DriveError>)>,
) {
    let file = drive.file(volume);
    let mut syncing = pin!(sync(drive, volume, &file));
    let next_batch = tokio::select! {
        biased;
        synced = &mut syncing => return (synced, None),
        next_batch = full_batch(drive, batch, queue) => next_batch,
    };
    let (synced, written) = join(syncing, write(drive, &next_batch, &mut queue.waiting)).await;
    (synced, Some((next_batch, written)))
}

/// Waits until the requests after `pending` fill a batch. If this is cancelled, they are still waiting.
async fn full_batch(drive: &Drive, pending: &Batch, queue: &mut WriteQueue) -> Batch {
    while !queue.exceeds(drive.batch_limit) {
        if !queue.receive_more().await {
            return future::pending().await;
        }
    }
    let next_batch = drive
        .state()
        .store
        .next_batch_during_sync(pending, &queue.requests());
    match next_batch {
        Some(next_batch) => next_batch,
        None => future::pending().await,
    }
}

/// Writes a batch. When this returns, no write is in progress.
async fn write(
    drive: &Drive,
    batch: &Batch,
    waiting: &mut [QueuedRequest],
) -> Result<(), DriveError> {
    let Some(volume) = batch.volume else {
        return Ok(());
    };
    let file = drive.file(volume);
    // Each write starts before the next record is copied. So the disk does not wait for all copies.
    let mut writes = Vec::new();
    for (at, record) in records(drive, batch, waiting) {
        let mut write = future::maybe_done(file.write(at, record));
        let _started = futures::poll!(&mut write);
        writes.push(write);
    }
    join_all(&mut writes).await;
    let results = writes.iter_mut().map(|write| Pin::new(write).take_output());
    worst_error(results.flatten())
}

/// The records of a batch with their positions. Each is encoded when it is taken.
fn records<'a>(
    drive: &Drive,
    batch: &'a Batch,
    waiting: &'a mut [QueuedRequest],
) -> impl Iterator<Item = (ByteOffset, Buffer)> + Send + use<'a> {
    let disk = drive.id;
    let shards = batch.writes.iter().map(move |write| {
        let key = waiting[write.request].shard().map(|put| put.key);
        assert_eq!(
            key,
            Some(write.header.key),
            "header and payload are of one shard"
        );
        assert_eq!(
            write.at, write.header.position,
            "a record names its position"
        );
        let payload = waiting[write.request].take_payload();
        let record = match payload.expect("a payload is written once") {
            (payload, Some(buffer)) => {
                record::encode_in_place(disk, &write.header, buffer.into_buffer(payload))
            }
            (payload, None) => record::encode(disk, &write.header, &payload),
        };
        (write.at, record)
    });
    let tombstones = batch.tombstones.iter();
    shards.chain(tombstones.map(move |(at, record)| (*at, record.encode(disk))))
}

/// The result of several writes. An error that stops the disk comes before one that does not.
fn worst_error(results: impl Iterator<Item = io::Result<()>>) -> Result<(), DriveError> {
    let errors = results.filter_map(Result::err);
    let worst = errors
        .map(DriveError::Write)
        .min_by_key(DriveError::is_transient);
    worst.map_or(Ok(()), Err)
}

async fn sync(drive: &Drive, volume: VolumeId, file: &Arc<dyn File>) -> Result<(), DriveError> {
    file.sync().await.map_err(DriveError::Sync)?;
    check_linked(drive, volume, file).await
}

async fn seal(
    drive: &Drive,
    volume: VolumeId,
    at: ByteOffset,
    footer: Buffer,
) -> Result<(), DriveError> {
    let last = drive.state().store.acknowledged_end();
    assert_eq!(
        (volume, at),
        (last.volume, last.end),
        "a footer follows the last record"
    );
    let file = drive.file(volume);
    let end = (at + ByteCount::of(&footer)) - ByteOffset::ZERO;
    file.write(at, footer).await.map_err(DriveError::Write)?;
    file.set_length(end).await.map_err(DriveError::Write)?;
    sync(drive, volume, &file).await?;
    drive.state_mut().store.finish_seal();
    Ok(())
}

async fn create(
    drive: &Drive,
    volume_list: &mut VolumeListFile,
    volume: VolumeId,
) -> Result<(), DriveError> {
    check_all_linked(drive).await?;
    let name = volume.file_name();
    let file = match drive.disk.create(&name).await {
        // An earlier attempt failed on a full file system. Nothing was written to the file.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => drive.disk.open(&name).await,
        other => other,
    };
    let file = file.map_err(DriveError::Write)?;
    file.sync().await.map_err(DriveError::Sync)?;
    drive.disk.sync_folder().await.map_err(DriveError::Sync)?;
    volume_list.add(&*drive.disk, volume).await?;
    let mut state = drive.state_mut();
    state.files.insert(volume, file);
    state.store.finish_create(volume);
    Ok(())
}

async fn allocate(drive: &Drive, volume: VolumeId, length: ByteCount) -> Result<(), DriveError> {
    let allocated = drive.file(volume).allocate(length).await;
    allocated.map_err(DriveError::Write)?;
    drive.state_mut().store.finish_allocate(length);
    Ok(())
}
