//! Rows of usage: how much is stored, how much may be, and how far it is counted.
//!
//! ```text
//! no count row --KeepUsage--> counting, bucket by bucket --CountUsage, again and again--> counted
//! ```

use messages::usage::{Quota, Usage};
use serde::{Deserialize, Serialize};
use types::codec;
use types::id::{BucketId, TenantId};
use types::name::ObjectKey;

/// A bucket's usage and quota.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketUsageRow {
    /// The tenant that owns the bucket.
    pub tenant: TenantId,
    /// What it holds, as far as it is counted.
    pub used: Usage,
    /// What it may hold.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub quota: Quota,
    /// How far it is counted. `None`: completely.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counted: Option<CountPosition>,
}

/// How far a bucket is counted, this place included. Objects are counted first, by key. Then come uploads in the order
/// of [`super::UPLOADS`], each with its parts by number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CountPosition {
    /// Before everything.
    Start,
    Object {
        key: ObjectKey,
    },
    /// After all objects, whatever their keys are.
    Objects,
    /// A part of an upload under way. Number 0 stands for the upload itself.
    Part {
        key: ObjectKey,
        /// The revision at which the upload began.
        began: u64,
        /// The part's number. The highest possible number stands for the whole upload.
        number: u32,
    },
}

/// Usage and quota of a tenant: the sum of its buckets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantUsageRow {
    /// What they hold, as far as they are counted.
    pub used: Usage,
    /// What they may hold.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub quota: Quota,
}

/// Usage is kept. Says how far the buckets from before are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UsageCountRow {
    /// Buckets before this one are counted.
    Counting {
        /// The next bucket, unless it was deleted or created since.
        from: BucketId,
    },
    /// All buckets are counted.
    Counted,
}
