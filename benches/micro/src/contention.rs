//! How often can all cores together use one lock, or one counter?
//!
//! Estimate: on one core, a use of a lock or a counter takes 5 to 10 ns. If another core uses it too, its line of the
//! cache moves each time, which takes 30 to 100 ns. More cores do not raise that rate, so it is a limit of a process.

use disk::{BLOCK, Buffer};
use divan::Bencher;
use std::collections::BTreeSet;
use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering};

/// Uses by all threads together. So many that starting the threads does not matter.
const USES: usize = 200_000;

#[divan::bench(args = thread_counts())]
fn pool_by_threads(bencher: Bencher, threads: usize) {
    shared(bencher, threads, &|| {
        black_box(Buffer::recycled(BLOCK));
    });
}

#[divan::bench(args = thread_counts())]
fn counter_by_threads(bencher: Bencher, threads: usize) {
    let counter = AtomicU64::new(0);
    shared(bencher, threads, &|| {
        counter.fetch_add(1, Ordering::Relaxed);
    });
}

fn thread_counts() -> BTreeSet<usize> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    [1, cores].into()
}

/// Measures the rate of all threads together. Divan's option `threads` would give the rate of each.
fn shared(bencher: Bencher, threads: usize, use_it: &(dyn Fn() + Sync)) {
    bencher.counter(USES).bench_local(|| {
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| (0..USES / threads).for_each(|_| use_it()));
            }
        });
    });
}
