//! Named keys as gateways use them.

use serde::{Deserialize, Serialize};
use types::secret::OutsideKey;

/// Whether the objects of a bucket can use a named key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NamedKey {
    /// They can.
    Active(OutsideKey),
    /// Not until it is enabled again.
    Disabled,
    /// Not unless its removal is cancelled.
    PendingRemoval,
    /// There is no such key, or none for buckets of this tenant and label.
    Missing,
}
