//! Healing: the slots of a disk that stays away are rebuilt on other disks. Also the progress and the pace of all moves
//! and repairs.
//!
//! ```text
//! operator        --maintenance, pause, limit--> the log
//! storage server  --DiskProgress--> the leader's memory --RepairOrders--> storage server
//!                                        `--HealingStatus--> `strongroom status`, `strongroom repair status`
//! ```
//!
//! The calls belong to [`AdminService`](super::AdminService) and [`UpkeepService`](super::UpkeepService).
//! docs/design/repair.md#healing explains the whole.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::RangeInclusive;
use types::id::{DiskId, GroupId, NodeId};
use types::placement::Slot;
use types::size::{ByteCount, MIB};
use types::wording::plural;

/// How long a maintenance may last, in seconds: a minute to 30 days.
pub const MAINTENANCE_SECONDS: RangeInclusive<u64> = 60..=30 * 24 * 3600;
/// The most maintenances at the same time.
pub const MAX_MAINTENANCES: usize = 256;
/// The lowest limit of [`RepairPace`], in bytes a second.
pub const MIN_REPAIR_LIMIT: ByteCount = ByteCount::new(MIB);

/// What healing, moves and repairs do now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealingStatus {
    /// The disks that the leader does not hear from, by id.
    pub away: Vec<AwayDisk>,
    /// Slots of disks that are away for longer than `heal_after_seconds`.
    pub healing: Progress,
    /// Slots that move because disks are drained or balanced.
    pub moves: Progress,
    /// Single shards that are missing or damaged on disks that are there.
    pub repairs: Progress,
    pub pace: RepairPace,
    pub maintenance: Vec<Maintenance>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recoding: Option<super::recoding::RecodingSummary>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwayDisk {
    pub disk: DiskId,
    pub node: NodeId,
    /// At least this long, in cluster time.
    pub away_seconds: u64,
    /// The slots that it still has.
    pub slots: u64,
    pub state: HealingState,
}

/// What happens to the slots of a disk that is away, or why nothing does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HealingState {
    /// Other disks are rebuilding them.
    Healing,
    /// Other disks have them all.
    Healed,
    /// The disk may still come back. This includes the first seconds of a new leader.
    NotDue {
        seconds_left: u64,
    },
    /// `heal_after_seconds` is `never`.
    TurnedOff,
    /// No server sends it any more.
    LevelTooLow,
    Paused,
    Maintenance(Maintenance),
    /// Most servers of the disk's rack are away.
    RackAway {
        rack: String,
    },
    /// So many of all disks with slots are away.
    ManyAway {
        away: u64,
        of: u64,
    },
    /// The other disks would be fuller than so many percent.
    WouldFill {
        percent: u8,
    },
    /// So many slots have data that cannot be read without the disks that are away.
    Unreadable {
        slots: u64,
    },
    /// No other disk can take so many slots.
    NoTarget {
        slots: u64,
    },
}

/// How far one kind of work is. The sizes are estimates from what the disks hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Slots, or shards for repairs. 0: there is no such work.
    pub left: u64,
    /// Bytes that are still to be written.
    pub bytes_left: ByteCount,
    /// Bytes that all disks together have written in a second, recently.
    pub bytes_a_second: u64,
    /// At that rate. `None` while nothing is written.
    pub seconds_left: Option<u64>,
}

/// How fast healing, moves and repairs may go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairPace {
    pub paused: bool,
    /// The most bytes that they write to one disk in a second.
    pub limit: Option<ByteCount>,
}

/// Disks in the scope are not healed, and get no slots from healing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Maintenance {
    pub scope: MaintenanceScope,
    /// In cluster time.
    pub seconds_left: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MaintenanceScope {
    Cluster,
    Rack(String),
    Server(NodeId),
}

/// What a storage server reports about a disk that serves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskProgress {
    pub disk: DiskId,
    pub used: ByteCount,
    pub free: ByteCount,
    pub shards: u64,
    /// Bytes of moving slots that it has written in a second, since the last report.
    pub move_rate: u64,
    /// The same for repairs.
    pub repair_rate: u64,
    /// Bytes that it has written of the slots that are still moving to it.
    pub copied: Vec<(GroupId, ByteCount)>,
    pub sole_copies: Vec<SoleCopy>,
}

/// A slot of another disk, of which a disk has shards. That other disk lacks some of them, or is away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SoleCopy {
    pub group: GroupId,
    pub slot: Slot,
    /// How many shards of the slot the disk has.
    pub shards: u64,
}

/// The answer to a storage server's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairOrders {
    pub pace: RepairPace,
    /// The disks that the leader does not hear from, by id. Rebuilding need not wait for their answers.
    pub away: Vec<DiskId>,
}

impl HealingState {
    /// Whether a disk that is due is not healed, so that an operator should look.
    pub fn is_waiting(&self) -> bool {
        !matches!(self, Self::Healing | Self::Healed | Self::NotDue { .. })
    }
}

impl Progress {
    pub fn new(left: u64, bytes_left: ByteCount, bytes_a_second: u64) -> Self {
        if left == 0 {
            return Self::default();
        }
        Self {
            left,
            bytes_left,
            bytes_a_second,
            seconds_left: (bytes_a_second > 0).then(|| bytes_left.get().div_ceil(bytes_a_second)),
        }
    }
}

impl MaintenanceScope {
    /// Whether it includes a server that stands in this rack.
    pub fn covers(&self, node: NodeId, rack: Option<&str>) -> bool {
        match self {
            Self::Cluster => true,
            Self::Rack(name) => rack == Some(name),
            Self::Server(server) => *server == node,
        }
    }
}

impl fmt::Display for MaintenanceScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("the cluster"),
            Self::Rack(name) => write!(f, "rack {name}"),
            Self::Server(server) => server.fmt(f),
        }
    }
}

/// For operators: what happens, and what they can do.
impl fmt::Display for HealingState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Healing => f.write_str("being rebuilt on the other disks"),
            Self::Healed => f.write_str(
                "rebuilt on the other disks; put in a new disk and run `strongroom disk replace`, or run `strongroom \
                 disk remove`",
            ),
            Self::NotDue { seconds_left } => {
                write!(f, "healing starts in {}", Seconds(*seconds_left))
            }
            Self::TurnedOff => f.write_str("healing is off: heal_after_seconds is never"),
            Self::LevelTooLow => f.write_str("healing waits for a higher feature level"),
            Self::Paused => f.write_str("healing waits: it is paused until `strongroom repair resume`"),
            Self::Maintenance(Maintenance { scope, seconds_left }) => write!(
                f,
                "healing waits: {scope} is in maintenance for another {}",
                Seconds(*seconds_left)
            ),
            Self::RackAway { rack } => write!(
                f,
                "healing waits: rack {rack} is away. Bring it back, or run `strongroom server revoke` for servers that \
                 are lost"
            ),
            Self::ManyAway { away, of } => write!(
                f,
                "healing waits: {away} of {of} disks are away. Bring them back, or run `strongroom disk drain` for \
                 disks that are lost"
            ),
            Self::WouldFill { percent } => write!(
                f,
                "healing waits: it would fill the other disks to more than {percent} %. Add disks, delete objects, or \
                 replace the disk"
            ),
            Self::Unreadable { slots } => write!(
                f,
                "healing waits: {} data that cannot be read without the disks that are away. Bring \
                 disks back, or run `strongroom disk replace --lost`",
                plural(*slots, "slot has", "slots have")
            ),
            Self::NoTarget { slots } => write!(
                f,
                "healing waits: no other disk can take {}. Add a disk on another server, or replace the disk",
                plural(*slots, "slot", "slots")
            ),
        }
    }
}

/// A time for people, in its two largest units.
#[derive(Clone, Copy, Debug)]
pub struct Seconds(pub u64);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (minutes, hours) = (self.0 / 60, self.0 / 3600);
        match self.0 {
            ..60 => write!(f, "{} s", self.0),
            60..3600 => write!(f, "{minutes} min {} s", self.0 % 60),
            3600..86_400 => write!(f, "{hours} h {} min", minutes % 60),
            _ => write!(f, "{} d {} h", hours / 24, hours % 24),
        }
    }
}
