//! Threads that make blocking calls.
//!
//! A call is queued when its future is first polled, and wakes one thread. The queue is bounded: if it is full, the
//! caller waits. When the pool's last handle is dropped, the threads make the queued calls and end.

use crate::device::IoFuture;
use futures::FutureExt;
use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Semaphore, oneshot};
use types::background::run_essential;

/// Calls that may wait for a thread.
const MAX_QUEUED: usize = 256;

type Job = Box<dyn FnOnce() + Send>;

/// A handle of the threads.
#[derive(Clone)]
pub(crate) struct ThreadPool(Arc<QueueOwner>);

/// Closes the queue when it is dropped.
struct QueueOwner(Arc<JobQueue>);

struct JobQueue {
    state: Mutex<QueueState>,
    changed: Condvar,
    /// A permit for each free place.
    places: Semaphore,
}

#[derive(Default)]
struct QueueState {
    jobs: VecDeque<Job>,
    closed: bool,
}

impl ThreadPool {
    pub(crate) fn start(threads: usize) -> io::Result<Self> {
        let owner = QueueOwner(Arc::new(JobQueue {
            state: Mutex::default(),
            changed: Condvar::new(),
            places: Semaphore::new(MAX_QUEUED),
        }));
        for _ in 0..threads {
            let queue = Arc::clone(&owner.0);
            std::thread::Builder::new()
                .name("disk-threads".to_owned())
                .spawn(move || {
                    run_essential("disk threads", move || {
                        while let Some(job) = queue.next_job() {
                            // After a panic the caller gets an error.
                            drop(catch_unwind(AssertUnwindSafe(job)));
                        }
                    })
                })?;
        }
        Ok(Self(Arc::new(owner)))
    }

    /// Runs a call on one of the threads.
    pub(crate) fn run<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> IoFuture<T> {
        let owner = Arc::clone(&self.0);
        async move {
            let (done, result) = oneshot::channel();
            let job = Box::new(move || {
                // The caller may have dropped the future.
                let _abandoned = done.send(call());
            });
            owner.0.push(job).await;
            result.await.map_err(|_| stopped_error())?
        }
        .boxed()
    }
}

impl JobQueue {
    async fn push(&self, job: Job) {
        let place = self.places.acquire().await;
        place.expect("it is never closed").forget();
        self.state().jobs.push_back(job);
        self.changed.notify_one();
    }

    /// Waits for a job. `None`: the queue is closed and empty.
    fn next_job(&self) -> Option<Job> {
        let is_idle = |state: &mut QueueState| state.jobs.is_empty() && !state.closed;
        let state = self.changed.wait_while(self.state(), is_idle);
        let job = state
            .unwrap_or_else(PoisonError::into_inner)
            .jobs
            .pop_front()?;
        self.places.add_permits(1);
        Some(job)
    }

    fn state(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for QueueOwner {
    fn drop(&mut self) {
        self.0.state().closed = true;
        self.0.changed.notify_all();
    }
}

/// The error of a call whose thread has panicked.
pub(crate) fn stopped_error() -> io::Error {
    io::Error::other("the disk's threads have stopped")
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::executor::block_on;
    use futures::future::try_join_all;

    /// Every call is answered, also when more wait than the queue holds and after one has panicked. Then the threads end.
    #[test]
    fn all_calls_are_answered_and_the_threads_end() {
        let pool = ThreadPool::start(2).unwrap();
        for _ in 0..2 {
            assert!(block_on(pool.run::<()>(|| panic!("on purpose"))).is_err());
        }
        let calls = (0..4 * MAX_QUEUED).map(|number| pool.run(move || Ok(number)));
        let answers = block_on(try_join_all(calls)).unwrap();
        assert!(answers.into_iter().eq(0..4 * MAX_QUEUED));
        let queue = Arc::downgrade(&pool.0.0);
        drop(pool);
        let since = std::time::Instant::now();
        while queue.strong_count() > 0 {
            assert!(since.elapsed().as_secs() < 60, "a thread is still there");
            std::thread::yield_now();
        }
    }
}
