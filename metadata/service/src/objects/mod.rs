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
mod guards;
pub(crate) mod limits;
pub(crate) mod memory;
pub(crate) mod object_lock;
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
