//! Destructions and erasures.

mod erasure;
pub(crate) mod findings;
pub(crate) mod replacement;
mod rewrites;
pub(crate) mod steps;
pub(crate) mod targets;
