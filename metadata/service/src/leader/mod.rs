//! The leader's jobs: clock, sweeps, key rotation, recoding, and destruction. `start.rs` has their schedules.

pub(crate) mod clock;
pub(crate) mod destruction;
pub(crate) mod destruction_targets;
mod erasure;
pub(crate) mod key_rotation;
pub(crate) mod lifecycle;
pub(crate) mod recoding;
pub(crate) mod reseal_walk;
pub(crate) mod sweep;
