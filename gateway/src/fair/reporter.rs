//! Tells the metadata leader what the users of this gateway do, and applies its answer.
//!
//! ```text
//! each second             those who had traffic, had to wait, or are in debt; the longest unreported first
//! when a user wakes up    those who have woken up, so that their ceilings hold from the start
//! ```
//!
//! Without an answer, the gateway is fair by itself: it goes by the weights and the parts of ceilings that it knows.

use super::allowance::Allowance;
use super::meter::THROTTLED;
use super::people::MAX_PEOPLE;
use super::tally::MAX_ROWS;
use super::users::{ActiveUser, ActiveUsers};
use crate::config::LeaderConfig;
use client::{Client, OwnedTask};
use messages::metadata::MetadataError;
use messages::shares::{
    Allotment, Allotments, MAX_REPORTED_PEOPLE, MAX_REPORTED_ROWS, MAX_REPORTED_USERS, Measures,
    REPORT_INTERVAL, UserAllotment, UserReport,
};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use types::background::essential;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The least time between a report about users who have woken up and the next report.
const WAKE_PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct Reporter {
    users: Arc<ActiveUsers>,
    client: Arc<Client>,
    leader: Option<LeaderConfig>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    Interval,
    Wake,
}

impl Reporter {
    pub(crate) fn start(
        users: Arc<ActiveUsers>,
        client: Arc<Client>,
        leader: Option<LeaderConfig>,
    ) -> OwnedTask<()> {
        metrics::counter!(THROTTLED).increment(0);
        let reporter = Self {
            users,
            client,
            leader,
        };
        OwnedTask::spawn(essential("reports of traffic", reporter.run()))
    }

    async fn run(self) {
        let mut ticks = interval(REPORT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let occasion = tokio::select! {
                biased;
                _ = ticks.tick() => Occasion::Interval,
                () = self.users.woken.notified() => Occasion::Wake,
            };
            let (users, reports) = collect(&self.users, occasion, Instant::now());
            match self.send(reports).await {
                Some(answer) => {
                    apply_all(&self.users, &users, &answer.users);
                    let weight = answer.gateway_weight.max(1) as f64 / 1e6;
                    self.client.set_gateway_weight(weight);
                }
                None if occasion == Occasion::Interval => {
                    users.iter().for_each(|user| go_alone(user));
                    self.client.set_gateway_weight(1.0);
                }
                None => {}
            }
            if occasion == Occasion::Wake {
                sleep(WAKE_PAUSE).await;
            }
        }
    }

    async fn send(&self, reports: Vec<UserReport>) -> Option<Allotments> {
        if reports.is_empty() {
            return None;
        }
        let LeaderConfig { gateway, usages } = self.leader.as_ref()?;
        let answer = timeout(ANSWER_TIMEOUT, usages.report_traffic(*gateway, reports));
        match answer.await.ok()? {
            Ok(answer) => return Some(answer),
            // Requests meet the same fault, and log it.
            Err(MetadataError::Unavailable(_)) => {}
            Err(error) => {
                tracing::warn!(%error, "the metadata leader has refused a report, so this gateway learns no weights and rate limits");
            }
        }
        None
    }
}

/// Makes a report. Users for whom it has no room keep their counts for the next one.
fn collect(
    all: &ActiveUsers,
    occasion: Occasion,
    now: Instant,
) -> (Vec<Arc<ActiveUser>>, Vec<UserReport>) {
    let mut candidates = all.remaining(now);
    candidates.sort_by_cached_key(|user| user.reported.lock().at);
    let (mut users, mut reports, mut rows) = (Vec::new(), Vec::new(), 0);
    let (mut of_tenants, mut people) = (HashMap::new(), 0);
    for user in candidates {
        if reports.len() == MAX_REPORTED_USERS || rows + MAX_ROWS > MAX_REPORTED_ROWS {
            break;
        }
        if people + MAX_PEOPLE > MAX_REPORTED_PEOPLE && user.people.others().is_some() {
            continue;
        }
        let Some(mut report) = report_of(&user, occasion, now) else {
            continue;
        };
        let of_tenant = of_tenants.entry(user.tenant);
        report.tenant_held_back =
            *of_tenant.or_insert_with(|| user.allowance.of_tenant.take_held_back());
        // The role may have got its first people since the check above.
        report.people.truncate(MAX_REPORTED_PEOPLE - people);
        people += report.people.len();
        rows += report.rows.len();
        reports.push(report);
        users.push(user);
    }
    (users, reports)
}

/// `None`: there is nothing to say about the user now.
fn report_of(user: &ActiveUser, occasion: Occasion, now: Instant) -> Option<UserReport> {
    let mut reported = user.reported.lock();
    let since = reported.at.filter(|_| !reported.has_slept);
    let has_woken = since.is_none() && user.is_awake.load(Relaxed);
    if occasion == Occasion::Wake && !has_woken {
        return None;
    }
    let (rows, waited) = (user.tally.take(), user.share.take_waited());
    let people = user.people.take(now);
    // While a debt is paid, the leader must not give this gateway's part to others.
    let is_in_debt = || since.is_some() && user.allowance.is_in_debt();
    if rows.is_empty() && people.is_empty() && !waited && !has_woken && !is_in_debt() {
        if since.is_some_and(|since| now - since >= REPORT_INTERVAL / 2) {
            reported.has_slept = true;
            user.is_awake.store(false, Relaxed);
        }
        return None;
    }
    (reported.at, reported.has_slept) = (Some(now), false);
    let elapsed = since.map_or(REPORT_INTERVAL, |since| now - since);
    Some(UserReport {
        user: user.holder.clone(),
        tenant: user.tenant,
        elapsed_ms: u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX),
        waited,
        held_back: user.allowance.own.take_held_back(),
        tenant_held_back: Default::default(),
        rows,
        people,
    })
}

/// Applies the answer to a report about `users`. Each level of portions follows from the one above it.
fn apply_all(all: &ActiveUsers, users: &[Arc<ActiveUser>], answer: &[UserAllotment]) {
    let allotted = || users.iter().zip(answer);
    allotted().for_each(|(user, allotment)| apply(user, allotment));
    set_portions(&all.remaining(Instant::now()));
    allotted().for_each(|(user, allotment)| user.people.apply(&user.allowance, &allotment.people));
}

fn apply(user: &ActiveUser, allotment: &UserAllotment) {
    let (own, of_tenant) = (allotment.user, allotment.tenant);
    let by_people = allotment.weight_here.map(|it| it.max(1) as f64 / 1e6);
    let weight = by_people.unwrap_or_else(|| weight_here(own));
    user.share.set_weights(weight_here(of_tenant), weight);
    user.reported.lock().weights = Some((of_tenant.weight.max(1), own.weight.max(1)));
    user.allowance.own.set(own.parts);
    user.allowance.of_tenant.set(of_tenant.parts);
}

/// Divides the ceilings of each tenant among its active users, by their weights.
fn set_portions(users: &[Arc<ActiveUser>]) {
    let weight = |user: &ActiveUser| {
        let own = user.reported.lock().weights.map_or(1, |(_, own)| own);
        f64::from(own) * f64::from(user.is_awake.load(Relaxed))
    };
    let weights: Vec<f64> = users.iter().map(|user| weight(user)).collect();
    let mut sums = HashMap::new();
    for (user, weight) in users.iter().zip(&weights) {
        *sums.entry(user.tenant).or_insert(0.0) += weight;
    }
    for (user, own) in users.iter().zip(weights) {
        let Allowance {
            of_tenant, portion, ..
        } = &user.allowance;
        let sum = sums[&user.tenant];
        // A user that sleeps keeps a portion, so that its next request is not refused.
        match own {
            _ if own == sum => portion.set(Measures::default()),
            0.0 => portion.set_to_fraction(of_tenant, 1.0 / (sum + 1.0)),
            _ => portion.set_to_fraction(of_tenant, own / sum),
        }
    }
}

fn go_alone(user: &ActiveUser) {
    if let Some((tenant, own)) = user.reported.lock().weights {
        user.share.set_weights(tenant.into(), own.into());
    }
    user.people.apply(&user.allowance, &[]);
}

/// A holder's weight is spread over the gateways at which it waits.
fn weight_here(allotment: Allotment) -> f64 {
    f64::from(allotment.weight.max(1)) / f64::from(allotment.waits_at.max(1))
}

#[cfg(test)]
mod people_tests;

#[cfg(test)]
mod tests {
    use super::*;
    use messages::shares::{Measure, Measures};
    use types::{BucketId, TenantId};

    fn request(users: &ActiveUsers, tenant: u64, bucket: u64) -> Arc<ActiveUser> {
        let user = users.anonymous(TenantId::new(tenant));
        let row = user.tally.row(Some(BucketId::new(bucket)), "job");
        row.requests.fetch_add(1, Relaxed);
        user
    }

    #[test]
    fn only_users_who_share_a_ceiling_have_portions() {
        let all = ActiveUsers::default();
        let users = [1, 2, 3].map(|tenant| all.anonymous(types::TenantId::new(tenant)));
        for user in &users[..2] {
            user.allowance
                .of_tenant
                .set(Measures::from_fn(|_| Some(1000)));
        }
        // The first and the last one count twice, as if their tenants had two users.
        set_portions(&[0, 0, 1, 2, 2].map(|at| Arc::clone(&users[at])));
        assert_eq!(
            users.map(|user| user.allowance.portion.has_any()),
            [true, false, false]
        );
    }

    #[test]
    fn weights_are_spread_over_gateways() {
        for (weight, waits_at, expected) in [(3, 0, 3.0), (3, 1, 3.0), (3, 4, 0.75), (0, 0, 1.0)] {
            let allotment = Allotment {
                weight,
                waits_at,
                parts: Measures::default(),
            };
            assert_eq!(weight_here(allotment), expected);
        }
    }

    #[test]
    fn idle_users_are_not_reported_and_are_forgotten() {
        let (users, start) = (ActiveUsers::default(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        let reported = |occasion, seconds| collect(&users, occasion, after(seconds)).1.len();
        request(&users, 1, 1);
        assert_eq!(reported(Occasion::Wake, 0), 1);
        request(&users, 1, 1);
        assert_eq!(reported(Occasion::Wake, 0), 0);
        assert_eq!(reported(Occasion::Interval, 1), 1);
        assert_eq!(reported(Occasion::Interval, 2), 0);
        assert_eq!(reported(Occasion::Interval, 3), 0);
        request(&users, 1, 1);
        let open = request(&users, 2, 1);
        assert_eq!(reported(Occasion::Wake, 3), 2);
        assert_eq!(reported(Occasion::Interval, 4), 0);
        assert_eq!(users.remaining(after(302)).len(), 2);
        assert_eq!(users.remaining(after(303)).len(), 1);
        drop(open);
        assert_eq!(users.remaining(after(303)).len(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_user_in_debt_is_reported_until_it_has_paid() {
        let users = ActiveUsers::default();
        let user = request(&users, 1, 1);
        user.allowance.own.set(Measures::from_fn(|_| Some(10_000)));
        user.allowance.own.charge(Measure::Requests, 35);
        for is_in_debt in [true, true, true, false] {
            let (_, reports) = collect(&users, Occasion::Interval, Instant::now());
            let held_back = reports.first().map(|report| report.held_back.requests);
            assert_eq!(held_back, is_in_debt.then_some(true));
            tokio::time::advance(REPORT_INTERVAL).await;
        }
    }

    /// Method: more users, and more rows, than one report takes. All of them stay busy.
    #[test]
    fn reports_are_bounded_and_leave_nobody_out() {
        for (tenants, buckets) in [(600, 1), (40, 60)] {
            let (users, start) = (ActiveUsers::default(), Instant::now());
            let mut seen = std::collections::BTreeSet::new();
            for round in 0..3 {
                for at in 0..tenants * buckets {
                    request(&users, at / buckets, at % buckets);
                }
                let now = start + REPORT_INTERVAL * round;
                let (_, reports) = collect(&users, Occasion::Interval, now);
                let rows: usize = reports.iter().map(|report| report.rows.len()).sum();
                assert!(reports.len() <= MAX_REPORTED_USERS && rows <= MAX_REPORTED_ROWS);
                seen.extend(reports.iter().map(|report| report.tenant));
            }
            assert_eq!(seen.len() as u64, tenants);
        }
    }
}
