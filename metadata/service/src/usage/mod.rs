//! Who uses how much, and who may: quotas of space, and shares of the traffic.

mod quotas;
pub(crate) mod shares;

use metadata_core::Core;
use shares::ShareReports;
use std::sync::Arc;

/// Answers the calls about quotas and shares.
pub struct Usage {
    core: Arc<Core>,
    shares: ShareReports,
}

impl Usage {
    pub(crate) fn new(core: &Arc<Core>) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            shares: ShareReports::default(),
        })
    }
}
