//! Removes what has expired by lifecycle rules, and what nothing refers to any more.

pub(crate) mod lifecycle;
pub(crate) mod sweep;

use crate::fleet::Fleet;
use crate::recoder::Recoder;
use crate::recovery::Recovery;
use jobs::Schedule;
use lifecycle::Lifecycles;
use metadata_core::Core;
use std::sync::Arc;
use std::time::Duration;
use sweep::Sweep;

/// Runs the sweeps and the lifecycle rules.
pub struct Reclaimer {
    core: Arc<Core>,
    recovery: Arc<Recovery>,
    fleet: Arc<Fleet>,
    recoder: Arc<Recoder>,
}

impl Reclaimer {
    pub(crate) fn start(
        core: &Arc<Core>,
        recovery: &Arc<Recovery>,
        fleet: &Arc<Fleet>,
        recoder: &Arc<Recoder>,
    ) -> Arc<Self> {
        let reclaimer = Arc::new(Self {
            core: Arc::clone(core),
            recovery: Arc::clone(recovery),
            fleet: Arc::clone(fleet),
            recoder: Arc::clone(recoder),
        });
        let schedule = Schedule::every(Duration::from_secs(1)).bulk(Duration::from_millis(750));
        core.lead("reclaiming", schedule, &reclaimer, Sweep::default);
        let schedule = Schedule::every(Duration::from_secs(60))
            .pause_first()
            .bulk(Duration::from_millis(200));
        core.lead("lifecycle rules", schedule, &reclaimer, Lifecycles::default);
        reclaimer
    }
}
