//! Which people of one role are active at which gateway, and what each gets there. No I/O, and no clock.
//!
//! The role's weight and ceilings go first to its people, and then each person's part to that person's gateways. A gateway
//! gets the sum. So a person gains nothing by using more gateways.

use super::division::{at_least_one, demand, divide, evenly};
use messages::shares::{Allotment, Measure, Measures, PersonReport, UserReport};
use std::collections::BTreeMap;
use tokio::time::Instant;
use types::NodeId;

/// By name. Empty unless a gateway has reported people.
#[derive(Default)]
pub(super) struct People(BTreeMap<String, Gateways>);

type Gateways = BTreeMap<NodeId, Presence>;

/// The last report of one gateway about one person.
struct Presence {
    reported: Instant,
    waited: Option<Instant>,
    demand: Measures<f64>,
}

impl People {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn record(&mut self, gateway: NodeId, report: &UserReport, now: Instant) {
        if report.people.is_empty() && !self.is_empty() {
            // The gateway has only the role's other sessions.
            let others = PersonReport {
                counts: report.counts(),
                waited: report.waited,
                held_back: report.held_back,
                ..PersonReport::default()
            };
            self.record_one(gateway, &others, report.elapsed_ms, now);
        }
        for person in &report.people {
            self.record_one(gateway, person, report.elapsed_ms, now);
        }
    }

    pub(super) fn expire(&mut self, is_recent: impl Fn(&Instant) -> bool) {
        self.0.retain(|_, gateways| {
            gateways.retain(|_, presence| {
                presence.waited = presence.waited.filter(&is_recent);
                is_recent(&presence.reported)
            });
            !gateways.is_empty()
        });
    }

    /// The gateways at which anybody waits, each with its fraction of the role's weight.
    pub(super) fn waits_at(&self) -> BTreeMap<NodeId, f64> {
        let mut fractions: BTreeMap<NodeId, f64> = BTreeMap::new();
        for (gateway, of_person) in self.0.values().flat_map(|it| evenly(waiting(it))) {
            *fractions.entry(gateway).or_default() += of_person;
        }
        let people: f64 = fractions.values().sum();
        fractions.values_mut().for_each(|it| *it /= people);
        fractions
    }

    /// A gateway's part of what is `available` of the role's ceilings, and what the people of its report get there. That
    /// report has been recorded.
    pub(super) fn allot(
        &self,
        gateway: NodeId,
        available: Measures<Option<f64>>,
        reported: &[PersonReport],
    ) -> (Measures<Option<u64>>, Vec<Allotment>) {
        let parts = Measures::from_fn(|measure| {
            available[measure].map(|ceiling| self.parts_at(gateway, measure, ceiling))
        });
        let of_role = Measures::from_fn(|measure| {
            let sum: f64 = parts[measure].as_ref()?.values().sum();
            Some(at_least_one(sum * 1e3))
        });
        let of_person = |person: &PersonReport| {
            let name = person.name.as_str();
            let part = |measure: Measure| Some(at_least_one(parts[measure].as_ref()?[name] * 1e3));
            Allotment {
                weight: 1,
                waits_at: waiting(&self.0[name]).map(|_| 1u32).sum(),
                parts: Measures::from_fn(part),
            }
        };
        (of_role, reported.iter().map(of_person).collect())
    }

    fn record_one(
        &mut self,
        gateway: NodeId,
        person: &PersonReport,
        elapsed_ms: u64,
        now: Instant,
    ) {
        let gateways = self.0.entry(person.name.clone()).or_default();
        let waited_before = gateways.get(&gateway).and_then(|before| before.waited);
        let presence = Presence {
            reported: now,
            waited: person.waited.then_some(now).or(waited_before),
            demand: demand(person.counts, elapsed_ms, person.held_back),
        };
        gateways.insert(gateway, presence);
    }

    /// What each person who is active at a gateway gets there of a ceiling.
    fn parts_at(&self, gateway: NodeId, measure: Measure, ceiling: f64) -> BTreeMap<&str, f64> {
        let demands = self.0.iter().map(|(name, gateways)| {
            let sum: f64 = gateways.values().map(|it| it.demand[measure]).sum();
            (name.as_str(), sum)
        });
        let mut parts = divide::<&str>(ceiling, &demands.collect());
        parts.retain(|name, part| {
            let gateways = &self.0[*name];
            let is_here = gateways.contains_key(&gateway);
            if is_here {
                let demands = gateways.iter().map(|(at, it)| (*at, it.demand[measure]));
                *part = divide::<NodeId>(*part, &demands.collect())[&gateway];
            }
            is_here
        });
        parts
    }
}

fn waiting(gateways: &Gateways) -> impl Iterator<Item = NodeId> + Clone {
    let waiting = gateways.iter().filter(|(_, it)| it.waited.is_some());
    waiting.map(|(gateway, _)| *gateway)
}
