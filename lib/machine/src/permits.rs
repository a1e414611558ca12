//! A limit on shortcuts that use more memory. Nobody waits for a permit, so a counter is enough.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The free permits of a process.
#[derive(Debug)]
pub struct Permits(AtomicUsize);

/// Dropping it frees it.
#[derive(Debug)]
pub struct Permit(&'static Permits);

impl Permits {
    pub const fn new(count: usize) -> Self {
        Self(AtomicUsize::new(count))
    }

    /// `None` if all are taken.
    pub fn take(&'static self) -> Option<Permit> {
        let taken = self
            .0
            .try_update(Relaxed, Relaxed, |free| free.checked_sub(1));
        taken.ok().map(|_| Permit(self))
    }

    pub fn free(&self) -> usize {
        self.0.load(Relaxed)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.0.fetch_add(1, Relaxed);
    }
}
