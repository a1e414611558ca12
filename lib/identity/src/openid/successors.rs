//! New refresh tokens that may not have reached their login.
//!
//! Many providers accept a refresh token once, and answer with its successor. If anything fails between that answer and
//! the person's file, the next attempt brings the spent token, and would end the login. So the successor is kept here
//! until it is sent itself. It is in memory only: a change of the leader in between still ends such a login.

use messages::accounts::AccessKeySecret;
use parking_lot::Mutex;
use std::collections::VecDeque;

/// One for each login that renews. A token has some hundred bytes.
const MAX_KEPT: usize = 4096;

/// Spent tokens with their newest successors, the oldest first.
#[derive(Default)]
pub(super) struct Successors(Mutex<VecDeque<(AccessKeySecret, AccessKeySecret)>>);

impl Successors {
    /// The token to send to the provider, for a login that brings this one.
    pub(super) fn newest(&self, brought: &str) -> AccessKeySecret {
        let mut kept = self.0.lock();
        kept.retain(|(_, successor)| successor.expose() != brought);
        let found = kept.iter().find(|(spent, _)| spent.expose() == brought);
        found.map_or_else(
            || AccessKeySecret::new(brought.to_owned()),
            |(_, successor)| successor.clone(),
        )
    }

    pub(super) fn note(&self, brought: &str, successor: &str) {
        let mut kept = self.0.lock();
        kept.retain(|(spent, _)| spent.expose() != brought);
        if kept.len() >= MAX_KEPT {
            kept.pop_front();
        }
        if brought != successor {
            let secret = |token: &str| AccessKeySecret::new(token.to_owned());
            kept.push_back((secret(brought), secret(successor)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A spent token stands for its successor only until that has arrived. Then the provider sees it, and can refuse it.
    #[test]
    fn a_successor_is_kept_until_it_has_arrived() {
        let successors = Successors::default();
        let newest = |token| successors.newest(token).expose().to_owned();
        assert_eq!(newest("first"), "first");
        successors.note("first", "lost");
        assert_eq!(newest("first"), "lost");
        successors.note("first", "third");
        assert_eq!(newest("first"), "third");
        assert_eq!(newest("third"), "third");
        assert_eq!(newest("first"), "first");
    }
}
