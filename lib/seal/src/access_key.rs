//! Secrets of access keys, and documents of policies, as metadata rows contain them. Also the tokens of sessions, which
//! are stored nowhere.
//!
//! ```text
//! sealed value     suite (1) ‖ ring key version (4) ‖ sealed (`item_key`)
//! associated data  suite (1) ‖ ring key version (4) ‖ H(user id, key id, label digest) (32)
//!                                        for policies H("policy", holder's id, policy's name)
//!                                        for sessions H("session", key id, "")
//! key              HKDF-SHA-256 of the ring key
//! ```
//!
//! User ids are hex digits, so that no secret has the associated data of a policy or session.
//!
//! The label is in the associated data because it says what the key may read. So a row does not open if its label was
//! changed, or if it was moved to another user or key. Whether a key is disabled is not in it, because that changes
//! without the secret.
//!
//! The plaintext is the secret's text. It is never printed.

use crate::header::SealedHeader;
use crate::item_key::{self, KNOWN_SUITES};
use crate::key::RingKey;
use crate::key_derivation::{self, KeyPurpose};
use crate::provider::{OpenError, Provider};
use crate::{SUITE, SUITE_ITEM_KEYS};
use bytes::Bytes;
use messages::accounts::AccessKeySecret;
use types::sha256::LengthPrefixedHasher;
use zeroize::Zeroizing;

/// Characters of an id, which are easy to read aloud.
const ID_ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// Characters of a secret. Except for `+`, they have no special meaning in a shell or a URL.
const SECRET_ALPHABET: &[u8; 64] =
    b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+-";

/// A new access key: an id of 20 characters and a secret of 40, as long as those of AWS. They have 90 and 240 random
/// bits.
///
/// # Panics
/// When the system has no randomness to give.
pub fn random_access_key() -> (String, AccessKeySecret) {
    let id = format!("SR{}", random_text::<18>(ID_ALPHABET));
    (id, AccessKeySecret::new(random_text::<40>(SECRET_ALPHABET)))
}

/// A new access key for a session. Like those of AWS, its id begins with `ASIA`. It has 80 random bits.
///
/// # Panics
/// When the system has no randomness to give.
pub fn random_session_key() -> (String, AccessKeySecret) {
    let id = format!("ASIA{}", random_text::<16>(ID_ALPHABET));
    (id, AccessKeySecret::new(random_text::<40>(SECRET_ALPHABET)))
}

/// `N` random characters of an alphabet whose size divides 256.
fn random_text<const N: usize>(alphabet: &[u8]) -> String {
    assert!(
        256 % alphabet.len() == 0,
        "each character is equally likely"
    );
    let mut bytes = Zeroizing::new([0; N]);
    getrandom::fill(bytes.as_mut()).expect("the system has randomness");
    let mut text = String::with_capacity(N);
    text.extend(
        bytes
            .iter()
            .map(|byte| char::from(alphabet[usize::from(*byte) % alphabet.len()])),
    );
    text
}

/// Why a secret does not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AccessKeySecretError {
    /// Shorter than any sealed secret.
    #[error("{length} bytes are no sealed secret")]
    Malformed {
        /// How long it is.
        length: usize,
    },
    /// Written by a build that is too new.
    #[error("cipher suite {0} is not known to this build (it knows {SUITE} and {SUITE_ITEM_KEYS})")]
    Suite(u8),
    /// Sealed under another ring key, which must be fetched first.
    #[error("sealed under master key {sealed}, and {given} was given")]
    Version {
        /// The version in the row.
        sealed: u32,
        /// The version of the given key.
        given: u32,
    },
    /// Damaged, of another access key, or sealed under another ring key of the same version.
    #[error("the secret does not open")]
    Refused(#[from] OpenError),
}

/// The access key to which a secret belongs.
#[derive(Clone, Copy, Debug)]
pub struct AccessKeyContext<'a> {
    /// The user's id (not the name, which another user may have later).
    pub user: &'a str,
    /// The access key's id.
    pub key: &'a str,
    pub label_digest: [u8; 32],
}

/// The policy to which a document belongs.
#[derive(Clone, Copy, Debug)]
pub struct PolicyContext<'a> {
    /// The id of the user, group or tenant that the policy belongs to.
    pub holder: &'a str,
    pub name: &'a str,
}

impl AccessKeyContext<'_> {
    fn digest(&self) -> [u8; 32] {
        digest([
            self.user.as_bytes(),
            self.key.as_bytes(),
            &self.label_digest,
        ])
    }
}

impl PolicyContext<'_> {
    fn digest(&self) -> [u8; 32] {
        digest([b"policy", self.holder.as_bytes(), self.name.as_bytes()])
    }
}

/// What the token of a session is sealed for, whose access key has this id.
fn session_digest(key: &str) -> [u8; 32] {
    digest([b"session", key.as_bytes(), b""])
}

fn digest(fields: [&[u8]; 3]) -> [u8; 32] {
    let mut hash = LengthPrefixedHasher::default();
    fields.into_iter().for_each(|field| hash.field(field));
    hash.finish()
}

/// The key for the secrets of access keys under one ring key.
pub struct AccountKey {
    header: SealedHeader,
    raw: Zeroizing<[u8; 32]>,
}

impl AccountKey {
    pub fn derive(ring: &RingKey) -> Self {
        Self {
            header: ring.header(),
            raw: key_derivation::derive_key(ring.expose(), None, KeyPurpose::Account),
        }
    }

    /// The ring key's version.
    pub fn version(&self) -> u32 {
        self.header.version
    }

    fn associated_data(header: SealedHeader, digest: [u8; 32]) -> Vec<u8> {
        [&header.to_bytes()[..], &digest].concat()
    }
}

/// Seals an access key's secret for its row.
pub fn seal_secret(
    provider: &dyn Provider,
    key: &AccountKey,
    context: &AccessKeyContext<'_>,
    secret: &[u8],
) -> Bytes {
    seal(provider, key, context.digest(), secret)
}

/// Seals a policy's document for its row.
pub fn seal_policy(
    provider: &dyn Provider,
    key: &AccountKey,
    context: &PolicyContext<'_>,
    document: &[u8],
) -> Bytes {
    seal(provider, key, context.digest(), document)
}

/// Seals what a session token says. `id` is that of the session's access key.
pub fn seal_session(provider: &dyn Provider, key: &AccountKey, id: &str, session: &[u8]) -> Bytes {
    seal(provider, key, session_digest(id), session)
}

fn seal(provider: &dyn Provider, key: &AccountKey, digest: [u8; 32], plain: &[u8]) -> Bytes {
    let length = SealedHeader::BYTES + plain.len() + item_key::MAX_OVERHEAD;
    let mut sealed = Vec::with_capacity(length);
    sealed.extend_from_slice(&key.header.to_bytes());
    let associated = AccountKey::associated_data(key.header, digest);
    item_key::seal_into(provider, &key.raw, &associated, plain, &mut sealed);
    sealed.into()
}

/// Opens an access key's secret.
///
/// # Errors
/// When it is damaged or of another access key, or was sealed under another ring key.
pub fn open_secret(
    provider: &dyn Provider,
    key: &AccountKey,
    context: &AccessKeyContext<'_>,
    sealed: &[u8],
) -> Result<Zeroizing<Vec<u8>>, AccessKeySecretError> {
    open(provider, key, context.digest(), sealed)
}

/// Opens a policy's document.
///
/// # Errors
/// When it is damaged or of another policy, or was sealed under another ring key.
pub fn open_policy(
    provider: &dyn Provider,
    key: &AccountKey,
    context: &PolicyContext<'_>,
    sealed: &[u8],
) -> Result<Zeroizing<Vec<u8>>, AccessKeySecretError> {
    open(provider, key, context.digest(), sealed)
}

/// Opens a session token.
///
/// # Errors
/// When it is damaged or of another access key, or was sealed under another ring key.
pub fn open_session(
    provider: &dyn Provider,
    key: &AccountKey,
    id: &str,
    sealed: &[u8],
) -> Result<Zeroizing<Vec<u8>>, AccessKeySecretError> {
    open(provider, key, session_digest(id), sealed)
}

fn open(
    provider: &dyn Provider,
    key: &AccountKey,
    digest: [u8; 32],
    sealed: &[u8],
) -> Result<Zeroizing<Vec<u8>>, AccessKeySecretError> {
    let (header, body) = parse(sealed)?;
    if header.version != key.version() {
        return Err(AccessKeySecretError::Version {
            sealed: header.version,
            given: key.version(),
        });
    }
    let associated = AccountKey::associated_data(header, digest);
    let secret = item_key::open(provider, &key.raw, &associated, body)?;
    Ok(Zeroizing::new(secret))
}

/// The version of the ring key under which a secret was sealed.
///
/// # Errors
/// When it is no sealed secret that this build knows.
pub fn ring_key_version(sealed: &[u8]) -> Result<u32, AccessKeySecretError> {
    parse(sealed).map(|(header, _)| header.version)
}

fn parse(sealed: &[u8]) -> Result<(SealedHeader, &[u8]), AccessKeySecretError> {
    let malformed = |length| AccessKeySecretError::Malformed { length };
    SealedHeader::parse(
        sealed,
        &KNOWN_SUITES,
        malformed,
        AccessKeySecretError::Suite,
    )
}
