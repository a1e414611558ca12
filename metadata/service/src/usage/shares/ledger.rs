//! Who is active at which gateway, and what each gateway gets for them. No I/O, and no clock.

use super::division::{
    Credit, Waiter, at_least_one, catch_up, demand, divide, evenly, gateway_weights,
};
use super::people::People;
use messages::shares::{
    Allotment, Allotments, Measure, Measures, ShareHolder, ShareRule, UserAllotment, UserReport,
};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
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
    people: People,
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
            let of_tenant =
                of_tenant.or_insert_with(|| tenant.terms.allot(gateway, &tenant.claims()));
            user.allot(gateway, report, *of_tenant)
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
                user.people.expire(is_recent);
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
            people: People::default(),
        });
        let before = user.at.get(&gateway);
        let answered = before.map(|before| before.reported);
        let counts = report.counts();
        let used = Measures::from_fn(|measure| counts.used(measure));
        tenant.terms.settle(ruled.tenant, used, answered, now);
        user.terms.settle(ruled.user, used, answered, now);
        let demand = |held_back| demand(counts, report.elapsed_ms, held_back);
        let waited_before = before.and_then(|before| before.waited);
        let presence = Presence {
            reported: now,
            waited: report.waited.then_some(now).or(waited_before),
            bytes_per_second: demand(Measures::default()).bytes,
            demand: demand(report.held_back),
            tenant_demand: demand(report.tenant_held_back),
        };
        user.at.insert(gateway, presence);
        user.people.record(gateway, report, now);
    }

    fn waiters(&self) -> Vec<Waiter> {
        let all = self.tenants.iter().flat_map(|(id, tenant)| {
            tenant.users.values().map(|user| Waiter {
                tenant: *id,
                tenant_weight: tenant.terms.rule.weight,
                weight: user.terms.rule.weight,
                at: user.waits_at(),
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
    fn allot(&self, gateway: NodeId, report: &UserReport, tenant: Allotment) -> UserAllotment {
        let mut allotment = UserAllotment {
            user: self.terms.allot(gateway, &self.claims()),
            tenant,
            people: Vec::new(),
            weight_here: None,
        };
        if !self.people.is_empty() {
            let available = Measures::from_fn(|measure| self.terms.available(measure));
            (allotment.user.parts, allotment.people) =
                self.people.allot(gateway, available, &report.people);
            let weight = f64::from(self.terms.rule.weight);
            let here = self.people.waits_at().get(&gateway).copied();
            allotment.weight_here = here.map(|fraction| at_least_one(weight * fraction * 1e6));
        }
        allotment
    }

    /// As [`Waiter::at`].
    fn waits_at(&self) -> Vec<(NodeId, f64)> {
        let by_people = self.people.waits_at();
        if !by_people.is_empty() {
            return by_people.into_iter().collect();
        }
        let waiting = self.at.iter().filter(|(_, it)| it.waited.is_some());
        evenly(waiting.map(|(gateway, _)| *gateway)).collect()
    }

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

    /// How much of a ceiling is given out.
    fn available(&self, measure: Measure) -> Option<f64> {
        Some(self.credit[measure].available(self.rule.ceilings[measure]?))
    }

    fn allot(&self, gateway: NodeId, claims: &BTreeMap<NodeId, Claim>) -> Allotment {
        let part = |measure| {
            let available = self.available(measure)?;
            let demands = claims.iter().map(|(at, it)| (*at, it.demand[measure]));
            let parts = divide::<NodeId>(available, &demands.collect());
            Some(at_least_one(parts[&gateway] * 1e3))
        };
        Allotment {
            weight: self.rule.weight,
            waits_at: claims.values().map(|claim| u32::from(claim.waits)).sum(),
            parts: Measures::from_fn(part),
        }
    }
}

#[cfg(test)]
mod tests;
