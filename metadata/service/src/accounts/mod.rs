//! Who may sign requests: users and their access keys, groups, policies, roles and sessions; and the people of
//! directories.

mod directories;
mod job_labels;
mod policies;
mod roles;
mod sign_in;
mod temporary_keys;
mod users;

use directories::DirectoryClients;
use jobs::Schedule;
use metadata_core::Core;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::Arc;
use temporary_keys::TokenKeys;
use types::NodeId;

/// Answers the calls about users, keys, policies and roles.
pub struct Accounts {
    core: Arc<Core>,
    /// Disclosures of access keys to gateways that are recorded. Ids are never used again, so they stay right.
    disclosed_keys: Mutex<HashSet<(String, NodeId)>>,
    directory_clients: DirectoryClients,
}

impl Accounts {
    pub(crate) fn start(core: &Arc<Core>) -> Arc<Self> {
        let accounts = Arc::new(Self {
            core: Arc::clone(core),
            disclosed_keys: Mutex::default(),
            directory_clients: DirectoryClients::default(),
        });
        let seldom = Schedule::every(core.config.pace.look_interval());
        core.lead(
            "keys of session tokens",
            seldom,
            &accounts,
            TokenKeys::default,
        );
        accounts
    }
}
