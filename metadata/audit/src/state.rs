//! What a server keeps in memory for its audit.

use messages::trail::TrailPosition;
use metadata_core::Core;
use metadata_trail::{AuditTrail, TrailCopier};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;
use tokio::time::Instant;
use types::NodeId;

/// The audit of one metadata server.
pub struct Audit {
    pub(crate) core: Arc<Core>,
    /// Empty if this server has no audit trail.
    pub(crate) recorder: OnceLock<CallAudit>,
}

impl Audit {
    pub fn new(core: &Arc<Core>) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            recorder: OnceLock::default(),
        })
    }
}

/// Records calls.
pub struct CallAudit {
    pub(crate) trail: AuditTrail,
    pub(crate) node: NodeId,
    /// Whether the server may have answered calls in an earlier run.
    pub(crate) has_run: bool,
    /// Whether it has answered a call without a record in this run.
    pub(crate) has_skipped: AtomicBool,
    /// How far the data disks have the trail.
    pub(crate) copier: tokio::sync::Mutex<TrailCopier>,
    /// Whether the audit was on when this run last looked.
    pub(crate) noted_on: Mutex<Option<bool>>,
    /// Since when, and which gateway has got which access key since.
    pub(crate) disclosed: Mutex<(Instant, HashSet<(String, String)>)>,
    /// The number of the next command of this run.
    pub(crate) commands: AtomicU64,
    /// Until when no call is answered that needs a record, because the trail is handed over.
    pub(crate) closed_until: watch::Sender<Option<Instant>>,
    /// How many records each sink has sent when it was last flushed.
    pub(crate) exported: Mutex<HashMap<&'static str, u64>>,
    /// The trail that this server takes over.
    pub(crate) handover: tokio::sync::Mutex<Option<HandoverProgress>>,
}

/// How far a trail was copied.
pub(crate) struct HandoverProgress {
    pub(crate) server: NodeId,
    pub(crate) page: Option<TrailPosition>,
    pub(crate) records: u64,
    /// The damage that was copied.
    pub(crate) damage: HashSet<String>,
    /// When the last page was first reached.
    pub(crate) caught_up: Option<Instant>,
}
