//! What one user may do at this gateway: its own ceilings, and those of its tenant.
//!
//! The first to ask would get all of a tenant's ceiling. So each of its active users has a *portion* of that ceiling, by
//! its weight, which it may use even while the tenant is in debt. That adds to the debt, which holds back those who are
//! beyond their portions.
//!
//! In the same way, each person in a role has portions of what the role may do.
//!
//! ```text
//! ceiling of the role ---------------------------> the person's portion
//! ceiling of the tenant --> the role's portion --> the person's portion
//! ```

use super::ceilings::{Ceilings, Moves};
use messages::shares::{Measure, Measures};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The people of a role are admitted on their portions at up to this many times the role's rate of requests. A portion
/// without a debt admits a request however small it is, so a crowd would otherwise pass the ceiling at once.
const MOST_ON_PORTIONS: f64 = 1.25;

/// The ceiling that refuses a request, and how long it takes to pay the debt.
pub(super) type Refusal = (Measure, Duration);

pub(super) struct Allowance {
    pub(super) own: Ceilings,
    pub(super) of_tenant: Arc<Ceilings>,
    /// It has no ceiling while the tenant has none, or no other active user.
    pub(super) portion: Ceilings,
    /// Counts the requests that only a person's portion has admitted.
    of_all_people: Portions,
}

/// What a person may use even while its role is in debt.
#[derive(Default)]
pub(super) struct Portions {
    pub(super) of_role: Ceilings,
    pub(super) of_tenant: Ceilings,
}

impl Allowance {
    pub(super) fn new(of_tenant: Arc<Ceilings>) -> Self {
        Self {
            own: Ceilings::default(),
            of_tenant,
            portion: Ceilings::default(),
            of_all_people: Portions::default(),
        }
    }

    /// Counts a request, until [`Self::end`].
    ///
    /// # Errors
    /// If a ceiling refuses it.
    pub(super) fn admit(&self, person: Option<&Portions>, moves: Moves) -> Result<(), Refusal> {
        let of_tenant = beyond(&self.portion, self.of_tenant.refusal(moves), moves);
        let refusals = [self.own.refusal(moves), of_tenant];
        match person {
            Some(person) => self.admit_person(person, refusals, moves)?,
            None => longest(refusals)?,
        }
        self.charge(person, Measure::Requests, 1);
        if moves != Moves::NoBytes {
            for ceilings in self.all(person) {
                ceilings.transfers.fetch_add(1, Relaxed);
            }
        }
        Ok(())
    }

    /// An admitted request has ended.
    pub(super) fn end(&self, person: Option<&Portions>, moves: Moves) {
        if moves != Moves::NoBytes {
            for ceilings in self.all(person) {
                ceilings.transfers.fetch_sub(1, Relaxed);
            }
        }
    }

    /// Takes tokens. Returns how long the user or person has to wait before it takes more.
    pub(super) fn charge(
        &self,
        person: Option<&Portions>,
        measure: Measure,
        amount: u64,
    ) -> Option<Duration> {
        let Some(person) = person else {
            let of_tenant = charge_within(&self.of_tenant, &[&self.portion], measure, amount);
            return self.own.charge(measure, amount).max(of_tenant);
        };
        let portions = [&self.portion, &person.of_tenant];
        let of_tenant = charge_within(&self.of_tenant, &portions, measure, amount);
        charge_within(&self.own, &[&person.of_role], measure, amount).max(of_tenant)
    }

    /// Gives a person fractions of the role's ceilings, and of what the role has of its tenant's.
    pub(super) fn set_portions(&self, person: &Portions, of_role: Measures<f64>, of_tenant: f64) {
        let whole = match self.portion.has_any() {
            true => &self.portion,
            false => &*self.of_tenant,
        };
        person.of_role.set_to_fractions(&self.own, of_role);
        person.of_tenant.set_to_fraction(whole, of_tenant);
    }

    /// Makes the limit for all people together follow the present ceilings.
    pub(super) fn limit_people(&self) {
        let most = Measures::from_fn(|_| MOST_ON_PORTIONS);
        self.set_portions(&self.of_all_people, most, MOST_ON_PORTIONS);
    }

    pub(super) fn is_in_debt(&self) -> bool {
        self.own.is_in_debt() || self.of_tenant.is_in_debt()
    }

    /// `refusals` are those of the role, in the order of [`Portions::both`].
    fn admit_person(
        &self,
        person: &Portions,
        refusals: [Option<Refusal>; 2],
        moves: Moves,
    ) -> Result<(), Refusal> {
        let (portions, of_all) = (person.both(), self.of_all_people.both());
        let refusal = |at: usize| {
            let of_role = refusals[at]?;
            beyond(portions[at], Some(of_role), moves)
                .or_else(|| of_all[at].refusal(Moves::NoBytes))
        };
        longest([0, 1].map(refusal))?;
        for (of_role, of_all) in refusals.into_iter().zip(of_all) {
            if of_role.is_some() {
                of_all.charge(Measure::Requests, 1);
            }
        }
        Ok(())
    }

    fn all<'a>(&'a self, person: Option<&'a Portions>) -> impl Iterator<Item = &'a Ceilings> {
        let of_user = [&self.own, &*self.of_tenant, &self.portion];
        of_user
            .into_iter()
            .chain(person.into_iter().flat_map(Portions::both))
    }
}

impl Portions {
    fn both(&self) -> [&Ceilings; 2] {
        [&self.of_role, &self.of_tenant]
    }
}

/// What is left of a refusal for somebody who has a portion of that ceiling.
fn beyond(portion: &Ceilings, refusal: Option<Refusal>, moves: Moves) -> Option<Refusal> {
    let refusal = refusal?;
    match portion.has_any() {
        true => Some(std::cmp::min_by_key(
            refusal,
            portion.refusal(moves)?,
            |it| it.1,
        )),
        false => Some(refusal),
    }
}

fn longest(refusals: [Option<Refusal>; 2]) -> Result<(), Refusal> {
    let longest = refusals.into_iter().flatten().max_by_key(|(_, debt)| *debt);
    longest.map_or(Ok(()), Err)
}

/// Takes tokens from a ceiling, and from portions of which each is part of the one before. The shortest debt counts.
fn charge_within(
    whole: &Ceilings,
    portions: &[&Ceilings],
    measure: Measure,
    amount: u64,
) -> Option<Duration> {
    let portions = || portions.iter().copied().filter(|it| it.has_any());
    let mut above = whole;
    for portion in portions() {
        if !above.owes(measure) {
            // What it has used beyond its portion so far, nobody else wanted.
            portion.forgive(measure);
        }
        above = portion;
    }
    let mut debt = whole.charge(measure, amount)?;
    for portion in portions() {
        debt = debt.min(portion.charge(measure, amount)?);
    }
    Some(debt)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{advance, sleep, timeout};

    /// Two users with weights 1 and 3, whose tenant has 20 a second.
    fn two_users(measure: Measure) -> [Allowance; 2] {
        let tenant = Arc::<Ceilings>::default();
        tenant.set(Measures::from_fn(|it| (it == measure).then_some(20_000)));
        [0.25, 0.75].map(|fraction| {
            let user = Allowance::new(Arc::clone(&tenant));
            user.portion.set_to_fraction(&tenant, fraction);
            user
        })
    }

    /// Method: for 100 s, the first user asks each millisecond, and the second one after its pause.
    #[tokio::test(start_paused = true)]
    async fn a_busy_user_leaves_others_their_portions() {
        for (pause, expected) in [(1, [500, 1500]), (250, [1600, 400]), (100_000, [2000, 1])] {
            let (users, mut admitted) = (two_users(Measure::Requests), [0u32; 2]);
            for now in 0..100_000 {
                for (at, pause) in [1, pause].into_iter().enumerate() {
                    let asks = now % pause == 0;
                    admitted[at] +=
                        u32::from(asks && users[at].admit(None, Moves::NoBytes).is_ok());
                }
                advance(Duration::from_millis(1)).await;
            }
            let is_near = |at: usize| admitted[at].abs_diff(expected[at]) <= 5 + expected[at] / 15;
            assert!(is_near(0) && is_near(1), "{pause}: {admitted:?}");
        }
    }

    /// Method: for 100 s, the first user has eight bodies, and the second one has one.
    #[tokio::test(start_paused = true)]
    async fn bodies_pause_by_their_portions() {
        let users = two_users(Measure::Bytes);
        let moved = [0u32, 0].map(std::cell::Cell::new);
        let body = async |at: usize| loop {
            moved[at].set(moved[at].get() + 1);
            sleep(
                users[at]
                    .charge(None, Measure::Bytes, 1)
                    .unwrap_or_default(),
            )
            .await;
        };
        let bodies = futures::future::join_all([0, 0, 0, 0, 0, 0, 0, 0, 1].map(body));
        let _: Result<Vec<()>, _> = timeout(Duration::from_secs(100), bodies).await;
        let moved = moved.map(std::cell::Cell::into_inner);
        assert!(
            moved[0].abs_diff(500) < 60 && moved[1].abs_diff(1500) < 100,
            "{moved:?}"
        );
    }
}
