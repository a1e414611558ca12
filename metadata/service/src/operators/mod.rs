//! Answers operators, monitors and auditors, mostly by calling the other parts.

mod admin_calls;
mod approvals;
mod cluster_settings;
mod destruction_calls;
mod directory_calls;
mod downtime;
mod event_calls;
mod job_calls;
mod label_calls;
mod recoding_calls;
mod recovery;
mod site_calls;
mod trail_calls;

use crate::membership::Registrar;
use crate::server::MetadataServer;
use ca::{Identity, Role};
use std::sync::Arc;

/// The registrar for one operator, monitor or auditor. It answers the calls that may have to know who asks, such as
/// those that take two operators.
pub(crate) struct CallingOperator {
    registrar: Arc<Registrar>,
    /// The number in the caller's certificate.
    pub(crate) number: u64,
    role: Role,
}

impl CallingOperator {
    pub(crate) fn new(registrar: &Arc<Registrar>, holder: &Identity) -> Self {
        Self {
            registrar: Arc::clone(registrar),
            number: holder.number(),
            role: holder.role,
        }
    }

    pub(crate) fn server(&self) -> &MetadataServer {
        self.registrar.server()
    }
}
