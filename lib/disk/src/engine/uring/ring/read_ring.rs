//! Reads that tasks submit themselves: a ring without a thread.
//!
//! A small read that goes to the ring's thread and back waits longer for the two threads than for the disk. So the task
//! that reads enters the kernel itself, and the runtime's reactor reports completions:
//!
//! ```text
//! task --table--> waiting --whoever submits--> kernel --ring is readable--> reader --table--> answered
//! ```
//!
//! - One task at a time is in the kernel. It also submits what others queue meanwhile (`handoff`): waiting for a lock
//!   would cost them more than the call.
//! - A read that this ring does not take goes to the disk's other ring: when this one is full or closed, and where no
//!   runtime serves it.
//! - There is one [`CompletionReader`]. When the runtime ends, a thread completes the reads that are in flight.
//! - When the thread that submitted a read ends, the kernel may cancel the read (`ECANCELED`). It is submitted again.

use super::handoff::take_turns;
use super::in_flight_table::{InFlightTable, Tag};
use super::operation::RingOperation;
use super::{MAX_IN_FLIGHT, is_temporary};
use crate::sync::{Mutex, PoisonError};
use io_uring::IoUring;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::{Arc, MutexGuard};
use std::thread;
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::{Handle as Runtime, RuntimeFlavor};
use tokio::sync::Notify;
use types::background::essential;

/// Submission reads: room for every read in flight. The kernel makes the completion queue twice as long.
const ENTRIES: u32 = MAX_IN_FLIGHT.next_power_of_two();
/// How often one task asks a kernel that is short of memory to take reads; more often than reads can be in flight.
const MAX_SUBMISSIONS: u32 = 2 * MAX_IN_FLIGHT;
/// How long it waits in between, and how often completions are looked for without a runtime.
const INTERVAL: Duration = Duration::from_millis(1);

/// Takes reads to such a ring. When it is dropped, the ring completes what it has and ends.
pub(crate) struct ReadRing(Arc<SharedRing>);

struct SharedRing {
    ring: IoUring,
    in_flight: Mutex<InFlight>,
    /// Held by the thread that submits.
    submitting: Mutex<()>,
    /// Tells the task that reads completions to end.
    closed: Notify,
}

struct InFlight {
    reads: InFlightTable<RingOperation>,
    /// Tags whose submission is still to be made.
    waiting: Vec<Tag>,
    /// Whether the ring takes no more reads. Those that it has are completed.
    closed: bool,
}

impl ReadRing {
    /// Starts a ring that the current runtime serves.
    ///
    /// # Errors
    /// Without a runtime of several threads: one that blocks its only thread would wait for itself. Also what the
    /// kernel returns.
    ///
    /// # Panics
    /// When the runtime's I/O is not enabled.
    pub(crate) fn start() -> io::Result<Self> {
        let runtime = Runtime::try_current().map_err(io::Error::other)?;
        if runtime.runtime_flavor() != RuntimeFlavor::MultiThread {
            return Err(io::Error::other("the runtime has one thread"));
        }
        let shared = Arc::new(SharedRing {
            ring: IoUring::new(ENTRIES)?,
            in_flight: Mutex::new(InFlight {
                reads: InFlightTable::new(MAX_IN_FLIGHT),
                waiting: Vec::with_capacity(MAX_IN_FLIGHT as usize),
                closed: false,
            }),
            submitting: Mutex::new(()),
            closed: Notify::new(),
        });
        let watched = RingDescriptor(Arc::clone(&shared));
        // SAFETY: the descriptor is the ring's, which is open for as long as `watched` exists.
        let watched = unsafe { AsyncFd::register_with_interest(watched, Interest::READABLE) };
        let watched = watched.map_err(io::Error::from)?;
        let task = CompletionTask(Some(CompletionReader(Arc::clone(&shared))));
        runtime.spawn(essential("disk reads", task.run(watched)));
        Ok(Self(shared))
    }

    /// Whether reads are submitted here.
    pub(crate) fn is_open(&self) -> bool {
        !lock(&self.0.in_flight).closed
    }

    /// Submits a read, or returns it if the ring does not take it.
    pub(crate) fn submit(&self, read: RingOperation) -> Result<(), RingOperation> {
        if read.is_complete() {
            read.answer(Ok(()));
            return Ok(());
        }
        {
            let mut in_flight = lock(&self.0.in_flight);
            if in_flight.closed || in_flight.reads.is_full() {
                return Err(read);
            }
            let tag = in_flight.reads.put(read);
            in_flight.waiting.push(tag);
        }
        self.0.submit();
        Ok(())
    }
}

impl Drop for ReadRing {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl SharedRing {
    /// Submits what waits, or leaves it to the thread that is submitting.
    fn submit(&self) {
        let any = || !lock(&self.in_flight).waiting.is_empty();
        take_turns(&self.submitting, any, |()| {
            if let Err(error) = self.submit_waiting() {
                tracing::error!(
                    "io_uring failed for a disk's reads ({error}): those in flight fail, later ones use the disk's other ring"
                );
                self.abandon();
            }
        });
    }

    fn submit_waiting(&self) -> io::Result<()> {
        // SAFETY: nobody else has the submission queue while `submitting` is locked.
        let mut submissions = unsafe { self.ring.submission_shared() };
        {
            let mut in_flight = lock(&self.in_flight);
            let InFlight { reads, waiting, .. } = &mut *in_flight;
            for tag in waiting.drain(..) {
                let read = reads.get(tag).expect("an operation in flight");
                let entry = read.submission_entry().user_data(tag.to_bits());
                // SAFETY: the entry points into a buffer and names a descriptor that the operation owns. The buffer's
                // memory does not move when the operation does. The table keeps the operation until this entry has
                // completed (`read_completions`), or gives it to `RingOperation::abandon`, which never frees the
                // buffer. Until then nothing else touches the buffer.
                let pushed = unsafe { submissions.push(&entry) };
                pushed.expect("a submission slot for every read in flight");
            }
        }
        for _attempt in 0..MAX_SUBMISSIONS {
            submissions.sync();
            if submissions.is_empty() {
                return Ok(());
            }
            match self.ring.submit() {
                Ok(_taken) => {}
                Err(error) if is_temporary(&error) => thread::sleep(INTERVAL),
                Err(error) => return Err(error),
            }
        }
        Err(io::ErrorKind::WouldBlock.into())
    }

    /// Takes no more reads.
    fn close(&self) {
        lock(&self.in_flight).closed = true;
        self.closed.notify_one();
    }

    /// Answers all reads with an error while the kernel may still carry them out. The caller holds `submitting`, so
    /// that no descriptor is closed while its read is being submitted.
    fn abandon(&self) {
        self.close();
        let reads = {
            let mut in_flight = lock(&self.in_flight);
            in_flight.waiting.clear();
            in_flight.reads.clear()
        };
        reads.into_iter().for_each(RingOperation::abandon);
    }
}

impl Drop for SharedRing {
    fn drop(&mut self) {
        self.abandon();
    }
}

/// The only reader of the completion queue.
struct CompletionReader(Arc<SharedRing>);

impl CompletionReader {
    fn read_completions(&mut self) {
        let shared = &*self.0;
        // SAFETY: nobody else has the completion queue: there is one reader, and this borrows it mutably.
        let completions = unsafe { shared.ring.completion_shared() };
        let mut ended = Vec::new();
        {
            let mut in_flight = lock(&shared.in_flight);
            for completion in completions {
                let tag = Tag::from_bits(completion.user_data());
                let Some(read) = in_flight.reads.get(tag) else {
                    // Reads that were abandoned still complete.
                    if !in_flight.closed {
                        tracing::error!(?tag, "a completion of no operation");
                    }
                    continue;
                };
                match read.complete_part(completion_result(completion.result())) {
                    None => in_flight.waiting.push(tag),
                    Some(outcome) => ended.push((in_flight.reads.take(tag), outcome)),
                }
            }
        }
        for (read, outcome) in ended {
            read.expect("it was there").answer(outcome);
        }
        shared.submit();
    }

    /// Completes what is in flight without a runtime.
    fn drain(mut self) {
        while lock(&self.0.in_flight).reads.len() > 0 {
            self.read_completions();
            thread::sleep(INTERVAL);
        }
    }
}

/// The result of a completion: bytes, or an error.
fn completion_result(result: i32) -> io::Result<usize> {
    match usize::try_from(result) {
        Err(_) if result == -libc::ECANCELED => Err(io::ErrorKind::Interrupted.into()),
        Err(_) => Err(io::Error::from_raw_os_error(-result)),
        Ok(moved) => Ok(moved),
    }
}

/// Reads completions for as long as the runtime exists. Then a thread completes the rest.
struct CompletionTask(Option<CompletionReader>);

impl CompletionTask {
    async fn run(mut self, ring: AsyncFd<RingDescriptor>) {
        let reader = self.0.as_mut().expect("until it is dropped");
        loop {
            tokio::select! {
                ready = ring.readable() => match ready {
                    // What completes from here on makes it ready again.
                    Ok(mut ready) => ready.clear_ready(),
                    Err(_no_runtime) => return,
                },
                () = reader.0.closed.notified() => return,
            }
            reader.read_completions();
        }
    }
}

impl Drop for CompletionTask {
    fn drop(&mut self) {
        let reader = self.0.take().expect("it is dropped once");
        let shared = Arc::clone(&reader.0);
        shared.close();
        if lock(&shared.in_flight).reads.len() > 0 {
            let thread = thread::Builder::new().name("disk-reads".to_owned());
            if thread.spawn(|| reader.drain()).is_err() {
                let _nobody_submits = lock(&shared.submitting);
                shared.abandon();
            }
        }
    }
}

/// The ring as the reactor sees it: readable when something has completed.
struct RingDescriptor(Arc<SharedRing>);

impl AsRawFd for RingDescriptor {
    fn as_raw_fd(&self) -> RawFd {
        self.0.ring.as_raw_fd()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
