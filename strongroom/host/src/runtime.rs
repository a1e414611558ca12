//! The asynchronous runtime of a server or a command.

use anyhow::Result;
use std::pin::{Pin, pin};

/// Runs a future on a runtime of its own.
pub fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let mut answer = None;
    run_to_end(pin!(async { answer = Some(work.await) }))?;
    answer.expect("the work has ended")
}

/// A busy thread looks for ready sockets after this many tasks. A task that moves a shard takes up to a millisecond, so
/// with tokio's 61 a small request beside large ones would wait tens of milliseconds at each hop.
const TASKS_BETWEEN_POLLS: u32 = 8;

/// Not generic, so that the runtime is compiled once.
fn run_to_end(work: Pin<&mut dyn Future<Output = ()>>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .event_interval(TASKS_BETWEEN_POLLS)
        .build()?;
    runtime.block_on(work);
    Ok(())
}
