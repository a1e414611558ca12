//! Removes what has expired.

pub(crate) mod lifecycle;
pub(crate) mod sweep;
