//! A limit on bandwidth.

use anyhow::{Result, bail};
use messages::usage::LimitChange;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// Keeps all threads together at a number of bytes a second.
pub(super) struct Pace {
    rate: Option<u64>,
    /// When the bytes that were counted so far are paid for.
    free_at: Mutex<Instant>,
}

impl Pace {
    pub(super) fn new(rate: Option<u64>) -> Self {
        Self {
            rate,
            free_at: Mutex::new(Instant::now()),
        }
    }

    pub(super) fn wait_for(&self, bytes: usize) {
        let Some(rate) = self.rate else { return };
        let (now, mut free_at) = (Instant::now(), self.free_at.lock());
        *free_at = now.max(*free_at) + Duration::from_secs_f64(bytes as f64 / rate as f64);
        let wait = *free_at - now;
        drop(free_at);
        std::thread::sleep(wait);
    }
}

/// The rate that `--bandwidth` names.
pub(super) fn rate(bandwidth: Option<LimitChange>) -> Result<Option<u64>> {
    match bandwidth {
        Some(LimitChange::AtMost(0)) => bail!("--bandwidth 0 would send nothing"),
        Some(LimitChange::AtMost(rate)) => Ok(Some(rate)),
        _ => Ok(None),
    }
}
