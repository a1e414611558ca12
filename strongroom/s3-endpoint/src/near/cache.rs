//! The hints that are known, or being asked for. This module does no I/O.

use super::window::Window;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::Shared;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

/// Two generations are kept: 4 TiB of objects in about 40 MB.
const GENERATION: usize = 8192;

/// It fails if the request for it was given up.
pub(super) type AwaitedHint = Shared<oneshot::Receiver<Arc<Window>>>;

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct WindowKey {
    path: String,
    number: u64,
}

/// Its holder asks for the hint. Others wait for that.
pub(super) struct Claim(oneshot::Sender<Arc<Window>>);

/// The current generation, and the one before it.
#[derive(Default)]
pub(crate) struct HintCache(Mutex<[HashMap<WindowKey, AwaitedHint>; 2]>);

impl WindowKey {
    pub(super) fn new(bucket: &str, key: &str, number: u64) -> Self {
        let path = format!("{bucket}/{key}");
        Self { path, number }
    }
}

impl Claim {
    pub(super) fn settle(self, window: Window) {
        // The cache may have dropped it, and everybody else has given up.
        drop(self.0.send(Arc::new(window)));
    }
}

impl HintCache {
    pub(super) fn find(&self, key: WindowKey, now: Instant) -> (AwaitedHint, Option<Claim>) {
        let [current, earlier] = &mut *self.0.lock();
        let is_current = |hint: &AwaitedHint| match hint.peek() {
            Some(window) => window.as_ref().is_ok_and(|it| now < it.until),
            None => true,
        };
        let known = current.remove(&key).or_else(|| earlier.remove(&key));
        let (hint, claim) = match known.filter(is_current) {
            Some(known) => (known, None),
            None => {
                let (claim, hint) = oneshot::channel();
                (hint.shared(), Some(Claim(claim)))
            }
        };
        if current.len() == GENERATION {
            *earlier = std::mem::take(current);
        }
        current.insert(key, hint.clone());
        (hint, claim)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::near::Hint;
    use std::time::Duration;

    /// A window is asked for once, and again when its hint has expired, was given up or has made room.
    #[test]
    fn hints_are_shared_and_bounded() {
        let (cache, now) = (HintCache::default(), Instant::now());
        let find = |number, now| cache.find(WindowKey::new("b", "k", number), now);
        let (hint, claim) = find(0, now);
        assert!(find(0, now).1.is_none());
        claim.unwrap().settle(Window::new(Hint::default(), now));
        let until = hint.now_or_never().unwrap().unwrap().until;
        assert!(find(0, until - Duration::from_secs(1)).1.is_none());
        let (hint, claim) = find(0, until);
        drop(claim.unwrap());
        assert!(hint.now_or_never().unwrap().is_err());
        let claims = Vec::from_iter((0..=2 * GENERATION as u64).map(|it| find(it, now).1.unwrap()));
        assert!(find(claims.len() as u64 - 2, now).1.is_none() && find(0, now).1.is_some());
    }
}
