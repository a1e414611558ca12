//! Commands for the servers of a cluster and their settings.

pub mod maintenance;
pub mod may_stop;
pub mod server;
pub mod settings;
