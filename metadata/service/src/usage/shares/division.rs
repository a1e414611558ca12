//! How weights and ceilings are divided among gateways. Pure functions.

use messages::shares::{Measures, TrafficCounts};
use std::collections::BTreeMap;
use std::time::Duration;
use types::{NodeId, TenantId};

/// A gateway that was not held back gets this much more than it has used, so that its use can grow.
const HEADROOM: f64 = 1.25;
/// Every gateway gets at least this fraction of an equal part. In debt, this fraction of the ceiling is still given out.
const FLOOR: f64 = 0.1;
/// Seconds of a ceiling that a holder may save, and owe.
const MAX_CREDIT: f64 = 2.0;
const MAX_DEBT: f64 = 3.0;

/// A gateway's weight is raised by at most this factor, and the factor fades by that much with each report.
const MAX_CATCH_UP: f64 = 2.0;
const CATCH_UP_FADING: f64 = 0.98;

/// A user who has to wait.
pub(super) struct Waiter {
    pub(super) tenant: TenantId,
    pub(super) tenant_weight: u32,
    pub(super) weight: u32,
    /// The gateways at which it waits, each with a fraction of its weight. These add up to 1.
    pub(super) at: Vec<(NodeId, f64)>,
}

/// The same fraction for each of some gateways.
pub(super) fn evenly(
    gateways: impl Iterator<Item = NodeId> + Clone,
) -> impl Iterator<Item = (NodeId, f64)> {
    let count = gateways.clone().count() as f64;
    gateways.map(move |gateway| (gateway, 1.0 / count))
}

/// The weight of each gateway at which anybody waits. Their mean is 1.
///
/// The waiting users of a tenant divide its weight by theirs. Each spreads its part over its gateways, so that
/// nobody gains by using more gateways.
pub(super) fn gateway_weights(waiters: &[Waiter]) -> BTreeMap<NodeId, f64> {
    let mut in_tenant: BTreeMap<TenantId, f64> = BTreeMap::new();
    for waiter in waiters {
        *in_tenant.entry(waiter.tenant).or_default() += f64::from(waiter.weight);
    }
    let mut weights: BTreeMap<NodeId, f64> = BTreeMap::new();
    for waiter in waiters {
        let part = f64::from(waiter.weight) / in_tenant[&waiter.tenant];
        let weight = f64::from(waiter.tenant_weight) * part;
        for (gateway, fraction) in &waiter.at {
            *weights.entry(*gateway).or_default() += weight * fraction;
        }
    }
    let mean = weights.values().sum::<f64>() / weights.len() as f64;
    weights.values_mut().for_each(|weight| *weight /= mean);
    weights
}

/// The next factor for the weight of a gateway that gets `own` bytes for each unit of weight, while all get `mean`.
///
/// Windows divide a link only roughly: the smaller one gets too little. A factor is never below 1, so a gateway that is
/// slow for a reason of its own takes nothing from the others.
pub(super) fn catch_up(factor: f64, own: f64, mean: f64) -> f64 {
    let behind = if own > 0.0 { mean / own } else { 1.0 };
    (factor * behind.sqrt() * CATCH_UP_FADING).clamp(1.0, MAX_CATCH_UP)
}

/// What somebody has used in a second. It is infinite where a ceiling has held them back.
pub(super) fn demand(
    counts: TrafficCounts,
    elapsed_ms: u64,
    held_back: Measures<bool>,
) -> Measures<f64> {
    Measures::from_fn(|measure| match held_back[measure] {
        true => f64::INFINITY,
        false => counts.used(measure) as f64 * 1e3 / elapsed_ms.max(1) as f64,
    })
}

/// Divides a ceiling among gateways or people, max-min fairly by each one's [`demand`]. The parts add up to the ceiling.
pub(super) fn divide<K: Copy + Ord>(ceiling: f64, demands: &BTreeMap<K, f64>) -> BTreeMap<K, f64> {
    let count = demands.len() as f64;
    let wanted = |demand: f64| (demand * HEADROOM).max(ceiling * FLOOR / count);
    let mut parts: Vec<_> = demands.iter().map(|(at, it)| (*at, wanted(*it))).collect();
    parts.sort_by(|one, other| one.1.total_cmp(&other.1));
    let mut left = ceiling;
    for (served, (_, part)) in parts.iter_mut().enumerate() {
        *part = part.min(left / (count - served as f64));
        left -= *part;
    }
    let with_rest = |(at, part)| (at, part + left / count);
    parts.into_iter().map(with_rest).collect()
}

/// Rounds a weight or a part for an answer.
#[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
pub(super) fn at_least_one(value: f64) -> u64 {
    (value.round() as u64).max(1)
}

/// How far a holder has stayed below a ceiling at all gateways together, in seconds of that ceiling.
///
/// Each gateway allows a burst, and keeps its part until its next report. A user who moves from gateway to gateway would
/// get more than the ceiling that way, so less is given out until the excess is paid back.
#[derive(Clone, Copy, Debug)]
pub(super) struct Credit(f64);

impl Default for Credit {
    fn default() -> Self {
        Self(MAX_CREDIT)
    }
}

impl Credit {
    pub(super) fn after(self, elapsed: Duration, used: u64, ceiling: u64) -> Self {
        let saved = (self.0 + elapsed.as_secs_f64()).min(MAX_CREDIT);
        Self((saved - used as f64 / ceiling as f64).max(-MAX_DEBT))
    }

    /// How much of the ceiling is given out.
    pub(super) fn available(self, ceiling: u64) -> f64 {
        ceiling as f64 * (1.0 + self.0 / MAX_DEBT).clamp(FLOOR, 1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_close(found: &BTreeMap<NodeId, f64>, expected: &[f64]) {
        let is_close = |(found, expected): (&f64, &f64)| (found - expected).abs() < 1e-9;
        assert!(
            found.len() == expected.len() && found.values().zip(expected).all(is_close),
            "{found:?} is not {expected:?}"
        );
    }

    /// Method: a table of waiting users (tenant, its weight, the user's weight, gateways).
    #[test]
    fn gateways_weigh_what_waits_at_them() {
        type Row = (u64, u32, u32, &'static [u64]);
        let cases: [(&[Row], &[f64]); 6] = [
            (&[], &[]),
            (&[(1, 5, 7, &[1])], &[1.0]),
            (&[(1, 1, 3, &[1]), (1, 1, 1, &[2])], &[1.5, 0.5]),
            // Three gateways get no more for their user than one.
            (
                &[(1, 1, 1, &[1, 2, 3]), (1, 1, 1, &[4])],
                &[2.0 / 3.0, 2.0 / 3.0, 2.0 / 3.0, 2.0],
            ),
            // Nor do more users get more for their tenant.
            (
                &[(1, 1, 9, &[1]), (1, 1, 9, &[1]), (2, 1, 1, &[2])],
                &[1.0, 1.0],
            ),
            (&[(1, 3, 1, &[1, 2]), (2, 1, 1, &[2])], &[0.75, 1.25]),
        ];
        for (rows, expected) in cases {
            let waiter = |&(tenant, tenant_weight, weight, at): &Row| Waiter {
                tenant: TenantId::new(tenant),
                tenant_weight,
                weight,
                at: evenly(at.iter().copied().map(NodeId::new)).collect(),
            };
            let waiters: Vec<_> = rows.iter().map(waiter).collect();
            assert_close(&gateway_weights(&waiters), expected);
        }
    }

    #[test]
    fn a_ceiling_goes_where_it_is_needed() {
        const MORE: f64 = f64::INFINITY;
        let cases: [(&[f64], &[f64]); 6] = [
            (&[0.0], &[100.0]),
            (&[MORE, MORE], &[50.0, 50.0]),
            (&[MORE, 8.0], &[90.0, 10.0]),
            (&[0.0, MORE], &[5.0, 95.0]),
            (&[8.0, 40.0], &[30.0, 70.0]),
            (&[90.0, MORE, 16.0], &[40.0, 40.0, 20.0]),
        ];
        for (demands, expected) in cases {
            let demands = (1..).map(NodeId::new).zip(demands.iter().copied());
            assert_close(&divide(100.0, &demands.collect()), expected);
        }
    }

    /// Method: each second, a user takes what is given out. In the first second it takes a burst besides.
    #[test]
    fn an_excess_is_paid_back() {
        let second = Duration::from_secs(1);
        let mut credit = Credit::default().after(second, 400, 100);
        assert!(credit.available(100) < 50.0);
        let mut used = 400;
        for _ in 0..30 {
            let taken = (0..=100).rfind(|it| *it as f64 <= credit.available(100));
            let taken = taken.expect("something is given out");
            credit = credit.after(second, taken, 100);
            used += taken;
        }
        assert!((3150..=3210).contains(&used), "{used}");
        assert!(credit.available(100) > 99.0);
    }
}
