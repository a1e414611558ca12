//! Several values in the place of one, so that few cores use each.

use std::hash::{BuildHasher, Hash, RandomState};
use std::ops::Index;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Equal values, of which a thread or a key chooses one.
#[derive(Debug)]
pub struct Striped<T> {
    stripes: Box<[Padded<T>]>,
    hasher: RandomState,
}

/// Names one value of a [`Striped`], so that another thread can give back what was taken from it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stripe(usize);

/// Processors fetch cache lines in pairs, so neighbours within 128 bytes would still be shared.
#[derive(Debug)]
#[repr(align(128))]
struct Padded<T>(T);

impl<T> Striped<T> {
    /// `count` values, and at least one.
    pub fn new(count: usize, make: impl Fn() -> T) -> Self {
        Self {
            stripes: (0..count.max(1)).map(|_| Padded(make())).collect(),
            hasher: RandomState::new(),
        }
    }

    /// The stripe of this thread. It is always the same.
    pub fn of_thread(&self) -> Stripe {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local! {
            static NUMBER: usize = THREADS.fetch_add(1, Ordering::Relaxed);
        }
        Stripe(NUMBER.with(|number| number % self.stripes.len()))
    }

    /// The stripe of a key. It is the same in all threads.
    pub fn of_key(&self, key: &impl Hash) -> Stripe {
        let at = self.hasher.hash_one(key) % self.stripes.len() as u64;
        Stripe(usize::try_from(at).expect("below the number of stripes"))
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.stripes.iter().map(|stripe| &stripe.0)
    }
}

impl<T> Index<Stripe> for Striped<T> {
    type Output = T;

    fn index(&self, stripe: Stripe) -> &T {
        &self.stripes[stripe.0].0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn threads_and_keys_are_spread_and_keep_their_stripe() {
        let striped = Striped::new(4, || ());
        let in_new_thread = |_| {
            let both = || [striped.of_thread(), striped.of_thread()];
            let [first, second] = std::thread::scope(|scope| scope.spawn(both).join().unwrap());
            assert_eq!(first, second);
            first.0
        };
        assert_eq!(BTreeSet::from_iter((0..4).map(in_new_thread)).len(), 4);
        let of_key = |key: u32| striped.of_key(&key).0;
        assert_eq!(BTreeSet::from_iter((0..1000).map(of_key)).len(), 4);
        assert_eq!(of_key(7), of_key(7));
    }
}
