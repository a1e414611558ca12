//! Rows of sites, transfers and mirrors, and of the index of changes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use types::ClusterId;
use types::id::{BucketId, TransferId};
use types::name::ObjectKey;
use types::wire::metadata::{ExportRecord, MirrorStage};

/// The kinds of rows in [`super::CHANGES`].
pub const ARRIVAL: u32 = 0;
pub const DEPARTURE: u32 = 1;

/// A key has begun to show an object, or a data set version keeps what it showed until then.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRow {
    pub key: ObjectKey,
    /// In cluster time.
    pub at_ms: u64,
    /// The length of a new object.
    pub bytes: u64,
}

/// An entry of the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportRow {
    pub record: ExportRecord,
    pub to: ClusterId,
    pub dataset: BucketId,
    pub base: Option<BucketId>,
    /// The revision of the version, if that has the whole bucket.
    pub revision: Option<u64>,
    pub is_automatic: bool,
    /// The numbers of the destructions whose erasures its header asks the receiver to follow.
    pub destructions: Range<u64>,
}

/// A version that the cluster has named, and removes again. The times are cluster time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutomaticRow {
    /// Until then a mirror keeps it, if it has objects that no later version has.
    pub kept_until_ms: u64,
    /// Until then somebody reads it.
    pub held_until_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorRow {
    /// The cluster and the bucket that it mirrors. The first transfer decides.
    pub source: Option<(ClusterId, BucketId)>,
    /// The data set version that clients read under the bucket's name. `None`: they find nothing.
    pub shown: Option<BucketId>,
    pub work: Option<MirrorWorkRow>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorWorkRow {
    /// As in [`types::wire::metadata::MirrorWork`]. It is a revision, so earlier writes have lower ones.
    pub turn: u64,
    pub stage: MirrorStage,
    pub base: Option<BucketId>,
    /// Keys outside it stay as they are.
    pub prefix: Option<ObjectKey>,
    /// With its key, sealed for the site key. `None`: the mirror becomes writable.
    pub transfer: Option<(TransferId, Bytes)>,
}

/// The last transfer of another site's bucket that has arrived. It outlasts the mirror, so that old media stay refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceivedRow {
    pub site: String,
    pub number: u64,
    pub id: TransferId,
    pub mirror: BucketId,
    /// The number that its version got.
    pub version: u32,
}

/// The names of the rows in [`super::SITE_SECRETS`].
pub struct SiteSecret;

impl SiteSecret {
    /// Stands where secrets of access keys have the id of their user.
    pub const OWNER: &str = "site secret";
    /// The private half of the site key.
    pub const KEY: &str = "key";
    pub const EXPORTS: &str = "export/";
    pub const ERASURES: &str = "erasures/";

    /// The key of a transfer that has no receipt yet.
    pub fn export(id: TransferId) -> String {
        format!("{}{id}", Self::EXPORTS)
    }

    /// What other sites ask to erase in a bucket.
    pub fn erasures(bucket: BucketId) -> String {
        format!("{}{}", Self::ERASURES, bucket.get())
    }
}
