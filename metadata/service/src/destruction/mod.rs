//! Destructions, and erasures of single records. `steps.rs` has their course.

mod copy_keys;
mod derived;
mod doubts;
mod equal_groups;
mod equal_tally;
mod equals;
mod erasure;
pub(crate) mod findings;
pub(crate) mod receipt_names;
mod recording;
mod remains;
pub(crate) mod replacement;
mod resolver;
mod rewrites;
mod sent_copies;
pub(crate) mod steps;
pub(crate) mod targets;

use crate::keys::Keys;
use crate::objects::Objects;
use crate::recovery::Recovery;
use crate::transfers::Transfers;
use jobs::Schedule;
use metadata_audit::Audit;
use metadata_core::Core;
use parking_lot::Mutex;
use resolver::searches::OpenSearches;
use std::sync::{Arc, Weak};
use std::time::Duration;
use steps::Destruction;
use targets::CopyRecords;

/// Carries out what two operators have approved.
pub struct Destructions {
    this: Weak<Self>,
    core: Arc<Core>,
    audit: Arc<Audit>,
    keys: Arc<Keys>,
    objects: Arc<Objects>,
    recovery: Arc<Recovery>,
    transfers: Arc<Transfers>,
    searches: Mutex<OpenSearches>,
    unrecorded: tokio::sync::Mutex<recording::Position>,
}

impl Destructions {
    pub(crate) fn start(
        core: &Arc<Core>,
        audit: &Arc<Audit>,
        keys: &Arc<Keys>,
        objects: &Arc<Objects>,
        recovery: &Arc<Recovery>,
        transfers: &Arc<Transfers>,
    ) -> Arc<Self> {
        let destructions = Arc::new_cyclic(|this| Self {
            this: Weak::clone(this),
            core: Arc::clone(core),
            audit: Arc::clone(audit),
            keys: Arc::clone(keys),
            objects: Arc::clone(objects),
            recovery: Arc::clone(recovery),
            transfers: Arc::clone(transfers),
            searches: Mutex::default(),
            unrecorded: tokio::sync::Mutex::default(),
        });
        let seldom = Schedule::every(core.config.pace.look_interval());
        let schedule = seldom.bulk(Duration::from_millis(750));
        core.lead("destruction", schedule, &destructions, Destruction::default);
        core.lead(
            "records of copies",
            seldom,
            &destructions,
            CopyRecords::default,
        );
        destructions
    }
}
