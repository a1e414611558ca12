//! Commands that make a cluster and its servers by hand. `strongroom deploy` runs them, too.

pub mod first_server;
pub mod group;
pub mod init;
pub mod join;
pub mod token;
