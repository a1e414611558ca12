//! How often can all cores together use one lock, or one counter?
//!
//! Estimate: on one core, a use of a lock or a counter takes 5 to 10 ns. If another core uses it too, its line of the
//! cache moves each time, which takes 30 to 100 ns. More cores do not raise that rate, so it is a limit of a process.

use crate::measure::{Figure, duration};
use disk::{BLOCK, Buffer};
use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering};

/// Uses in one pass, so that a pass takes as many microseconds as a use takes nanoseconds.
const USES: usize = 1000;
/// Passes for each start of the threads.
const PASSES: usize = 200;

pub(crate) fn figures() -> Vec<Figure> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let counter = AtomicU64::new(0);
    let mut figures = Vec::new();
    for threads in [1, cores] {
        figures.push(shared("a buffer of a pool", threads, &|| {
            black_box(Buffer::recycled(BLOCK));
        }));
        figures.push(shared("a counter", threads, &|| {
            counter.fetch_add(1, Ordering::Relaxed);
        }));
    }
    figures
}

/// The time from one use to the next, by whichever thread.
fn shared(what: &str, threads: usize, use_it: &(dyn Fn() + Sync)) -> Figure {
    let figure = duration(format!("{what}, {threads} threads"), None, || {
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| (0..PASSES * USES / threads).for_each(|_| use_it()));
            }
        });
    });
    let of_a_pass = |micros: f64| micros / PASSES as f64;
    Figure {
        unit: "ns",
        median: of_a_pass(figure.median),
        slowest: of_a_pass(figure.slowest),
        fastest: of_a_pass(figure.fastest),
        ..figure
    }
}
