//! Rows of sites, transfers and mirrors, and of the index of changes.

use bytes::Bytes;
use messages::metadata::{
    DatasetIdentity, ExportRecord, LeftOutReason, MirrorStage, Protection, WallTime,
};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use types::ClusterId;
use types::id::{BucketId, ErasureRequestId, TransferId};
use types::name::ObjectKey;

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
    /// That of the bucket when the transfer began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<Protection>,
    /// The ledger's last number from each time before a restore. Those entries may be gone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_ends: Vec<u64>,
}

/// The last news from a mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContactRow {
    /// In cluster time, like the last field.
    pub at_ms: u64,
    /// The revision that it shows. `None`: it shows nothing that came from here.
    pub revision: Option<u64>,
    /// Since when `revision` has this value.
    pub since_ms: u64,
}

/// An object that replication has left out. The row goes with its head, as those of the index of changes do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnsentRow {
    pub key: ObjectKey,
    pub bytes: u64,
    /// When it was first left out, in cluster time.
    pub at_ms: u64,
    pub sites: Vec<UnsentAt>,
}

/// The last transfer to a site that has left an object out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnsentAt {
    pub to: ClusterId,
    pub transfer: u64,
    pub reason: LeftOutReason,
}

/// What is needed to name a state of a mirror again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastStateRow {
    pub number: u32,
    pub created: WallTime,
    pub identity: Option<DatasetIdentity>,
    pub left_out: u64,
    /// In cluster time.
    pub kept_until_ms: u64,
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
    /// The number of the transfer that has brought the shown version. `None`: that was below feature level 9.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shown_by: Option<u64>,
    /// It still shows its own state, which any transfer may replace.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_demoted: bool,
    /// That of the sender's bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sender: Option<Protection>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorWorkRow {
    /// As in [`messages::metadata::MirrorWork`]. It is a revision, so earlier writes have lower ones.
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
    /// The approved object versions of an erasure that waits, by destruction.
    pub const HELD: &str = "held/";
    /// The same, until equal objects were searched.
    pub const SOUGHT: &str = "sought/";
    /// Requests to other sites that have no answer, by bucket.
    pub const OUTGOING: &str = "outgoing/";
    /// Their answers, by destruction.
    pub const ANSWERS: &str = "answers/";
    /// Exact requests from other sites, by bucket.
    pub const INCOMING: &str = "incoming/";
    /// The keys of audit trails on the data disks, by version of the ring key.
    pub const TRAIL_KEYS: &str = "trail key/";
    /// The key of the marks of erased records.
    pub const MARK_KEY: &str = "mark key";

    /// The beginning of the names of one kind that belong to a bucket or a destruction.
    pub fn group(kind: &str, number: u64) -> String {
        format!("{kind}{number}/")
    }

    pub fn request(kind: &str, number: u64, id: ErasureRequestId) -> String {
        format!("{}{id}", Self::group(kind, number))
    }

    /// The settings, rules and secrets of a directory.
    pub fn directory(name: &str) -> String {
        format!("directory/{name}")
    }

    /// The key of a transfer that has no receipt yet.
    pub fn export(id: TransferId) -> String {
        format!("{}{id}", Self::EXPORTS)
    }

    /// What other sites ask to erase in a bucket, by its key alone.
    pub fn erasures(bucket: BucketId) -> String {
        format!("{}{}", Self::ERASURES, bucket.get())
    }
}
