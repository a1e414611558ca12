//! Keys of buckets, and named keys: makes new ones, seals rows again, and removes the old ones.
//!
//! A new label needs a new key, so relabelling is here, too.

pub(crate) mod leftovers;
pub(crate) mod named;
mod relabel;
pub(crate) mod reseal_walk;
pub(crate) mod rotation;

use jobs::Schedule;
use leftovers::LeftoverKeys;
use metadata_core::Core;
use named::DueRemovals;
use rotation::KeyRotation;
use std::sync::Arc;
use std::time::Duration;

/// Replaces and removes keys.
pub struct Keys {
    core: Arc<Core>,
}

impl Keys {
    pub(crate) fn start(core: &Arc<Core>) -> Arc<Self> {
        let keys = Arc::new(Self {
            core: Arc::clone(core),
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
        core.lead("named keys", schedule, &keys, DueRemovals::default);
        keys
    }
}
