//! How bulk work divides each second.
//!
//! Jobs do not take turns, because one that hangs would then stop the others. Each gets a deadline instead. The shares
//! of all jobs that use theirs up are scaled down alike, until their sum fits.

use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) const PERIOD: Duration = Duration::from_secs(1);
/// For all bulk work of a server in each period.
const LIMIT: Duration = Duration::from_millis(750);

/// The wanted share of each job that has used up what it last got.
#[derive(Default)]
pub(crate) struct Budget(BTreeMap<&'static str, Duration>);

impl Budget {
    pub(crate) fn grant(&self, job: &str, wanted: Duration) -> Duration {
        let others = self.0.iter().filter(|(name, _)| **name != job);
        let all = wanted + others.map(|(_, share)| *share).sum::<Duration>();
        wanted.mul_f64(LIMIT.div_duration_f64(all.max(LIMIT)))
    }

    pub(crate) fn claim(&mut self, job: &'static str, wanted: Duration) {
        self.0.insert(job, wanted);
    }

    pub(crate) fn release(&mut self, job: &str) {
        self.0.remove(job);
    }
}
