//! How threads hand work over without a lock. No kernel is needed here: `tests/it/schedules` runs this file under many
//! schedules.

use super::sync::{AtomicBool, Mutex, Ordering, fence};
use std::sync::TryLockError;

/// Wakes a thread that sleeps in the kernel, and only if it sleeps.
///
/// ```text
/// caller: queue the work --> fence --> asleep? then wake          (ring)
/// driver: asleep = true --> fence --> queue empty? then sleep     (may_sleep)
/// ```
///
/// Either the driver sees the work before it sleeps, or the caller sees that the driver is asleep: the fences on both
/// sides rule out that neither happens.
pub(super) struct Doorbell {
    /// Whether the driver sleeps, or is about to.
    asleep: AtomicBool,
}

impl Doorbell {
    pub(super) fn new() -> Self {
        Self {
            asleep: AtomicBool::new(false),
        }
    }

    /// Called after something was queued: wakes the driver if it may sleep.
    pub(super) fn ring(&self, wake: impl FnOnce()) {
        fence(Ordering::SeqCst);
        if self.asleep.swap(false, Ordering::SeqCst) {
            wake();
        }
    }

    /// The driver's last look before it sleeps.
    pub(super) fn may_sleep(&self, nothing_to_do: impl FnOnce() -> bool) -> bool {
        self.asleep.store(true, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        nothing_to_do()
    }

    /// The driver is awake again: nobody needs to wake it.
    pub(super) fn awake(&self) {
        self.asleep.store(false, Ordering::SeqCst);
    }
}

/// Does all queued work in one thread at a time, and no thread waits for another.
///
/// ```text
/// queue the work --> anything queued? --> turn free? then do all that is queued --> look again
///                                         taken: that thread looks again
/// ```
///
/// The thread that has the turn looks again after it has released it. So it sees work that another thread queued
/// meanwhile and left to it.
pub(super) fn take_turns<T>(turn: &Mutex<T>, any: impl Fn() -> bool, mut work: impl FnMut(&mut T)) {
    while any() {
        match turn.try_lock() {
            Ok(mut ours) => work(&mut ours),
            Err(TryLockError::Poisoned(ours)) => work(&mut ours.into_inner()),
            Err(TryLockError::WouldBlock) => return,
        }
    }
}
