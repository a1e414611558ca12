//! Operations on buckets, and their listings.

pub(crate) mod audit_report;
pub(crate) mod buckets;
mod continuation_token;
pub(crate) mod create;
pub(crate) mod digests;
mod entry;
pub(crate) mod fixed_settings;
pub(crate) mod known_settings;
pub(crate) mod label;
pub(crate) mod lifecycle;
pub(crate) mod list;
pub(crate) mod list_versions;
pub(crate) mod notification;
pub(crate) mod object_lock;
pub(crate) mod policy;
pub(crate) mod settings;
pub(crate) mod takedown;
pub(crate) mod versioning;
