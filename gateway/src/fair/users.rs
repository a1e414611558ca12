//! The users who have sent requests to this gateway lately.
//!
//! The sessions of a role are one user. So are the requests without a signature to the buckets of one tenant.

use crate::auth::caller::Caller;
use client::Share;
use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, PoisonError, RwLock};
use types::TenantId;

/// Requests of different users rarely take the same lock.
const STRIPES: usize = 16;
/// A stripe with this many users forgets those without an open request.
const MAX_IN_STRIPE: usize = 4096;

#[derive(Default)]
pub(crate) struct ActiveUsers {
    /// By the id of the user or role.
    signed: [Stripe<String>; STRIPES],
    anonymous: Stripe<TenantId>,
}

pub(super) struct ActiveUser {
    pub(super) share: Arc<Share>,
}

type Stripe<K> = RwLock<HashMap<K, Arc<ActiveUser>>>;

impl ActiveUsers {
    pub(super) fn signed(&self, caller: &Caller) -> Arc<ActiveUser> {
        let id = caller.id();
        let stripe = usize::from(id.bytes().last().unwrap_or(0)) % STRIPES;
        find(&self.signed[stripe], id, caller.tenant())
    }

    pub(super) fn anonymous(&self, tenant: TenantId) -> Arc<ActiveUser> {
        find(&self.anonymous, &tenant, tenant)
    }
}

fn find<Q>(stripe: &Stripe<Q::Owned>, key: &Q, tenant: TenantId) -> Arc<ActiveUser>
where
    Q: ToOwned + Hash + Eq + ?Sized,
    Q::Owned: Hash + Eq + Borrow<Q>,
{
    let known = stripe.read().unwrap_or_else(PoisonError::into_inner);
    if let Some(user) = known.get(key) {
        return Arc::clone(user);
    }
    drop(known);
    let mut known = stripe.write().unwrap_or_else(PoisonError::into_inner);
    if known.len() >= MAX_IN_STRIPE {
        known.retain(|_, user| Arc::strong_count(user) > 1);
    }
    let share = Share::new(tenant);
    let user = known.entry(key.to_owned());
    Arc::clone(user.or_insert_with(|| Arc::new(ActiveUser { share })))
}
