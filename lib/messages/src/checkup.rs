//! The checkup: what the leader finds out when somebody asks whether the cluster works.
//!
//! ```text
//! status --checkup--> leader --answers the open `next_probe`--> gateway --commit, read--> metadata servers
//!                       |                                          `-----write, read----> the disks of one group
//!                       `--how far have you applied?--> the other metadata servers
//! ```
//!
//! The calls belong to [`MetadataService`](super::MetadataService) and [`UpkeepService`](super::UpkeepService).
//! docs/design/repair.md#probes explains the whole.

use super::jobs::FailingJob;
use super::shard_store::PutError;
use super::trouble::Trouble;
use bytes::Bytes;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::id::{DiskId, NodeId};

/// The length of the block that a probe writes to a disk.
pub const PROBE_BYTES: usize = 4096;

/// What the leader has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkup {
    /// Every gateway that was not removed, by id.
    pub gateways: Vec<GatewayCheck>,
    /// The voters and readers among the metadata servers, by id.
    pub replicas: Vec<ReplicaCheck>,
    pub flapping: Vec<Flapping>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub troubles: Vec<Trouble>,
    /// The troubles with [`Symptom::LookupFails`](super::trouble::Symptom::LookupFails).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_lookups: Vec<Trouble>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failing_jobs: Vec<FailingJob>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub panicked_jobs: Vec<FailingJob>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatewayCheck {
    pub node: NodeId,
    pub state: GatewayState,
    pub in_maintenance: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GatewayState {
    /// It has just written and read.
    Works,
    /// It has tried, and this is why it could not.
    Fails(String),
    /// It does not answer the leader.
    Silent,
    /// It is not known whether it works, for this reason.
    Unknown(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaCheck {
    pub node: NodeId,
    pub voter: bool,
    pub leader: bool,
    /// Whether its disk has no room for proposals.
    pub full: bool,
    /// Whether its audit trail has no room. It still counts for the quorum.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub trail_full: bool,
    pub state: ReplicaProgress,
}

/// How far a metadata server follows its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplicaProgress {
    /// It has applied all that the leader had applied when it asked.
    Current,
    /// It answers, but still lacks so many of these entries.
    Behind(u64),
    /// It is damaged or was reverted, and takes no part until the leader has sent it everything.
    Restoring,
    Silent,
}

/// Something that can be away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    Disk(DiskId),
    /// A gateway or a metadata server. A storage server is judged by its disks.
    Server(NodeId),
}

/// A part that goes away again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flapping {
    pub part: Part,
    /// The server, or the server of the disk.
    pub node: NodeId,
    /// It was away so often, for `away_seconds` in all, in the last `within_seconds`.
    pub times: u32,
    pub away_seconds: u64,
    pub within_seconds: u64,
    pub remedy: FlappingRemedy,
}

/// What the cluster does about a part that flaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FlappingRemedy {
    /// Nothing: it is no disk, its absences are still too short in all, or a brake of healing applies.
    Nothing,
    /// Its slots move to other disks.
    Healing,
    /// It has no slots, so no data depends on it.
    Healed,
}

/// What a gateway tells the leader each time it asks whether to probe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeReport {
    pub running_seconds: u64,
    /// The last round that it was asked for.
    pub asked: Option<u64>,
    /// The last round that it has finished.
    pub ended: Option<(u64, ProbeOutcome)>,
    /// Always true. Leaders of 0.5.0 read it.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub reads_even_shards: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProbeOutcome {
    Passed,
    Failed(String),
    /// It could not try, for this reason.
    Untried(String),
    /// The process serves no S3, and so is no gateway to clients.
    NoService,
}

/// Lets a gateway try a disk without storing a shard.
pub trait DiskProbes: Send + Sync + 'static {
    /// Writes [`PROBE_BYTES`] to the disk durably, and returns what is read back. It is refused as a shard would be.
    /// `None`: nothing was read back, so the disk has failed.
    fn probe(&self, disk: DiskId, block: Bytes) -> BoxFuture<'_, Result<Option<Bytes>, PutError>>;
}

impl Checkup {
    /// Whether the metadata servers refuse every write for lack of space.
    pub fn is_metadata_full(&self) -> bool {
        let voters = || self.replicas.iter().filter(|replica| replica.voter);
        let full = voters().filter(|voter| voter.full).count();
        full > 0 && 2 * full >= voters().count()
            || voters().any(|it| it.leader && (it.full || it.trail_full))
    }
}

/// The rest of a sentence that begins with the gateway.
impl fmt::Display for GatewayState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Works => f.write_str("writes and reads"),
            Self::Fails(why) => write!(f, "cannot write and read: {why}"),
            Self::Silent => f.write_str("does not answer"),
            Self::Unknown(why) => write!(f, "is not known to work: {why}"),
        }
    }
}

/// The rest of a sentence that begins with the metadata server.
impl fmt::Display for ReplicaProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Current => f.write_str("is up to date"),
            Self::Behind(entries) => write!(f, "has not caught up: it lacks {entries} entries"),
            Self::Restoring => f.write_str(
                "is damaged or was reverted, and waits until the leader has sent it everything",
            ),
            Self::Silent => f.write_str("does not answer"),
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk(disk) => disk.fmt(f),
            Self::Server(node) => node.fmt(f),
        }
    }
}
