//! The leader's periodic work: clock, sweeps, key rotation, and destruction.

pub(crate) mod clock;
mod destruction;
pub(crate) mod destruction_targets;
pub(crate) mod key_rotation;
pub(crate) mod lifecycle;
mod sweep;
