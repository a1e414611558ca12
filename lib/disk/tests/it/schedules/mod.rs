//! Data that threads share in this crate, under many schedules.
//!
//! Files of `src/` are compiled here a second time, with locks and atomics of `shuttle` instead of those of `std`. Then
//! `shuttle` decides which thread makes the next step, and can replay a run that ends in a deadlock or a failed
//! assertion. Each test also runs an implementation with the bug that it guards against: a test that does not find the
//! bug proves nothing.
//!
//! The memory of `shuttle` is sequentially consistent. Whether the doorbell's fences suffice on weaker memory is not
//! tested here; its comment gives the reason.

#[path = "../../../src/engine/uring/ring/handoff.rs"]
mod handoff;
#[path = "../../../src/engine/uring/ring/in_flight_table.rs"]
mod in_flight_table;
#[path = "../../../src/pool.rs"]
mod pool;

mod in_flight;
mod memory;
mod submitting;
mod wake;

/// Takes the place of `src/sync.rs`.
mod sync {
    pub(super) use shuttle::sync::atomic::{AtomicBool, Ordering, fence};
    pub(super) use shuttle::sync::{Mutex, PoisonError};
}

/// Schedules for each test. A test takes about a second.
const SCHEDULES: usize = 20_000;

/// Whether some schedule makes `run` panic.
fn is_found(run: impl Fn() + Send + Sync + std::panic::UnwindSafe + 'static) -> bool {
    std::panic::catch_unwind(|| shuttle::check_random(run, SCHEDULES)).is_err()
}
