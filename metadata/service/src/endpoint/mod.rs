//! The socket: routes calls by path and role, and limits them by label or node. Also the replica behind it, and its
//! supervisor.

mod label_scoped;
mod node_scoped;
mod permissions;
pub mod replica;
pub mod replica_supervisor;
pub mod request_router;
