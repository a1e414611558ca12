//! Scrubs of a storage server's disks, as operators start and watch them. Storage servers also scrub by themselves.
//! Gateways pass the calls on.

use super::metadata::WallTime;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use types::id::DiskId;

/// The progress of the scrub of a disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DiskScrubStatus {
    pub disk: DiskId,
    pub doing: ScrubState,
    /// The number of the current round, or of the last one. 0 if there was none.
    pub round: u64,
    /// How many shards were read and verified.
    pub shards: u64,
    /// How many shards there are.
    pub all_shards: u64,
    /// How many bytes were read.
    pub bytes: u64,
    /// How many bytes there are.
    pub all_bytes: u64,
    /// How many shards were damaged. Each of them is repaired.
    pub found: u64,
    /// The speed in bytes per second.
    pub bytes_a_second: f64,
    /// The estimated time until the round ends.
    pub seconds_left: Option<f64>,
    /// When the last complete round ended.
    pub ended: Option<WallTime>,
    /// When the next round begins by itself.
    pub next: Option<WallTime>,
}

impl DiskScrubStatus {
    /// For a disk that does not serve. Nothing is known about its rounds.
    pub fn unavailable(disk: DiskId) -> Self {
        Self {
            disk,
            doing: ScrubState::Away,
            round: 0,
            shards: 0,
            all_shards: 0,
            bytes: 0,
            all_bytes: 0,
            found: 0,
            bytes_a_second: 0.0,
            seconds_left: None,
            ended: None,
            next: None,
        }
    }
}

/// The state of a disk's scrub.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ScrubState {
    /// Between two rounds.
    Resting,
    /// In a regular round, which is spread over the scrub period.
    Steady,
    /// In a round that an operator started, which is as fast as allowed.
    Hurried,
    /// The disk does not serve. The scrub continues when it does.
    Away,
}

/// What operators should hear of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScrubNews {
    /// It has found its first damaged shard.
    Damage,
    Ended {
        shards: u64,
        damaged: u64,
    },
}

/// Why a scrub did not begin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ScrubError {
    /// The disk does not exist.
    #[error("there is no {0}")]
    Unknown(DiskId),
    /// The disk does not serve, so that it cannot be read.
    #[error("{0} does not serve; its scrub goes on by itself once it does")]
    Away(DiskId),
}

/// Scrubs the disks of a storage server.
pub trait ScrubService: Send + Sync + 'static {
    /// Begins a round of a disk, or of all disks that serve, which is as fast as allowed. If an operator has already
    /// started one, it continues. So it is safe to repeat this call.
    fn begin_scrub(&self, disk: Option<DiskId>) -> BoxFuture<'_, Result<(), ScrubError>>;

    /// The progress of each disk.
    fn scrubbed(&self) -> BoxFuture<'_, Vec<DiskScrubStatus>>;
}
