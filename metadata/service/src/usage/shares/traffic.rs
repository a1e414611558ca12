//! Who uses what: the gateways' reports, added up for each user, job and bucket, and for each person. No I/O, and no clock.
//!
//! Monitors and support bundles must not learn names. So metrics have ids, and no people. A job gets a number, because a hash
//! of its name would be easy to guess.

use messages::metadata::WallTime;
use messages::shares::{
    Measures, PersonReport, PersonTraffic, RECENT, REPORT_INTERVAL, ReportedRow, ShareHolder,
    TrafficCounts, TrafficRow, UserReport,
};
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;
use types::{BucketId, TenantId};

/// How long an idle row is kept, so that Prometheus gets its last counts.
const KEPT: Duration = Duration::from_secs(300);
/// With this many rows, a new one is counted as the user's row without a job and a bucket.
const MAX_ROWS: usize = 10_000;
/// With this many people, a new one is counted among the other sessions of its role.
const MAX_PEOPLE: usize = 10_000;

#[derive(Default)]
pub(super) struct Traffic {
    rows: BTreeMap<RowKey, Tally>,
    /// By tenant, role and name. They are in no metric, so only recent ones are kept.
    people: BTreeMap<(TenantId, ShareHolder, String), Samples>,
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
    samples: Samples,
}

/// Not empty. The last one stays, and says for how long there was no traffic.
#[derive(Default)]
struct Samples(VecDeque<Sample>);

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
            for row in &report.rows {
                let tally = self.tally(report, row);
                tally.total += row.counts;
                tally.samples.0.push_back(Sample {
                    at: now,
                    counts: row.counts,
                    waited: report.waited,
                    was_held_back: is_any([report.held_back, report.tenant_held_back]),
                });
            }
            for person in &report.people {
                self.samples_of(report, person).0.push_back(Sample {
                    at: now,
                    counts: person.counts,
                    waited: person.waited,
                    was_held_back: is_any([person.held_back, person.tenant_held_back]),
                });
            }
        }
    }

    /// The busiest rows, without ids and names from the metadata, and how many more have recent traffic.
    pub(super) fn busiest(&mut self, most: usize, now: Instant) -> (Vec<TrafficRow>, u64) {
        self.prune(now);
        let mut all: Vec<_> = self.rows.iter().collect();
        all.sort_by_cached_key(|(_, it)| {
            Reverse((it.samples.recent_counts(now).load(), it.total.load()))
        });
        let rest = all.split_off(most.min(all.len()));
        let rest = rest
            .iter()
            .filter_map(|(_, it)| it.samples.recent(now).next());
        let row = |(key, tally): (&RowKey, &Tally)| TrafficRow {
            user: key.user.clone(),
            tenant: key.tenant,
            user_id: None,
            bucket: key.bucket,
            bucket_name: None,
            job: key.job.clone(),
            job_number: tally.job_number,
            total: tally.total,
            recent: tally.samples.recent_counts(now),
            waits: tally.samples.recent(now).any(|sample| sample.waited),
            is_held_back: tally.samples.recent(now).any(|sample| sample.was_held_back),
        };
        (all.into_iter().map(row).collect(), rest.count() as u64)
    }

    /// The busiest people, and how many more have recent traffic.
    pub(super) fn busiest_people(&self, most: usize, now: Instant) -> (Vec<PersonTraffic>, u64) {
        let all = self
            .people
            .iter()
            .map(|(key, samples)| (key, samples, samples.recent_counts(now)));
        let mut all: Vec<_> = all.filter(|(_, _, recent)| recent.load() > 0).collect();
        all.sort_by_key(|(_, _, recent)| Reverse(recent.load()));
        let left_out = all.len().saturating_sub(most) as u64;
        let shown = all
            .into_iter()
            .take(most)
            .map(|((tenant, role, name), samples, recent)| PersonTraffic {
                role: role.clone(),
                tenant: *tenant,
                name: name.clone(),
                recent,
                waits: samples.recent(now).any(|sample| sample.waited),
                is_held_back: samples.recent(now).any(|sample| sample.was_held_back),
            });
        (shown.collect(), left_out)
    }

    fn samples_of(&mut self, report: &UserReport, person: &PersonReport) -> &mut Samples {
        let mut key = (report.tenant, report.user.clone(), person.name.clone());
        if self.people.len() >= MAX_PEOPLE && !self.people.contains_key(&key) {
            key.2.clear();
        }
        self.people.entry(key).or_default()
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
            samples: Samples::default(),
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
        self.rows.retain(|_, tally| tally.samples.prune(now, kept));
        self.people.retain(|_, samples| samples.prune(now, RECENT));
    }
}

impl Samples {
    /// Drops old samples. Returns whether the last one is younger than `kept`.
    fn prune(&mut self, now: Instant, kept: Duration) -> bool {
        while self.0.len() > 1 && now - self.0[0].at >= RECENT {
            self.0.pop_front();
        }
        self.0.back().is_some_and(|last| now - last.at < kept)
    }

    fn recent(&self, now: Instant) -> impl Iterator<Item = &Sample> {
        self.0.iter().filter(move |it| now - it.at < RECENT)
    }

    fn recent_counts(&self, now: Instant) -> TrafficCounts {
        let mut sum = TrafficCounts::default();
        self.recent(now).for_each(|sample| sum += sample.counts);
        sum
    }
}

fn is_any(held_back: [Measures<bool>; 2]) -> bool {
    held_back.iter().any(|it| it.bytes || it.requests)
}

#[cfg(test)]
mod tests {
    use super::*;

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
            people: Vec::new(),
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

    /// Method: more people than the leader keeps, of whom the first is reported twice.
    #[test]
    fn people_are_added_up_bounded_and_forgotten() {
        let (mut traffic, now) = (Traffic::default(), Instant::now());
        let person = |number: usize| PersonReport {
            name: number.to_string(),
            counts: TrafficCounts {
                requests: 1,
                ..TrafficCounts::default()
            },
            ..PersonReport::default()
        };
        let report = UserReport {
            user: ShareHolder::Role("trainer".to_owned()),
            tenant: TenantId::new(1),
            elapsed_ms: 1000,
            waited: false,
            held_back: Measures::default(),
            tenant_held_back: Measures::default(),
            rows: Vec::new(),
            people: (0..MAX_PEOPLE + 7).chain([0]).map(person).collect(),
        };
        traffic.record([&report].into_iter(), now, WallTime(100));
        let (people, left_out) = traffic.busiest_people(2, now);
        let shown = people.iter().map(|it| (&*it.name, it.recent.requests));
        assert_eq!(shown.collect::<Vec<_>>(), [("", 7), ("0", 2)]);
        assert_eq!(left_out, MAX_PEOPLE as u64 - 1);
        traffic.prune(now + RECENT);
        assert!(traffic.people.is_empty());
    }
}
