//! The people who work in one role at this gateway. They divide the role's share and its ceilings equally.
//!
//! ```text
//! unknown --a request--> new --a report--> active --a report without traffic, wait, debt or open request--> unknown
//! ```
//!
//! All sessions of a person count together. Once a role has had a person, its sessions without one count as one more
//! person, whose name is empty. So do the people for whom there is no room.

use super::allowance::{Allowance, Portions};
use super::tally::Row;
use client::Share;
use messages::shares::{Allotment, Measure, Measures, PersonReport, is_person_name};
use parking_lot::{Mutex, RwLock};
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

/// The most people of one role.
pub(super) const MAX_PEOPLE: usize = 1024;
/// Those who were not in the last report divide this fraction of the ceilings, so that a first request is not refused.
const FOR_NEW_PEOPLE: f64 = 0.1;
/// A person counts as held back for so long after a refusal. Its client waits before it tries again, and would lose its
/// portion to those who do not wait.
const BACK_OFF: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct People {
    known: RwLock<HashMap<String, Arc<Person>>>,
    /// The role's other sessions. They are in `known` too.
    others: OnceLock<Arc<Person>>,
}

pub(super) struct Person {
    pub(super) share: Arc<Share>,
    pub(super) portions: Portions,
    pub(super) counts: Row,
    reported: Mutex<Reported>,
}

/// What only the reporter uses of a person.
#[derive(Default)]
struct Reported {
    /// Its place in the last report about the role.
    place: Option<usize>,
    /// When it was last refused, and what held it back then.
    refused: Option<(Instant, Measures<bool>)>,
}

impl People {
    /// The person of a request, in the role that has this share and this allowance.
    pub(super) fn find(&self, name: &str, role: &Arc<Share>, allowance: &Allowance) -> Arc<Person> {
        let known = self.known.read();
        if let Some(person) = known.get(name) {
            return Arc::clone(person);
        }
        let has_room = known.len() < MAX_PEOPLE;
        drop(known);
        let add = |name: &str| self.add(name, role, allowance);
        let others = self.others.get_or_init(|| {
            allowance.limit_people();
            add("").expect("the first one finds room")
        });
        // The leader refuses a whole report for one such name.
        let is_named = has_room && is_person_name(name);
        let added = is_named.then(|| add(name)).flatten();
        added.unwrap_or_else(|| Arc::clone(others))
    }

    /// Whom a request without a person counts for. `None`: the user has never had a person.
    pub(super) fn others(&self) -> Option<&Arc<Person>> {
        self.others.get()
    }

    /// Reports about those who are active, and forgets those who are idle.
    pub(super) fn take(&self, now: Instant) -> Vec<PersonReport> {
        let mut reports = Vec::new();
        if self.others().is_none() {
            return reports;
        }
        self.known.write().retain(|name, person| {
            // Asked first: a request that ends meanwhile may still add to the counts.
            let is_open = Arc::get_mut(person).is_none();
            let report = person.report(name, now);
            let place = report.is_some().then_some(reports.len());
            person.reported.lock().place = place;
            reports.extend(report);
            is_open || place.is_some()
        });
        reports
    }

    /// Sets weights and portions by the answer to the last report. Without an answer about them, people get equal ones.
    pub(super) fn apply(&self, allowance: &Allowance, answer: &[Allotment]) {
        if self.others().is_none() {
            return;
        }
        allowance.limit_people();
        let known = self.known.read();
        let place = |person: &Arc<Person>| person.reported.lock().place;
        let equal = 1.0 / known.values().filter_map(place).count().max(1) as f64;
        let part =
            |allotment: &Allotment, measure: Measure| Some(allotment.parts[measure]?.max(1) as f64);
        let sums: Measures<f64> =
            Measures::from_fn(|measure| answer.iter().filter_map(|it| part(it, measure)).sum());
        for person in known.values() {
            let Some(place) = place(person) else {
                person.set_as_new(allowance, known.len());
                continue;
            };
            let allotment = answer.get(place);
            let of_role = Measures::from_fn(|measure| {
                let own = allotment.and_then(|it| part(it, measure));
                own.map_or(equal, |own| own / sums[measure])
            });
            allowance.set_portions(&person.portions, of_role, equal);
            let gateways = allotment.map_or(1, |it| it.waits_at.max(1));
            person.share.set_person_weight(1.0 / f64::from(gateways));
        }
    }

    /// `None`: there is no room.
    fn add(&self, name: &str, role: &Arc<Share>, allowance: &Allowance) -> Option<Arc<Person>> {
        let mut known = self.known.write();
        if known.len() < MAX_PEOPLE && !known.contains_key(name) {
            let person = Person {
                share: role.new_person(),
                portions: Portions::default(),
                counts: Row::default(),
                reported: Mutex::default(),
            };
            person.set_as_new(allowance, known.len() + 1);
            known.insert(name.to_owned(), Arc::new(person));
        }
        known.get(name).map(Arc::clone)
    }
}

impl Person {
    fn set_as_new(&self, allowance: &Allowance, people: usize) {
        let fraction = FOR_NEW_PEOPLE / people as f64;
        allowance.set_portions(&self.portions, Measures::from_fn(|_| fraction), fraction);
        self.share.set_person_weight(1.0);
    }

    /// `None`: there is nothing to say. A person in debt is held back, so it is not forgotten before it has paid.
    fn report(&self, name: &str, now: Instant) -> Option<PersonReport> {
        let counts = self.counts.take();
        let mut held_back = self.portions.of_role.take_held_back();
        let mut reported = self.reported.lock();
        if counts.refused > 0 {
            reported.refused = Some((now, held_back));
        }
        let refused = reported.refused.filter(|(at, _)| now - *at < BACK_OFF);
        if let Some((_, before)) = refused {
            held_back = Measures::from_fn(|measure| held_back[measure] || before[measure]);
        }
        let report = PersonReport {
            name: String::new(),
            counts,
            waited: self.share.take_waited(),
            held_back,
            tenant_held_back: self.portions.of_tenant.take_held_back(),
        };
        let is_active = refused.is_some() || report != PersonReport::default();
        is_active.then(|| PersonReport {
            name: name.to_owned(),
            ..report
        })
    }
}
