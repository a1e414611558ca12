//! The key file of a running server. It can get more ring keys, and they prove that the server belongs to the cluster.

use super::{KeyFiles, SecretsError, SecretsOwner, ServerSecrets};
use parking_lot::{Mutex, MutexGuard};
use seal::{Provider, RingKey};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The version of a cluster's first ring key.
pub const FIRST: u32 = 1;

/// The key file of a running server.
pub struct SecretsFile {
    rings: Mutex<Vec<RingKey>>,
    /// The version of the ring key in use.
    used: AtomicU32,
    place: Option<SecretsLocation>,
}

/// Where the key file is, and the root key that opens it.
struct SecretsLocation {
    files: KeyFiles,
    provider: Arc<dyn Provider>,
    owner: SecretsOwner,
}

impl SecretsFile {
    /// For keys that were read from these files.
    pub fn new(
        secrets: &ServerSecrets,
        files: KeyFiles,
        provider: Arc<dyn Provider>,
        owner: SecretsOwner,
    ) -> Self {
        Self {
            place: Some(SecretsLocation {
                files,
                provider,
                owner,
            }),
            ..Self::in_memory(secrets)
        }
    }

    /// For keys without a file.
    pub fn in_memory(secrets: &ServerSecrets) -> Self {
        Self {
            rings: Mutex::new(secrets.rings.clone()),
            used: AtomicU32::new(FIRST),
            place: None,
        }
    }

    /// All ring keys, by version.
    pub fn rings(&self) -> Vec<RingKey> {
        self.lock().clone()
    }

    /// Adds a ring key, which is durable when this returns. The rest of the file stays the same.
    ///
    /// Returns false for a key that is older than all others, and leaves it out. A server that has restarted sends all
    /// its keys, also those that a destruction has erased here already.
    ///
    /// # Errors
    /// When the file cannot be read or written, or holds another key of that version.
    pub fn add(&self, ring: &RingKey) -> Result<bool, SecretsError> {
        let mut rings = self.lock();
        if let Some(held) = rings.iter().find(|held| held.version() == ring.version()) {
            return match held == ring {
                true => Ok(true),
                false => Err(SecretsError::OtherRing(ring.version())),
            };
        }
        if Some(ring.version()) < rings.iter().map(RingKey::version).min() {
            return Ok(false);
        }
        let mut all = rings.clone();
        all.push(ring.clone());
        all.sort_by_key(RingKey::version);
        if let Some(place) = &self.place {
            place
                .with(&all)?
                .reseal(&place.files, &*place.provider, place.owner)?;
        }
        *rings = all;
        Ok(true)
    }

    /// Erases the ring keys before a version, durably. A root key that is in its file is replaced as well.
    ///
    /// # Errors
    /// When the files cannot be read or written.
    pub fn remove_keys_before(&self, version: u32) -> Result<(), SecretsError> {
        let mut rings = self.lock();
        let kept = rings.iter().filter(|ring| ring.version() >= version);
        let kept: Vec<RingKey> = kept.cloned().collect();
        if let Some(place) = &self.place {
            place
                .with(&kept)?
                .reseal_anew(&place.files, &*place.provider, place.owner)?;
        }
        *rings = kept;
        Ok(())
    }

    /// Whether the root key is in a file beside the key file.
    pub fn has_own_root(&self) -> bool {
        self.place
            .as_ref()
            .is_some_and(|place| place.files.given.is_none())
    }

    /// Puts this version in use.
    pub fn use_version(&self, version: u32) {
        self.used.store(version, Ordering::Relaxed);
    }

    /// Proves to a peer that this server still belongs to the cluster: a removed server does not have the ring key in
    /// use. The proof is bound to one connection, so that nobody can pass it on. `None` while there is only the first
    /// ring key.
    pub fn membership_proof(&self, binding: &[u8; 32]) -> Option<String> {
        let rings = self.lock();
        let show = |ring: &RingKey| format!("{}:{}", ring.version(), hex(&ring.prove(binding)));
        let is_replaced = rings.iter().any(|ring| ring.version() > FIRST);
        is_replaced.then(|| rings.iter().map(show).collect::<Vec<_>>().join(","))
    }

    /// Checks a peer's proof. A server that lacks the key in use cannot check it, and gets that key soon. The first key
    /// proves nothing, because every server has had it.
    pub fn verifies_membership(&self, binding: &[u8; 32], shown: Option<&str>) -> bool {
        let used = self.used.load(Ordering::Relaxed);
        let rings = self.lock();
        let is_used = |ring: &&RingKey| ring.version() == used && used > FIRST;
        let Some(ring) = rings.iter().find(is_used) else {
            return true;
        };
        let expected = format!("{used}:{}", hex(&ring.prove(binding)));
        let mut shown = shown.into_iter().flat_map(|shown| shown.split(','));
        shown.any(|shown| is_equal(shown.as_bytes(), expected.as_bytes()))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<RingKey>> {
        self.rings.lock()
    }
}

impl SecretsLocation {
    /// What the file has, with these ring keys.
    fn with(&self, rings: &[RingKey]) -> Result<ServerSecrets, SecretsError> {
        let SecretsOwner { cluster, node } = self.owner;
        Ok(ServerSecrets {
            rings: rings.to_vec(),
            ..ServerSecrets::open(&self.files, &*self.provider, cluster, node)?
        })
    }
}

fn hex(bytes: &[u8; 32]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Compares in constant time.
fn is_equal(one: &[u8], other: &[u8]) -> bool {
    let differ = one.iter().zip(other).fold(0, |all, (a, b)| all | (a ^ b));
    one.len() == other.len() && differ == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server with the ring key in use proves it again on each connection. A server with older keys cannot. While
    /// there is only one key, no proof is required.
    #[test]
    fn the_ring_key_in_use_is_shown() {
        let secrets = ServerSecrets::random();
        let (stays, removed) = (
            SecretsFile::in_memory(&secrets),
            SecretsFile::in_memory(&secrets),
        );
        let (one, other) = ([1; 32], [2; 32]);
        assert!(stays.membership_proof(&one).is_none() && stays.verifies_membership(&one, None));
        stays.add(&RingKey::random(2)).unwrap();
        removed.add(&RingKey::random(3)).unwrap();
        assert!(
            stays.verifies_membership(&one, None),
            "others have not got it yet"
        );
        stays.use_version(2);
        let own = stays.membership_proof(&one);
        assert!(stays.verifies_membership(&one, own.as_deref()));
        assert!(!stays.verifies_membership(&other, own.as_deref()));
        assert!(!stays.verifies_membership(&one, removed.membership_proof(&one).as_deref()));
        assert!(removed.verifies_membership(&one, own.as_deref()));
    }
}
