//! Named keys, to which clients bind objects (SSE-KMS). Operators manage them; gateways use them through
//! [`MetadataService::named_key`](super::MetadataService::named_key).
//!
//! ```text
//! active <--> disabled        both --remove--> pending removal --waiting period--> removed
//!    ^-----------^-----------------------------------'
//! ```

use super::metadata::WallTime;
use serde::{Deserialize, Serialize};
use types::id::{BucketId, TenantId};
use types::label::Label;
use types::name::{BucketName, ObjectKey};

/// Shortest and longest waiting period before a key is removed, in days. AWS has the same.
pub const WAITING_DAYS: std::ops::RangeInclusive<u32> = 7..=30;

/// A named key, without the key itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedKeyInfo {
    /// Its name, as [`is_key_name`](types::encryption::is_key_name) allows it. It is unique in the cluster.
    pub name: String,
    /// The tenant whose buckets can use it.
    pub tenant: TenantId,
    /// The label of the buckets that can use it.
    pub label: Label,
    /// Whether it may be used.
    pub state: NamedKeyState,
    /// When it was created.
    pub created: WallTime,
}

/// Whether a named key may be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NamedKeyState {
    /// It may be used.
    Active,
    /// It may not be used until it is enabled again.
    Disabled,
    /// It may not be used, and will be removed.
    PendingRemoval {
        /// Cluster time from which on it is removed, in milliseconds.
        due_ms: u64,
        /// About when that is, for display.
        due: WallTime,
    },
}

/// A named key to create.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewNamedKey {
    /// Its name. It was never used before, not even by a removed key.
    pub name: String,
    /// The tenant whose buckets can use it.
    pub tenant: TenantId,
    /// The label of the buckets that can use it.
    pub label: Label,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NamedKeyChange {
    /// It may be used. This also cancels its removal.
    Enable,
    /// It may not be used. This also cancels its removal.
    Disable,
    /// It may not be used, and is removed after so many days: see [`WAITING_DAYS`].
    Remove {
        /// The waiting period.
        days: u32,
    },
}

/// A part of the search for objects that need a named key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedKeyUses {
    /// Objects with a version that needs the key.
    pub objects: Vec<(BucketName, ObjectKey)>,
    /// Where to go on. `None`: this was the last part.
    pub next: Option<(BucketId, ObjectKey)>,
}
