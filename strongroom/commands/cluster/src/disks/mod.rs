//! Commands for disks, and for the work that checks, repairs and moves their shards.

pub mod check;
pub mod disk;
pub mod rebalance;
pub mod recode;
pub mod repair;
pub mod scrub;
