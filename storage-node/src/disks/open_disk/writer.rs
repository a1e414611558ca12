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
//! A batch that is at most half full is written and synced by one call, which wakes one thread and not three. Nothing is written
//! meanwhile. If the disk falls behind that way, its next batch is fuller.
//!
//! A sync makes durable what was written before it started. So no batch is acknowledged by the sync of another one.
//! Before an acknowledgement, the volume must still have a name: a deleted file stays writable while it is open,
//! and its records would be lost.
//!
//! After a failed write or sync, nobody knows what the device holds, and another sync could succeed without having
//! written anything. So nothing more is written, and all waiting requests are refused. What was acknowledged before
//! can still be read.
//!
//! Without writing ahead, a disk loses a third of its throughput. Writing ahead batches that are not full would double
//! the syncs. A batch that is written ahead has only new shards under new keys: the order of other records matters, and a
//! power cut may keep any part of what is not synced.

use crate::disks::open_disk::OpenDisk;
use crate::disks::open_disk::queue::{QueuedRequest, WriteQueue, WriteRefusal};
use crate::disks::open_disk::unlinked::{check_all_linked, check_linked};
use crate::format::record;
use crate::format::volume::VolumeId;
use crate::volumes::error::DiskError;
use crate::volumes::plan::{Action, Batch};
use crate::volumes::volume_list_file::VolumeListFile;
use disk::{Buffer, File, SyncedWriteError, is_full};
use futures::future::{self, join, join_all};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use tokio::sync::mpsc;
use types::{ByteCount, ByteOffset};

/// Serves requests until all their senders are gone.
pub(crate) async fn run(
    open_disk: Arc<OpenDisk>,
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
            open_disk.writer_watchdog.begin();
            let timed = open_disk.latencies.writer.begin();
            let done = perform_next(&open_disk, &mut volume_list, &mut queue).await;
            drop(timed);
            open_disk.end_call(&open_disk.writer_watchdog);
            match done {
                Ok(()) => {}
                Err(error) if error.is_transient() => {
                    refuse_waiting(&open_disk, &mut queue.waiting, &error)
                }
                Err(error) => {
                    open_disk.fail(error);
                    let waiting = queue.waiting.drain(..);
                    waiting.for_each(|request| request.refuse(&open_disk, WriteRefusal::Failed));
                }
            }
        }
        open_disk.writer_watchdog.begin();
        let done = clean_up(&open_disk, &mut volume_list, quiet).await;
        open_disk.end_call(&open_disk.writer_watchdog);
        if let Some(error) = done.err().filter(|error| !error.is_transient()) {
            open_disk.fail(error);
        }
        queue.finish_cleanups();
    }
    seal_before_shutdown(&open_disk).await;
}

/// Seals the open volume if it is long. The next start then reads its footer instead of scanning it.
async fn seal_before_shutdown(open_disk: &OpenDisk) {
    if open_disk.check_writable().is_err() {
        return;
    }
    let long = open_disk.state().store.seal_for_shutdown();
    if let Err(error) = seal_early(open_disk, long).await {
        // The next start scans it.
        tracing::warn!(disk = %open_disk.id, "the open volume was not sealed: {error}");
    }
}

/// Removes volumes that are no longer needed, and seals the open volume if that lets its space be reclaimed.
async fn clean_up(
    open_disk: &OpenDisk,
    volume_list: &mut VolumeListFile,
    quiet: bool,
) -> Result<(), DiskError> {
    remove_unused_volumes(open_disk, volume_list, quiet).await?;
    if !quiet || open_disk.check_writable().is_err() {
        return Ok(());
    }
    let thin = open_disk.state().store.seal_for_compaction();
    seal_early(open_disk, thin).await
}

/// Seals the open volume before it is full, if the store has decided so.
async fn seal_early(open_disk: &OpenDisk, wanted: Option<Action>) -> Result<(), DiskError> {
    if let Some(Action::Seal { volume, at, footer }) = wanted {
        seal(open_disk, volume, at, footer).await?;
    }
    Ok(())
}

async fn remove_unused_volumes(
    open_disk: &OpenDisk,
    volume_list: &mut VolumeListFile,
    quiet: bool,
) -> Result<(), DiskError> {
    if open_disk.check_writable().is_err() {
        return Ok(());
    }
    let volumes = open_disk.state_mut().store.removable_volumes(quiet);
    if !volumes.is_empty() {
        let unlisted = volume_list.remove(&*open_disk.disk, &volumes).await;
        let mut state = open_disk.state_mut();
        if let Err(error) = unlisted {
            // The volumes stay candidates for the next clean-up.
            state.store.remove_volumes(&[]);
            return Err(error);
        }
        state.store.remove_volumes(&volumes);
        state.files.retain(|volume, _| !volumes.contains(volume));
        tracing::debug!(disk = %open_disk.id, ?volumes, "volumes are no longer needed");
    }
    if volume_list.delete_unlisted_files(&*open_disk.disk).await? {
        let free = open_disk
            .disk
            .free_space()
            .await
            .map_err(DiskError::Write)?;
        open_disk.state_mut().store.set_file_system_free(free);
    }
    Ok(())
}

/// Refuses the waiting shards. Deletes wait on, because they may use space that shards may not. If only
/// deletes wait, they are refused.
fn refuse_waiting(open_disk: &OpenDisk, waiting: &mut Vec<QueuedRequest>, error: &DiskError) {
    let why = match error {
        DiskError::Write(error) if is_full(error) => WriteRefusal::Full,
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
        request.refuse(open_disk, why);
    }
}

/// Performs one action, unless the disk has failed.
async fn perform_next(
    open_disk: &OpenDisk,
    volume_list: &mut VolumeListFile,
    queue: &mut WriteQueue,
) -> Result<(), DiskError> {
    let next_batch = queue.written_ahead.take();
    open_disk.check_writable()?;
    if let Some(batch) = next_batch {
        return commit(open_disk, batch, queue).await;
    }
    let free = open_disk
        .disk
        .free_space()
        .await
        .map_err(DiskError::Write)?;
    let action = {
        let mut state = open_disk.state_mut();
        state.store.set_file_system_free(free);
        state.store.next_action(&queue.requests())
    };
    match action {
        Action::Append(batch) => append(open_disk, batch, queue).await,
        Action::Seal { volume, at, footer } => seal(open_disk, volume, at, footer).await,
        Action::Create(volume) => create(open_disk, volume_list, volume).await,
        Action::Allocate(volume, length) => allocate(open_disk, volume, length).await,
    }
}

async fn append(
    open_disk: &OpenDisk,
    batch: Batch,
    queue: &mut WriteQueue,
) -> Result<(), DiskError> {
    let lengths = batch.writes.iter().map(|write| write.header.length().get());
    if let Some(volume) = batch.volume
        && lengths.sum::<u64>() <= open_disk.batch_limit.get() / 2
    {
        return append_and_sync(open_disk, volume, batch, queue).await;
    }
    if let Err(error) = write(open_disk, &batch, &mut queue.waiting).await {
        open_disk.state_mut().store.abandon_batch(&batch);
        return Err(error);
    }
    commit(open_disk, batch, queue).await
}

async fn append_and_sync(
    open_disk: &OpenDisk,
    volume: VolumeId,
    batch: Batch,
    queue: &mut WriteQueue,
) -> Result<(), DiskError> {
    let file = open_disk.file(volume);
    let records = records(open_disk, &batch, &mut queue.waiting).collect();
    match Arc::clone(&file).write_and_sync(records).await {
        Ok(_) => check_linked(open_disk, volume, &file).await?,
        Err(SyncedWriteError::Sync(error)) => return Err(DiskError::Sync(error)),
        Err(SyncedWriteError::Write(error)) => {
            open_disk.state_mut().store.abandon_batch(&batch);
            return Err(DiskError::Write(error));
        }
    }
    acknowledge(open_disk, batch, &mut queue.waiting)
}

/// Syncs a written batch and answers its requests. If the next batch is full before the sync is done, it is
/// written meanwhile.
async fn commit(
    open_disk: &OpenDisk,
    batch: Batch,
    queue: &mut WriteQueue,
) -> Result<(), DiskError> {
    let mut its_requests: Vec<QueuedRequest> =
        queue.waiting.drain(..batch.decisions.len()).collect();
    let (synced, next_batch) = match batch.volume {
        None => (Ok(()), None),
        Some(volume) => sync_and_write_ahead(open_disk, volume, &batch, queue).await,
    };
    if let Err(error) = synced.and_then(|()| acknowledge(open_disk, batch, &mut its_requests)) {
        queue.waiting.splice(..0, its_requests);
        return Err(error);
    }
    let Some((next_batch, written)) = next_batch else {
        return Ok(());
    };
    if written.is_err() {
        open_disk.state_mut().store.abandon_batch(&next_batch);
    }
    written.map(|()| queue.written_ahead = Some(next_batch))
}

/// Records a durable batch, and answers its requests, which are the first of `waiting`. After an error they still wait.
fn acknowledge(
    open_disk: &OpenDisk,
    batch: Batch,
    waiting: &mut Vec<QueuedRequest>,
) -> Result<(), DiskError> {
    let mut removed = Vec::new();
    if batch.volume.is_some() {
        let records = batch.writes.len() + batch.tombstones.len();
        open_disk.records_per_sync.record(records as f64);
        removed = open_disk.state_mut().store.finish_append(&batch);
    }
    // Another task may have stopped the disk meanwhile.
    open_disk.check_writable()?;
    let answered = waiting.drain(..batch.decisions.len());
    for (request, decision) in answered.zip(batch.decisions) {
        request.answer_decision(decision, &removed);
    }
    Ok(())
}

/// Syncs. Returns the result, and the next batch if it was written meanwhile. When this returns, no write is
/// in progress.
async fn sync_and_write_ahead(
    open_disk: &OpenDisk,
    volume: VolumeId,
    batch: &Batch,
    queue: &mut WriteQueue,
) -> (
    Result<(), DiskError>,
    Option<(Batch, Result<(), DiskError>)>,
) {
    let file = open_disk.file(volume);
    let mut syncing = pin!(sync(open_disk, volume, &file));
    let next_batch = tokio::select! {
        biased;
        synced = &mut syncing => return (synced, None),
        next_batch = full_batch(open_disk, batch, queue) => next_batch,
    };
    let (synced, written) = join(syncing, write(open_disk, &next_batch, &mut queue.waiting)).await;
    (synced, Some((next_batch, written)))
}

/// Waits until the requests after `pending` fill a batch. If this is cancelled, they are still waiting.
async fn full_batch(open_disk: &OpenDisk, pending: &Batch, queue: &mut WriteQueue) -> Batch {
    while !queue.exceeds(open_disk.batch_limit) {
        if !queue.receive_more().await {
            return future::pending().await;
        }
    }
    let next_batch = open_disk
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
    open_disk: &OpenDisk,
    batch: &Batch,
    waiting: &mut [QueuedRequest],
) -> Result<(), DiskError> {
    let Some(volume) = batch.volume else {
        return Ok(());
    };
    let file = open_disk.file(volume);
    // Each write starts before the next record is copied. So the disk does not wait for all copies.
    let mut writes = Vec::new();
    for (at, record) in records(open_disk, batch, waiting) {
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
    open_disk: &OpenDisk,
    batch: &'a Batch,
    waiting: &'a mut [QueuedRequest],
) -> impl Iterator<Item = (ByteOffset, Buffer)> + Send + use<'a> {
    let disk = open_disk.id;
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
fn worst_error(results: impl Iterator<Item = io::Result<()>>) -> Result<(), DiskError> {
    let errors = results.filter_map(Result::err);
    let worst = errors
        .map(DiskError::Write)
        .min_by_key(DiskError::is_transient);
    worst.map_or(Ok(()), Err)
}

async fn sync(
    open_disk: &OpenDisk,
    volume: VolumeId,
    file: &Arc<dyn File>,
) -> Result<(), DiskError> {
    file.sync().await.map_err(DiskError::Sync)?;
    check_linked(open_disk, volume, file).await
}

async fn seal(
    open_disk: &OpenDisk,
    volume: VolumeId,
    at: ByteOffset,
    footer: Buffer,
) -> Result<(), DiskError> {
    let last = open_disk.state().store.acknowledged_end();
    assert_eq!(
        (volume, at),
        (last.volume, last.end),
        "a footer follows the last record"
    );
    let file = open_disk.file(volume);
    let end = (at + ByteCount::of(&footer)) - ByteOffset::ZERO;
    file.write(at, footer).await.map_err(DiskError::Write)?;
    file.set_length(end).await.map_err(DiskError::Write)?;
    sync(open_disk, volume, &file).await?;
    open_disk.state_mut().store.finish_seal();
    Ok(())
}

async fn create(
    open_disk: &OpenDisk,
    volume_list: &mut VolumeListFile,
    volume: VolumeId,
) -> Result<(), DiskError> {
    check_all_linked(open_disk).await?;
    let name = volume.file_name();
    let file = match open_disk.disk.create(&name).await {
        // An earlier attempt failed on a full file system. Nothing was written to the file.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            open_disk.disk.open(&name).await
        }
        other => other,
    };
    let file = file.map_err(DiskError::Write)?;
    file.sync().await.map_err(DiskError::Sync)?;
    open_disk
        .disk
        .sync_folder()
        .await
        .map_err(DiskError::Sync)?;
    volume_list.add(&*open_disk.disk, volume).await?;
    let mut state = open_disk.state_mut();
    state.files.insert(volume, file);
    state.store.finish_create(volume);
    Ok(())
}

async fn allocate(
    open_disk: &OpenDisk,
    volume: VolumeId,
    length: ByteCount,
) -> Result<(), DiskError> {
    let allocated = open_disk.file(volume).allocate(length).await;
    allocated.map_err(DiskError::Write)?;
    open_disk.state_mut().store.finish_allocate(length);
    Ok(())
}
