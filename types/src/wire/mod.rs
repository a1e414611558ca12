//! Messages between servers, and the services that answer them.
//!
//! Callers use a service as `Arc<dyn …>`. In the same process, a call is a function call. Between processes, [`calls`]
//! and [`shard_http`] encode the same messages with [`crate::codec`].

pub mod accounts;
pub mod admin;
pub mod approvals;
pub mod calls;
pub mod certificates;
pub mod copies;
pub mod destruction;
pub mod downtime;
pub mod labels;
pub mod metadata;
pub mod named_keys;
pub mod origin;
pub mod policies;
pub mod recovery;
pub mod roles;
pub mod scrub;
pub mod shard_http;
pub mod shard_store;
pub mod trail;
pub mod upkeep;
pub mod usage;

pub use accounts::AccountService;
pub use admin::{AdminService, EnrolmentService};
pub use approvals::Approvals;
pub use destruction::Destructions;
pub use downtime::DowntimeService;
pub use labels::LabelNames;
pub use metadata::MetadataService;
pub use recovery::Recovery;
pub use scrub::ScrubService;
pub use shard_store::ShardStore;
pub use trail::AuditTrails;
pub use upkeep::UpkeepService;
pub use usage::UsageService;
