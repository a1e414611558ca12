//! What every part of the service builds on.

pub(crate) mod clock;
mod disk_classes;
mod events;
mod labels;
mod levels;
pub(crate) mod reads;
mod sealed_rows;
mod settings;
mod signing;
