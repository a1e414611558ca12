//! Adds the time during which the whole cluster was down to cluster time, which stood still meanwhile. Two operators
//! have to agree.
//!
//! ```text
//! one operator       propose_downtime(length, reason) -> number
//! another operator   approve_downtime(number)            the time is added, permanently
//! ```
//!
//! The servers know from the certificate which operator calls.

use super::service::service;
use serde::{Deserialize, Serialize};

/// How much time can be added at once, in milliseconds: a minute to 30 days.
///
/// Added time cannot be removed again, so this limits the damage of one mistake. Longer downtimes are added in several
/// steps, and two people check each of them.
pub const DOWNTIME_RANGE_MS: std::ops::RangeInclusive<u64> = 60_000..=30 * 24 * 3_600_000;
/// The longest reason, in bytes.
pub const MAX_REASON: usize = 500;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterTime {
    /// Milliseconds in which the cluster has run since it was created, plus the added ones.
    pub now_ms: u64,
    /// The added milliseconds.
    pub added_ms: u64,
    /// The last proposal.
    pub last: Option<Downtime>,
}

/// A downtime that an operator has proposed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Downtime {
    /// Its number, which is needed to approve it.
    pub number: u64,
    /// Its length in milliseconds.
    pub length_ms: u64,
    /// The reason for it.
    pub reason: String,
    /// The operator who proposed it.
    pub proposed_by: u64,
    /// The operator who approved it. It was added at that moment.
    pub approved_by: Option<u64>,
    /// Cluster time in milliseconds until the proposal expires. 0 if it can no longer be approved.
    pub expires_in_ms: u64,
}

service! {
    /// Adds downtimes to cluster time.
    pub trait DowntimeService at "/members/downtimes/" in downtime_calls {
        /// Cluster time, and the last proposal.
        #[call(Idempotent, by: Operator | Monitor, audit: Routine, scope: none)]
        fn cluster_time() -> ClusterTime;
        /// Proposes a downtime, which replaces an open proposal. Returns its number. The same proposal again gets the
        /// same number.
        #[call(NotRepeatable, by: Operator, audit: Request, scope: none)]
        fn propose_downtime(length_ms: u64, reason: String) -> u64;
        /// Adds a downtime that another operator has proposed. A second call changes nothing.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn approve_downtime(number: u64) -> ();
    }
}
