//! Settings of a metadata server in Raft, with defaults for production.

use crate::time::{WallClock, millis};
use openraft::SnapshotPolicy;
use std::time::Duration;
use types::size::MIB;
use types::{ByteCount, NodeId};

/// The most entries in one message. So many of the longest proposals fit into one call.
pub(crate) const MAX_PAYLOAD_ENTRIES: u64 = 64;

/// Settings of one server.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Its id, which no other server has ever used.
    pub node: NodeId,
    /// How often a leader sends heartbeats.
    pub heartbeat: Duration,
    /// Another leader is elected after between one and two times this long without one. A third of it must be longer
    /// than the heartbeat interval.
    pub election: Duration,
    /// How long a proposal or a read waits for its quorum.
    pub patience: Duration,
    /// Size of one log file.
    pub log_file: ByteCount,
    /// Payloads of entries kept in memory.
    pub log_cache: ByteCount,
    /// Entries that are kept after a snapshot, so that a peer that is a little behind does not need the snapshot.
    pub keep_entries: u64,
    /// A snapshot is due when the log since the last one is longer than this. Below feature level 8 it must also be longer
    /// than that snapshot.
    pub snapshot_after: ByteCount,
    /// How often a server verifies its stored rows, and the leader has all servers compare theirs.
    pub audit_every: Duration,
    /// Seed for the randomness of elections. `None`: the system's randomness. With a seed, blocking work runs on the
    /// calling thread.
    pub seed: Option<u64>,
    pub wall_clock: WallClock,
}

impl NodeConfig {
    /// Settings for production.
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            heartbeat: Duration::from_millis(200),
            election: Duration::from_millis(1000),
            patience: Duration::from_secs(10),
            log_file: ByteCount::new(64 * MIB),
            log_cache: ByteCount::new(64 * MIB),
            keep_entries: 100_000,
            snapshot_after: ByteCount::new(64 * MIB),
            audit_every: Duration::from_secs(3600),
            seed: None,
            wall_clock: WallClock::default(),
        }
    }

    /// The settings for openraft.
    pub(crate) fn raft(&self) -> Result<openraft::Config, openraft::ConfigError> {
        let config = openraft::Config {
            cluster_name: "strongroom".into(),
            heartbeat_interval: millis(self.heartbeat),
            // Openraft also takes the maximum as the leader's lease: a follower waits that long, and then for a random
            // time between the two. So it stands for election after less than twice the maximum.
            election_timeout_min: millis(self.election / 3),
            election_timeout_max: millis(self.election),
            max_payload_entries: MAX_PAYLOAD_ENTRIES,
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: self.keep_entries,
            enable_pre_vote: Some(true),
            // Before a power failure a leader may have committed entries with its peers that its own log had not made
            // durable. Without a new election it would lead without them, and give their indexes to other entries.
            enable_leader_restore: Some(false),
            ..openraft::Config::default()
        };
        config.validate()
    }
}
