//! Encrypted blocks that downloads share: `read_cache` keeps what was read, and `in_flight` shares what is being read.

pub(crate) mod in_flight;
pub(crate) mod read_cache;
