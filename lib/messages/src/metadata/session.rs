//! What a gateway needs before it writes: a session, leases, issued blobs, and room in the quotas.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use types::id::{BlobId, BucketId, ChunkId, LeaseId, SessionId, VersionId};
use types::name::ObjectKey;
use types::secret::DataKey;
use types::size::ByteCount;

/// A session of a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    pub id: SessionId,
    /// Milliseconds of cluster time after which it expires, unless it is renewed.
    pub ttl_ms: u64,
}

/// A range of chunk ids that only this gateway may write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteLease {
    pub id: LeaseId,
    pub first: ChunkId,
    /// The number of chunk ids.
    pub count: u64,
    /// For how many milliseconds new uploads may use it.
    pub opens_for_ms: u64,
    /// Milliseconds after which it ends, unless its session is renewed.
    pub ttl_ms: u64,
}

/// A blob id with a new data key, and the proof that the service issued both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuedBlob {
    pub blob: BlobId,
    pub key: DataKey,
    /// The key, wrapped for this bucket, blob, session and expiry. The commit has to contain it.
    pub wrap: Bytes,
    /// The cluster time, in milliseconds, from which on the wrap is refused.
    pub expires_ms: u64,
}

/// The question whether a body of this length fits into the quotas now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaCheck {
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The length of the body.
    pub length: ByteCount,
    /// For a part: the upload, and the number of the part.
    pub part: Option<(VersionId, u32)>,
}
