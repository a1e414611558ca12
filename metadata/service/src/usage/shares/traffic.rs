//! Who uses what: the gateways' reports, added up for each user, job and bucket. No I/O, and no clock.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;
use types::wire::metadata::WallTime;
use types::wire::shares::{
    RECENT, REPORT_INTERVAL, ReportedRow, ShareHolder, TrafficCounts, TrafficRow, UserReport,
};
use types::{BucketId, TenantId};

/// How long an idle row is kept, so that Prometheus gets its last counts.
const KEPT: Duration = Duration::from_secs(300);
/// With this many rows, a new one is counted as the user's row without a job and a bucket.
const MAX_ROWS: usize = 10_000;

#[derive(Default)]
pub(super) struct Traffic {
    rows: BTreeMap<RowKey, Tally>,
    last_job_number: u64,
    pruned: Option<Instant>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RowKey {
    tenant: TenantId,
    user: ShareHolder,
    job: String,
    bucket: Option<BucketId>,
}

struct Tally {
    job_number: u64,
    total: TrafficCounts,
    /// Not empty. The last one stays, and says how long the row has been idle.
    samples: VecDeque<Sample>,
}

struct Sample {
    at: Instant,
    counts: TrafficCounts,
    waited: bool,
    was_held_back: bool,
}

impl Traffic {
    pub(super) fn record<'r>(
        &mut self,
        reports: impl Iterator<Item = &'r UserReport>,
        now: Instant,
        wall: WallTime,
    ) {
        self.prune(now);
        // So the next leader does not give the same numbers to other jobs.
        self.last_job_number = self.last_job_number.max(wall.0);
        for report in reports {
            let held_back = [report.held_back, report.tenant_held_back];
            for row in &report.rows {
                let tally = self.tally(report, row);
                tally.total += row.counts;
                tally.samples.push_back(Sample {
                    at: now,
                    counts: row.counts,
                    waited: report.waited,
                    was_held_back: held_back.iter().any(|it| it.bytes || it.requests),
                });
            }
        }
    }

    /// The busiest rows, without ids and names from the metadata, and how many more have recent traffic.
    pub(super) fn busiest(&mut self, most: usize, now: Instant) -> (Vec<TrafficRow>, u64) {
        self.prune(now);
        let mut all: Vec<_> = self.rows.iter().collect();
        all.sort_by_cached_key(|(_, it)| Reverse((it.recent_counts(now).load(), it.total.load())));
        let rest = all.split_off(most.min(all.len()));
        let rest = rest.iter().filter_map(|(_, it)| it.recent(now).next());
        let row = |(key, tally): (&RowKey, &Tally)| TrafficRow {
            user: key.user.clone(),
            tenant: key.tenant,
            user_id: None,
            bucket: key.bucket,
            bucket_name: None,
            job: key.job.clone(),
            job_number: tally.job_number,
            total: tally.total,
            recent: tally.recent_counts(now),
            waits: tally.recent(now).any(|sample| sample.waited),
            is_held_back: tally.recent(now).any(|sample| sample.was_held_back),
        };
        (all.into_iter().map(row).collect(), rest.count() as u64)
    }

    fn tally(&mut self, report: &UserReport, row: &ReportedRow) -> &mut Tally {
        let mut key = RowKey {
            tenant: report.tenant,
            user: report.user.clone(),
            job: row.job.clone(),
            bucket: row.bucket,
        };
        if self.rows.len() >= MAX_ROWS && !self.rows.contains_key(&key) {
            (key.job, key.bucket) = (String::new(), None);
        }
        let with = |bucket| RowKey {
            bucket,
            ..key.clone()
        };
        let of_job = with(None)..=with(Some(BucketId::new(u64::MAX)));
        let known = self.rows.range(of_job).next();
        let job_number = known.map(|(_, it)| it.job_number).unwrap_or_else(|| {
            self.last_job_number += 1;
            self.last_job_number
        });
        self.rows.entry(key).or_insert_with(|| Tally {
            job_number,
            total: TrafficCounts::default(),
            samples: VecDeque::new(),
        })
    }

    fn prune(&mut self, now: Instant) {
        if self.pruned.is_some_and(|at| now - at < REPORT_INTERVAL) {
            return;
        }
        self.pruned = Some(now);
        // Idle rows make room for busy ones.
        let is_full = self.rows.len() >= MAX_ROWS;
        let kept = if is_full { RECENT } else { KEPT };
        self.rows.retain(|_, Tally { samples, .. }| {
            while samples.len() > 1 && now - samples[0].at >= RECENT {
                samples.pop_front();
            }
            samples.back().is_some_and(|last| now - last.at < kept)
        });
    }
}

impl Tally {
    fn recent(&self, now: Instant) -> impl Iterator<Item = &Sample> {
        self.samples.iter().filter(move |it| now - it.at < RECENT)
    }

    fn recent_counts(&self, now: Instant) -> TrafficCounts {
        let mut sum = TrafficCounts::default();
        self.recent(now).for_each(|sample| sum += sample.counts);
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::wire::shares::Measures;

    fn record(traffic: &mut Traffic, rows: &[(&str, u64, u64)], now: Instant) {
        let row = |&(job, bucket, requests): &(&str, u64, u64)| ReportedRow {
            bucket: Some(BucketId::new(bucket)),
            job: job.to_owned(),
            counts: TrafficCounts {
                requests,
                ..TrafficCounts::default()
            },
        };
        let report = UserReport {
            user: ShareHolder::User("ada".to_owned()),
            tenant: TenantId::new(1),
            elapsed_ms: 1000,
            waited: true,
            held_back: Measures::default(),
            tenant_held_back: Measures::default(),
            rows: rows.iter().map(row).collect(),
        };
        traffic.record([&report].into_iter(), now, WallTime(100));
    }

    #[test]
    fn rows_are_added_up_and_forgotten() {
        let (mut traffic, start) = (Traffic::default(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        for second in 0..8 {
            let rows = [("tune", 1, 1), ("train", 1, 10), ("train", 2, 5)];
            record(&mut traffic, &rows, after(second));
        }
        let mut shown = |most, now| {
            let (rows, left_out) = traffic.busiest(most, now);
            let brief = |it: TrafficRow| {
                (
                    it.job_number,
                    it.recent.requests,
                    it.total.requests,
                    it.waits,
                )
            };
            (rows.into_iter().map(brief).collect::<Vec<_>>(), left_out)
        };
        let busy = vec![(102, 50, 80, true), (102, 25, 40, true)];
        assert_eq!(shown(2, after(7)), (busy, 1));
        assert_eq!(shown(1, after(12)), (vec![(102, 0, 80, false)], 0));
        assert_eq!(shown(9, after(307)), (vec![], 0));
    }

    #[test]
    fn too_many_jobs_still_count_for_their_user() {
        let (mut traffic, now) = (Traffic::default(), Instant::now());
        for job in 0..MAX_ROWS + 7 {
            record(&mut traffic, &[(&job.to_string(), 1, 1)], now);
        }
        let (rows, left_out) = traffic.busiest(1, now);
        assert_eq!((&*rows[0].job, rows[0].recent.requests), ("", 7));
        assert_eq!(left_out, MAX_ROWS as u64);
    }
}
