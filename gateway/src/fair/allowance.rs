//! What one user may do at this gateway: its own ceilings, and those of its tenant.
//!
//! The first to ask would get all of a tenant's ceiling. So each of its active users has a *portion* of that ceiling, by
//! its weight, which it may use even while the tenant is in debt. That adds to the debt, which holds back those who are
//! beyond their portions.

use super::ceilings::{Ceilings, Moves};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use types::wire::shares::Measure;

pub(super) struct Allowance {
    pub(super) own: Ceilings,
    pub(super) of_tenant: Arc<Ceilings>,
    /// It has no ceiling while the tenant has none, or no other active user.
    pub(super) portion: Ceilings,
}

impl Allowance {
    pub(super) fn new(of_tenant: Arc<Ceilings>) -> Self {
        Self {
            own: Ceilings::default(),
            of_tenant,
            portion: Ceilings::default(),
        }
    }

    /// Counts a request, until [`Self::end`].
    ///
    /// # Errors
    /// The ceiling that refuses it, and how long it takes to pay the debt.
    pub(super) fn admit(&self, moves: Moves) -> Result<(), (Measure, Duration)> {
        let mut of_tenant = self.of_tenant.refusal(moves);
        if of_tenant.is_some() && self.portion.has_any() {
            let both = of_tenant.zip(self.portion.refusal(moves));
            of_tenant = both.map(|(one, other)| std::cmp::min_by_key(one, other, |it| it.1));
        }
        let refusals = self.own.refusal(moves).into_iter().chain(of_tenant);
        if let Some(refusal) = refusals.max_by_key(|(_, debt)| *debt) {
            return Err(refusal);
        }
        self.charge(Measure::Requests, 1);
        if moves != Moves::NoBytes {
            for ceilings in self.all() {
                ceilings.transfers.fetch_add(1, Relaxed);
            }
        }
        Ok(())
    }

    /// An admitted request has ended.
    pub(super) fn end(&self, moves: Moves) {
        if moves != Moves::NoBytes {
            for ceilings in self.all() {
                ceilings.transfers.fetch_sub(1, Relaxed);
            }
        }
    }

    /// Takes tokens. Returns how long the user has to wait before it takes more.
    pub(super) fn charge(&self, measure: Measure, amount: u64) -> Option<Duration> {
        let has_portion = self.portion.has_any();
        if has_portion && !self.of_tenant.owes(measure) {
            // What it has used beyond its portion so far, nobody else wanted.
            self.portion.forgive(measure);
        }
        let mut of_tenant = self.of_tenant.charge(measure, amount);
        if has_portion && of_tenant.is_some() {
            of_tenant = of_tenant.min(self.portion.charge(measure, amount));
        }
        self.own.charge(measure, amount).max(of_tenant)
    }

    pub(super) fn is_in_debt(&self) -> bool {
        self.own.is_in_debt() || self.of_tenant.is_in_debt()
    }

    fn all(&self) -> [&Ceilings; 3] {
        [&self.own, &self.of_tenant, &self.portion]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{advance, sleep, timeout};
    use types::wire::shares::Measures;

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
                    admitted[at] += u32::from(asks && users[at].admit(Moves::NoBytes).is_ok());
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
            sleep(users[at].charge(Measure::Bytes, 1).unwrap_or_default()).await;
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
