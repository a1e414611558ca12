//! Commands that show who uses the cluster, and set how much each may use.

pub mod share;
pub mod top;
