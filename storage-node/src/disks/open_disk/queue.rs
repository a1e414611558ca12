//! Requests to a disk's writer: how they are queued, and how they are answered.

use crate::disks::open_disk::reads::RecordComparison;
use crate::disks::open_disk::{DiskHandle, OpenDisk};
use crate::format::record;
use crate::format::record_buffer::FilledRecordBuffer;
use crate::format::tombstone::Tombstone;
use crate::volumes::index::RecordLocation;
use crate::volumes::plan::{Batch, DeletedShards, RequestDecision, WriteRequest};
use bytes::Bytes;
use messages::shard_store::{DiskState, PutError, PutShard};
use std::mem;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::Instant;
use types::placement::Slot;
use types::{ByteCount, DiskId, Epoch, GroupId};

/// Before each further attempt, the record under the key must have been removed and written again.
const MAX_PUT_ATTEMPTS: u32 = 5;
/// Requests that may wait for a disk. Further ones get `Busy`.
pub(crate) const MAX_QUEUED: usize = 256;

/// Why a delete failed. After `DiskFailed`, `DiskUnavailable` and `Full` the shards may still turn out to be
/// gone.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DeleteError {
    /// The delete was decided before the disk joined the slot, so it does not concern the shards that are
    /// there now. Drop it.
    #[error("the delete was decided in {sent:?}, and the disk joined the slot in {joined:?}")]
    StaleEpoch {
        sent: Epoch,
        /// Epoch in which the disk joined.
        joined: Epoch,
    },
    /// According to the group table that this server knows, another disk holds the slot. Or it knows no table yet.
    #[error("{disk} does not hold {slot:?} of {group}, as far as this server knows")]
    NotHeld {
        disk: DiskId,
        group: GroupId,
        slot: Slot,
    },
    /// The disk is absent, stopped or on another server.
    #[error("{disk} is not available")]
    DiskUnavailable { disk: DiskId },
    /// Even the space that is reserved for deletes is used up.
    #[error("{disk} has no room for a tombstone")]
    Full { disk: DiskId },
    /// Too many requests wait for this disk. Retry later.
    #[error("{disk} is busy")]
    Busy { disk: DiskId },
    /// The disk failed and was stopped.
    #[error("{disk} failed")]
    DiskFailed { disk: DiskId },
}

/// Which space of the disk a shard may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Allowance {
    Free,
    /// Also a part of the reserve: the shard restores the redundancy of an acknowledged chunk.
    Reserve,
}

enum QueueError {
    Busy,
    Stopped,
}

impl DiskHandle {
    /// Waits until the queue has room for the writes of a shared exchange. They may take half of it. Otherwise a few
    /// gateways with a burst would fill it, and be told that the disk is busy.
    pub(crate) async fn room_for_writes(&self, count: usize) -> Option<OwnedSemaphorePermit> {
        let count = u32::try_from(count).ok()?;
        let room = Arc::clone(&self.shared_writes);
        room.acquire_many_owned(count).await.ok()
    }

    /// Stores a well-formed shard. `buffer` is the record's buffer, if the payload was received in one.
    pub(crate) async fn put(
        &self,
        mut put: PutShard,
        mut buffer: Option<FilledRecordBuffer>,
        allowance: Allowance,
    ) -> Result<(), PutError> {
        let open_disk = &*self.open_disk;
        let disk = open_disk.id;
        let mut damaged = None;
        // Each attempt finds another record under the key: the previous one was damaged, or was removed
        // meanwhile.
        for _ in 0..MAX_PUT_ATTEMPTS {
            match open_disk.condition() {
                DiskState::Serving => {}
                DiskState::Failed(_) => return Err(PutError::DiskFailed { disk }),
                _ => return Err(PutError::DiskUnavailable { disk }),
            }
            let (answer, stored) = oneshot::channel();
            // The payload moves into the request. If others still held it, the writer would have to copy it.
            self.send(QueuedRequest::Put(
                put,
                buffer.take(),
                damaged,
                allowance,
                answer,
            ))
            .map_err(|unsent| match unsent {
                QueueError::Busy => PutError::Busy { disk },
                QueueError::Stopped => PutError::DiskUnavailable { disk },
            })?;
            let began = Instant::now();
            let stored = stored.await;
            let stored = stored.unwrap_or(Err(PutError::DiskUnavailable { disk }))?;
            let PutOutcome::Existing(location, sent) = stored else {
                open_disk.latencies.writes.record(began.elapsed());
                return Ok(());
            };
            put = sent;
            match open_disk.compare_with_stored(location, &put).await? {
                RecordComparison::Same => return Ok(()),
                RecordComparison::Different => return Err(PutError::Conflict { key: put.key }),
                RecordComparison::Damaged => {
                    tracing::warn!(%disk, key = %put.key, "a damaged record is replaced");
                    damaged = Some(location);
                }
                RecordComparison::Gone => damaged = None,
            }
        }
        Err(PutError::Busy { disk })
    }

    /// Queues a delete. The returned future waits for the result. The delete happens even if nobody waits.
    pub(crate) fn delete(
        &self,
        tombstone: Tombstone,
    ) -> Result<impl Future<Output = Result<DeletedShards, DeleteError>> + use<>, DeleteError> {
        let disk = self.open_disk.id;
        match self.open_disk.condition() {
            DiskState::Serving => {}
            DiskState::Failed(_) => return Err(DeleteError::DiskFailed { disk }),
            _ => return Err(DeleteError::DiskUnavailable { disk }),
        }
        let (answer, removed) = oneshot::channel();
        self.send(QueuedRequest::Delete(tombstone, answer))
            .map_err(|unsent| match unsent {
                QueueError::Busy => DeleteError::Busy { disk },
                QueueError::Stopped => DeleteError::DiskUnavailable { disk },
            })?;
        Ok(async move {
            match removed.await {
                Ok(Ok(removed)) => Ok(removed),
                Ok(Err(WriteRefusal::Full)) => Err(DeleteError::Full { disk }),
                Ok(Err(WriteRefusal::Busy)) => Err(DeleteError::Busy { disk }),
                Ok(Err(WriteRefusal::Failed)) => Err(DeleteError::DiskFailed { disk }),
                Err(_stopped) => Err(DeleteError::DiskUnavailable { disk }),
            }
        })
    }

    /// Removes volumes that are no longer needed. Returns when that and all earlier requests are done;
    /// `false` if the disk cannot.
    pub(crate) async fn clean_up(&self) -> bool {
        let (answer, done) = oneshot::channel();
        self.send(QueuedRequest::CleanUp(answer)).is_ok() && done.await.is_ok()
    }

    /// Writes the shard that lies at `from` again, in the open volume. The index changes only when the new
    /// record is durable. Returns whether the shard was still at `from`.
    pub(crate) async fn send_move(
        &self,
        put: PutShard,
        from: RecordLocation,
    ) -> Result<bool, WriteRefusal> {
        let (answer, moved) = oneshot::channel();
        let sent = self.send(QueuedRequest::Move(put, from, answer));
        sent.map_err(|_| WriteRefusal::Full)?;
        moved.await.unwrap_or(Err(WriteRefusal::Failed))
    }

    fn send(&self, request: QueuedRequest) -> Result<(), QueueError> {
        let requests = self.requests.lock();
        let requests = requests.as_ref().ok_or(QueueError::Stopped)?;
        requests.try_send(request).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => QueueError::Busy,
            mpsc::error::TrySendError::Closed(_) => QueueError::Stopped,
        })
    }
}

/// The queue between the callers and the writer task.
pub(crate) struct WriteQueue {
    requests: mpsc::Receiver<QueuedRequest>,
    /// Requests that must become durable, in order.
    pub(crate) waiting: Vec<QueuedRequest>,
    /// Clean-ups are answered when no other request waits.
    cleanups: Vec<QueuedRequest>,
    /// A batch that is already written, but not synced. It answers the first waiting requests.
    pub(crate) written_ahead: Option<Batch>,
}

impl WriteQueue {
    pub(crate) fn new(requests: mpsc::Receiver<QueuedRequest>) -> Self {
        Self {
            requests,
            waiting: Vec::with_capacity(MAX_QUEUED),
            cleanups: Vec::new(),
            written_ahead: None,
        }
    }

    /// Waits until there are requests, and takes all of them. Returns `false` when no more can come.
    pub(crate) async fn receive(&mut self) -> bool {
        let room = MAX_QUEUED.saturating_sub(self.waiting.len());
        let any = self.requests.recv_many(&mut self.waiting, room).await > 0;
        let cleanups = self.waiting.extract_if(.., |request| request.is_cleanup());
        self.cleanups.extend(cleanups);
        any
    }

    /// Like `receive`, but takes nothing while a clean-up waits, so that later requests do not delay it. Safe
    /// to cancel.
    pub(crate) async fn receive_more(&mut self) -> bool {
        !self.has_cleanups() && self.waiting.len() < MAX_QUEUED && self.receive().await
    }

    pub(crate) fn has_cleanups(&self) -> bool {
        !self.cleanups.is_empty()
    }

    /// Answers the clean-ups. All requests before them are done.
    pub(crate) fn finish_cleanups(&mut self) {
        self.cleanups
            .drain(..)
            .for_each(QueuedRequest::finish_cleanup);
    }

    pub(crate) fn requests(&self) -> Vec<WriteRequest<'_>> {
        self.waiting.iter().map(QueuedRequest::request).collect()
    }

    /// Whether the waiting shards, and one more like the last, are longer than a batch.
    pub(crate) fn exceeds(&self, batch: ByteCount) -> bool {
        let shards = self.waiting.iter().filter_map(QueuedRequest::shard);
        let lengths = shards.map(|put| record::length(ByteCount::of(&put.payload)).get());
        let (sum, last) = lengths.fold((0, 0), |(sum, _), length| (sum + length, length));
        sum + last > batch.get()
    }
}

/// A request to the writer. It is answered when it is durable.
pub(crate) enum QueuedRequest {
    /// A shard, the record's buffer if the payload lies in one, and where its damaged record was found.
    Put(
        PutShard,
        Option<FilledRecordBuffer>,
        Option<RecordLocation>,
        Allowance,
        oneshot::Sender<Result<PutOutcome, PutError>>,
    ),
    /// A shard that the writer moves to the open volume, and its present place. The answer says whether it
    /// was still there.
    Move(
        PutShard,
        RecordLocation,
        oneshot::Sender<Result<bool, WriteRefusal>>,
    ),
    Delete(
        Tombstone,
        oneshot::Sender<Result<DeletedShards, WriteRefusal>>,
    ),
    /// Remove volumes that are no longer needed; also the open one if nothing was written since the last
    /// clean-up.
    CleanUp(oneshot::Sender<()>),
}

#[derive(Debug)]
pub(crate) enum PutOutcome {
    Durable,
    /// There is already a durable record under its key. Compare it with the new one.
    Existing(RecordLocation, PutShard),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum WriteRefusal {
    Full,
    /// The process has too many files open.
    Busy,
    Failed,
}

impl QueuedRequest {
    pub(crate) fn is_cleanup(&self) -> bool {
        matches!(self, Self::CleanUp(_))
    }

    pub(crate) fn finish_cleanup(self) {
        if let Self::CleanUp(answer) = self {
            let _abandoned = answer.send(());
        }
    }

    pub(crate) fn request(&self) -> WriteRequest<'_> {
        match self {
            Self::Put(put, _, damaged, Allowance::Free, _) => WriteRequest::Put(put, *damaged),
            Self::Put(put, _, damaged, Allowance::Reserve, _) => {
                WriteRequest::Repair(put, *damaged)
            }
            Self::Move(put, from, _) => WriteRequest::Move(put, *from),
            Self::Delete(tombstone, _) => WriteRequest::Delete(*tombstone),
            Self::CleanUp(_) => unreachable!("a clean-up writes nothing"),
        }
    }

    /// The shard that this request writes, if it writes one.
    pub(crate) fn shard(&self) -> Option<&PutShard> {
        match self {
            Self::Put(put, ..) | Self::Move(put, ..) => Some(put),
            Self::Delete(..) | Self::CleanUp(_) => None,
        }
    }

    /// Takes the payload out of the request. Each payload is written once, or refused.
    pub(crate) fn take_payload(&mut self) -> Option<(Bytes, Option<FilledRecordBuffer>)> {
        match self {
            Self::Put(put, buffer, ..) => Some((mem::take(&mut put.payload), buffer.take())),
            Self::Move(put, ..) => Some((mem::take(&mut put.payload), None)),
            Self::Delete(..) | Self::CleanUp(_) => None,
        }
    }

    /// The caller may be gone. What was done stays done.
    pub(crate) fn refuse(self, open_disk: &OpenDisk, why: WriteRefusal) {
        let disk = open_disk.id;
        match self {
            Self::Put(.., answer) => {
                let error = match why {
                    // The file system had less room than the store knew of.
                    WriteRefusal::Full => PutError::Full {
                        disk,
                        by_shards: false,
                    },
                    WriteRefusal::Busy => PutError::Busy { disk },
                    WriteRefusal::Failed => PutError::DiskFailed { disk },
                };
                let _abandoned = answer.send(Err(error));
            }
            Self::Move(_, _, answer) => {
                let _abandoned = answer.send(Err(why));
            }
            Self::Delete(_, answer) => {
                let _abandoned = answer.send(Err(why));
            }
            Self::CleanUp(_) => {}
        }
    }

    pub(crate) fn answer_decision(self, decision: RequestDecision, removed: &[DeletedShards]) {
        match (self, decision) {
            (Self::Put(put, .., answer), decision) => {
                let _abandoned = answer.send(match decision {
                    RequestDecision::Compare(location) => Ok(PutOutcome::Existing(location, put)),
                    RequestDecision::Refuse(error) => Err(error),
                    _ => Ok(PutOutcome::Durable),
                });
            }
            (Self::Move(_, _, answer), decision) => {
                let _abandoned = answer.send(match decision {
                    RequestDecision::Append(_) => Ok(true),
                    RequestDecision::Refuse(_) => Err(WriteRefusal::Full),
                    _ => Ok(false),
                });
            }
            (Self::Delete(_, answer), decision) => {
                let _abandoned = answer.send(match decision {
                    RequestDecision::Delete(range) => Ok(removed[range]),
                    _ => Ok(DeletedShards::default()),
                });
            }
            (Self::CleanUp(_), _) => {}
        }
    }
}
