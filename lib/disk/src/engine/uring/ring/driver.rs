//! The ring's thread: it submits operations and takes in completions.

use super::handoff::Doorbell;
use super::in_flight_table::{InFlightTable, Tag};
use super::operation::{OperationWork, RingOperation};
use super::{MAX_IN_FLIGHT, is_temporary, ring_failed_error};
use crate::buffer::{BLOCK, Buffer};
use crate::engine::folder::RawFile;
use io_uring::{IoUring, opcode, types::Fd};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::path::Path;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use types::ByteOffset;

/// Submission slots: room for every operation in flight and for the doorbell. The kernel makes the
/// completion queue twice as long.
const ENTRIES: u32 = 128;
/// Marks the doorbell's completions; no operation has this tag.
const DOORBELL_TAG: u64 = u64::MAX;

/// How new work reaches the driver.
pub(super) struct RingWaker {
    pub(super) doorbell: Doorbell,
    pub(super) event: EventFd,
}

/// One ring, and the operations in flight.
pub(super) struct RingDriver {
    ring: IoUring,
    waker: Arc<RingWaker>,
    queue: mpsc::Receiver<RingOperation>,
    in_flight: InFlightTable<RingOperation>,
}

impl RingDriver {
    pub(super) fn new(
        waker: Arc<RingWaker>,
        queue: mpsc::Receiver<RingOperation>,
    ) -> io::Result<(Self, &'static str)> {
        let (ring, mode) = build_ring()?;
        let mut driver = Self {
            ring,
            waker,
            queue,
            in_flight: InFlightTable::new(MAX_IN_FLIGHT),
        };
        driver.poll_doorbell();
        Ok((driver, mode))
    }

    /// Reads a block whose content is known through the ring.
    pub(super) fn probe(&mut self, file: Arc<RawFile>, content: &Buffer) -> io::Result<()> {
        let (answer, mut read) = oneshot::channel();
        let buffer = Buffer::zeroed(BLOCK);
        let work = OperationWork::Read(answer);
        self.start(RingOperation::new(file, buffer, ByteOffset::ZERO, work));
        loop {
            self.submit_and_complete(1)?;
            if let Ok(bytes) = read.try_recv() {
                return match bytes? == content[..] {
                    true => Ok(()),
                    false => Err(io::Error::other(
                        "the ring read other bytes than were written",
                    )),
                };
            }
        }
    }

    /// Serves the queue until it is closed or the ring fails.
    pub(super) fn run(mut self, folder: &Path) {
        let Err(error) = self.serve() else { return };
        let folder = folder.display();
        match self.abandon() {
            0 => tracing::error!(
                "io_uring failed ({error}): the disk in {folder} is closed, and can be opened again"
            ),
            writes => tracing::error!(
                writes,
                "io_uring failed ({error}): the disk in {folder} is stopped until the server is restarted"
            ),
        }
    }

    fn serve(&mut self) -> io::Result<()> {
        loop {
            let mut closed = false;
            while !self.in_flight.is_full() {
                match self.queue.try_recv() {
                    Ok(operation) => self.start(operation),
                    Err(mpsc::error::TryRecvError::Empty) => break,
                    Err(mpsc::error::TryRecvError::Disconnected) => {
                        closed = true;
                        break;
                    }
                }
            }
            if closed && self.in_flight.len() == 0 {
                return Ok(());
            }
            let nothing_to_start = || self.queue.is_empty() || self.in_flight.is_full();
            let sleep = self.waker.doorbell.may_sleep(nothing_to_start);
            let turned = self.submit_and_complete(usize::from(sleep));
            self.waker.doorbell.awake();
            turned?;
        }
    }

    /// Submits what was pushed, waits for `wait` completions, and takes in all that are there.
    fn submit_and_complete(&mut self, wait: usize) -> io::Result<()> {
        match self.ring.submit_and_wait(wait) {
            Ok(_) => {}
            // Completions free the memory that the kernel is short of.
            Err(error) if is_temporary(&error) => {}
            Err(error) => return Err(error),
        }
        let completions = self.ring.completion();
        let completions: Vec<(u64, i32)> = completions
            .map(|completion| (completion.user_data(), completion.result()))
            .collect();
        for (user_data, result) in completions {
            if user_data == DOORBELL_TAG {
                self.waker.event.drain();
                self.poll_doorbell();
            } else {
                self.complete(Tag::from_bits(user_data), result);
            }
        }
        Ok(())
    }

    /// Takes no more operations, and answers those in flight with an error. Returns how many writes the kernel may
    /// still carry out.
    fn abandon(&mut self) -> usize {
        self.queue.close();
        let operations = self.in_flight.clear();
        let writes = operations.iter().filter(|operation| operation.is_write());
        let writes = writes.count();
        operations.into_iter().for_each(RingOperation::abandon);
        writes
    }

    fn start(&mut self, operation: RingOperation) {
        if operation.is_complete() {
            operation.answer(Ok(()));
            return;
        }
        let tag = self.in_flight.put(operation);
        self.push(tag);
    }

    /// Takes in one completion: submits the rest of the operation, or answers it.
    fn complete(&mut self, tag: Tag, result: i32) {
        let Some(operation) = self.in_flight.get(tag) else {
            tracing::error!(?tag, "a completion of no operation");
            return;
        };
        let moved = usize::try_from(result).map_err(|_| io::Error::from_raw_os_error(-result));
        match operation.complete_part(moved) {
            None => self.push(tag),
            Some(outcome) => {
                let operation = self.in_flight.take(tag).expect("it is there");
                operation.answer(outcome);
            }
        }
    }

    /// Queues the submission of the rest of an operation.
    fn push(&mut self, tag: Tag) {
        let operation = self.in_flight.get(tag).expect("an operation in flight");
        let entry = operation.submission_entry().user_data(tag.to_bits());
        // SAFETY: the entry points into a buffer and names a descriptor that the operation owns. The buffer's memory
        // does not move when the operation does. The table keeps the operation until this entry has completed
        // (`complete`), or gives it to `RingOperation::abandon`, which never frees the buffer. Until then nothing else
        // touches the buffer.
        let pushed = unsafe { self.ring.submission().push(&entry) };
        pushed.expect("a submission slot for every operation in flight");
    }

    /// Asks the ring to complete an entry when the doorbell rings.
    fn poll_doorbell(&mut self) {
        let event = Fd(self.waker.event.descriptor());
        let events = u32::try_from(libc::POLLIN).expect("a small flag");
        let entry = opcode::PollAdd::new(event, events)
            .build()
            .user_data(DOORBELL_TAG);
        // SAFETY: the entry names a descriptor that the driver keeps open, and points to no memory.
        let pushed = unsafe { self.ring.submission().push(&entry) };
        pushed.expect("a submission slot for the doorbell");
    }
}

impl Drop for RingDriver {
    /// Whoever waits for a driver that failed or panicked gets an error.
    fn drop(&mut self) {
        self.abandon();
        // A caller that already has a place in the queue may fill it after the queue was closed, so this waits until
        // all places are free.
        while let Some(operation) = self.queue.blocking_recv() {
            operation.answer(Err(ring_failed_error()));
        }
    }
}

/// Makes a ring in the fastest mode that the kernel has. Returns the mode's name, too.
fn build_ring() -> io::Result<(IoUring, &'static str)> {
    let defer = IoUring::builder()
        .setup_single_issuer()
        .setup_defer_taskrun()
        .build(ENTRIES);
    match defer {
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {}
        other => return other.map(|ring| (ring, "deferred task runs")),
    }
    match IoUring::builder().setup_single_issuer().build(ENTRIES) {
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {}
        other => return other.map(|ring| (ring, "single issuer")),
    }
    Ok((IoUring::new(ENTRIES)?, "plain"))
}

/// What wakes the driver out of the kernel: its ring polls this.
pub(super) struct EventFd {
    file: File,
}

impl EventFd {
    pub(super) fn new() -> io::Result<Self> {
        // SAFETY: eventfd takes integers and returns a descriptor or -1.
        let descriptor = unsafe { libc::eventfd(0, libc::EFD_CLOEXEC | libc::EFD_NONBLOCK) };
        if descriptor == -1 {
            return Err(io::Error::last_os_error());
        }
        Ok(Self {
            // SAFETY: the descriptor is fresh, so `File` is its only owner.
            file: unsafe { File::from_raw_fd(descriptor) },
        })
    }

    pub(super) fn descriptor(&self) -> RawFd {
        self.file.as_raw_fd()
    }

    pub(super) fn wake(&self) {
        // It fails only if the counter is full, and then the driver is awake.
        let _awake = (&self.file).write(&1u64.to_ne_bytes());
    }

    pub(super) fn drain(&self) {
        let _nothing_to_read = (&self.file).read(&mut [0; 8]);
    }
}
