//! Sealed values in metadata rows: attributes and tags of an object version, data of a multipart upload or one of its
//! parts, a bucket's tags and settings, the position of a walk over its rows, and descriptions of its data set versions.
//!
//! ```text
//! sealed row       suite (1) ‖ KEK version (4) ‖ sealed (`item_key`)
//! associated data  suite (1) ‖ KEK version (4) ‖ kind (1) ‖ H(bucket id, key, version id) (32)
//!   of a part      … ‖ part number (4)
//!   of a bucket    suite (1) ‖ KEK version (4) ‖ kind (1) ‖ bucket id (8)
//!   of a setting   … ‖ number of the setting (4)
//!   of a data set  … ‖ identity of the data set version (16)
//! key              HKDF-SHA-256 of the bucket's KEK
//! ```
//!
//! A value that was copied to another object, another version or another kind of row does not open.

use crate::header::SealedHeader;
use crate::item_key::{self, KNOWN_SUITES};
use crate::key::Kek;
use crate::key_derivation::{self, KeyPurpose};
use crate::provider::{OpenError, Provider};
use crate::wrap::object_digest;
use crate::{SUITE, SUITE_ITEM_KEYS};
use bytes::Bytes;
use messages::metadata::DatasetIdentity;
use types::{BucketId, ObjectKey, VersionId};
use zeroize::Zeroizing;

/// The kind of a bucket's tags; no [`RowKind`] has this id.
const BUCKET_TAGS: u8 = 3;
/// The kind of a bucket's settings; no [`RowKind`] has this id.
const BUCKET_SETTING: u8 = 6;
/// The kind of the position of a walk; no [`RowKind`] has this id.
const WALK_POSITION: u8 = 7;
/// The kind of the description of a data set version; no [`RowKind`] has this id.
const DATASET_DESCRIPTION: u8 = 8;

/// Why a row does not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RowError {
    /// Shorter than any sealed row.
    #[error("{length} bytes are no sealed row")]
    Malformed {
        /// How long it is.
        length: usize,
    },
    /// Written by a build that is too new.
    #[error("cipher suite {0} is not known to this build (it knows {SUITE} and {SUITE_ITEM_KEYS})")]
    Suite(u8),
    /// Sealed under another version of the KEK, which must be fetched first.
    #[error("sealed under KEK version {sealed}, and version {given} was given")]
    Version {
        /// The version in the row.
        sealed: u32,
        /// The version of the given key.
        given: u32,
    },
    /// Damaged, of another row, or sealed under another key of the same version.
    #[error("the row does not open")]
    Refused(#[from] OpenError),
}

/// The content of a sealed value. An id never changes its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RowKind {
    /// `types::Attributes`.
    Attributes,
    /// The tags of an object version.
    Tags,
    /// The sealed data of a multipart upload.
    Upload,
    /// The sealed data of the part with this number.
    Part(u32),
    /// The position of an upload among those of its key. It is given to clients, and never stored.
    UploadPosition,
}

impl RowKind {
    fn id(self) -> u8 {
        match self {
            Self::Attributes => 1,
            Self::Tags => 2,
            Self::Upload => 4,
            Self::Part(_) => 5,
            Self::UploadPosition => 9,
        }
    }

    /// The number of a part.
    fn number(self) -> Option<u32> {
        match self {
            Self::Part(number) => Some(number),
            Self::Attributes | Self::Tags | Self::Upload | Self::UploadPosition => None,
        }
    }
}

/// The row to which a sealed value belongs.
#[derive(Clone, Debug)]
pub struct RowContext<'a> {
    /// The content of the value.
    pub kind: RowKind,
    pub bucket: BucketId,
    pub key: &'a ObjectKey,
    pub version: VersionId,
}

/// The key for a bucket's rows under one KEK. Keep it with the KEK, since deriving it takes some microseconds.
pub struct RowKey {
    header: SealedHeader,
    raw: Zeroizing<[u8; 32]>,
}

impl RowKey {
    pub fn derive(kek: &Kek) -> Self {
        Self {
            header: kek.header(),
            raw: key_derivation::derive_key(kek.expose(), None, KeyPurpose::Row),
        }
    }

    /// The KEK's version.
    pub fn version(&self) -> u32 {
        self.header.version
    }
}

impl RowContext<'_> {
    /// What follows the header in the associated data.
    fn associated_data(&self) -> Vec<u8> {
        let mut bytes = vec![self.kind.id()];
        let object = object_digest(self.bucket, self.key, self.version);
        bytes.extend_from_slice(&object);
        if let Some(number) = self.kind.number() {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        bytes
    }
}

/// The same for the tags of a bucket.
fn bucket_tags_data(bucket: BucketId) -> Vec<u8> {
    [&[BUCKET_TAGS][..], &bucket.to_be_bytes()].concat()
}

/// The same for a setting of a bucket.
fn bucket_setting_data(bucket: BucketId, setting: u32) -> Vec<u8> {
    let setting = setting.to_be_bytes();
    [&[BUCKET_SETTING][..], &bucket.to_be_bytes(), &setting].concat()
}

/// The same for the position of a walk over a bucket.
fn walk_position_data(bucket: BucketId) -> Vec<u8> {
    [&[WALK_POSITION][..], &bucket.to_be_bytes()].concat()
}

/// The same for the description of a bucket's data set version.
fn description_data(bucket: BucketId, identity: DatasetIdentity) -> Vec<u8> {
    [
        &[DATASET_DESCRIPTION][..],
        &bucket.to_be_bytes(),
        &identity.0,
    ]
    .concat()
}

/// Seals a value for its row.
pub fn seal_row(
    provider: &dyn Provider,
    key: &RowKey,
    context: &RowContext<'_>,
    plain: &[u8],
) -> Bytes {
    seal(provider, key, &context.associated_data(), plain)
}

pub fn seal_bucket_tags(
    provider: &dyn Provider,
    key: &RowKey,
    bucket: BucketId,
    plain: &[u8],
) -> Bytes {
    seal(provider, key, &bucket_tags_data(bucket), plain)
}

/// Seals the setting of a bucket that has this number.
pub fn seal_bucket_setting(
    provider: &dyn Provider,
    key: &RowKey,
    (bucket, setting): (BucketId, u32),
    plain: &[u8],
) -> Bytes {
    seal(provider, key, &bucket_setting_data(bucket, setting), plain)
}

pub fn seal_walk_position(
    provider: &dyn Provider,
    key: &RowKey,
    bucket: BucketId,
    plain: &[u8],
) -> Bytes {
    seal(provider, key, &walk_position_data(bucket), plain)
}

pub fn seal_description(
    provider: &dyn Provider,
    key: &RowKey,
    (bucket, identity): (BucketId, DatasetIdentity),
    plain: &[u8],
) -> Bytes {
    seal(provider, key, &description_data(bucket, identity), plain)
}

fn seal(provider: &dyn Provider, key: &RowKey, context: &[u8], plain: &[u8]) -> Bytes {
    let header = key.header.to_bytes();
    let associated = [&header[..], context].concat();
    let mut sealed = Vec::with_capacity(header.len() + plain.len() + item_key::MAX_OVERHEAD);
    sealed.extend_from_slice(&header);
    item_key::seal_into(provider, &key.raw, &associated, plain, &mut sealed);
    sealed.into()
}

/// Opens a row's value.
///
/// # Errors
/// When it is damaged or of another row, or was sealed under another KEK.
pub fn open_row(
    provider: &dyn Provider,
    key: &RowKey,
    context: &RowContext<'_>,
    sealed: &[u8],
) -> Result<Vec<u8>, RowError> {
    open(provider, key, &context.associated_data(), sealed)
}

/// Opens the description of a data set version.
///
/// # Errors
/// When it is damaged or of another version, or was sealed under another KEK.
pub fn open_description(
    provider: &dyn Provider,
    key: &RowKey,
    (bucket, identity): (BucketId, DatasetIdentity),
    sealed: &[u8],
) -> Result<Vec<u8>, RowError> {
    open(provider, key, &description_data(bucket, identity), sealed)
}

/// Opens the tags of a bucket.
///
/// # Errors
/// When they are damaged or of another bucket, or were sealed under another KEK.
pub fn open_bucket_tags(
    provider: &dyn Provider,
    key: &RowKey,
    bucket: BucketId,
    sealed: &[u8],
) -> Result<Vec<u8>, RowError> {
    open(provider, key, &bucket_tags_data(bucket), sealed)
}

/// Opens the setting of a bucket that has this number.
///
/// # Errors
/// When it is damaged, of another bucket or another setting, or was sealed under another KEK.
pub fn open_bucket_setting(
    provider: &dyn Provider,
    key: &RowKey,
    (bucket, setting): (BucketId, u32),
    sealed: &[u8],
) -> Result<Vec<u8>, RowError> {
    open(provider, key, &bucket_setting_data(bucket, setting), sealed)
}

/// Opens the position of a walk over a bucket.
///
/// # Errors
/// When it is damaged or of another bucket, or was sealed under another KEK.
pub fn open_walk_position(
    provider: &dyn Provider,
    key: &RowKey,
    bucket: BucketId,
    sealed: &[u8],
) -> Result<Vec<u8>, RowError> {
    open(provider, key, &walk_position_data(bucket), sealed)
}

fn open(
    provider: &dyn Provider,
    key: &RowKey,
    context: &[u8],
    sealed: &[u8],
) -> Result<Vec<u8>, RowError> {
    let (header, body) = parse(sealed)?;
    if header.version != key.version() {
        return Err(RowError::Version {
            sealed: header.version,
            given: key.version(),
        });
    }
    let associated = [&header.to_bytes()[..], context].concat();
    Ok(item_key::open(provider, &key.raw, &associated, body)?)
}

/// The version of the KEK under which a row was sealed.
///
/// # Errors
/// When it is no sealed row that this build knows.
pub fn kek_version(sealed: &[u8]) -> Result<u32, RowError> {
    parse(sealed).map(|(header, _)| header.version)
}

fn parse(sealed: &[u8]) -> Result<(SealedHeader, &[u8]), RowError> {
    let malformed = |length| RowError::Malformed { length };
    SealedHeader::parse(sealed, &KNOWN_SUITES, malformed, RowError::Suite)
}
