//! The other servers: who they are, their health, and whether their rows are equal.

pub(crate) mod audit;
mod catch_up;
pub(crate) mod members;
pub(crate) mod peer_health;
pub(crate) mod read_rounds;
