//! A metadata server's keys in memory: ring keys, and the bucket keys (KEKs) that they open.
//!
//! A KEK is opened when it is first needed, and kept until this server applies a change of its bucket's keys
//! (`reads/bucket_cache.rs`). So no lookup waits for a key service. Data keys pass through
//! here and are not kept. Keys are only stored or sent wrapped, and never printed. The one exception is the data key
//! that a gateway gets for its request.
//!
//! Each value is sealed under a key of its own, so no key here wears out (`seal::SUITE_ITEM_KEYS`).

pub mod accounts;
mod bucket;
pub mod named_keys;
mod rehearsal;
mod reseal;
pub mod sealed_values;
mod site_secrets;
pub mod targets;
mod token_keys;
mod trail_keys;

use bytes::Bytes;
use messages::accounts::AccessKeySecret;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard};
use seal::access_key::{self, AccessKeyContext, AccountKey, PolicyContext};
use seal::{Kek, Provider, RingKey, wrap};
use std::collections::HashMap;
use std::sync::Arc;
use types::id::BucketId;
use zeroize::Zeroizing;

pub use bucket::BucketKey;
pub use rehearsal::{Rehearsal, rehearse};
pub use reseal::Resealer;

/// Why a stored value cannot be opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// This server does not have the ring key of that version.
    #[error("master key {version} is not held by this server")]
    NoRingKey { version: u32 },
    /// It does not open. It is damaged, moved or forged, or its key was destroyed.
    #[error("it does not open")]
    Refused,
}

/// Ring keys and opened KEKs.
pub struct Keyring {
    provider: Arc<dyn Provider>,
    rings: RwLock<RingKeys>,
    unsealed: Mutex<UnsealedKeys>,
}

type UnsealedKeys = HashMap<(BucketId, u32), Arc<BucketKey>>;

/// The ring keys, with what is derived from them.
struct RingKeys {
    held: Vec<(RingKey, AccountKey)>,
    /// The version that seals new KEKs and secrets.
    used: u32,
}

impl RingKeys {
    fn of(&self, version: u32) -> Option<&(RingKey, AccountKey)> {
        self.held.iter().find(|(ring, _)| ring.version() == version)
    }

    /// The key in use. Other servers may not have a later one yet.
    fn used(&self) -> &RingKey {
        let used = self.of(self.used).or(self.held.first());
        &used.expect("there is one").0
    }

    fn add(&mut self, ring: RingKey) {
        if self.of(ring.version()).is_none() {
            let account = AccountKey::derive(&ring);
            self.held.push((ring, account));
        }
    }
}

impl Keyring {
    /// A keyring with this server's ring keys, at least one. The first is in use until [`Keyring::use_version`] selects
    /// another.
    ///
    /// # Panics
    /// When there is no ring key, since a server cannot work without one.
    pub fn new(provider: Arc<dyn Provider>, ring: Vec<RingKey>) -> Self {
        assert!(!ring.is_empty(), "a metadata server holds a ring key");
        let mut rings = RingKeys {
            held: Vec::new(),
            used: 0,
        };
        ring.into_iter().for_each(|ring| rings.add(ring));
        Self {
            provider,
            rings: RwLock::new(rings),
            unsealed: Mutex::default(),
        }
    }

    /// Adds a ring key.
    pub fn add(&self, ring: RingKey) {
        let mut rings = self.rings.write();
        rings.add(ring);
    }

    /// Puts a version in use for new values, if this server has it.
    pub fn use_version(&self, version: u32) {
        let mut rings = self.rings.write();
        rings.used = version;
    }

    /// The version that seals new values.
    pub fn used_version(&self) -> u32 {
        self.rings().used().version()
    }

    /// Forgets the ring keys before a version.
    pub fn forget_rings_before(&self, version: u32) {
        let mut rings = self.rings.write();
        rings.held.retain(|(ring, _)| ring.version() >= version);
    }

    fn rings(&self) -> RwLockReadGuard<'_, RingKeys> {
        self.rings.read()
    }

    /// The ring key for new values.
    fn current(&self) -> RingKey {
        self.rings().used().clone().with_item_keys()
    }

    fn unsealed(&self) -> MutexGuard<'_, UnsealedKeys> {
        self.unsealed.lock()
    }

    /// A new KEK, wrapped under the ring key in use.
    pub fn fresh_kek(&self, bucket: BucketId, version: u32) -> Bytes {
        let kek = Kek::random(version);
        wrap::wrap_kek(&*self.provider, &self.current(), &kek, bucket)
    }

    /// A bucket's key, if it is already open.
    pub fn cached_key(&self, bucket: BucketId, version: u32) -> Option<Arc<BucketKey>> {
        self.unsealed().get(&(bucket, version)).cloned()
    }

    /// Opens a bucket's key, and keeps it.
    ///
    /// # Errors
    /// When it does not open under a ring key that is held here.
    pub fn unseal(
        &self,
        bucket: BucketId,
        version: u32,
        wrapped: &[u8],
    ) -> Result<Arc<BucketKey>, KeyError> {
        let kek = self.unwrap(bucket, version, wrapped)?.with_item_keys();
        let key = Arc::new(BucketKey::new(self.provider.clone(), bucket, kek));
        self.unsealed().insert((bucket, version), key.clone());
        Ok(key)
    }

    /// The same KEK, wrapped under the ring key in use.
    pub fn rewrap(
        &self,
        bucket: BucketId,
        version: u32,
        wrapped: &[u8],
    ) -> Result<Bytes, KeyError> {
        let kek = self.unwrap(bucket, version, wrapped)?;
        Ok(wrap::wrap_kek(
            &*self.provider,
            &self.current(),
            &kek,
            bucket,
        ))
    }

    fn unwrap(&self, bucket: BucketId, version: u32, wrapped: &[u8]) -> Result<Kek, KeyError> {
        let under = wrap::wrapping_version(wrapped).map_err(|_| KeyError::Refused)?;
        let rings = self.rings();
        let (ring, _) = rings
            .of(under)
            .ok_or(KeyError::NoRingKey { version: under })?;
        wrap::unwrap_kek(&*self.provider, ring, wrapped, bucket, version)
            .map_err(|_| KeyError::Refused)
    }

    /// Seals the secret of an access key under the ring key in use.
    pub fn seal_secret(&self, context: &AccessKeyContext<'_>, secret: &AccessKeySecret) -> Bytes {
        let key = AccountKey::derive(&self.current());
        access_key::seal_secret(&*self.provider, &key, context, secret.expose().as_bytes())
    }

    /// Seals an access list under the ring key in use. Storage servers keep it.
    pub fn seal_list(&self, list: &[u8]) -> Bytes {
        let rings = self.rings();
        seal::access_list::seal_access_list(&*self.provider, rings.used(), list)
    }

    /// Opens the secret of an access key, without keeping it.
    ///
    /// # Errors
    /// When it belongs to another key, or this server does not have its ring key.
    pub fn open_secret(
        &self,
        context: &AccessKeyContext<'_>,
        sealed: &[u8],
    ) -> Result<AccessKeySecret, KeyError> {
        let secret = self.open_with_account_key(sealed, |key| {
            access_key::open_secret(&*self.provider, key, context, sealed)
        })?;
        let text = std::str::from_utf8(&secret).map_err(|_| KeyError::Refused)?;
        Ok(AccessKeySecret::new(text.to_owned()))
    }

    /// Seals a policy's document under the ring key in use.
    pub fn seal_policy(&self, context: &PolicyContext<'_>, document: &str) -> Bytes {
        let key = AccountKey::derive(&self.current());
        access_key::seal_policy(&*self.provider, &key, context, document.as_bytes())
    }

    /// Opens a policy's document.
    ///
    /// # Errors
    /// When it belongs to another policy, or this server does not have its ring key.
    pub fn open_policy(
        &self,
        context: &PolicyContext<'_>,
        sealed: &[u8],
    ) -> Result<String, KeyError> {
        let document = self.open_with_account_key(sealed, |key| {
            access_key::open_policy(&*self.provider, key, context, sealed)
        })?;
        String::from_utf8(document.to_vec()).map_err(|_| KeyError::Refused)
    }

    /// Seals what a session token says, under the ring key in use, while there is no token key. `id` is that of the
    /// session's access key.
    pub fn seal_session(&self, id: &str, session: &[u8]) -> Bytes {
        let key = AccountKey::derive(&self.current());
        access_key::seal_session(&*self.provider, &key, id, session)
    }

    /// Opens a session token. Only one under the ring key in use counts: a removed metadata server still has the earlier
    /// ones, and could make tokens with them.
    ///
    /// # Errors
    /// When it belongs to another access key, or was not made under that ring key.
    pub fn open_session(&self, id: &str, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, KeyError> {
        let rings = self.rings();
        let version = rings.used().version();
        let (_, key) = rings.of(version).ok_or(KeyError::NoRingKey { version })?;
        access_key::open_session(&*self.provider, key, id, sealed).map_err(|_| KeyError::Refused)
    }

    /// Calls `open` with the account key under which a value is sealed.
    fn open_with_account_key<T, E>(
        &self,
        sealed: &[u8],
        open: impl FnOnce(&AccountKey) -> Result<T, E>,
    ) -> Result<T, KeyError> {
        let under = access_key::ring_key_version(sealed).map_err(|_| KeyError::Refused)?;
        let rings = self.rings();
        let (_, key) = rings
            .of(under)
            .ok_or(KeyError::NoRingKey { version: under })?;
        open(key).map_err(|_| KeyError::Refused)
    }

    /// Drops a version of a bucket's key.
    pub fn forget(&self, bucket: BucketId, version: u32) {
        self.unsealed().remove(&(bucket, version));
    }

    /// Drops all bucket keys. They are opened again when they are needed.
    pub fn forget_all(&self) {
        self.unsealed().clear();
    }
}
