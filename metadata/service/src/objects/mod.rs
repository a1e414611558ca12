//! The calls of gateways about buckets and objects. Each one seals and proposes, or reads and opens.

mod acl;
mod changes;
mod class_changes;
mod conditional_writes;
mod copy;
pub(crate) mod datasets;
mod descriptions;
mod digests;
mod encryption;
mod erasure;
mod fence;
mod guards;
pub(crate) mod key_destruction;
mod key_histories;
pub(crate) mod object_lock;
pub(crate) mod read;
mod relabel;
mod release;
mod rewrites;
mod settings;
pub(crate) mod signed_list;
pub(crate) mod tags;
mod upload_listing;
mod uploads;
mod versions;
pub(crate) mod write;
pub mod write_condition;
