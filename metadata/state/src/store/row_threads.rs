//! Threads that read rows side by side. Most of them wait for the disk.

use rayon::prelude::*;
use rayon::{ThreadPool, ThreadPoolBuilder};
use std::sync::LazyLock;

const THREADS: usize = 8;

static POOL: LazyLock<Option<ThreadPool>> = LazyLock::new(|| {
    let threads = ThreadPoolBuilder::new().num_threads(THREADS);
    threads
        .thread_name(|_| "rows-fetch".to_owned())
        .build()
        .ok()
});

/// Calls `read` for each item, and keeps their order. A thread gets at least `per_thread` neighbours.
pub(super) fn side_by_side<T: Send, R: Send>(
    items: Vec<T>,
    per_thread: usize,
    read: impl Fn(T) -> R + Send + Sync,
) -> Vec<R> {
    if items.len() >= 2 * per_thread
        && let Some(pool) = &*POOL
    {
        let items = items.into_par_iter().with_min_len(per_thread);
        return pool.install(|| items.map(read).collect());
    }
    items.into_iter().map(read).collect()
}
