//! Durable data: the write-ahead log and the snapshot files, which both consist of sealed frames.

pub mod blocking;
pub(crate) mod disk_space;
pub mod frame_file;
pub(crate) mod log;
pub(crate) mod snapshot;
pub(crate) mod throttle;
