//! Tells the ages of revisions in cluster time.

use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{HOURS, TableKey};
use std::collections::BTreeMap;
use types::lifecycle::{DAY_MS, Expiration, LifecycleRules, TransitionTime};

pub(super) struct Ages {
    pub(super) now_ms: u64,
    /// By number of days: the last revision that is certainly so old.
    revisions: BTreeMap<u32, u64>,
}

impl Ages {
    pub(super) fn read(rows: &impl Rows, rules: &LifecycleRules) -> Result<Self, StoreError> {
        let now_ms = cluster_time_ms(rows)?;
        let mut revisions = BTreeMap::new();
        for rule in rules.active() {
            let current = match rule.expiration {
                Some(Expiration::Days(days)) => Some(days),
                _ => None,
            };
            let old = rule.old_versions.map(|old| old.days);
            let moves = rule.transitions.iter().filter_map(|it| match it.when {
                TransitionTime::Days(days) => Some(days),
                TransitionTime::Old(old) => Some(old.days),
                TransitionTime::Date(_) => None,
            });
            for days in current.into_iter().chain(old).chain(moves) {
                for days in [days, days.saturating_add(1)] {
                    if revisions.contains_key(&days) {
                        continue;
                    }
                    let at_ms = now_ms.checked_sub(u64::from(days) * DAY_MS);
                    if let Some(at_ms) = at_ms
                        && let Some(revision) = revision_at(rows, at_ms)?
                    {
                        revisions.insert(days, revision);
                    }
                }
            }
        }
        Ok(Self { now_ms, revisions })
    }

    /// Whether a revision is at least so many days old.
    pub(super) fn reaches(&self, revision: u64, days: u32) -> bool {
        let last = self.revisions.get(&days);
        last.is_some_and(|last| revision <= *last)
    }
}

/// The revision at the last mark up to a cluster time. `None`: there is no mark that old.
fn revision_at(rows: &impl Rows, at_ms: u64) -> Result<Option<u64>, StoreError> {
    // Usually the last mark is less than an hour older. Rows are only read forwards, so the range grows until it has one.
    let mut reach_ms = DAY_MS / 24;
    let end = at_ms.saturating_add(1);
    loop {
        let from = end.saturating_sub(reach_ms);
        let marks = HOURS.range(rows, &from.bytes(), &end.bytes());
        if let Some(last) = marks.last() {
            return Ok(Some(last?.1));
        }
        if from == 0 {
            return Ok(None);
        }
        reach_ms = reach_ms.saturating_mul(2);
    }
}
