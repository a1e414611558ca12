//! Runs jobs on several threads, and shows their progress.

use anyhow::Result;
use cli::output::progress::{ProgressStep, Unit, follow_progress};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;

/// Takes jobs only as fast as they are done. After an error no job is begun, and an error is returned.
pub(super) fn run_all<J>(
    jobs: impl Iterator<Item = Result<J>> + Send,
    threads: usize,
    run: impl Fn(J) -> Result<()> + Sync,
) -> Result<()> {
    let (jobs, has_failed) = (Mutex::new(jobs), AtomicBool::new(false));
    let next = || (!has_failed.load(Relaxed)).then(|| jobs.lock().next())?;
    let work = || {
        let done = std::iter::from_fn(next).try_for_each(|job| run(job?));
        has_failed.fetch_or(done.is_err(), Relaxed);
        done
    };
    thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        threads.into_iter().try_for_each(join)
    })
}

/// Shows how many of `all` bytes are `done` while `work` runs.
pub(super) fn with_progress(
    done: &AtomicU64,
    all: u64,
    work: impl FnOnce() -> Result<()> + Send,
) -> Result<()> {
    let (watcher, has_ended) = (thread::current(), AtomicBool::new(false));
    thread::scope(|scope| {
        let work = scope.spawn(|| {
            let result = work();
            has_ended.store(true, Relaxed);
            watcher.unpark();
            result
        });
        follow_progress(Unit::Bytes, || {
            Ok(ProgressStep {
                done: done.load(Relaxed).min(all),
                all,
                a_second: None,
                // Work that panics does not say that it has ended.
                outcome: (has_ended.load(Relaxed) || work.is_finished()).then_some(()),
            })
        })?;
        join(work)
    })
}

pub(super) fn join<T>(thread: thread::ScopedJoinHandle<'_, T>) -> T {
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
