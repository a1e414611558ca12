//! Stores the small entries of a pack while the next entries are read.
//!
//! An entry takes its room before its bytes are read, and keeps it until its write ends. So the room bounds the queue,
//! and the reader waits when it is full. After a failure no write begins. Every begun write ends, so that the audit has
//! its outcome.

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use s3s::{S3Error, S3ErrorCode, S3Result};
use std::sync::Arc;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

type Write<'a> = BoxFuture<'a, S3Result<()>>;

/// The reader's end.
pub(super) struct WriteQueue<'a> {
    /// A failure closes it.
    room: Arc<Semaphore>,
    writes: UnboundedSender<Write<'a>>,
}

/// The end that runs the writes.
pub(super) struct Writer<'a> {
    room: Arc<Semaphore>,
    writes: UnboundedReceiver<Write<'a>>,
}

/// The room of one entry.
pub(super) struct Room {
    _shares: OwnedSemaphorePermit,
}

impl<'a> WriteQueue<'a> {
    pub(super) fn new(shares: usize) -> (Self, Writer<'a>) {
        let (room, (sender, receiver)) = (Arc::new(Semaphore::new(shares)), unbounded_channel());
        let queue = Self {
            room: Arc::clone(&room),
            writes: sender,
        };
        let writer = Writer {
            room,
            writes: receiver,
        };
        (queue, writer)
    }

    /// Waits until earlier writes leave room. Fails if a write has failed.
    pub(super) async fn reserve(&self, shares: u32) -> S3Result<Room> {
        match Arc::clone(&self.room).acquire_many_owned(shares).await {
            Ok(shares) => Ok(Room { _shares: shares }),
            Err(_) => Err(stopped()),
        }
    }

    /// Fails if a write has failed.
    pub(super) fn check(&self) -> S3Result<()> {
        match self.room.is_closed() {
            true => Err(stopped()),
            false => Ok(()),
        }
    }

    pub(super) fn push(&self, taken: Room, write: Write<'a>) {
        let room = Arc::clone(&self.room);
        let guarded: Write<'a> = Box::pin(async move {
            let _taken = taken;
            // Whoever has closed the room reports the error.
            if room.is_closed() {
                return Ok(());
            }
            write.await.inspect_err(|_| room.close())
        });
        let is_queued = self.writes.send(guarded).is_ok();
        assert!(is_queued, "the writer outlasts the queue");
    }
}

impl Writer<'_> {
    /// Runs `read`, which owns the queue, and its writes. Succeeds only when all of them have succeeded.
    pub(super) async fn run_beside<T>(self, read: BoxFuture<'_, S3Result<T>>) -> S3Result<T> {
        let room = Arc::clone(&self.room);
        let read = async move { read.await.inspect_err(|_| room.close()) };
        let (read, written) = tokio::join!(read, self.write_all());
        written.and(read)
    }

    async fn write_all(mut self) -> S3Result<()> {
        let mut running: FuturesUnordered<Write<'_>> = FuturesUnordered::new();
        let mut outcome: S3Result<()> = Ok(());
        loop {
            tokio::select! {
                biased;
                Some(write) = self.writes.recv() => running.push(write),
                Some(ended) = running.next() => outcome = outcome.and(ended),
                else => return outcome,
            }
        }
    }
}

/// No caller sees this error: that of the failed write takes its place.
fn stopped() -> S3Error {
    S3ErrorCode::InternalError.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;
    use std::time::Duration;

    #[derive(Default)]
    struct Counts {
        read: u64,
        begun: u64,
        ended: u64,
        most_held: u64,
        most_running: u64,
    }

    /// Reads 20 entries of 2 shares each into a room of 8. In simulated time, a failing write takes one second, and any
    /// other write takes two.
    async fn store(bad_write: Option<u64>, bad_read: Option<u64>) -> (Option<S3ErrorCode>, Counts) {
        let counts = Arc::new(Mutex::new(Counts::default()));
        let (queue, writer) = WriteQueue::new(8);
        let shared = Arc::clone(&counts);
        let read: Write<'_> = Box::pin(async move {
            for number in 0..20 {
                let room = queue.reserve(2).await?;
                if bad_read == Some(number) {
                    return Err(S3ErrorCode::IncompleteBody.into());
                }
                {
                    let mut it = shared.lock();
                    it.read += 1;
                    it.most_held = it.most_held.max(it.read - it.ended);
                }
                let fails = bad_write == Some(number);
                queue.push(room, Box::pin(write(Arc::clone(&shared), fails)));
            }
            Ok(())
        });
        let error = writer.run_beside(read).await.err();
        let counts = std::mem::take(&mut *counts.lock());
        (error.map(|it| it.code().clone()), counts)
    }

    async fn write(counts: Arc<Mutex<Counts>>, fails: bool) -> S3Result<()> {
        {
            let mut it = counts.lock();
            it.begun += 1;
            it.most_running = it.most_running.max(it.begun - it.ended);
        }
        tokio::time::sleep(Duration::from_secs(2 - u64::from(fails))).await;
        counts.lock().ended += 1;
        match fails {
            true => Err(S3ErrorCode::AccessDenied.into()),
            false => Ok(()),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn writes_fill_the_room_and_never_exceed_it() {
        let (error, counts) = store(None, None).await;
        assert_eq!((error, counts.ended), (None, 20));
        assert_eq!((counts.most_held, counts.most_running), (4, 4));
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_failure_begun_writes_end_and_no_other_begins() {
        let cases = [
            (Some(1), None, S3ErrorCode::AccessDenied, 4),
            // The reader has ended well by then.
            (Some(19), None, S3ErrorCode::AccessDenied, 20),
            // Two writes are queued, and have not begun.
            (None, Some(2), S3ErrorCode::IncompleteBody, 0),
        ];
        for (bad_write, bad_read, code, begun) in cases {
            let (error, counts) = store(bad_write, bad_read).await;
            assert_eq!(error, Some(code));
            assert_eq!((counts.begun, counts.ended), (begun, begun));
        }
    }
}
