//! The calls of gateways about buckets and objects. Each one seals and proposes, or reads and opens.

mod acl;
pub(crate) mod changes;
mod conditional_writes;
mod copy;
pub(crate) mod datasets;
mod descriptions;
mod digests;
mod encryption;
mod fence;
pub(crate) mod fingerprint;
mod guards;
mod lineage;
pub(crate) mod marks;
mod object_lock;
pub(crate) mod read;
mod release;
mod settings;
pub(crate) mod signed_list;
pub(crate) mod tags;
mod upload_listing;
mod uploads;
mod versions;
pub(crate) mod write;
pub mod write_condition;

use crate::keys::Keys;
use datasets::DatasetSearches;
use metadata_core::Core;
use object_lock::ConfirmedClock;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use types::id::{NodeId, SessionId};

/// Answers the calls about buckets and objects. It may lose what it remembers at any time.
pub struct Objects {
    core: Arc<Core>,
    keys: Arc<Keys>,
    /// The gateways of sessions that were looked up. They never change.
    sessions: Mutex<HashMap<SessionId, NodeId>>,
    /// Blob ids that are reserved and not issued yet.
    blob_ids: Mutex<Range<u64>>,
    /// When the wall clock was last compared with those of the other servers.
    confirmed_clock: Mutex<Option<ConfirmedClock>>,
    /// How far listings of data set versions have searched.
    dataset_searches: Mutex<DatasetSearches>,
}

impl Objects {
    pub(crate) fn new(core: &Arc<Core>, keys: &Arc<Keys>) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            keys: Arc::clone(keys),
            sessions: Mutex::default(),
            blob_ids: Mutex::default(),
            confirmed_clock: Mutex::default(),
            dataset_searches: Mutex::default(),
        })
    }
}
