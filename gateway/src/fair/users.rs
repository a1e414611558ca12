//! The users who have sent requests to this gateway lately.
//!
//! The sessions of a role are one user, whose share its [`People`] divide. The requests without a signature to the buckets
//! of one tenant are one user, too.

use super::allowance::Allowance;
use super::ceilings::Ceilings;
use super::people::People;
use super::tally::Tally;
use crate::auth::caller::Caller;
use client::Share;
use messages::shares::ShareHolder;
use parking_lot::{Mutex, RwLock};
use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use types::TenantId;

/// Requests of different users rarely take the same lock.
const STRIPES: usize = 16;
/// A stripe with this many users forgets those without an open request.
const MAX_IN_STRIPE: usize = 4096;
/// How long an idle user is remembered, with its weights and its part of the ceilings.
const KEPT: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(crate) struct ActiveUsers {
    /// By the id of the user or role.
    signed: [Stripe<String>; STRIPES],
    anonymous: Stripe<TenantId>,
    /// Requests reach these through their user.
    tenants: Mutex<HashMap<TenantId, Arc<Ceilings>>>,
    /// A user has begun to send requests.
    pub(super) woken: Notify,
}

pub(super) struct ActiveUser {
    pub(super) holder: ShareHolder,
    pub(super) tenant: TenantId,
    pub(super) share: Arc<Share>,
    pub(super) allowance: Allowance,
    pub(super) tally: Tally,
    pub(super) people: People,
    /// A request sets this. The reporter clears it after a second without traffic.
    pub(super) is_awake: AtomicBool,
    pub(super) reported: Mutex<Reported>,
}

/// What only the reporter uses of a user.
#[derive(Default)]
pub(super) struct Reported {
    /// When the last report about the user was made.
    pub(super) at: Option<Instant>,
    /// Whether it was idle after that report.
    pub(super) has_slept: bool,
    /// The weights of the tenant and the user in the whole cluster.
    pub(super) weights: Option<(u32, u32)>,
}

type Stripe<K> = RwLock<HashMap<K, Arc<ActiveUser>>>;

impl ActiveUsers {
    pub(super) fn signed(&self, caller: &Caller) -> Arc<ActiveUser> {
        let (id, name) = (caller.id(), || caller.name().to_owned());
        let stripe = usize::from(id.bytes().last().unwrap_or(0)) % STRIPES;
        let holder = || match caller.role_session() {
            Some(_) => ShareHolder::Role(name()),
            None => ShareHolder::User(name()),
        };
        self.find(&self.signed[stripe], id, caller.tenant(), holder)
    }

    pub(super) fn anonymous(&self, tenant: TenantId) -> Arc<ActiveUser> {
        let holder = || ShareHolder::Anonymous(tenant);
        self.find(&self.anonymous, &tenant, tenant, holder)
    }

    /// Forgets those who have been idle for long, and returns the others.
    pub(super) fn remaining(&self, now: Instant) -> Vec<Arc<ActiveUser>> {
        let mut all = Vec::new();
        for stripe in &self.signed {
            sweep(stripe, now, &mut all);
        }
        sweep(&self.anonymous, now, &mut all);
        self.tenants
            .lock()
            .retain(|_, ceilings| Arc::strong_count(ceilings) > 1);
        all
    }

    fn find<Q>(
        &self,
        stripe: &Stripe<Q::Owned>,
        key: &Q,
        tenant: TenantId,
        holder: impl FnOnce() -> ShareHolder,
    ) -> Arc<ActiveUser>
    where
        Q: ToOwned + Hash + Eq + ?Sized,
        Q::Owned: Hash + Eq + Borrow<Q>,
    {
        let known = stripe.read();
        let found = known.get(key).map(Arc::clone);
        drop(known);
        let user = found.unwrap_or_else(|| {
            let mut known = stripe.write();
            if known.len() >= MAX_IN_STRIPE {
                known.retain(|_, user| Arc::strong_count(user) > 1);
            }
            let entry = known.entry(key.to_owned());
            Arc::clone(entry.or_insert_with(|| self.new_user(holder(), tenant)))
        });
        if !user.is_awake.load(Relaxed) {
            user.is_awake.store(true, Relaxed);
            self.woken.notify_one();
        }
        user
    }

    fn new_user(&self, holder: ShareHolder, tenant: TenantId) -> Arc<ActiveUser> {
        Arc::new(ActiveUser {
            holder,
            tenant,
            share: Share::new(tenant),
            allowance: Allowance::new(Arc::clone(self.tenants.lock().entry(tenant).or_default())),
            tally: Tally::default(),
            people: People::default(),
            is_awake: AtomicBool::new(false),
            reported: Mutex::default(),
        })
    }
}

fn sweep<K>(stripe: &Stripe<K>, now: Instant, remaining: &mut Vec<Arc<ActiveUser>>) {
    let mut known = stripe.write();
    known.retain(|_, user| {
        let is_recent = user.reported.lock().at.is_some_and(|at| now - at < KEPT);
        is_recent || user.is_awake.load(Relaxed) || Arc::strong_count(user) > 1
    });
    remaining.extend(known.values().map(Arc::clone));
}
