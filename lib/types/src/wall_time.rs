//! The time of day, as it is stored and sent.

use serde::{Deserialize, Serialize};

/// Milliseconds since 1970, UTC. It comes from one machine's clock, which may be wrong. Lifecycle rules take their
/// dates and midnights from it, but ages, leases and retention are counted in cluster time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WallTime(pub u64);
