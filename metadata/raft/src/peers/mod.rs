//! The other servers: membership, their health, and whether their rows are equal.

pub(crate) mod audit;
pub(crate) mod audit_records;
pub(crate) mod fitness;
mod members;
pub(crate) mod membership;
pub(crate) mod own_standing;
pub(crate) mod peer_health;
pub(crate) mod read_rounds;
mod replica_checks;
