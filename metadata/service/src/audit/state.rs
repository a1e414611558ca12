//! What a server keeps in memory for its audit.

use metadata_trail::AuditTrail;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::atomic::AtomicU64;
use tokio::sync::watch;
use tokio::time::Instant;
use types::NodeId;
use types::wire::trail::TrailPosition;

/// Records calls.
pub(crate) struct CallAudit {
    pub(super) trail: AuditTrail,
    pub(super) node: NodeId,
    /// Whether the server may have answered calls in an earlier run.
    pub(super) has_run: bool,
    /// Whether the audit was on when this run last looked.
    pub(super) noted_on: Mutex<Option<bool>>,
    /// Since when, and which gateway has got which access key since.
    pub(super) disclosed: Mutex<(Instant, HashSet<(String, String)>)>,
    /// The number of the next command of this run.
    pub(super) commands: AtomicU64,
    /// Until when no call is answered that needs a record, because the trail is handed over.
    pub(super) closed_until: watch::Sender<Option<Instant>>,
    /// How many records each sink has sent when it was last flushed.
    pub(super) exported: Mutex<HashMap<&'static str, u64>>,
    /// The trail that this server takes over.
    pub(super) handover: tokio::sync::Mutex<Option<HandoverProgress>>,
}

/// How far a trail was copied.
pub(super) struct HandoverProgress {
    pub(super) server: NodeId,
    pub(super) page: Option<TrailPosition>,
    pub(super) records: u64,
    /// The damage that was copied.
    pub(super) damage: HashSet<String>,
    /// When the last page was first reached.
    pub(super) caught_up: Option<Instant>,
}
