//! Two rings: one with a thread that owns it, and one that tasks submit their reads to (`read_ring`).
//!
//! The kernel reads and writes a buffer for as long as an operation is in flight, even if the future that asked for it
//! was dropped. So buffer and file live in a table (`in_flight_table`) from submission to completion, and nowhere else:
//!
//! ```text
//! queue --start--> table --submit--> kernel --completion--> table --short?--> submitted again
//!                                                             \--whole, or failed--> answered
//! ```
//!
//! - At most [`MAX_IN_FLIGHT`] operations are in flight. The completion queue is larger, so it cannot overflow.
//! - The thread sleeps in the kernel. An eventfd that the ring polls wakes it for new work (`handoff`).
//! - Only reads and writes go through a ring. Syncs run on threads.
//! - If a ring fails, every caller gets an error, and memory that the kernel may still use is never freed
//!   ([`RingOperation::abandon`]).

mod driver;
mod handoff;
mod in_flight_table;
mod operation;
mod read_ring;

pub(crate) use operation::{OperationWork, RingOperation};
pub(crate) use read_ring::ReadRing;

use crate::buffer::Buffer;
use crate::engine::folder::RawFile;
use crate::engine::thread_pool::stopped_error;
use crate::sync;
use driver::{EventFd, RingDriver, RingWaker};
use handoff::Doorbell;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use tokio::sync::mpsc;
use types::background::run_essential;

/// Operations in flight.
const MAX_IN_FLIGHT: u32 = 120;

/// Hands operations to a ring's thread. When it is dropped, the thread completes what it has and ends.
pub(crate) struct RingHandle {
    /// `None` only while dropping: the queue must be closed before the driver is woken to see it.
    queue: Option<mpsc::Sender<RingOperation>>,
    waker: Arc<RingWaker>,
}

impl RingHandle {
    /// Queues an operation; waits while the queue is full.
    pub(crate) async fn submit(&self, operation: RingOperation) -> io::Result<()> {
        let sent = self.queue().send(operation).await;
        sent.map_err(|_| ring_failed_error())?;
        self.waker.doorbell.ring(|| self.waker.event.wake());
        Ok(())
    }

    /// Whether the ring has failed: it takes no operations any more.
    pub(crate) fn has_failed(&self) -> bool {
        self.queue().is_closed()
    }

    fn queue(&self) -> &mpsc::Sender<RingOperation> {
        self.queue.as_ref().expect("open until dropped")
    }
}

impl Drop for RingHandle {
    fn drop(&mut self) {
        self.queue = None;
        self.waker.event.wake();
    }
}

/// The error of every operation that a failed ring had, and of every later one.
pub(crate) fn ring_failed_error() -> io::Error {
    io::Error::other("io_uring failed; the server's log says why")
}

/// Whether the kernel may take the same call a moment later: it was interrupted, or is short of memory.
fn is_temporary(error: &io::Error) -> bool {
    matches!(
        error.raw_os_error(),
        Some(libc::EINTR | libc::EAGAIN | libc::EBUSY)
    )
}

/// Starts a ring and its thread, and reads `probe` through it. Returns the mode that the kernel offers, too. `folder`
/// is where the disk is, for the log.
///
/// # Errors
/// When the kernel offers no ring, or the probe cannot be read.
pub(crate) fn start(
    probe: RawFile,
    content: Buffer,
    folder: PathBuf,
) -> io::Result<(RingHandle, &'static str)> {
    let (queue, operations) = mpsc::channel(MAX_IN_FLIGHT as usize);
    let waker = Arc::new(RingWaker {
        doorbell: Doorbell::new(),
        event: EventFd::new()?,
    });
    let driver_waker = Arc::clone(&waker);
    let (ready, started) = std::sync::mpsc::channel();
    // The kernel accepts a ring of a single issuer from the thread that made it only.
    let run = move || {
        let driver = RingDriver::new(driver_waker, operations).and_then(|(mut driver, mode)| {
            driver.probe(Arc::new(probe), &content)?;
            Ok((driver, mode))
        });
        match driver {
            Err(error) => drop(ready.send(Err(error))),
            Ok((driver, mode)) => {
                drop(ready.send(Ok(mode)));
                driver.run(&folder);
            }
        }
    };
    thread::Builder::new()
        .name("disk-ring".to_owned())
        .spawn(move || run_essential("disk ring", run))?;
    let mode = started.recv().map_err(|_| stopped_error())??;
    let queue = Some(queue);
    Ok((RingHandle { queue, waker }, mode))
}
