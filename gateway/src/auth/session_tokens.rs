//! The tokens of the sessions that use this gateway.
//!
//! Signatures are checked with the id of an access key alone. So once a token has proved right, it is kept under its
//! key's id, and every lookup of the key uses it.

use messages::accounts::AccessKeySecret;
use messages::metadata::WallTime;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use tokio::time::Instant;

/// Tokens that are kept. They have some hundred bytes each, and at most
/// [`MAX_SESSION_TOKEN_BYTES`](messages::roles::MAX_SESSION_TOKEN_BYTES).
const MAX_TOKENS: usize = 10_000;

/// Tokens by the ids of their access keys.
#[derive(Default)]
pub(super) struct SessionTokens(Mutex<HashMap<String, KnownToken>>);

struct KnownToken {
    token: AccessKeySecret,
    expires: WallTime,
    used: Instant,
}

impl SessionTokens {
    /// The token of an access key. `None`: it is no session's key, or the session was not used here lately.
    pub(super) fn of(&self, key: &str) -> Option<AccessKeySecret> {
        let mut tokens = self.lock();
        let known = tokens.get_mut(key)?;
        known.used = Instant::now();
        Some(known.token.clone())
    }

    /// Keeps a token that belongs to this key. If there are too many, those that are over go first, then the one that
    /// was not used for longest. Its session has to send it again, as with every request.
    pub(super) fn add(&self, key: &str, token: AccessKeySecret, expires: WallTime, now: WallTime) {
        let mut tokens = self.lock();
        if tokens.len() >= MAX_TOKENS {
            tokens.retain(|_, known| known.expires > now);
        }
        if tokens.len() >= MAX_TOKENS {
            let oldest = tokens.iter().min_by_key(|(_, known)| known.used);
            if let Some(oldest) = oldest.map(|(key, _)| key.clone()) {
                tokens.remove(&oldest);
            }
        }
        let used = Instant::now();
        let known = KnownToken {
            token,
            expires,
            used,
        };
        tokens.insert(key.to_owned(), known);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, KnownToken>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of tokens has a bound. Ended sessions make room first, then those that were not used for longest.
    #[tokio::test(start_paused = true)]
    async fn tokens_make_room() {
        let tokens = SessionTokens::default();
        let token = || AccessKeySecret::new("token".to_owned());
        let add = |key: &str, expires, now| {
            tokens.add(key, token(), WallTime(expires), WallTime(now));
        };
        add("over", 10, 0);
        for number in 1..MAX_TOKENS {
            add(&number.to_string(), 100, 0);
        }
        add("one more", 100, 20);
        assert!(tokens.of("over").is_none() && tokens.of("1").is_some());
        tokio::time::advance(std::time::Duration::from_secs(1)).await;
        for number in 2..MAX_TOKENS {
            assert!(tokens.of(&number.to_string()).is_some());
        }
        assert!(tokens.of("one more").is_some());
        add("another", 100, 20);
        assert!(tokens.of("1").is_none() && tokens.of("another").is_some());
        assert_eq!(tokens.lock().len(), MAX_TOKENS);
    }
}
