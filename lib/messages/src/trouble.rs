//! Trouble: a volume, a process or a link that is only half broken (`docs/design/repair.md#gray-failures`).
//!
//! ```text
//! every server --Vitals: what it notices in its own work--> leader --Trouble: who is to blame--> status, events, metrics
//!              <--Advice-----------------------------------'
//! ```

use super::healing::Seconds;
use super::jobs::JobRecord;
use super::near::NearGateway;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::id::{DiskId, NodeId};
use types::wording::short_list;

/// The longest frame that a network with jumbo frames carries.
pub const JUMBO_FRAME_BYTES: usize = 9216;
/// A text names so many peers of a server.
const NAMED_PEERS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Symptom {
    /// A write to the server's own volume does not return.
    VolumeHangs,
    /// Writes to it take much longer than those of the server's peers.
    VolumeSlow,
    /// The process stands still most of the time, although it computes little.
    Starved,
    /// No connection to the peer can be made.
    Unreachable,
    /// Connections to the peer open, and carry no answer.
    Unresponsive,
    /// Only small frames reach the peer.
    LargeFramesLost,
    PacketsLost,
    /// The host name of the peer cannot be looked up. The link may still work, with the last good addresses.
    ///
    /// 0.6.0 cannot decode this symptom, so it is sent only in fields `failed_lookups`, and to a gateway that has it.
    LookupFails,
}

/// What a server notices about itself, or about its link to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Complaint {
    pub symptom: Symptom,
    pub peer: Option<NodeId>,
    /// From when it was first seen to when it was last seen.
    pub seconds: u64,
}

/// What a server tells the leader every few seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vitals {
    pub complaints: Vec<Complaint>,
    /// The metadata servers that have just answered it.
    pub reached: Vec<NodeId>,
    /// Empty for a metadata server, which is asked for its jobs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<JobRecord>,
    /// The complaints with [`Symptom::LookupFails`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_lookups: Vec<Complaint>,
}

/// The leader's answer to a gateway's vitals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advice {
    /// The gateway is at fault, and should leave clients to the others.
    pub step_aside: Option<Trouble>,
    /// Storage servers that the leader does not hear. The gateway's next report says which of their disks it can read.
    pub silent_servers: Vec<NodeId>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub near_gateways: Vec<NearGateway>,
}

/// What a gateway reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatewayVitals {
    pub vitals: Vitals,
    /// Disks of [`Advice::silent_servers`].
    pub readable: Vec<DiskId>,
    /// Itself, if it is near any disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub near: Option<NearGateway>,
}

/// How long a write to a data disk takes at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskWriteTime {
    pub disk: DiskId,
    pub millis: u64,
}

/// A culprit, as the leader concludes it from all complaints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    pub server: NodeId,
    /// The volume, if it is a data disk.
    pub disk: Option<DiskId>,
    pub symptom: Symptom,
    /// The other ends of its links that have the symptom. With only one, either end may be to blame.
    pub peers: Vec<NodeId>,
    /// For how long it has lasted.
    pub seconds: u64,
}

/// A message that fills a jumbo frame, and so does not arrive where real traffic would not. Receivers decode it as the
/// message itself, which must be a struct or `()`.
#[derive(Serialize)]
pub struct Padded<T> {
    #[serde(flatten)]
    message: T,
    #[serde(with = "serde_bytes")]
    padding: &'static [u8],
}

impl<T> Padded<T> {
    pub fn new(message: T) -> Self {
        let padding = &[0; JUMBO_FRAME_BYTES];
        Self { message, padding }
    }
}

impl Symptom {
    /// As in JSON and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::VolumeHangs => "volume_hangs",
            Self::VolumeSlow => "volume_slow",
            Self::Starved => "starved",
            Self::Unreachable => "unreachable",
            Self::Unresponsive => "unresponsive",
            Self::LargeFramesLost => "large_frames_lost",
            Self::PacketsLost => "packets_lost",
            Self::LookupFails => "lookup_fails",
        }
    }

    /// A few words, for a table. Subjects of events store them, so they never change.
    pub fn summary(self) -> &'static str {
        match self {
            Self::VolumeHangs => "volume hangs",
            Self::VolumeSlow => "volume is slow",
            Self::Starved => "process is starved",
            Self::Unreachable => "link is cut",
            Self::Unresponsive => "does not answer in time",
            Self::LargeFramesLost => "link drops large frames",
            Self::PacketsLost => "link loses packets",
            Self::LookupFails => "name lookups fail",
        }
    }

    /// Whether a server finds it on a link, and not in itself.
    pub fn is_about_peer(self) -> bool {
        !matches!(self, Self::VolumeHangs | Self::VolumeSlow | Self::Starved)
    }

    /// The part of a server that has it: "volume", "process", "link" or "name server".
    pub fn part(self) -> &'static str {
        match self {
            Self::VolumeHangs | Self::VolumeSlow => "volume",
            Self::Starved | Self::Unresponsive => "process",
            Self::Unreachable | Self::LargeFramesLost | Self::PacketsLost => "link",
            Self::LookupFails => "name server",
        }
    }
}

impl Trouble {
    pub fn new(server: NodeId, symptom: Symptom, seconds: u64) -> Self {
        Self {
            server,
            disk: None,
            symptom,
            peers: Vec::new(),
            seconds,
        }
    }

    /// Whether a server is to blame, or may be.
    pub fn points_at(&self, node: NodeId) -> bool {
        match self.symptom.part() {
            "name server" => false,
            "link" => self.server == node || self.peers == [node],
            _ => self.server == node,
        }
    }
}

/// The culprit, since when, and the likely cause.
impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let peers = short_list(self.peers.iter(), NAMED_PEERS);
        let (server, time) = (self.server, Seconds(self.seconds));
        let (links, have, place) = match self.peers.len() {
            1 => (
                format!("the link between {server} and {peers}"),
                "has",
                "between them".to_owned(),
            ),
            _ => (
                format!("the links of {server} to {peers}"),
                "have",
                format!("at the port of {server}"),
            ),
        };
        let volume = self
            .disk
            .map_or_else(|| "the volume".to_owned(), |disk| disk.to_string());
        match self.symptom {
            Symptom::VolumeHangs => write!(
                f,
                "{volume} of {server} has hung for {time}; check its drive, its mount and the kernel's log"
            ),
            Symptom::VolumeSlow => write!(
                f,
                "{volume} of {server} has been much slower than others for {time}; check its drive, and what else writes to it"
            ),
            Symptom::Starved => write!(
                f,
                "the process of {server} has been starved for {time}; check its processor limit, its machine's load and swapping"
            ),
            Symptom::Unresponsive => write!(
                f,
                "{server} has accepted connections from {peers} without answering in time for {time}; check whether its process is frozen or overloaded"
            ),
            Symptom::Unreachable => write!(
                f,
                "{links} {have} been cut for {time}, although the servers run; check routes and firewalls {place}"
            ),
            Symptom::LargeFramesLost => write!(
                f,
                "{links} {have} dropped large frames for {time}; check the MTU {place}"
            ),
            Symptom::PacketsLost => write!(
                f,
                "{links} {have} lost packets for {time}; check cables and error counters {place}"
            ),
            Symptom::LookupFails => write!(
                f,
                "{server} has failed to look up the host names of {peers} for {time}; check its name servers (DNS)"
            ),
        }
    }
}
