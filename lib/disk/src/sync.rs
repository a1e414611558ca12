//! Locks and atomics of the files that `tests/it/schedules` compiles a second time, with those of `shuttle`.

pub(crate) use std::sync::atomic::{AtomicBool, Ordering, fence};
pub(crate) use std::sync::{Mutex, PoisonError};
