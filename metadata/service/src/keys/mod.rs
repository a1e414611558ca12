//! Keys of buckets, and named keys.

pub(crate) mod leftovers;
pub(crate) mod named;
mod relabel;
pub(crate) mod reseal_walk;
pub(crate) mod rotation;
