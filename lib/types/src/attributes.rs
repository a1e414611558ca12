//! What HEAD and GET return about an object besides its bytes. It is stored encrypted. Unencrypted, it exists only in
//! gateways and in the metadata server that decrypts it.

mod crc_combine;

pub use crc_combine::CrcCombiner;

use crate::acl::Acl;
use crate::encryption::ObjectEncryption;
use crate::id::VersionId;
use crate::storage_class::StorageClass;
use crate::wall_time::WallTime;
use serde::{Deserialize, Serialize};
use std::fmt;

/// ETag, content headers, user metadata, checksums and access control list of one object version.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// Without quotes: the hex MD5 of a plain PUT. Under SSE-C and SSE-KMS it does not depend on the bytes.
    pub etag: String,
    /// The standard content headers, as they were sent.
    #[serde(default)]
    pub content: ContentHeaders,
    /// `x-amz-meta-*`: names in lower case without the prefix, values as sent; in order of name.
    #[serde(default)]
    pub user: Vec<(String, String)>,
    /// Checksums that the object is stored with.
    #[serde(default)]
    pub checksums: Vec<Checksum>,
    /// Which key it needs besides its data keys. `None`: no other (SSE-S3).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<ObjectEncryption>,
    /// The id of the user who owns the object. `None`: the owner of its bucket.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub owner: Option<String>,
    /// Its access control list. `None`: nobody but its owner has a permission by a list.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub acl: Option<Acl>,
    /// Of an open multipart upload: what it was begun with, as far as policies can ask for it. Gateways write and read
    /// this text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begun_with: Option<String>,
    /// A lookup returns the present class, which lifecycle rules may have changed since this was sealed.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub storage_class: StorageClass,
    /// Of an object in parts: the SHA-256 of all its bytes in hex, as its uploader has declared it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declared_sha256: Option<String>,
    /// Of an imported object: what tells the importer that its source has not changed. Copies have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_stamp: Option<String>,
    /// Of an object in parts whose bucket has notifications: the sequencer of its event, which a repeated completion
    /// reports again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequencer: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub erased: Option<Box<Erasure>>,
    /// Only on the way to a metadata server, which takes it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<Box<WritePurpose>>,
    /// Only on the way to a metadata server, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mark_check: Option<Box<MarkCheck>>,
}

impl Attributes {
    /// Adds checksums for the comparison with marks. They are not stored.
    pub fn offer_checksums(&mut self, checksums: Vec<Checksum>) {
        if !checksums.is_empty() {
            self.mark_check.get_or_insert_default().checksums = checksums;
        }
    }

    /// The ETag from before any member was erased.
    pub fn first_etag(&self) -> &str {
        self.former_etags().first().unwrap_or(&self.etag)
    }

    /// As in [`Erasure::former_etags`].
    pub fn former_etags(&self) -> &[String] {
        (self.erased.as_ref()).map_or(&[], |erasure| &erasure.former_etags)
    }
}

/// The note about an erased record. The object keeps its key and its length, so that indexes and the order of
/// samples stay valid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erasure {
    /// The number of the last destruction that has erased something here, at the site that did.
    pub destruction: u64,
    /// When that destruction was approved, in seconds since 1970.
    pub approved: u64,
    /// The first byte and the end of each erased member of a tar. Empty: all of the object is erased.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<(u64, u64)>,
    /// Of a shard: its first ETag, and the last ones after that. Indexes and loaders still name them. Empty if it
    /// was rewritten below feature level 9, and has kept its ETag.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_etags: Vec<String>,
}

impl Erasure {
    /// The most ranges of one object.
    pub const MAX_RANGES: usize = 500;
    pub const MAX_FORMER_ETAGS: usize = 32;

    pub fn is_whole(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Whether a read of these bytes wants nothing but what was erased.
    pub fn covers(&self, wanted: &std::ops::Range<u64>) -> bool {
        let is_inside = |(first, end): &(u64, u64)| *first <= wanted.start && wanted.end <= *end;
        self.is_whole() || !wanted.is_empty() && self.ranges.iter().any(is_inside)
    }
}

/// For the comparison of a new object with its bucket's marks of erased records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MarkCheck {
    /// The writer asks to store it even if it is an erased record.
    pub brings_back: bool,
    /// Further checksums of all its bytes.
    pub checksums: Vec<Checksum>,
}

impl MarkCheck {
    /// What a gateway computes in a bucket with marks, so that a mark has one of them, whichever client wrote its record.
    pub const OF_OBJECTS: [ChecksumAlgorithm; 4] = [
        ChecksumAlgorithm::Crc32,
        ChecksumAlgorithm::Crc32c,
        ChecksumAlgorithm::Crc64Nvme,
        ChecksumAlgorithm::Sha256,
    ];
    /// The same for parts. Only CRCs can be combined into those of the object.
    pub const OF_PARTS: [ChecksumAlgorithm; 3] = [
        ChecksumAlgorithm::Crc32,
        ChecksumAlgorithm::Crc32c,
        ChecksumAlgorithm::Crc64Nvme,
    ];
    /// The request header with which a writer asks to bring a record back. Its value is `true`.
    pub const HEADER: &str = "x-strongroom-bring-back-erased";

    pub fn bringing_back() -> Box<Self> {
        Box::new(Self {
            brings_back: true,
            checksums: Vec::new(),
        })
    }
}

/// Why a gateway writes an object, if that is no ordinary write of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WritePurpose {
    /// It arrives in a mirror, and keeps its date.
    Received { turn: u64, modified: WallTime },
    /// It takes the place of a version of a shard, without the members in these ranges. Of its attributes, only the ETag
    /// and the checksums count.
    Rewrite {
        replaces: VersionId,
        ranges: Vec<(u64, u64)>,
    },
    /// It is imported from another store with an operator's consent, and keeps its date and its ETag.
    CarriedOver { modified: WallTime },
}

/// The standard content headers.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContentHeaders {
    pub cache_control: Option<String>,
    pub disposition: Option<String>,
    /// Content-Encoding, without `aws-chunked`.
    pub encoding: Option<String>,
    pub language: Option<String>,
    pub media_type: Option<String>,
    /// Expires, as text.
    pub expires: Option<String>,
    /// x-amz-website-redirect-location.
    pub website_redirect: Option<String>,
}

/// One checksum of an object or a part.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    pub algorithm: ChecksumAlgorithm,
    /// What it was computed over.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub kind: ChecksumKind,
    /// Its bytes, big-endian where it is a number.
    #[serde(with = "serde_bytes")]
    pub value: Vec<u8>,
}

/// What a checksum was computed over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ChecksumKind {
    /// All bytes of the object.
    #[default]
    FullObject,
    /// The checksums of its parts, in order.
    Composite,
}

/// The checksums of S3.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ChecksumAlgorithm {
    /// CRC-32/ISO-HDLC.
    Crc32,
    /// CRC-32/ISCSI.
    Crc32c,
    /// CRC-64/NVME.
    Crc64Nvme,
    /// SHA-1.
    Sha1,
    /// SHA-256.
    Sha256,
    /// SHA-512.
    Sha512,
    Md5,
    /// XXH64.
    XxHash64,
    /// XXH3, 64 bits.
    XxHash3,
    /// XXH3, 128 bits.
    XxHash128,
}

/// A checksum reveals something about its bytes, so it is never printed.
impl fmt::Debug for Checksum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Checksum({:?})", self.algorithm)
    }
}

/// User metadata may be classified, so it is never printed.
impl fmt::Debug for Attributes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Attributes(..)")
    }
}
