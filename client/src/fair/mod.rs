//! Fair shares: who is served next when memory, disks or links are short.
//!
//! ```text
//! share.rs       who asks, and with which weights
//! queue.rs       the order of those who wait
//! semaphore.rs   bytes that are handed out in this order
//! holdings.rs    who holds how many of them
//! turns.rs       the same for things that are counted, such as calls to the metadata service
//! processors.rs  how busy the machine is
//! headroom.rs    holds heavy users back while they would leave modest ones no processor time
//! last_time.rs   when something happened last
//! ```
//!
//! Each lane of the memory budget is such a semaphore, and so is the window of each disk. Nothing is set aside for
//! anybody: one user alone gets everything.

pub(crate) mod headroom;
mod holdings;
mod last_time;
pub(crate) mod processors;
mod queue;
pub(crate) mod semaphore;
pub(crate) mod share;
pub(crate) mod turns;
