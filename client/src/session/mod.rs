//! The metadata service as this gateway uses it: the session, what is reserved under it, and the way to the leader.
//!
//! A request number is used for one request only. Leases and issued blobs end with their session.

pub(crate) mod bucket_lookups;
mod commit_batcher;
pub(crate) mod gateway_session;
mod issued_blobs;
mod leader_errors;
pub(crate) mod lease;
pub(crate) mod lookup_batcher;
pub(crate) mod metadata_router;
pub(crate) mod named_keys;
mod read_spread;
pub(crate) mod recalled_buckets;
mod restock;
mod server_directory;
