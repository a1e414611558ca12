//! A storage server: it keeps numbered, encrypted shards on disks, and sees no key and no name.
//!
//! Imports run downwards in this list only:
//!
//! | module | job |
//! | --- | --- |
//! | `serve` | the shard service over HTTP: who may call, memory limits, metrics |
//! | [`upkeep`] | background work: repair, deletes, moves between disks, scrub, comparison with the metadata |
//! | [`node`] | [`Node`]: the shard service over all disks of a server |
//! | `disks` | which disks there are, whether they are healthy, and whether a request is outdated |
//! | `disks::open_disk` | one open disk: group commit, reads, space reclaim |
//! | `volumes` | what one disk holds: the shard index, the decisions of the write path, recovery |
//! | `format` | bytes on a disk: records, tombstones, footers, stamps |
//!
//! The life of a shard:
//!
//! ```text
//! put:    verified -> queued -> appended to a volume -> synced with all others that wait -> live, acknowledged
//! read:   found in the index -> read -> verified, if asked -> sent from the buffer that it was read into
//! delete: epoch checked -> queued -> tombstone appended -> synced with all others that wait -> dead, acknowledged
//!         -> later its space comes back: with the whole volume, or as a hole in it
//! ```
//!
//! What happens after a fault is in `docs/design/disks.md`. `tests/it/matrix.rs` has a
//! test for each fault.

mod disks;
mod format;
pub mod node;
mod serve;
pub mod upkeep;
mod volumes;

pub use format::{footer, kept_file, record, stamp, tombstone, volume, volume_list};
pub use volumes::{accounts, index, plan, store};

pub use disks::inventory::read_inventory;
pub use disks::manager::{AdmitError, WatchConfig};
pub use disks::open_disk::queue::DeleteError;
pub use disks::open_disk::speed::{DiskSpeed, SpeedError};
pub use format::stamp::Stamp;
pub use node::{DiskDevice, DiskFolder, InventoryEntry, Node, NodeConfig};
pub use serve::{ExtraServices, SHARD_CLIENT_ROLES, ServeError, ServeLimits, ShardServer};
pub use volumes::damage::Damage;
pub use volumes::plan::{DeletedShards, VolumeLimits};
