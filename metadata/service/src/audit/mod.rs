//! The audit.

mod anchors;
mod bucket_report;
mod buckets;
mod coverage;
mod data_events;
mod export;
mod fence;
mod handover;
mod outcome;
mod reading;
pub(crate) mod recording;
mod selection;
pub(crate) mod state;
mod stored_trails;
mod subject;
mod switch;

pub use export::AuditSink;
pub(crate) use outcome::of_command as command_outcome;
pub use reading::{TrailCheck, TrailReading};
pub use selection::RecordSelection;
pub(crate) use state::CallAudit;
pub(crate) use subject::audit_kind;

use crate::base::Core;
use std::sync::{Arc, OnceLock};

/// The audit of one metadata server.
pub struct Audit {
    core: Arc<Core>,
    /// Empty if this server has no audit trail.
    recorder: OnceLock<CallAudit>,
}

impl Audit {
    pub(crate) fn new(core: &Arc<Core>) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            recorder: OnceLock::default(),
        })
    }
}
