//! Which user holds how many bytes of a semaphore.
//!
//! A thread counts in its own stripe, so that one user's requests on many cores share no lock. Only a semaphore that is
//! short of bytes asks for a user's sum.

use crate::fair::share::Share;
use machine::{Machine, Stripe, Striped};
use parking_lot::Mutex;
use std::collections::HashMap;

/// A sum visits every stripe.
const MAX_STRIPES: usize = 16;

/// By user. Those who hold nothing have no entry.
pub(super) struct Holdings(Striped<Mutex<HashMap<u64, Holding>>>);

struct Holding {
    bytes: usize,
    weight: f64,
}

/// Where some bytes are counted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Holder {
    user: u64,
    stripe: Stripe,
}

impl Holdings {
    pub(super) fn new(machine: Machine) -> Self {
        Self(Striped::new(
            machine.units().min(MAX_STRIPES),
            Mutex::default,
        ))
    }

    pub(super) fn add(&self, share: &Share, bytes: usize) -> Holder {
        let (user, stripe, weight) = (share.user, self.0.of_thread(), share.weight());
        if bytes > 0 {
            let mut held = self.0[stripe].lock();
            held.entry(user)
                .or_insert(Holding { bytes: 0, weight })
                .bytes += bytes;
        }
        Holder { user, stripe }
    }

    pub(super) fn release(&self, holder: Holder, bytes: usize) {
        let mut held = self.0[holder.stripe].lock();
        let left = &mut held.get_mut(&holder.user).expect("it holds them").bytes;
        *left -= bytes;
        if *left == 0 {
            held.remove(&holder.user);
        }
    }

    /// Moves bytes to a holder that has some already.
    pub(super) fn hand_over(&self, from: Holder, to: Holder, bytes: usize) {
        if bytes > 0 {
            self.release(from, bytes);
            let mut held = self.0[to.stripe].lock();
            held.get_mut(&to.user).expect("it holds some").bytes += bytes;
        }
    }

    pub(super) fn held_by(&self, share: &Share) -> usize {
        let stripes = self.0.iter();
        let bytes = stripes.filter_map(|held| Some(held.lock().get(&share.user)?.bytes));
        bytes.sum()
    }

    /// Whether a user would hold no more of `whole` than its weight gives it among those who hold something.
    pub(super) fn is_within_part(&self, share: &Share, bytes: usize, whole: usize) -> bool {
        let mut others = HashMap::new();
        for held in self.0.iter() {
            others.extend(held.lock().iter().map(|(user, held)| (*user, held.weight)));
        }
        others.remove(&share.user);
        let part = share.weight() / (share.weight() + others.values().sum::<f64>());
        (self.held_by(share) + bytes) as f64 <= whole as f64 * part
    }
}
