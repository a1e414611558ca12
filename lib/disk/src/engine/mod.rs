//! The engines, which make the same promises, and what they share.
//!
//! ```text
//! threads, uring --> folder_disk --> folder --> directory
//! sim
//! ```

mod directory;
pub(crate) mod folder;
mod folder_disk;
pub mod sim;
#[cfg(test)]
mod tests;
mod thread_pool;
pub(crate) mod threads;
pub(crate) mod uring;
