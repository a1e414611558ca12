//! Who is active at which gateway, and what each gateway gets for them. No I/O, and no clock.

use super::division::{Credit, Waiter, catch_up, divide, gateway_weights};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use types::wire::shares::{
    Allotment, Allotments, Measure, Measures, ShareHolder, ShareRule, UserAllotment, UserReport,
};
use types::{NodeId, TenantId};

/// How long a user counts as active, or as waiting, after a gateway has said so. This smooths the weights.
const LASTS: Duration = Duration::from_secs(3);

/// A report about a user, with the present rules of the user and of its tenant.
pub(super) struct RuledReport {
    pub(super) report: UserReport,
    pub(super) user: ShareRule,
    pub(super) tenant: ShareRule,
}

#[derive(Default)]
pub(super) struct Ledger {
    tenants: BTreeMap<TenantId, ActiveTenant>,
    /// The factor of [`catch_up`], for each gateway at which anybody waits.
    factors: BTreeMap<NodeId, f64>,
}

struct ActiveTenant {
    terms: Terms,
    users: BTreeMap<ShareHolder, ActiveUser>,
}

struct ActiveUser {
    terms: Terms,
    at: BTreeMap<NodeId, Presence>,
}

/// The rule of a holder, and how it has kept to its ceilings.
struct Terms {
    rule: ShareRule,
    credit: Measures<Credit>,
    settled: Instant,
    /// When the ceilings were last changed.
    changed: Instant,
}

/// The last report of one gateway about one user.
struct Presence {
    reported: Instant,
    waited: Option<Instant>,
    bytes_per_second: f64,
    /// What [`divide`] takes for the ceilings of the user.
    demand: Measures<f64>,
    /// The same for those of its tenant.
    tenant_demand: Measures<f64>,
}

/// What a holder wants at one gateway.
#[derive(Default)]
struct Claim {
    waits: bool,
    demand: Measures<f64>,
}

impl Ledger {
    /// Records the report of a gateway, and answers it.
    pub(super) fn answer(
        &mut self,
        gateway: NodeId,
        reports: &[RuledReport],
        now: Instant,
    ) -> Allotments {
        self.expire(now);
        for ruled in reports {
            self.record(gateway, ruled, now);
        }
        let mut of_tenants = BTreeMap::new();
        let users = reports.iter().map(|RuledReport { report, .. }| {
            let tenant = &self.tenants[&report.tenant];
            let user = &tenant.users[&report.user];
            let of_tenant = of_tenants.entry(report.tenant);
            UserAllotment {
                user: user.terms.allot(gateway, &user.claims()),
                tenant: *of_tenant.or_insert_with(|| tenant.terms.allot(gateway, &tenant.claims())),
            }
        });
        Allotments {
            users: users.collect(),
            gateway_weight: at_least_one(self.next_weight(gateway) * 1e6),
        }
    }

    /// The weight of a gateway, raised if its waiting users have got less than is due to them.
    fn next_weight(&mut self, gateway: NodeId) -> f64 {
        let weights = gateway_weights(&self.waiters());
        self.factors.retain(|at, _| weights.contains_key(at));
        let Some(weight) = weights.get(&gateway) else {
            return 1.0;
        };
        let (mut own, mut all) = (0.0, 0.0);
        let users = self
            .tenants
            .values()
            .flat_map(|tenant| tenant.users.values());
        for (at, presence) in users.flat_map(|user| &user.at) {
            if presence.waited.is_some() {
                all += presence.bytes_per_second;
                own += f64::from(*at == gateway) * presence.bytes_per_second;
            }
        }
        let factor = self.factors.entry(gateway).or_insert(1.0);
        *factor = catch_up(*factor, own / weight, all / weights.len() as f64);
        weight * *factor
    }

    fn expire(&mut self, now: Instant) {
        let is_recent = |then: &Instant| now - *then < LASTS;
        self.tenants.retain(|_, tenant| {
            tenant.users.retain(|_, user| {
                user.at.retain(|_, presence| {
                    presence.waited = presence.waited.filter(is_recent);
                    is_recent(&presence.reported)
                });
                !user.at.is_empty()
            });
            !tenant.users.is_empty()
        });
    }

    fn record(&mut self, gateway: NodeId, ruled: &RuledReport, now: Instant) {
        let report = &ruled.report;
        let tenant = self.tenants.entry(report.tenant);
        let tenant = tenant.or_insert_with(|| ActiveTenant {
            terms: Terms::new(ruled.tenant, now),
            users: BTreeMap::new(),
        });
        let user = tenant.users.entry(report.user.clone());
        let user = user.or_insert_with(|| ActiveUser {
            terms: Terms::new(ruled.user, now),
            at: BTreeMap::new(),
        });
        let before = user.at.get(&gateway);
        let answered = before.map(|before| before.reported);
        let counts = report.counts();
        let used = Measures::from_fn(|measure| counts.used(measure));
        tenant.terms.settle(ruled.tenant, used, answered, now);
        user.terms.settle(ruled.user, used, answered, now);
        let rate = |measure| used[measure] as f64 * 1e3 / report.elapsed_ms.max(1) as f64;
        let demand = |held_back: Measures<bool>| {
            Measures::from_fn(|measure| match held_back[measure] {
                true => f64::INFINITY,
                false => rate(measure),
            })
        };
        let waited_before = before.and_then(|before| before.waited);
        let presence = Presence {
            reported: now,
            waited: report.waited.then_some(now).or(waited_before),
            bytes_per_second: rate(Measure::Bytes),
            demand: demand(report.held_back),
            tenant_demand: demand(report.tenant_held_back),
        };
        user.at.insert(gateway, presence);
    }

    fn waiters(&self) -> Vec<Waiter> {
        let all = self.tenants.iter().flat_map(|(id, tenant)| {
            tenant.users.values().map(|user| {
                let waiting = user.at.iter().filter(|(_, it)| it.waited.is_some());
                Waiter {
                    tenant: *id,
                    tenant_weight: tenant.terms.rule.weight,
                    weight: user.terms.rule.weight,
                    at: waiting.map(|(gateway, _)| *gateway).collect(),
                }
            })
        });
        all.filter(|waiter| !waiter.at.is_empty()).collect()
    }
}

impl ActiveTenant {
    fn claims(&self) -> BTreeMap<NodeId, Claim> {
        let mut claims: BTreeMap<NodeId, Claim> = BTreeMap::new();
        for (gateway, presence) in self.users.values().flat_map(|user| &user.at) {
            let claim = claims.entry(*gateway).or_default();
            claim.waits |= presence.waited.is_some();
            for measure in Measure::ALL {
                claim.demand[measure] += presence.tenant_demand[measure];
            }
        }
        claims
    }
}

impl ActiveUser {
    fn claims(&self) -> BTreeMap<NodeId, Claim> {
        let claim = |presence: &Presence| Claim {
            waits: presence.waited.is_some(),
            demand: presence.demand,
        };
        self.at.iter().map(|(at, it)| (*at, claim(it))).collect()
    }
}

impl Terms {
    fn new(rule: ShareRule, now: Instant) -> Self {
        Self {
            rule,
            credit: Measures::default(),
            settled: now,
            changed: now,
        }
    }

    /// Charges what a gateway has used since it was last `answered`, if that answer had the present ceilings.
    fn settle(
        &mut self,
        rule: ShareRule,
        used: Measures<u64>,
        answered: Option<Instant>,
        now: Instant,
    ) {
        if rule.ceilings != self.rule.ceilings {
            *self = Self::new(rule, now);
        }
        self.rule = rule;
        let has_known = answered.is_some_and(|answered| answered >= self.changed);
        let elapsed = now - std::mem::replace(&mut self.settled, now);
        for measure in Measure::ALL {
            if let Some(ceiling) = rule.ceilings[measure] {
                let used = if has_known { used[measure] } else { 0 };
                self.credit[measure] = self.credit[measure].after(elapsed, used, ceiling);
            }
        }
    }

    fn allot(&self, gateway: NodeId, claims: &BTreeMap<NodeId, Claim>) -> Allotment {
        let part = |measure| {
            let available = self.credit[measure].available(self.rule.ceilings[measure]?);
            let demands = claims.iter().map(|(at, it)| (*at, it.demand[measure]));
            let parts = divide(available, &demands.collect());
            Some(at_least_one(parts[&gateway] * 1e3))
        };
        Allotment {
            weight: self.rule.weight,
            waits_at: claims.values().map(|claim| u32::from(claim.waits)).sum(),
            parts: Measures::from_fn(part),
        }
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn at_least_one(value: f64) -> u64 {
    (value.round() as u64).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::wire::shares::{ReportedRow, TrafficCounts};

    const SECOND: Duration = Duration::from_secs(1);

    fn report(user: &str, requests: u64) -> RuledReport {
        let counts = TrafficCounts {
            requests,
            ..TrafficCounts::default()
        };
        RuledReport {
            report: UserReport {
                user: ShareHolder::User(user.to_owned()),
                tenant: TenantId::new(1),
                elapsed_ms: 1000,
                waited: false,
                held_back: Measures::default(),
                tenant_held_back: Measures::default(),
                rows: vec![ReportedRow {
                    bucket: None,
                    job: String::new(),
                    counts,
                }],
            },
            user: ShareRule::default(),
            tenant: ShareRule::default(),
        }
    }

    fn waiting(user: &str, weight: u32) -> RuledReport {
        let mut ruled = report(user, 1);
        ruled.report.waited = true;
        ruled.user.weight = weight;
        ruled
    }

    /// A wait counts for three seconds. A gateway that falls silent is forgotten as soon.
    #[test]
    fn weights_follow_who_waits_where() {
        let (mut ledger, start) = (Ledger::default(), Instant::now());
        let mut answer = |gateway, ruled, seconds: u32| {
            let answer = ledger.answer(NodeId::new(gateway), &[ruled], start + SECOND * seconds);
            let UserAllotment { user, tenant } = answer.users[0];
            (user.waits_at, tenant.waits_at, answer.gateway_weight)
        };
        assert_eq!(answer(1, waiting("ada", 3), 0), (1, 1, 1_000_000));
        assert_eq!(answer(2, waiting("bob", 1), 0), (1, 2, 500_000));
        assert_eq!(answer(1, waiting("ada", 3), 1), (1, 2, 1_500_000));
        assert_eq!(answer(3, waiting("ada", 3), 1), (2, 3, 1_125_000));
        assert_eq!(answer(2, report("bob", 1), 2), (1, 3, 750_000));
        assert_eq!(answer(2, report("bob", 1), 3), (0, 2, 1_000_000));
        assert_eq!(answer(2, waiting("bob", 1), 4), (1, 1, 1_000_000));
        assert_eq!(ledger.tenants[&TenantId::new(1)].users.len(), 1);
    }

    /// Method: a link that divides its bytes by the windows, but gives the smaller one a third too little.
    #[test]
    fn a_gateway_that_gets_too_little_catches_up() {
        let (mut ledger, start) = (Ledger::default(), Instant::now());
        let mut windows = [1_000_000; 2];
        let pulls = |[ada, bob]: [u64; 2]| [ada, bob * 2 / 3];
        for second in 0..12 {
            let pull = pulls(windows);
            for (at, mut ruled) in [waiting("ada", 3), waiting("bob", 1)]
                .into_iter()
                .enumerate()
            {
                ruled.report.rows[0].counts.read_bytes = 1_000_000 * pull[at] / (pull[0] + pull[1]);
                let answer =
                    ledger.answer(NodeId::new(at as u64), &[ruled], start + SECOND * second);
                windows[at] = answer.gateway_weight;
            }
        }
        let [ada, bob] = pulls(windows);
        assert!(
            (2.7..3.3).contains(&(ada as f64 / bob as f64)),
            "{windows:?}"
        );
        assert_eq!(windows[0], 1_500_000, "nobody's window shrinks");
    }

    /// The ceiling of a tenant is used up and not exceeded, wherever its users are. A storm before it is not held
    /// against them.
    /// Method: two gateways whose users take all that they get, and one whose user wants 20 requests a second.
    #[test]
    fn a_ceiling_holds_across_gateways() {
        let (mut ledger, start) = (Ledger::default(), Instant::now());
        let wanted = [("ada", 5000), ("bob", 5000), ("eve", 20)];
        let mut parts = [u64::MAX; 3];
        let mut used = [0; 3];
        for second in 0..23 {
            for (at, (user, wanted)) in wanted.into_iter().enumerate() {
                let taken = parts[at].min(wanted);
                let mut ruled = report(user, taken);
                ruled.tenant.ceilings.requests = Some(300);
                ruled.report.tenant_held_back.requests = taken < wanted;
                let gateway = NodeId::new(at as u64);
                let answer = ledger.answer(gateway, &[ruled], start + SECOND * second);
                assert_eq!(answer.users[0].user.parts, Measures::default());
                parts[at] = answer.users[0].tenant.parts.requests.expect("a part") / 1000;
                used[at] += if second < 3 { 0 } else { taken };
            }
        }
        assert_eq!(used[2], 20 * 20);
        assert!(used[0].abs_diff(used[1]) < 50, "{used:?}");
        assert!(
            (5700..=6000).contains(&used.iter().sum::<u64>()),
            "{used:?}"
        );
    }

    #[test]
    fn an_excess_lowers_what_is_given_out() {
        let (mut ledger, start) = (Ledger::default(), Instant::now());
        let mut part_after = |requests, ceiling, seconds: u32| {
            let mut ruled = report("ada", requests);
            ruled.user.ceilings.requests = Some(ceiling);
            let answer = ledger.answer(NodeId::new(1), &[ruled], start + SECOND * seconds);
            answer.users[0].user.parts.requests
        };
        assert_eq!(part_after(9000, 100, 0), Some(100_000));
        assert_eq!(part_after(350, 100, 1), Some(50_000));
        assert_eq!(part_after(50, 10, 2), Some(10_000), "a new ceiling");
    }
}
