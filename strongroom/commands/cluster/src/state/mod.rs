//! Commands that show the state of the cluster, and change nothing.

pub mod events;
pub mod health;
pub mod jobs;
pub mod metrics;
pub mod status;
pub mod support;
