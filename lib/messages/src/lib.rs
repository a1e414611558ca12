//! Messages between servers, and the services that answer them.
//!
//! Callers use a service as `Arc<dyn …>`. In the same process, a call is a function call. Between processes, [`calls`]
//! and [`shard_http`] encode the same messages with [`types::codec`]. [`service`] explains how a call to the metadata
//! servers is declared.

pub mod accounts;
pub mod admin;
pub mod approvals;
pub mod calls;
pub mod certificates;
pub mod checkup;
pub mod commit_batches;
pub mod copies;
pub mod destruction;
pub mod directories;
pub mod disk_copy;
pub mod downtime;
pub mod events;
pub mod healing;
pub mod inventory;
pub mod jobs;
pub mod labels;
pub mod letters;
pub mod metadata;
pub mod named_keys;
pub mod near;
pub mod origin;
pub mod policies;
pub mod recoding;
pub mod records;
pub mod recovery;
pub mod redundancy;
pub mod resolution;
pub mod roles;
pub mod row_cache;
pub mod scrub;
pub mod service;
pub mod shard_batches;
pub mod shard_http;
pub mod shard_store;
pub mod shares;
pub mod sign_in;
pub mod sites;
pub mod stopping;
pub mod takedown;
pub mod trail;
pub mod trouble;
pub mod upkeep;
pub mod upkeep_news;
pub mod usage;

pub use accounts::{AccountService, account_calls};
pub use admin::{AdminService, EnrolmentService, admin_calls, enrolment_calls};
pub use approvals::{Approvals, approval_calls};
pub use destruction::{Destructions, destruction_calls};
pub use directories::{Directories, directory_calls};
pub use downtime::{DowntimeService, downtime_calls};
pub use events::{EventLog, event_calls};
pub use jobs::{JobList, job_calls};
pub use labels::{LabelNames, label_calls};
pub use metadata::{MetadataService, metadata_calls};
pub use recoding::{Recodings, recoding_calls};
pub use recovery::{Recovery, recovery_calls};
pub use scrub::ScrubService;
pub use shard_store::ShardStore;
pub use sites::{Sites, site_calls};
pub use trail::{AuditTrails, trail_calls};
pub use upkeep::{UpkeepService, upkeep_calls};
pub use usage::{UsageService, usage_calls};

use service::CallSpec;
use std::collections::HashMap;
use std::sync::LazyLock;

/// The calls of all services of the metadata servers.
///
/// A new service for operators gets a prefix below `/members/`. There the previous release answers that it does not
/// know a call; elsewhere it refuses the operator.
pub fn all_calls() -> impl Iterator<Item = &'static CallSpec> {
    let services = [
        metadata_calls::CALLS,
        account_calls::CALLS,
        usage_calls::CALLS,
        upkeep_calls::CALLS,
        admin_calls::CALLS,
        downtime_calls::CALLS,
        approval_calls::CALLS,
        label_calls::CALLS,
        destruction_calls::CALLS,
        recovery_calls::CALLS,
        trail_calls::CALLS,
        event_calls::CALLS,
        job_calls::CALLS,
        recoding_calls::CALLS,
        site_calls::CALLS,
        directory_calls::CALLS,
        enrolment_calls::CALLS,
    ];
    services.into_iter().flatten()
}

/// The call with this path. `None` if this build does not know it.
pub fn find_call(path: &str) -> Option<&'static CallSpec> {
    static BY_PATH: LazyLock<HashMap<&str, &CallSpec>> =
        LazyLock::new(|| all_calls().map(|call| (call.path, call)).collect());
    BY_PATH.get(path).copied()
}
