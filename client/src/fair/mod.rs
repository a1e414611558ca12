//! Fair shares: who is served next when memory, disks or links are short.

pub(crate) mod share;
