//! The types that all parts of Strongroom share.
//!
//! The bytes of an S3 *object* are a *blob*. A blob is divided into *segments*, which are encrypted one by one.
//! Segments are grouped into *chunks*, a chunk is coded into *shards*, and disks store shards as *blocks* with
//! checksums:
//!
//! ```text
//! object -> extents -> blob -> chunks -> k + m shards -> blocks (one encrypted segment each)
//! ```
//!
//! | module | types |
//! | --- | --- |
//! | [`id`], [`name`], [`size`], [`label`] | ids, names, byte counts, classification |
//! | [`label_catalogue`] | the names of labels |
//! | [`host_address`], [`server_names`] | where a server can be reached, and what operators call it |
//! | [`profile`], [`placement`] | how data is coded, and which disks store it |
//! | [`manifest`], [`shard`], [`block`] | where the bytes of an object are, down to the blocks of a disk |
//! | [`attributes`], [`acl`], [`encryption`], [`secret`] | what is stored about an object, who may use it, and its keys |
//! | [`lifecycle`] | rules by which a bucket's objects expire |
//! | [`cluster_settings`] | what is equal on all metadata servers |
//! | [`codec`] | how all of that is encoded |
//! | [`folded_name`] | paths without what machines write differently |
//! | [`reason`] | codes of errors, for programs |
//! | [`wording`] | counts and lists in messages for people |
//! | [`spelling`] | the forms in which people type a key or a person |
//! | [`Backoff`] | the pauses between attempts |
//! | [`background`] | the mark of tasks and threads that a server cannot do without |
//!
//! This crate does no I/O, and uses neither clocks nor random numbers. It defines what is stored and sent. So the
//! meaning of a field never changes once data exists.

pub mod acl;
pub mod attributes;
pub mod background;
mod backoff;
pub mod block;
pub mod cluster_settings;
pub mod codec;
pub mod encryption;
pub mod folded_name;
pub mod host_address;
pub mod id;
pub mod label;
pub mod label_catalogue;
pub mod lifecycle;
pub mod manifest;
pub mod name;
pub mod placement;
pub mod profile;
pub mod reason;
pub mod secret;
pub mod server_names;
pub mod sha256;
pub mod shard;
mod shard_key;
pub mod size;
pub mod spelling;
pub mod storage_class;
mod wall_time;
pub mod wording;

pub use attributes::Attributes;
pub use backoff::Backoff;
pub use host_address::HostAddress;
pub use id::{
    BlobId, BucketId, ChunkId, ClusterId, DiskId, GroupId, IdError, LeaseId, NodeId, RequestId,
    SessionId, TenantId, VersionId,
};
pub use label::Label;
pub use label_catalogue::LabelCatalogue;
pub use name::{BucketName, ObjectKey};
pub use placement::{Epoch, Slot};
pub use profile::Profile;
pub use shard::ShardKey;
pub use size::{ByteCount, ByteOffset};
pub use storage_class::StorageClass;
pub use wall_time::WallTime;
