//! Runs operations and measures them.

use crate::process::cpu_of;
use anyhow::{Context, Result};
use bench_report::{Sample, percentile};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};

/// A runtime with the settings of the servers.
///
/// # Errors
/// If it does not start.
pub fn runtime() -> Result<Runtime> {
    let runtime = Builder::new_multi_thread().enable_all().build();
    runtime.context("starting tokio")
}

/// Runs operations for a time, with a fixed number in parallel. `operation` gets a rising number, and returns the
/// number of transferred bytes.
///
/// # Errors
/// The first error of an operation.
pub async fn closed_loop<F>(
    at_once: usize,
    time: Duration,
    operation: impl Fn(u64) -> F + Clone + Send + 'static,
) -> Result<Sample>
where
    F: Future<Output = Result<u64>> + Send,
{
    let next = Arc::new(AtomicU64::new(0));
    let (began, cpu) = (Instant::now(), cpu_of("self"));
    let workers = (0..at_once).map(|_| {
        let (next, operation) = (Arc::clone(&next), operation.clone());
        tokio::spawn(async move {
            let (mut bytes, mut took) = (0, Vec::new());
            while began.elapsed() < time {
                let number = next.fetch_add(1, Ordering::Relaxed);
                let one = Instant::now();
                bytes += operation(number).await?;
                took.push(one.elapsed());
            }
            Ok::<_, anyhow::Error>((bytes, took))
        })
    });
    let (mut bytes, mut took) = (0, Vec::new());
    for worker in workers.collect::<Vec<_>>() {
        let (some, times) = worker.await??;
        bytes += some;
        took.extend(times);
    }
    let elapsed = began.elapsed();
    Ok(Sample {
        bytes,
        requests: took.len() as u64,
        seconds: elapsed.as_secs_f64(),
        server_cpu: Some(cpu_of("self").saturating_sub(cpu).as_secs_f64()),
        p50: percentile(&mut took, 50).as_secs_f64() * 1e3,
        p99: percentile(&mut took, 99).as_secs_f64() * 1e3,
        ..Sample::default()
    })
}

/// Does some work while all processors but one are kept busy. So the work has to share what it needs besides its own
/// processor, such as the processor time of a virtual disk.
pub fn beside_busy_processors<T>(work: impl FnOnce() -> T) -> T {
    let stop = AtomicBool::new(false);
    let others = std::thread::available_parallelism().map_or(0, |count| count.get() - 1);
    std::thread::scope(|scope| {
        for _ in 0..others {
            scope.spawn(|| while !std::hint::black_box(stop.load(Ordering::Relaxed)) {});
        }
        let done = work();
        stop.store(true, Ordering::Relaxed);
        done
    })
}
