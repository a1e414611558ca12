//! Commands about the hold that the newest scheduled backup has on deleted data. They need level 12.

use messages::recovery::RecoveryKeyId;
use serde::{Deserialize, Serialize};
use types::id::{DiskId, NodeId};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HoldCommand {
    /// A server is about to take the snapshot of a scheduled backup. Replaces an unfinished backup.
    Begin { name: String, server: NodeId },
    /// That backup is complete, and replaces the same server's backup before it. These keys open it.
    Complete {
        name: String,
        ring: u32,
        recovery_key: Option<RecoveryKeyId>,
    },
    /// That backup has failed.
    Abandon { name: String },
    /// Backups that began before these cluster times stop holding. The second applies to those that have a successor.
    Expire {
        began_before_ms: u64,
        earlier_before_ms: u64,
    },
    /// A destruction begins. Nothing that was deleted until now is held any more.
    Destroy,
    /// Releases held blobs that no backup names any more, as many as one command may.
    ReleaseUnnamed,
    /// Releases the oldest held blobs, as many as one command may, because this disk is too full.
    ReleaseEarly { disk: DiskId },
}
