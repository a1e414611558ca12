//! The core of a metadata server: it proposes commands, reads rows, and holds the keys.
//!
//! The audit and the parts of the service (`metadata/service`) build on [`Core`]. It knows none of them.
//!
//! | module | job |
//! | --- | --- |
//! | `server` | [`Core`]: proposals, linearizable reads, cluster time, feature levels, settings, signatures, events |
//! | [`keyring`] | ring keys and bucket keys in memory, and what they seal |
//! | [`server_secrets`], `cluster_keys` | this server's key file; the keys that a backup carries |
//! | `config`, `known_settings` | what the server's file says; what the cluster has set |
//! | [`peer_calls`] | what metadata servers ask each other beside Raft |
//!
//! The log and the rows hold only sealed values and wrapped keys. No key in the clear is ever proposed.

mod cluster_keys;
mod config;
pub mod errors;
pub mod keyring;
mod known_settings;
pub mod peer_calls;
pub mod rows;
mod server;
pub mod server_secrets;

pub use cluster_keys::{ClusterKeys, OpenKeysError};
pub use config::{Pace, ServerConfig};
pub use known_settings::KnownSettings;
pub use server::clock::ClockReading;
pub use server::reads::{BucketCache, NamedBucket, ReadLoad};
pub use server::{Core, DELETIONS_HELD, random, run_to_completion};
