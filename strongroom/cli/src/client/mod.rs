//! How commands reach the cluster.
//!
//! ```text
//! connection file --any server names them--> metadata servers --they name them--> storage servers, gateways
//!                                            cluster.rs: typed calls              servers.rs, admin_api.rs: their state
//! ```
//!
//! Every command goes to the metadata servers, with the operator's own certificate: they must know who asks, for the
//! audit and for the rules of two operators, and they answer while no gateway runs. Only what a process knows of itself
//! or of its disks is asked of that process.

pub mod admin_api;
pub mod buckets;
pub mod cluster;
pub mod label_names;
pub mod location;
pub mod own_program;
pub mod s3_client;
pub mod server_names;
pub mod servers;
pub mod unreadable_objects;
