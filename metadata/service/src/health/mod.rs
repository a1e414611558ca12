//! Whether the cluster works.

pub(crate) mod checkup;
mod events;
