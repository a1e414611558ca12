//! Keys of buckets, and named keys: makes new ones, seals rows again, and removes the old ones.
//!
//! A new label needs a new key, so relabelling is here, too.

mod copy_labels;
pub(crate) mod leftovers;
pub(crate) mod named;
mod relabel;
pub(crate) mod reseal_walk;
pub(crate) mod rotation;

use copy_labels::{CopyLabels, Searches};
use jobs::Schedule;
use leftovers::LeftoverKeys;
use metadata_audit::Audit;
use metadata_core::Core;
use named::DueRemovals;
use rotation::KeyRotation;
use std::sync::Arc;
use std::time::Duration;

/// Replaces and removes keys.
pub struct Keys {
    core: Arc<Core>,
    audit: Arc<Audit>,
    searches: tokio::sync::Mutex<Searches>,
}

impl Keys {
    pub(crate) fn start(core: &Arc<Core>, audit: &Arc<Audit>) -> Arc<Self> {
        let keys = Arc::new(Self {
            core: Arc::clone(core),
            audit: Arc::clone(audit),
            searches: tokio::sync::Mutex::default(),
        });
        let seldom = Schedule::every(core.config.pace.look_interval());
        let schedule = seldom.bulk(Duration::from_millis(750));
        core.lead(
            "rotation of bucket keys",
            schedule,
            &keys,
            KeyRotation::default,
        );
        core.lead(
            "keys of deleted buckets",
            seldom,
            &keys,
            LeftoverKeys::default,
        );
        let schedule = seldom.bulk(Duration::from_millis(250));
        core.lead("labels of copies", schedule, &keys, CopyLabels::default);
        core.lead("named keys", schedule, &keys, DueRemovals::default);
        keys
    }
}
