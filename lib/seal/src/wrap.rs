//! Wraps: a key sealed under the key above it.
//!
//! ```text
//! suite (1) ‖ version of the wrapping key (4) ‖ sealed (`item_key`) ‖ commitment (32)
//! ```
//!
//! The associated data is the suite and the use for which the key was wrapped:
//!
//! ```text
//! reference of a version  blob id (8) ‖ label digest (32) ‖ H(bucket id, key, version id) (32)
//!                         ‖ part number (4) ‖ length (8)
//! issued to a gateway     bucket (8) ‖ blob (8) ‖ session (8) ‖ expiry (8)
//! a KEK                   bucket (8) ‖ KEK version (4)
//! secrets of a server     cluster id (16) ‖ node id (8)
//! settings in a backup    cluster id (16)
//! ```
//!
//! So a wrap in a row that was changed, or that was copied from another object, does not open. The five have different
//! lengths and cannot be confused. The commitment is HKDF-SHA-256 of the wrapped secret (`key_derivation`), so that
//! nobody can make a wrap that opens to two keys.

use crate::header::SealedHeader;
use crate::item_key::{self, KNOWN_SUITES};
use crate::key::{Kek, RingKey, RootKey};
use crate::key_derivation::{self, COMMITMENT_BYTES};
use crate::provider::{OpenError, Provider, RawKey};
use crate::{SUITE, SUITE_ITEM_KEYS};
use bytes::Bytes;
use types::secret::DataKey;
use types::sha256::LengthPrefixedHasher;
use types::{BlobId, BucketId, ByteCount, ClusterId, NodeId, ObjectKey, SessionId, VersionId};
use zeroize::Zeroizing;

/// Why a wrap does not open. Only after `Version` does another key help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnwrapError {
    /// Too short for a wrap, or its secret has another length than such a key.
    #[error("{length} bytes are no wrap of such a key")]
    Malformed {
        /// How long it is.
        length: usize,
    },
    /// Made by a build that is too new.
    #[error("cipher suite {0} is not known to this build (it knows {SUITE} and {SUITE_ITEM_KEYS})")]
    Suite(u8),
    /// Made under another version of the wrapping key, which must be fetched first.
    #[error("wrapped under version {wrapped} of the key, and version {given} was given")]
    Version {
        /// The version in the wrap.
        wrapped: u32,
        /// The version of the given key.
        given: u32,
    },
    /// Damaged, made for another use, or made under another key of the same version.
    #[error("the wrap does not open")]
    Refused(#[from] OpenError),
    /// It opens to another secret than it commits to, so it was forged.
    #[error("the wrap opens to another key than it commits to")]
    Commitment,
}

/// The use of a data key by an object version. A wrapped reference opens for this use only.
#[derive(Clone, Debug)]
pub struct ReferenceContext<'a> {
    /// The blob whose key is wrapped.
    pub blob: BlobId,
    /// Digest of the bucket's label.
    pub label_digest: [u8; 32],
    pub bucket: BucketId,
    pub key: &'a ObjectKey,
    /// The version that refers.
    pub version: VersionId,
    /// Which part of a multipart object; 0 for a plain PUT.
    pub part: u32,
    /// Plaintext length of the bytes that the version uses.
    pub length: ByteCount,
}

/// The use of a data key that was just issued to a gateway. Its wrap opens for this use only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IssueContext {
    /// The bucket of the upload.
    pub bucket: BucketId,
    pub blob: BlobId,
    /// The gateway's session.
    pub session: SessionId,
    /// Cluster time after which it is refused, in milliseconds.
    pub expires_ms: u64,
}

impl ReferenceContext<'_> {
    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(84);
        bytes.extend_from_slice(&self.blob.to_be_bytes());
        bytes.extend_from_slice(&self.label_digest);
        bytes.extend_from_slice(&object_digest(self.bucket, self.key, self.version));
        bytes.extend_from_slice(&self.part.to_be_bytes());
        bytes.extend_from_slice(&self.length.get().to_be_bytes());
        bytes
    }
}

impl IssueContext {
    fn to_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(32);
        bytes.extend_from_slice(&self.bucket.to_be_bytes());
        bytes.extend_from_slice(&self.blob.to_be_bytes());
        bytes.extend_from_slice(&self.session.to_be_bytes());
        bytes.extend_from_slice(&self.expires_ms.to_be_bytes());
        bytes
    }
}

/// H(bucket id, key, version id): SHA-256 over length-prefixed fields.
pub(crate) fn object_digest(bucket: BucketId, key: &ObjectKey, version: VersionId) -> [u8; 32] {
    let mut hash = LengthPrefixedHasher::default();
    hash.field(&bucket.to_be_bytes());
    hash.field(key.as_str().as_bytes());
    hash.field(version.as_bytes());
    hash.finish()
}

/// Wraps a blob's key for the version that refers to it.
pub fn wrap_reference(
    provider: &dyn Provider,
    kek: &Kek,
    key: &DataKey,
    context: &ReferenceContext<'_>,
) -> Bytes {
    wrap(
        provider,
        (kek.header(), kek.expose()),
        context.to_bytes(),
        key.expose(),
    )
}

/// Unwraps a blob's key for a version that refers to it.
///
/// # Errors
/// When the wrap was made for another use or under another KEK.
pub fn unwrap_reference(
    provider: &dyn Provider,
    kek: &Kek,
    wrapped: &[u8],
    context: &ReferenceContext<'_>,
) -> Result<DataKey, UnwrapError> {
    let secret = unwrap(
        provider,
        (kek.header(), kek.expose()),
        context.to_bytes(),
        wrapped,
    )?;
    Ok(DataKey::new(*raw_key(&secret, wrapped)?))
}

/// Wraps the key of a new blob. The gateway returns the wrap when it commits the upload.
pub fn wrap_issued(
    provider: &dyn Provider,
    kek: &Kek,
    key: &DataKey,
    context: &IssueContext,
) -> Bytes {
    wrap(
        provider,
        (kek.header(), kek.expose()),
        context.to_bytes(),
        key.expose(),
    )
}

/// Unwraps the result of [`wrap_issued`]. The caller checks whether it has expired.
///
/// # Errors
/// When the wrap was issued for another use or under another KEK.
pub fn unwrap_issued(
    provider: &dyn Provider,
    kek: &Kek,
    wrapped: &[u8],
    context: &IssueContext,
) -> Result<DataKey, UnwrapError> {
    let secret = unwrap(
        provider,
        (kek.header(), kek.expose()),
        context.to_bytes(),
        wrapped,
    )?;
    Ok(DataKey::new(*raw_key(&secret, wrapped)?))
}

/// Wraps a bucket's KEK.
pub fn wrap_kek(provider: &dyn Provider, ring: &RingKey, kek: &Kek, bucket: BucketId) -> Bytes {
    let context = kek_data(bucket, kek.version());
    wrap(
        provider,
        (ring.header(), ring.expose()),
        context,
        kek.expose(),
    )
}

/// Unwraps version `version` of a bucket's KEK.
///
/// # Errors
/// When the wrap is of another bucket or version, or was made under another ring key.
pub fn unwrap_kek(
    provider: &dyn Provider,
    ring: &RingKey,
    wrapped: &[u8],
    bucket: BucketId,
    version: u32,
) -> Result<Kek, UnwrapError> {
    let context = kek_data(bucket, version);
    let secret = unwrap(provider, (ring.header(), ring.expose()), context, wrapped)?;
    Ok(Kek::new(version, *raw_key(&secret, wrapped)?))
}

/// Wraps the secrets of a metadata server: its storage key and the ring keys, as the server encodes them.
pub fn wrap_server_secrets(
    provider: &dyn Provider,
    root: &RootKey,
    cluster: ClusterId,
    node: NodeId,
    contents: &[u8],
) -> Bytes {
    let context = server_secrets_data(cluster, node);
    wrap(provider, (root.header(), root.expose()), context, contents)
}

/// Unwraps the secrets of a metadata server.
///
/// # Errors
/// When they are of another server or cluster, or were wrapped under another root key.
pub fn unwrap_server_secrets(
    provider: &dyn Provider,
    root: &RootKey,
    wrapped: &[u8],
    cluster: ClusterId,
    node: NodeId,
) -> Result<Zeroizing<Vec<u8>>, UnwrapError> {
    let context = server_secrets_data(cluster, node);
    unwrap(provider, (root.header(), root.expose()), context, wrapped)
}

/// Wraps a server's settings for a backup. They may hold the key of a certificate.
pub fn wrap_settings(
    provider: &dyn Provider,
    ring: &RingKey,
    cluster: ClusterId,
    settings: &[u8],
) -> Bytes {
    let ring = ring.clone().with_item_keys();
    let context = cluster.as_bytes().to_vec();
    wrap(provider, (ring.header(), ring.expose()), context, settings)
}

/// Unwraps the settings in a backup.
///
/// # Errors
/// When they are of another cluster, or were wrapped under another ring key.
pub fn unwrap_settings(
    provider: &dyn Provider,
    ring: &RingKey,
    wrapped: &[u8],
    cluster: ClusterId,
) -> Result<Zeroizing<Vec<u8>>, UnwrapError> {
    let context = cluster.as_bytes().to_vec();
    unwrap(provider, (ring.header(), ring.expose()), context, wrapped)
}

/// The version of the key under which something was wrapped.
///
/// # Errors
/// When it is no wrap that this build knows.
pub fn wrapping_version(wrapped: &[u8]) -> Result<u32, UnwrapError> {
    parse(wrapped).map(|wrap| wrap.header.version)
}

/// Whether a key was wrapped under an AES key of its own. Uses of the wrapping key then need not be counted.
pub fn has_item_key(wrapped: &[u8]) -> bool {
    wrapped.first() == Some(&SUITE_ITEM_KEYS)
}

fn kek_data(bucket: BucketId, version: u32) -> Vec<u8> {
    [&bucket.to_be_bytes()[..], &version.to_be_bytes()].concat()
}

fn server_secrets_data(cluster: ClusterId, node: NodeId) -> Vec<u8> {
    [&cluster.as_bytes()[..], &node.to_be_bytes()].concat()
}

/// The header of a wrapping key's wraps, and the key itself.
type WrappingKey<'a> = (SealedHeader, &'a RawKey);

fn wrap(
    provider: &dyn Provider,
    (header, key): WrappingKey<'_>,
    context: Vec<u8>,
    secret: &[u8],
) -> Bytes {
    let associated = [&[header.suite][..], &context].concat();
    let overhead = SealedHeader::BYTES + item_key::MAX_OVERHEAD + COMMITMENT_BYTES;
    let mut wrapped = Vec::with_capacity(overhead + secret.len());
    wrapped.extend_from_slice(&header.to_bytes());
    item_key::seal_into(provider, key, &associated, secret, &mut wrapped);
    wrapped.extend_from_slice(&key_derivation::commitment(secret));
    wrapped.into()
}

fn unwrap(
    provider: &dyn Provider,
    (given, key): WrappingKey<'_>,
    context: Vec<u8>,
    wrapped: &[u8],
) -> Result<Zeroizing<Vec<u8>>, UnwrapError> {
    let wrap = parse(wrapped)?;
    if wrap.header.version != given.version {
        return Err(UnwrapError::Version {
            wrapped: wrap.header.version,
            given: given.version,
        });
    }
    let associated = [&[wrap.header.suite][..], &context].concat();
    let secret = Zeroizing::new(item_key::open(provider, key, &associated, wrap.sealed)?);
    if key_derivation::commitment_matches(wrap.commitment, &secret) {
        Ok(secret)
    } else {
        Err(UnwrapError::Commitment)
    }
}

struct ParsedWrap<'a> {
    header: SealedHeader,
    sealed: &'a [u8],
    commitment: &'a [u8; COMMITMENT_BYTES],
}

fn parse(wrapped: &[u8]) -> Result<ParsedWrap<'_>, UnwrapError> {
    let malformed = |length| UnwrapError::Malformed { length };
    let (header, rest) =
        SealedHeader::parse(wrapped, &KNOWN_SUITES, malformed, UnwrapError::Suite)?;
    let split = rest.split_last_chunk();
    let (sealed, commitment) = split.ok_or_else(|| malformed(wrapped.len()))?;
    Ok(ParsedWrap {
        header,
        sealed,
        commitment,
    })
}

fn raw_key<'a>(secret: &'a [u8], wrapped: &[u8]) -> Result<&'a RawKey, UnwrapError> {
    secret.try_into().map_err(|_| UnwrapError::Malformed {
        length: wrapped.len(),
    })
}
