//! Looks up access keys, and caches what the metadata service answers for half a second.
//!
//! ```text
//! request -> entry of its key -- looked up at most MAX_AGE ago --> caller, or no such key
//!                  `-- else one request looks it up, all others wait for its result
//! ```
//!
//! Invariant: a request is accepted only on a lookup that began at most [`MAX_AGE`] before the request arrived. So a
//! key that was disabled or removed stops working within half a second. Requests that were accepted before end soon
//! after (`http::key_revocation`).
//!
//! A missing key is cached as long. A failed lookup is not cached: only the requests that waited for it fail. At most
//! [`MAX_ENTRIES`] keys are cached, and an id that no key can have is not looked up.
//!
//! The key of a session is found only with its token, so each request has to pass [`Authenticator::check_token`] first.

use crate::auth::caller::Caller;
use crate::auth::session_tokens::SessionTokens;
use crate::auth::user_directory::UserDirectory;
use crate::http::key_revocation::RevokedKeys;
use futures::future::BoxFuture;
use messages::accounts::{AccessKeySecret, AccountService, is_access_key_id};
use messages::metadata::{MetadataError, WallTime};
use messages::roles::{DIRECTORY_KEY_PREFIX, FoundSession, MAX_SESSION_TOKEN_BYTES};
use parking_lot::{Mutex, MutexGuard};
use s3s::{S3ErrorCode, S3Result, s3_error};
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use subtle::ConstantTimeEq;
use tokio::time::Instant;

/// How long the result of a lookup is used, counted from the start of the lookup.
const MAX_AGE: Duration = Duration::from_millis(500);
/// How long a request waits for a lookup.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// Cached keys. An entry takes some hundred bytes, and anybody can send made-up ids.
const MAX_ENTRIES: usize = 10_000;

/// The access keys of the cluster.
#[derive(Clone)]
pub struct Authenticator(Arc<CredentialCache>, Arc<UserDirectory>);

impl Authenticator {
    /// Looks up access keys in `accounts`.
    pub fn new(accounts: Arc<dyn AccountService>) -> Self {
        let users = UserDirectory::new(Arc::clone(&accounts));
        Self(Arc::new(CredentialCache::new(accounts)), Arc::new(users))
    }

    /// The names of users.
    pub(crate) fn users(&self) -> &UserDirectory {
        &self.1
    }

    /// Where the keys are looked up.
    pub(crate) fn accounts(&self) -> Arc<dyn AccountService> {
        Arc::clone(&self.0.accounts)
    }

    /// Checks the session token that a request has, if any, beside the access key of this id.
    ///
    /// # Errors
    /// `InvalidToken`: the token does not belong to the key. `ExpiredToken`: the session is over.
    /// `InvalidAccessKeyId`: the key needs a token. `SlowDown`: it could not be looked up.
    pub(crate) async fn check_token(&self, id: &str, token: Option<&str>) -> S3Result<()> {
        self.0.check_token(id, token).await
    }

    /// The token of a session whose key has passed [`Self::check_token`].
    pub(crate) fn token(&self, id: &str) -> Option<AccessKeySecret> {
        self.0.tokens.of(id)
    }

    /// The caller with the access key of this id.
    ///
    /// # Errors
    /// `InvalidAccessKeyId`: the key is missing or disabled. `ExpiredToken`: its session is over. `SlowDown`: it could
    /// not be looked up.
    pub(crate) async fn caller(&self, id: &str) -> S3Result<Arc<Caller>> {
        self.0.caller(id).await
    }
}

impl RevokedKeys for Authenticator {
    fn is_revoked<'a>(&'a self, key: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let caller = self.caller(key).await;
            caller.is_err_and(|error| *error.code() == S3ErrorCode::InvalidAccessKeyId)
        })
    }
}

impl fmt::Debug for Authenticator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authenticator(..)")
    }
}

struct CredentialCache {
    accounts: Arc<dyn AccountService>,
    entries: Mutex<CacheEntries>,
    tokens: SessionTokens,
}

struct CacheEntries {
    by_key: HashMap<String, Arc<CacheEntry>>,
    swept: Instant,
}

/// The last lookup of one key. Locked during a lookup, so that only one request does it.
type CacheEntry = tokio::sync::RwLock<Option<CachedLookup>>;

#[derive(Clone)]
struct CachedLookup {
    began: Instant,
    outcome: LookupOutcome,
}

#[derive(Clone)]
enum LookupOutcome {
    Caller(Arc<Caller>),
    /// The key is missing or disabled, or its session has no right to it.
    NoKey,
    /// The session is over.
    Expired,
    /// The metadata service did not answer.
    Unanswered,
    /// The stored credential cannot be decrypted.
    Damaged,
}

impl LookupOutcome {
    fn of(caller: Option<Caller>) -> Self {
        caller.map_or(Self::NoKey, |caller| Self::Caller(Arc::new(caller)))
    }

    fn into_result(self) -> S3Result<Arc<Caller>> {
        Err(match self {
            Self::Caller(caller) if !caller.has_expired(wall_now()) => return Ok(caller),
            Self::Caller(_) | Self::Expired => {
                s3_error!(ExpiredToken, "The provided token has expired.")
            }
            Self::NoKey => S3ErrorCode::InvalidAccessKeyId.into(),
            Self::Unanswered => S3ErrorCode::SlowDown.into(),
            Self::Damaged => S3ErrorCode::InternalError.into(),
        })
    }
}

/// Whether an access key of this id can belong to a session. An operator may have given such an id to another key, too.
fn is_session_key(id: &str) -> bool {
    id.starts_with("ASIA") || id.starts_with(DIRECTORY_KEY_PREFIX)
}

/// Compares a token with the one that belongs to its key.
fn compare(known: &AccessKeySecret, token: &str) -> S3Result<()> {
    match known.expose().as_bytes().ct_eq(token.as_bytes()).into() {
        true => Ok(()),
        false => Err(S3ErrorCode::InvalidToken.into()),
    }
}

fn wall_now() -> WallTime {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let millis = now.unwrap_or_default().as_millis();
    WallTime(u64::try_from(millis).unwrap_or(u64::MAX))
}

impl CachedLookup {
    /// Whether it is new enough for a request that arrived at `arrived`. A lookup that began after the arrival is as
    /// good as a new one, however long it took.
    fn is_fresh_for(&self, arrived: Instant, now: Instant) -> bool {
        let is_recent = match self.outcome {
            LookupOutcome::Caller(_) | LookupOutcome::NoKey | LookupOutcome::Expired => {
                now.duration_since(self.began) <= MAX_AGE
            }
            LookupOutcome::Unanswered | LookupOutcome::Damaged => false,
        };
        is_recent || self.began >= arrived
    }
}

impl CredentialCache {
    fn new(accounts: Arc<dyn AccountService>) -> Self {
        let entries = CacheEntries {
            by_key: HashMap::new(),
            swept: Instant::now(),
        };
        Self {
            accounts,
            entries: Mutex::new(entries),
            tokens: SessionTokens::default(),
        }
    }

    async fn check_token(&self, id: &str, token: Option<&str>) -> S3Result<()> {
        let Some(token) = token else {
            // The key of a session is as good as unknown without its token.
            if is_session_key(id) {
                self.caller(id).await?;
                if self.tokens.of(id).is_some() {
                    return Err(S3ErrorCode::InvalidAccessKeyId.into());
                }
            }
            return Ok(());
        };
        if !is_session_key(id) || !is_access_key_id(id) || token.len() > MAX_SESSION_TOKEN_BYTES {
            return Err(S3ErrorCode::InvalidToken.into());
        }
        if let Some(known) = self.tokens.of(id) {
            return compare(&known, token);
        }
        let entry = self.entry(id, Instant::now());
        let mut cached = entry.write().await;
        if let Some(known) = self.tokens.of(id) {
            return compare(&known, token);
        }
        let began = Instant::now();
        let token = AccessKeySecret::new(token.to_owned());
        let outcome = self.look_up(id, Some(token.clone())).await;
        match &outcome {
            LookupOutcome::NoKey => return Err(S3ErrorCode::InvalidToken.into()),
            LookupOutcome::Caller(caller) => {
                let expires = caller.session().map_or(WallTime(0), |own| own.expires);
                self.tokens.add(id, token, expires, wall_now());
            }
            _ => {}
        }
        let checked = outcome.clone().into_result().map(drop);
        if checked.is_ok() {
            *cached = Some(CachedLookup { began, outcome });
        }
        checked
    }

    async fn caller(&self, id: &str) -> S3Result<Arc<Caller>> {
        if !is_access_key_id(id) {
            return Err(S3ErrorCode::InvalidAccessKeyId.into());
        }
        let arrived = Instant::now();
        let entry = self.entry(id, arrived);
        // The requests of one key would otherwise pass one after the other.
        if let Some(known) = &*entry.read().await
            && known.is_fresh_for(arrived, Instant::now())
        {
            return known.outcome.clone().into_result();
        }
        let mut cached = entry.write().await;
        let outcome = match &*cached {
            Some(known) if known.is_fresh_for(arrived, Instant::now()) => known.outcome.clone(),
            _ => {
                let began = Instant::now();
                let outcome = self.look_up(id, self.tokens.of(id)).await;
                *cached = Some(CachedLookup {
                    began,
                    outcome: outcome.clone(),
                });
                outcome
            }
        };
        outcome.into_result()
    }

    /// Looks up a key, or that of a session with its token.
    async fn look_up(&self, id: &str, token: Option<AccessKeySecret>) -> LookupOutcome {
        let lookup = async {
            let Some(token) = token else {
                let found = self.accounts.credential(id.to_owned()).await?;
                return Ok(LookupOutcome::of(
                    found.as_ref().and_then(Caller::from_credential),
                ));
            };
            Ok(match self.accounts.session(id.to_owned(), token).await? {
                FoundSession::Active(found) => LookupOutcome::of(Caller::from_session(&found)),
                FoundSession::Expired => LookupOutcome::Expired,
                _ => LookupOutcome::NoKey,
            })
        };
        match tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(error @ MetadataError::Unavailable(_))) => {
                tracing::warn!(%error, "an access key could not be looked up");
                LookupOutcome::Unanswered
            }
            Ok(Err(error)) => {
                tracing::error!(key = id, %error, "an access key could not be looked up");
                LookupOutcome::Damaged
            }
            Err(_) => {
                tracing::warn!("an access key was not looked up within {LOOKUP_TIMEOUT:?}");
                LookupOutcome::Unanswered
            }
        }
    }

    fn entry(&self, id: &str, now: Instant) -> Arc<CacheEntry> {
        let mut entries = self.lock();
        if entries.by_key.len() >= MAX_ENTRIES || now.duration_since(entries.swept) > MAX_AGE {
            entries.sweep(now);
        }
        if let Some(entry) = entries.by_key.get(id) {
            return entry.clone();
        }
        let entry = Arc::new(CacheEntry::default());
        entries.by_key.insert(id.to_owned(), entry.clone());
        entry
    }

    fn lock(&self) -> MutexGuard<'_, CacheEntries> {
        self.entries.lock()
    }
}

impl CacheEntries {
    /// Removes old entries, and the secrets in them. If that is not enough, removes every entry that no request uses.
    fn sweep(&mut self, now: Instant) {
        self.swept = now;
        self.by_key.retain(|_, entry| is_wanted(entry, now));
        if self.by_key.len() >= MAX_ENTRIES {
            self.by_key.retain(|_, entry| Arc::strong_count(entry) > 1);
        }
    }
}

fn is_wanted(entry: &Arc<CacheEntry>, now: Instant) -> bool {
    let is_fresh = |entry: &CacheEntry| {
        let cached = entry.try_read();
        cached.is_ok_and(|cached| {
            cached
                .as_ref()
                .is_some_and(|cached| cached.is_fresh_for(now, now))
        })
    };
    Arc::strong_count(entry) > 1 || is_fresh(entry)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::caller::tests::credential;
    use futures::FutureExt;
    use futures::future::join_all;
    use messages::accounts::{AccessKeyState, Credential};
    use std::sync::atomic::{AtomicUsize, Ordering};

    /// Accounts with one key. They take `delay` to answer, and count the lookups.
    struct Fake {
        held: Mutex<Result<Option<Credential>, MetadataError>>,
        delay: Duration,
        lookups: AtomicUsize,
    }

    impl Fake {
        fn holding(id: &str, delay: Duration) -> (Arc<Self>, CredentialCache) {
            let held = Mutex::new(Ok(Some(credential(id, AccessKeyState::Active))));
            let fake = Arc::new(Self {
                held,
                delay,
                lookups: AtomicUsize::new(0),
            });
            (fake.clone(), CredentialCache::new(fake))
        }

        fn set(&self, held: Result<Option<Credential>, MetadataError>) {
            *self.held.lock() = held;
        }

        fn lookups(&self) -> usize {
            self.lookups.load(Ordering::Relaxed)
        }
    }

    type Reply<'a, T> = messages::metadata::MetadataFuture<'a, T>;

    impl messages::account_calls::Fake for Fake {
        fn credential(&self, id: String) -> Reply<'_, Option<Credential>> {
            self.lookups.fetch_add(1, Ordering::Relaxed);
            async move {
                let held = self.held.lock().clone();
                tokio::time::sleep(self.delay).await;
                Ok(held?.filter(|held| held.key.id == id))
            }
            .boxed()
        }
    }

    /// The caller's id, or the code of the error.
    async fn look_up(cache: &CredentialCache, id: &str) -> String {
        match cache.caller(id).await {
            Ok(caller) => caller.id().to_owned(),
            Err(error) => error.code().as_str().to_owned(),
        }
    }

    /// A disabled or removed key is refused after half a second, and a new one works by then. In between, each key is
    /// looked up once in half a second, whether it exists or not.
    /// Method: paused time; a request every 50 ms while the key is removed and added again.
    #[tokio::test(start_paused = true)]
    async fn a_revoked_key_is_refused_within_a_second() {
        let (fake, cache) = Fake::holding("key", Duration::ZERO);
        let step = Duration::from_millis(50);
        let states = [
            Ok(None),
            Ok(Some(credential("key", AccessKeyState::Active))),
            Ok(Some(credential("key", AccessKeyState::Disabled))),
            Ok(Some(credential("key", AccessKeyState::Active))),
        ];
        assert_eq!(look_up(&cache, "key").await, "user");
        for state in states {
            let active =
                matches!(&state, Ok(Some(held)) if held.key.state == AccessKeyState::Active);
            let expected = if active { "user" } else { "InvalidAccessKeyId" };
            fake.set(state);
            let changed = Instant::now();
            let before = fake.lookups();
            while changed.elapsed() < Duration::from_secs(2) {
                let answer = look_up(&cache, "key").await;
                if changed.elapsed() > MAX_AGE {
                    assert_eq!(answer, expected, "{:?}", changed.elapsed());
                }
                tokio::time::advance(step).await;
            }
            let lookups = fake.lookups() - before;
            assert!((2..=4).contains(&lookups), "{lookups} lookups in 2 s");
        }
    }

    /// Of many requests with one key, one does the lookup. Requests with another key do not wait for it.
    /// Method: a service that takes longer than a lookup is used.
    #[tokio::test(start_paused = true)]
    async fn requests_share_a_lookup() {
        let (fake, cache) = Fake::holding("key", Duration::from_secs(3));
        let began = Instant::now();
        let all = join_all((0..100).map(|_| look_up(&cache, "key"))).await;
        assert!(all.iter().all(|answer| answer == "user"));
        assert_eq!(fake.lookups(), 1);
        assert_eq!(began.elapsed(), Duration::from_secs(3));
        let (one, other) = tokio::join!(look_up(&cache, "key"), look_up(&cache, "other"));
        assert_eq!(
            (one.as_str(), other.as_str()),
            ("user", "InvalidAccessKeyId")
        );
        assert_eq!(began.elapsed(), Duration::from_secs(6));
        assert_eq!(fake.lookups(), 3);
    }

    /// A request that arrives during a slow lookup causes one more: the key may have been revoked since the first
    /// began. Requests that wait together share it.
    /// Method: a slow service; the key is removed during the first lookup.
    #[tokio::test(start_paused = true)]
    async fn slow_lookups_are_repeated() {
        let (fake, cache) = Fake::holding("key", Duration::from_secs(2));
        let late = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            fake.set(Ok(None));
            join_all((0..10).map(|_| look_up(&cache, "key"))).await
        };
        let (first, late) = tokio::join!(look_up(&cache, "key"), late);
        assert_eq!(first, "user");
        assert!(late.iter().all(|answer| answer == "InvalidAccessKeyId"));
        assert_eq!(fake.lookups(), 2);
    }

    /// An outage fails the requests that wait for the lookup, and no later ones.
    /// Method: an outage during many requests, and one request after it. A service that never answers.
    #[tokio::test(start_paused = true)]
    async fn failed_lookups_are_not_cached() {
        let (fake, cache) = Fake::holding("key", Duration::from_millis(10));
        fake.set(Err(MetadataError::Unavailable("no leader".into())));
        let all = join_all((0..10).map(|_| look_up(&cache, "key"))).await;
        assert!(all.iter().all(|answer| answer == "SlowDown"));
        assert_eq!(fake.lookups(), 1);
        fake.set(Ok(Some(credential("key", AccessKeyState::Active))));
        assert_eq!(look_up(&cache, "key").await, "user");
        fake.set(Err(MetadataError::RowDamaged));
        tokio::time::advance(MAX_AGE * 2).await;
        assert_eq!(look_up(&cache, "key").await, "InternalError");

        let (_, cache) = Fake::holding("key", Duration::MAX);
        let began = Instant::now();
        assert_eq!(look_up(&cache, "key").await, "SlowDown");
        assert_eq!(began.elapsed(), LOOKUP_TIMEOUT);
    }

    /// Made-up ids do not fill the memory, and impossible ids are not looked up.
    /// Method: three times as many ids as are cached; ids with slashes, with zeros, and very long ones.
    #[tokio::test(start_paused = true)]
    async fn made_up_keys_are_forgotten() {
        let (fake, cache) = Fake::holding("key", Duration::ZERO);
        for number in 0..MAX_ENTRIES * 3 {
            assert_eq!(
                look_up(&cache, &format!("AK{number}")).await,
                "InvalidAccessKeyId"
            );
            assert!(cache.lock().by_key.len() <= MAX_ENTRIES);
        }
        tokio::time::advance(MAX_AGE * 2).await;
        assert_eq!(look_up(&cache, "key").await, "user");
        assert_eq!(cache.lock().by_key.len(), 1);
        let before = fake.lookups();
        for id in ["", "a/b", "a\0", &"x".repeat(129)] {
            assert_eq!(look_up(&cache, id).await, "InvalidAccessKeyId");
        }
        assert_eq!(fake.lookups(), before);
    }
}
