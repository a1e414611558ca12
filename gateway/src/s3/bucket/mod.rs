//! Operations on buckets, and their listings.

mod audit_report;
pub(crate) mod buckets;
mod continuation_token;
mod entry;
pub(crate) mod fixed_settings;
pub(crate) mod label;
pub(crate) mod lifecycle;
pub(crate) mod list;
pub(crate) mod list_versions;
pub(crate) mod notification;
pub(crate) mod object_lock;
pub(in crate::s3) mod ownership;
pub(crate) mod policy;
pub(crate) mod versioning;

/// What is stored of a setting that a client has deleted, if S3 distinguishes that from a new bucket.
pub(in crate::s3) const DELETED_SETTING: &str = "deleted";
